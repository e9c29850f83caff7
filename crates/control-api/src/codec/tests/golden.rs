//! Golden messages: bytes as a released version sends them. Nodes of two versions exchange them
//! during an upgrade, so every build reads them and writes them again byte for byte.
//!
//! ```text
//! file   message bytes     until the end of the file
//! ```
//!
//! No file ever changes. Messages that no file has yet go into the files of [`NEWEST`]:
//! `OTTLA_WRITE_GOLDEN=1 cargo test -p ottla-control-api golden` writes those that are missing.

use std::fs;
use std::path::Path;

use ottla_format::codec::put_bytes;

use super::*;

/// The number of the newest golden files. Raise it for new samples.
const NEWEST: usize = 27;

/// Checks that the golden files of a name hold exactly the bytes of the samples.
fn check_golden<M: TransportMessage + PartialEq + Debug>(name: &str, samples: &[M]) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden");
    let mut unpinned: Vec<&M> = samples.iter().collect();
    for number in 1..=NEWEST {
        let path = folder.join(format!("{name}_v{number}.bin"));
        let may_write = number == NEWEST && std::env::var_os("OTTLA_WRITE_GOLDEN").is_some();
        if may_write && !path.exists() && !unpinned.is_empty() {
            let mut written = Vec::new();
            unpinned.iter().for_each(|sample| put_bytes(&mut written, &sample.encode()));
            fs::write(&path, written).unwrap();
        }
        let file = if path.exists() { fs::read(&path).unwrap() } else { Vec::new() };
        let mut golden = ByteReader::new(&file);
        while golden.remaining() > 0 {
            let bytes = golden.bytes("message").unwrap();
            let message = M::decode(bytes).unwrap();
            assert_eq!(message.encode(), bytes, "{message:?} is not written as it was");
            let at = unpinned.iter().position(|sample| **sample == message);
            unpinned.remove(at.unwrap_or_else(|| panic!("{message:?} is no sample of {name}")));
        }
    }
    assert!(unpinned.is_empty(), "no golden file has {unpinned:?}");
}

#[test]
fn golden_messages_are_read_and_written_byte_for_byte() {
    check_golden("queries", &queries());
    let with_ranges = transactions::results_with_ranges().map(|(_, with)| with).to_vec();
    check_golden("results", &[results(), inspection_results(), with_ranges].concat());
    check_golden("replies", &replies());
    check_golden("events", &events());
    check_golden("errors", &errors());
    check_golden("held", &[staging::held()]);
    check_golden("receipts", &[JournalReceipt { holder: 7 }]);
    let start = WatchStart {
        after: Some(AppliedIndex(9)),
        interest: [PARTITION].into(),
        ..WatchStart::default()
    };
    check_golden("watch_starts", &[start, WatchStart::default(), security::start()]);
}

/// Checks that a sample begins with each number that the decoder knows.
fn check_numbers<T: WireValue>(what: &'static str, samples: impl IntoIterator<Item = T>) {
    let number_of = |sample: T| {
        let mut bytes = Vec::new();
        sample.put(&mut bytes);
        bytes[0]
    };
    let sampled: Vec<u8> = samples.into_iter().map(number_of).collect();
    for number in (0..=u8::MAX).filter(|number| !sampled.contains(number)) {
        let error = T::read(&mut ByteReader::new(&[number]), what).err();
        let unknown = DecodeError::Unknown { what, value: number.into() };
        assert_eq!(error, Some(unknown), "{what} {number} has no sample");
    }
}

#[test]
fn every_query_result_and_reply_is_among_the_samples() {
    check_numbers("query", queries());
    check_numbers("query result", [results(), inspection_results()].concat());
    check_numbers("reply", replies().into_iter().map(|applied| applied.reply));
    check_numbers("call error", errors());
}
