//! Keys and records: the code that follows from the rows of `mod.rs`, which explains a row.

use super::{KeyPart, StateKey, StateKeyKind, StateRecord};
use crate::codec::{ByteReader, Result};
use crate::stored_value::{check_known, check_lowest};

/// Defines `StateKeyKind`, `StateKey` and `StateRecord`.
macro_rules! records {
    ($(
        $(#[$doc:meta])*
        $number:literal $variant:ident $(($($part:ident: $part_type:ty),*))?
        => $value:ty, $name:literal, levels [$($level:literal),+];
    )*) => {
        /// The kind of a record: the first byte of its key.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum StateKeyKind {
            $($(#[$doc])* $variant = $number,)*
        }

        impl StateKeyKind {
            /// All of them, in the order of their numbers, which begin at 1.
            pub const ALL: [Self; [$($number),*].len()] = [$(Self::$variant),*];

            /// The name of a value of this kind in errors.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// The feature level that each version of its value needs, from version 1 on.
            pub fn levels(self) -> &'static [FeatureLevel] {
                match self {
                    $(Self::$variant => &[$(FeatureLevel($level)),+],)*
                }
            }
        }

        /// The key of a record.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum StateKey {
            $($(#[$doc])* $variant $(($($part_type),*))?,)*
        }

        impl StateKey {
            /// The kind of the record.
            #[inline]
            pub fn kind(&self) -> StateKeyKind {
                match self {
                    $(Self::$variant { .. } => StateKeyKind::$variant,)*
                }
            }

            /// Appends the key's bytes.
            pub fn put(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $(($($part),*))? => {
                        out.push($number);
                        $($($part.put_key(out);)*)?
                    })*
                }
            }

            fn read(r: &mut ByteReader<'_>) -> Result<Self> {
                match r.u8("state key kind")? {
                    $($number => {
                        Ok(Self::$variant $(($(<$part_type>::read_key(r)?),*))?)
                    })*
                    other => Err(DecodeError::Unknown { what: "state key kind", value: other.into() }),
                }
            }
        }

        /// One record of the state: the parts of its key, and its value.
        #[derive(Clone, Debug, PartialEq)]
        pub enum StateRecord {
            $($(#[$doc])* $variant($($($part_type,)*)? $value),)*
        }

        impl StateRecord {
            /// The record's key.
            pub fn key(&self) -> StateKey {
                match self {
                    $(Self::$variant($($($part,)*)? _) => StateKey::$variant $(($(*$part),*))?,)*
                }
            }

            /// The version of the value: the lowest one that can express it.
            pub fn version(&self) -> u8 {
                match self {
                    $(Self::$variant(.., value) => value.version(),)*
                }
            }

            /// Appends the value's bytes.
            pub fn put_value(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant(.., value) => put_value(out, value),)*
                }
            }

            fn read(key: StateKey, version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
                match key {
                    $(StateKey::$variant $(($($part),*))? => {
                        Ok(Self::$variant($($($part,)*)? <$value>::read_body(version, r)?))
                    })*
                }
            }
        }
    };
}

pub(super) use records;

impl StateKeyKind {
    /// The bytes with which all keys of this kind begin whose first part is `owner`, or lies in it.
    pub fn prefix(self, owner: impl KeyPart) -> Vec<u8> {
        let mut out = vec![self as u8];
        owner.put_key(&mut out);
        out
    }
}

impl StateKey {
    /// The key's bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(32);
        self.put(&mut out);
        out
    }

    /// Decodes a key that fills `bytes` exactly.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut r = ByteReader::new(bytes);
        let key = Self::read(&mut r)?;
        r.finish("state key")?;
        Ok(key)
    }
}

impl StateRecord {
    /// Decodes a record whose key and value fill their bytes exactly.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self> {
        let key = StateKey::decode(key)?;
        let mut r = ByteReader::new(value);
        let version = r.u8("version of a value")?;
        check_known(version, key.kind().levels(), key.kind().name(), "version of a value")?;
        let record = Self::read(key, version, &mut r)?;
        r.finish("state record")?;
        check_lowest(version, record.version())?;
        Ok(record)
    }
}
