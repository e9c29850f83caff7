//! Declares a structure once, and derives its encoding, its decoding and its [shape](crate::shape).
//!
//! All versions of these messages are flexible, and none defines a tagged field. Unknown ones are skipped.

use anyhow::{Context, Result, ensure};
use bytes::{Buf, Bytes};
use kafka_protocol::protocol::StrBytes;
use ottla_model::varint;

use crate::request::take_unsigned_varint;
use crate::shape::FieldType;

/// Receives the bytes of a message, or counts them.
pub(crate) type ByteSink<'a> = dyn FnMut(&[u8]) + 'a;

/// The byte before a structure that may be null.
pub(super) const PRESENT: i8 = 1;
pub(super) const ABSENT: i8 = -1;

/// A type that a field can have.
pub(crate) trait MessageField: Sized {
    const TYPE: FieldType;

    fn put(&self, out: &mut ByteSink<'_>, version: i16);

    fn take(input: &mut impl Buf, version: i16) -> Result<Self>;
}

macro_rules! numbers {
    ($($number:ty),+) => {$(
        impl MessageField for $number {
            const TYPE: FieldType = FieldType::Fixed(size_of::<Self>());

            fn put(&self, out: &mut ByteSink<'_>, _: i16) {
                out(&self.to_be_bytes());
            }

            fn take(input: &mut impl Buf, _: i16) -> Result<Self> {
                let mut bytes = [0; size_of::<Self>()];
                input.try_copy_to_slice(&mut bytes)?;
                Ok(Self::from_be_bytes(bytes))
            }
        }
    )+};
}

numbers!(i8, i16, u16, i32, i64);

impl MessageField for bool {
    const TYPE: FieldType = i8::TYPE;

    fn put(&self, out: &mut ByteSink<'_>, version: i16) {
        i8::from(*self).put(out, version);
    }

    fn take(input: &mut impl Buf, version: i16) -> Result<Self> {
        Ok(i8::take(input, version)? != 0)
    }
}

impl MessageField for StrBytes {
    const TYPE: FieldType = FieldType::Text;

    fn put(&self, out: &mut ByteSink<'_>, _: i16) {
        put_length(out, Some(self.len()));
        out(self.as_bytes());
    }

    fn take(input: &mut impl Buf, version: i16) -> Result<Self> {
        <Option<Self> as MessageField>::take(input, version)?.context("a required string is null")
    }
}

impl MessageField for Option<StrBytes> {
    const TYPE: FieldType = FieldType::Text;

    fn put(&self, out: &mut ByteSink<'_>, version: i16) {
        match self {
            Some(text) => text.put(out, version),
            None => put_length(out, None),
        }
    }

    fn take(input: &mut impl Buf, _: i16) -> Result<Self> {
        let Some(length) = take_length(input)? else { return Ok(None) };
        Ok(Some(StrBytes::from_utf8(take_bytes(input, length)?)?))
    }
}

impl<T: MessageField> MessageField for Vec<T> {
    const TYPE: FieldType = match T::TYPE {
        FieldType::Fixed(bytes) => FieldType::FixedList(bytes),
        FieldType::Text => FieldType::TextList,
        FieldType::Inner(shape) => FieldType::List(shape),
        _ => panic!("a list has numbers, strings or structures"),
    };

    fn put(&self, out: &mut ByteSink<'_>, version: i16) {
        put_length(out, Some(self.len()));
        self.iter().for_each(|element| element.put(out, version));
    }

    fn take(input: &mut impl Buf, version: i16) -> Result<Self> {
        <Option<Self> as MessageField>::take(input, version)?.context("a required list is null")
    }
}

impl<T: MessageField> MessageField for Option<Vec<T>> {
    const TYPE: FieldType = Vec::<T>::TYPE;

    fn put(&self, out: &mut ByteSink<'_>, version: i16) {
        match self {
            Some(list) => list.put(out, version),
            None => put_length(out, None),
        }
    }

