//! Macros that implement [`WireValue`](super::WireValue) from a list of fields or variants.

/// Encodes a struct as its fields, in the order of the list. Fields behind a semicolon are not sent, and are
/// decoded as the value beside them.
#[macro_export]
macro_rules! wire_struct {
    ($type:ident { $($field:ident),* $(; $($unsent:ident: $value:expr),*)? }) => {
        impl $crate::wire_value::WireValue for $type {
            fn put(&self, out: &mut Vec<u8>) {
                let Self { $($field,)* $($($unsent: _),*)? } = self;
                $($crate::wire_value::WireValue::put($field, out);)*
            }

            fn read(
                r: &mut $crate::codec::ByteReader<'_>,
                _: &'static str,
            ) -> $crate::codec::Result<Self> {
                $(let $field = $crate::wire_value::WireValue::read(r, stringify!($field))?;)*
                Ok(Self { $($field,)* $($($unsent: $value),*)? })
            }
        }
    };
}

/// Encodes an enum as the number of its variant and the variant's fields. The text names the enum
/// in the error for an unknown number.
#[macro_export]
macro_rules! wire_enum {
    ($type:ident, $name:literal, {
        $($number:literal $variant:ident $(($($item:ident),*))? $({ $($field:ident),* })?,)*
    }) => {
        impl $crate::wire_value::WireValue for $type {
            fn put(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $(($($item),*))? $({ $($field),* })? => {
                        out.push($number);
                        $($($crate::wire_value::WireValue::put($item, out);)*)?
                        $($($crate::wire_value::WireValue::put($field, out);)*)?
                    })*
                }
            }

            fn read(
                r: &mut $crate::codec::ByteReader<'_>,
                what: &'static str,
            ) -> $crate::codec::Result<Self> {
                match r.u8(what)? {
                    $($number => {
                        $($(let $item = $crate::wire_value::WireValue::read(r, stringify!($item))?;)*)?
                        $($(let $field = $crate::wire_value::WireValue::read(r, stringify!($field))?;)*)?
                        Ok(Self::$variant $(($($item),*))? $({ $($field),* })?)
                    })*
                    number => Err($crate::wire_value::unknown($name, number)),
                }
            }
        }
    };
}

/// Defines an enum of messages with its encoding. A row is a number and a variant; the items of a
/// tuple variant have names for errors. No number is ever assigned to another message.
#[macro_export]
macro_rules! wire_messages {
    (
        $(#[$type_doc:meta])*
        pub enum $type:ident as $name:literal;
        $(
            $(#[$doc:meta])*
            $number:literal $variant:ident
            $(($($item:ident: $item_type:ty),*))?
            $({ $($(#[$field_doc:meta])* $field:ident: $field_type:ty,)* })?;
        )*
    ) => {
        $(#[$type_doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub enum $type {
            $(
                $(#[$doc])*
                $variant $(($($item_type),*))? $({ $($(#[$field_doc])* $field: $field_type,)* })?,
            )*
        }

        $crate::wire_value::wire_enum!($type, $name, {
            $($number $variant $(($($item),*))? $({ $($field),* })?,)*
        });
    };
}

/// [`wire_messages`] for replies. The module has a [`ReplyKind`](super::ReplyKind) for each variant.
#[macro_export]
macro_rules! wire_replies {
    (
        $(#[$type_doc:meta])*
        pub enum $type:ident as $name:literal in mod $module:ident;
        $($(#[$doc:meta])* $number:literal $variant:ident $(($item:ident: $item_type:ty))?;)*
    ) => {
        $crate::wire_value::wire_messages! {
            $(#[$type_doc])*
            pub enum $type as $name;
            $($(#[$doc])* $number $variant $(($item: $item_type))?;)*
        }

        #[doc = concat!("The variants of [`", stringify!($type), "`], as types.")]
        pub mod $module {
            $($(#[$doc])* pub enum $variant {})*
        }

        $(#[allow(unused_parens, reason = "a variant has one value or none")]
        impl $crate::wire_value::ReplyKind<$type> for $module::$variant {
            type Value = ($($item_type)?);

            fn reply(($($item)?): Self::Value) -> $type {
                $type::$variant $(($item))?
            }

            fn value(reply: $type) -> Result<Self::Value, $type> {
                match reply {
                    $type::$variant $(($item))? => Ok(($($item)?)),
                    other => Err(other),
                }
            }
        })*
    };
}

pub use {wire_enum, wire_messages, wire_replies, wire_struct};
