//! The codes and messages of bad calls. The functions and the result are declared as `include/ottla.h` has them.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::ffi::{CStr, CString, c_char};
use std::ptr::null;

const INVALID: i64 = 1;
const NOT_FOUND: i64 = 2;
const ALREADY_EXISTS: i64 = 3;
const CLOSED: i64 = 9;
const WAIT_MS: i64 = 60_000;

/// The first fields of `ottla_result`.
#[repr(C)]
struct ResultHead {
    error: i64,
    kafka_code: i64,
    message: *const c_char,
    handle: u64,
}

type RawTexts = *const *const c_char;

unsafe extern "C" {
    fn ottla_open(url: *const c_char, options: RawTexts) -> u64;
    fn ottla_close(handle: u64) -> u64;
    fn ottla_create_topic(
        instance: u64,
        topic: *const c_char,
        partitions: i64,
        configs: RawTexts,
    ) -> u64;
    fn ottla_producer(instance: u64, options: RawTexts) -> u64;
    fn ottla_send(producer: u64, topic: *const c_char, records: *const u8, count: i64) -> u64;
    fn ottla_reader(instance: u64, topic: *const c_char, options: RawTexts) -> u64;
    fn ottla_inject(instance: u64, options: RawTexts) -> u64;
    fn ottla_wait(call: u64, timeout_ms: i64) -> *const ResultHead;
    fn ottla_release(handle: u64);
}

/// Waits for a call and releases it. Returns its handle, or the code and the message of its error.
fn finish(call: u64) -> Result<u64, (i64, String)> {
    // SAFETY: the result lives until the release, and an error has a message.
    unsafe {
        let result = ottla_wait(call, WAIT_MS).as_ref().expect("the call ends in time");
        let outcome = match result.error {
            0 => Ok(result.handle),
            code => Err((code, CStr::from_ptr(result.message).to_string_lossy().into_owned())),
        };
        ottla_release(call);
        outcome
    }
}

#[track_caller]
fn expect_error(call: u64, code: i64, part: &str) {
    let outcome = finish(call);
    let is_expected =
        outcome.as_ref().is_err_and(|(found, message)| *found == code && message.contains(part));
    assert!(is_expected, "{outcome:?} instead of {code} with {part:?}");
}

/// Makes a call with options, which spaces separate.
fn with_options(options: &str, call: impl FnOnce(RawTexts) -> u64) -> u64 {
    let texts: Vec<CString> = options.split(' ').map(|text| CString::new(text).unwrap()).collect();
    let pointers: Vec<_> = texts.iter().map(|text| text.as_ptr()).chain([null()]).collect();
    call(pointers.as_ptr())
}

fn open() -> u64 {
    // SAFETY: the text has a terminator.
    finish(unsafe { ottla_open(c"memory:".as_ptr(), null()) }).unwrap()
}

#[test]
fn a_bad_argument_is_named() {
    let instance = open();
    let topic = c"orders".as_ptr();
    // SAFETY: every pointer is NULL or leads to a text with a terminator.
    unsafe {
        expect_error(ottla_open(null(), null()), INVALID, "the URL is NULL");
        let create = |name, partitions| ottla_create_topic(instance, name, partitions, null());
        expect_error(create(c"\xff".as_ptr(), 1), INVALID, "the topic is not UTF-8");
        expect_error(create(topic, 1 << 40), INVALID, "partitions: 1099511627776 is out of range");
        expect_error(ottla_reader(instance, topic, null()), NOT_FOUND, "orders");
        finish(create(topic, 1)).unwrap();
        expect_error(create(topic, 1), ALREADY_EXISTS, "orders");
        let producer = finish(ottla_producer(instance, null())).unwrap();
        expect_error(ottla_send(producer, topic, null(), 2), INVALID, "records is NULL");
        expect_error(ottla_send(producer, topic, null(), -1), INVALID, "a length of -1");
        expect_error(ottla_send(producer, topic, null(), i64::MAX), INVALID, "has a length of");
        finish(ottla_close(instance)).unwrap();
    }
}

#[test]
fn a_bad_option_is_named_with_the_values_that_it_can_have() {
    let instance = open();
    // SAFETY: `with_options` ends the texts with NULL.
    unsafe {
        for (options, part) in [
            ("compression", "lacks '='"),
            ("compression=brotli", "use none, gzip, snappy, lz4, zstd"),
            ("transaction_timeout_ms=soon", "transaction_timeout_ms cannot be \"soon\""),
            ("partition=1", "\"partition\" is no option of this operation"),
        ] {
            let call = with_options(options, |texts| ottla_producer(instance, texts));
            expect_error(call, INVALID, part);
        }
        let reader = |texts| ottla_reader(instance, c"orders".as_ptr(), texts);
        expect_error(with_options("start=latest offset=3", reader), INVALID, "only one of");
        for (options, part) in [
            ("api=Produce", "needs one of the options"),
            ("error=6 drop=request", "only one of"),
            ("error=6 api=Nonsense", "is no API of Kafka"),
        ] {
            expect_error(
                with_options(options, |texts| ottla_inject(instance, texts)),
                INVALID,
                part,
            );
        }
        finish(ottla_close(instance)).unwrap();
    }
}

#[test]
fn a_stale_handle_or_one_of_another_kind_is_an_error() {
    let instance = open();
    // SAFETY: every pointer is NULL or leads to a text with a terminator.
    unsafe {
        let call = ottla_producer(instance, null());
        let producer = finish(call).unwrap();
        expect_error(call, CLOSED, "is released");
        expect_error(ottla_producer(producer, null()), INVALID, "the handle of an instance");
        let send = ottla_send(instance, c"orders".as_ptr(), null(), 0);
        expect_error(send, INVALID, "the handle of a producer");
        finish(ottla_close(instance)).unwrap();
        for stale in [instance, 0, u64::MAX] {
            expect_error(ottla_producer(stale, null()), CLOSED, "is closed");
        }
        finish(ottla_close(instance)).expect("a second close changes nothing");
    }
}
