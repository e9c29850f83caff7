//! The code that follows from the rows of `table.rs`, which explains a row.

/// Defines `CommandKind`, `CommandBody`, the module `typed` and the macro `apply_command`.
macro_rules! commands {
    ($(
        $(#[$doc:meta])*
        $number:literal $variant:ident
        $(($item:ident: $item_type:ty $({ $($members:tt)* })?))?
        $({ $($(#[$field_doc:meta])* $field:ident: $field_type:ty,)* })?
        as $name:ident -> $reply:ident, levels [$($level:literal),+];
    )*) => {
        $($($(command_struct! { $variant { $($members)* } })?)?)*

        /// The kind of a [`CommandBody`], by its number in the log.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum CommandKind {
            $($(#[$doc])* $variant = $number,)*
        }

        impl CommandKind {
            /// All of them, in the order of their numbers, which begin at 1.
            pub const ALL: [Self; [$($number),*].len()] = [$(Self::$variant),*];

            /// The kind with this number.
            pub fn of_number(number: u8) -> Option<Self> {
                Self::ALL.get(usize::from(number).checked_sub(1)?).copied()
            }

            /// Its name in metrics.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => stringify!($name),)*
                }
            }

            /// The feature level that each of its versions needs, from version 1 on.
            pub fn levels(self) -> &'static [FeatureLevel] {
                match self {
                    $(Self::$variant => &[$(FeatureLevel($level)),+],)*
                }
            }
        }

        /// The change that a command makes.
        #[derive(Clone, Debug, PartialEq)]
        pub enum CommandBody {
            $(
                $(#[$doc])*
                $variant $(($item_type))? $({ $($(#[$field_doc])* $field: $field_type,)* })?,
            )*
        }

        impl CommandBody {
            /// Its kind.
            pub fn kind(&self) -> CommandKind {
                match self {
                    $(Self::$variant { .. } => CommandKind::$variant,)*
                }
            }

            /// Checks every text that the command would store in the state.
            ///
            /// # Errors
            /// The first text above its limit.
            pub fn check_texts(&self) -> Result<(), TextTooLong> {
                match self {
                    $(Self::$variant $(($item))? $({ $($field),* })? => {
                        $($item.check_texts()?;)?
                        $($($field.check_texts()?;)*)?
                    })*
                }
                Ok(())
            }

            /// The lowest version that can express all of its fields.
            pub(super) fn version(&self) -> u8 {
                match self {
                    $(Self::$variant $(($item))? $({ $($field),* })? => {
                        1u8 $(.max($item.version()))? $($(.max($field.version()))*)?
                    })*
                }
            }

            pub(super) fn encode(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $(($item))? $({ $($field),* })? => {
                        $($item.encode(out);)?
                        $($($field.encode(out);)*)?
                    })*
                }
            }

            pub(super) fn decode(
                r: &mut ByteReader<'_>,
                kind: CommandKind,
                version: u8,
            ) -> Result<Self, DecodeError> {
                match kind {
                    $(CommandKind::$variant => {
                        $(let $item = CommandField::decode(r, version)?;)?
                        $($(let $field = CommandField::decode(r, version)?;)*)?
                        Ok(Self::$variant $(($item))? $({ $($field),* })?)
                    })*
                }
            }
        }

        /// A constructor for each command, with the type of its reply.
        pub mod typed {
            use super::*;

            $(
                $(#[$doc])*
                pub fn $name(
                    $($item: $item_type,)? $($($field: $field_type,)*)?
                ) -> TypedRequest<CommandBody, replies::$reply> {
                    TypedRequest::declared(CommandBody::$variant $(($item))? $({ $($field),* })?)
                }
            )*
        }

        /// Calls the method of `state` that has the name of a command's kind, and returns the reply.
        /// The method gets a reference to each field of `body`, and then `context`.
        #[macro_export]
        macro_rules! apply_command {
            ($state:ident, $body:expr, $context:expr) => {
                match $body {
                    $($crate::command::CommandBody::$variant $(($item))? $({ $($field),* })? => {
                        let result = $state.$name($($item,)? $($($field,)*)? $context);
                        <$crate::command::replies::$reply as $crate::wire_value::ReplyKind<_>>::reply(result)
                    })*
                }
            };
        }
    };
}

/// Defines the struct of a command, whose bytes and limits are those of its fields.
macro_rules! command_struct {
    ($type:ident { $($(#[$doc:meta])* $field:ident: $field_type:ty,)* }) => {
        #[doc = concat!("See [`CommandBody::", stringify!($type), "`](super::CommandBody::", stringify!($type), ").")]
        #[derive(Clone, Debug, PartialEq)]
        pub struct $type {
            $($(#[$doc])* pub $field: $field_type,)*
        }

        impl CommandField for $type {
            fn version(&self) -> u8 {
                1u8 $(.max(CommandField::version(&self.$field)))*
            }

            fn encode(&self, out: &mut Vec<u8>) {
                $(self.$field.encode(out);)*
            }

            fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self, DecodeError> {
                Ok(Self { $($field: CommandField::decode(r, version)?,)* })
            }

            fn check_texts(&self) -> Result<(), TextTooLong> {
                $(self.$field.check_texts()?;)*
                Ok(())
            }
        }
    };
}

pub(super) use {command_struct, commands};
