//! Versions of stored values.
//!
//! Every value of a record begins with one byte, the version of its encoding. Each kind of value
//! has its own versions, and its row in [`crate::state`] lists the feature level that each of them needs.
//!
//! ```text
//! value   version u8 · body
//! chunk   version u8 · list of body    (one version for all: the highest that one of them needs)
//! ```
//!
//! A value is written in the lowest version that can express it, and read in no other. Therefore it
//! has one encoding, whichever version of Ottla writes it. Only in a chunk can an entry have a
//! higher version than it needs, because another entry needs that version.
//!
//! The state digest covers single entries as [`put_value`] writes them, each in its own lowest
//! version. It does not depend on the other entries of a chunk, on the age of a record, or on the
//! version that wrote it.

use crate::codec::{ByteReader, DecodeError, Result, put_varint};
use crate::feature_level::FeatureLevel;

/// A stored value with a versioned encoding.
pub trait StoredValue: Sized {
    /// The lowest version that can express this value: 1 or more.
    fn version(&self) -> u8 {
        1
    }

    /// Appends the body in `version`, which is not lower than [`StoredValue::version`].
    fn put_body(&self, version: u8, out: &mut Vec<u8>);

    /// Reads a body in `version`, which the caller has checked to be known.
    ///
    /// # Errors
    /// When the bytes are not a valid body.
    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self>;
}

/// Appends a value in its lowest version, as records have it and the digest covers it.
pub fn put_value(out: &mut Vec<u8>, value: &impl StoredValue) {
    let version = value.version();
    out.push(version);
    value.put_body(version, out);
}

/// Appends the values of a chunk in the lowest version that can express all of them.
pub fn put_chunk<V: StoredValue>(out: &mut Vec<u8>, values: &[V]) {
    let version = chunk_version(values.iter());
    out.push(version);
    put_varint(out, values.len() as u64);
    for value in values {
        value.put_body(version, out);
    }
}

/// The lowest version that can express all of these values; 1 without any.
pub fn chunk_version<'a, V: StoredValue + 'a>(values: impl Iterator<Item = &'a V>) -> u8 {
    values.map(StoredValue::version).max().unwrap_or(1)
}

/// Checks that this version of Ottla knows a version of a command or value. `levels` has one entry
/// per known version of the `kind`; `field` names the version's byte.
pub(crate) fn check_known(
    version: u8,
    levels: &[FeatureLevel],
    kind: &'static str,
    field: &'static str,
) -> Result<()> {
    let (found, supported) = (u16::from(version), levels.len() as u16);
    match found {
        0 => Err(DecodeError::Invalid { what: field, value: 0 }),
        _ if found <= supported => Ok(()),
        _ => Err(DecodeError::UnsupportedVersion { what: kind, found, supported }),
    }
}

/// Checks that a value was read in the lowest version that can express it.
pub fn check_lowest(read: u8, lowest: u8) -> Result<()> {
    if read == lowest {
        return Ok(());
    }
    let (what, value) = ("version of a value that a lower one can express", i128::from(read));
    Err(DecodeError::Invalid { what, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A kind of value to which version 2 added a field.
    #[derive(Clone, Debug, PartialEq)]
    struct Sample {
        number: u64,
        /// Absent in version 1.
        more: u64,
    }

    impl StoredValue for Sample {
        fn version(&self) -> u8 {
            if self.more == 0 { 1 } else { 2 }
        }

        fn put_body(&self, version: u8, out: &mut Vec<u8>) {
            put_varint(out, self.number);
            if version >= 2 {
                put_varint(out, self.more);
            }
        }

        fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
            let number = r.varint("number")?;
            Ok(Self { number, more: if version >= 2 { r.varint("more")? } else { 0 } })
        }
    }

    fn value(sample: &Sample) -> Vec<u8> {
        let mut out = Vec::new();
        put_value(&mut out, sample);
        out
    }

    fn chunk(samples: &[Sample]) -> Vec<u8> {
        let mut out = Vec::new();
        put_chunk(&mut out, samples);
        out
    }

    fn read(bytes: &[u8]) -> Result<Vec<Sample>> {
        let mut r = ByteReader::new(bytes);
        let version = r.u8("version")?;
        let count = r.count(1, "count")?;
        let samples: Vec<Sample> =
            (0..count).map(|_| Sample::read_body(version, &mut r)).collect::<Result<_>>()?;
        r.finish("chunk")?;
        check_lowest(version, chunk_version(samples.iter()))?;
        Ok(samples)
    }

    const OLD: Sample = Sample { number: 300, more: 0 };
    const NEW: Sample = Sample { number: 300, more: 7 };

    #[test]
    fn a_value_is_written_in_the_lowest_version_that_can_express_it() {
        assert_eq!((value(&OLD)[0], value(&NEW)[0]), (1, 2));
        assert_eq!((chunk(&[OLD, OLD])[0], chunk(&[OLD, NEW])[0]), (1, 2));
    }

    /// The digest does not depend on the version of the record.
    #[test]
    fn an_entry_of_a_chunk_has_the_same_digested_bytes_whatever_the_other_entries() {
        let (of_old, of_new) = (read(&chunk(&[OLD])).unwrap(), read(&chunk(&[OLD, NEW])).unwrap());
        assert_eq!(of_old[0], of_new[0]);
        assert_eq!(value(&of_old[0]), value(&of_new[0]));
        assert_ne!(value(&OLD), value(&NEW));
    }

    #[test]
    fn a_value_in_a_higher_version_than_it_needs_is_refused() {
        let mut raised = vec![2, 1];
        OLD.put_body(2, &mut raised);
        let error = read(&raised).unwrap_err();
        assert!(matches!(error, DecodeError::Invalid { value: 2, .. }), "{error}");
    }
}