    /// Reserves nothing by the count. Every element takes a byte at least, so a false count ends with the bytes.
    fn take(input: &mut impl Buf, version: i16) -> Result<Self> {
        let Some(count) = take_length(input)? else { return Ok(None) };
        (0..count).map(|_| T::take(input, version)).collect::<Result<_>>().map(Some)
    }
}

/// Writes the length of a string or a list; `None` for null.
fn put_length(out: &mut ByteSink<'_>, length: Option<usize>) {
    let mut bytes = Vec::new();
    varint::put(&mut bytes, length.map_or(0, |length| length as u64 + 1));
    out(&bytes);
}

fn take_length(input: &mut impl Buf) -> Result<Option<usize>> {
    let length = take_unsigned_varint(input).ok().context(TRUNCATED)?;
    Ok((length as usize).checked_sub(1))
}

const TRUNCATED: &str = "the message is truncated";

fn take_bytes(input: &mut impl Buf, length: usize) -> Result<Bytes> {
    ensure!(length <= input.remaining(), TRUNCATED);
    Ok(input.copy_to_bytes(length))
}

pub(super) fn skip_tagged_fields(input: &mut impl Buf) -> Result<()> {
    for _ in 0..take_unsigned_varint(input).ok().context(TRUNCATED)? {
        take_unsigned_varint(input).ok().context(TRUNCATED)?;
        let length = take_unsigned_varint(input).ok().context(TRUNCATED)?;
        take_bytes(input, length as usize)?;
    }
    Ok(())
}

/// Declares public structures. A field is `name: Type`, then `= default` unless that is Rust's, then `=> since(version)`
/// or `=> until(version)` unless all versions have it. Other versions leave it out, and read its default.
macro_rules! structures {
    ($(
        $(#[$doc:meta])+
        struct $name:ident {
            $($field:ident: $type:ty $(= $default:expr)? $(=> $bound:ident($version:literal))?,)+
        }
    )+) => {$(
        $(#[$doc])+
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the fields are those of Kafka's schema")]
        pub struct $name {
            $(pub $field: $type,)+
        }

        const _: () = {
            use $crate::messages::declare::{ABSENT, ByteSink, PRESENT, MessageField, skip_tagged_fields};
            use $crate::shape::{Field, FieldType, Shape};

            impl $name {
                const FIELDS: &'static [Field] = &[$(<$type>::TYPE.always()$(.$bound($version))?,)+];
                pub(crate) const SHAPE: Shape = Shape::of(Self::FIELDS);
            }

            impl Default for $name {
                fn default() -> Self {
                    Self { $($field: $crate::messages::declare::first!($($default,)? Default::default(),),)+ }
                }
            }

            impl MessageField for $name {
                const TYPE: FieldType = FieldType::Inner(&Self::SHAPE);

                fn put(&self, out: &mut ByteSink<'_>, version: i16) {
                    $(if <$type>::TYPE.always()$(.$bound($version))?.is_in(version) {
                        self.$field.put(out, version);
                    })+
                    // No tagged fields.
                    out(&[0]);
                }

                fn take(input: &mut impl bytes::Buf, version: i16) -> anyhow::Result<Self> {
                    let mut structure = Self::default();
                    $(if <$type>::TYPE.always()$(.$bound($version))?.is_in(version) {
                        structure.$field = MessageField::take(input, version)?;
                    })+
                    skip_tagged_fields(input)?;
                    Ok(structure)
                }
            }

            impl MessageField for Option<$name> {
                const TYPE: FieldType = FieldType::OptionalInner(&$name::SHAPE);

                fn put(&self, out: &mut ByteSink<'_>, version: i16) {
                    self.as_ref().map_or(ABSENT, |_| PRESENT).put(out, version);
                    self.iter().for_each(|structure| structure.put(out, version));
                }

                fn take(input: &mut impl bytes::Buf, version: i16) -> anyhow::Result<Self> {
                    let is_present = <i8 as MessageField>::take(input, version)? == PRESENT;
                    is_present.then(|| MessageField::take(input, version)).transpose()
                }
            }
        };
    )+};
}

macro_rules! first {
    ($first:expr, $($other:expr,)*) => {
        $first
    };
}

/// Makes two structures the request and the response of an API, with the traits of `kafka-protocol`.
macro_rules! api_messages {
    ($key:ident, $min:literal..=$max:literal, $request:ident, $response:ident) => {
        impl kafka_protocol::protocol::Request for $request {
            const KEY: i16 = $crate::apis::ApiKey::$key as i16;
            type Response = $response;
        }

        api_messages!($request, $min..=$max, $crate::apis::ApiKey::$key, request_header_version);
        api_messages!($response, $min..=$max, $crate::apis::ApiKey::$key, response_header_version);
    };
    ($message:ident, $min:literal..=$max:literal, $key:path, $header_version:ident) => {
        const _: () = {
            use kafka_protocol::protocol::buf::{ByteBuf, ByteBufMut};
            use kafka_protocol::protocol::{
                Decodable, Encodable, HeaderVersion, Message, VersionRange,
            };
            use $crate::messages::declare::MessageField;

            impl Message for $message {
                const VERSIONS: VersionRange = VersionRange { min: $min, max: $max };
                const DEPRECATED_VERSIONS: Option<VersionRange> = None;
            }

            impl HeaderVersion for $message {
                fn header_version(version: i16) -> i16 {
                    $key.$header_version(version)
                }
            }

            impl Encodable for $message {
                fn encode<B: ByteBufMut>(&self, out: &mut B, version: i16) -> anyhow::Result<()> {
                    self.put(&mut |bytes| out.put_slice(bytes), version);
                    Ok(())
                }

                fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
                    let mut size = 0;
                    self.put(&mut |bytes| size += bytes.len(), version);
                    Ok(size)
                }
            }

            impl Decodable for $message {
                fn decode<B: ByteBuf>(input: &mut B, version: i16) -> anyhow::Result<Self> {
                    MessageField::take(input, version)
                }
            }
        };
    };
}

pub(super) use {api_messages, first, structures};
