//! The words of Kafka's security model: principals, protocols, mechanisms and ACLs.

mod acl;
mod principal;
mod protocol;

pub use acl::{AclBinding, AclOperation, AclPermission, AclResource, PatternType, ResourceType};
pub use principal::{CredentialSerials, Principal};
pub use protocol::{ClientAuth, SaslMechanism, ScramMechanism, SecurityProtocol};

/// Defines an enum whose variants have Kafka's names, and optionally its numbers.
macro_rules! named {
    ($(#[$doc:meta])+ $type:ident { $($(#[$variant_doc:meta])+ $variant:ident = $name:literal, $code:literal;)+ }) => {
        $crate::security::named! { $(#[$doc])+ $type { $($(#[$variant_doc])+ $variant = $name;)+ } }

        impl $type {
            /// Its number in Kafka's protocol.
            pub const fn code(self) -> i8 {
                match self { $(Self::$variant => $code,)+ }
            }

            /// The value with this number.
            pub fn of_code(code: i8) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.code() == code)
            }
        }
    };
    ($(#[$doc:meta])+ $type:ident { $($(#[$variant_doc:meta])+ $variant:ident = $name:literal;)+ }) => {
        $(#[$doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type { $($(#[$variant_doc])+ $variant,)+ }

        impl $type {
            /// All values.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// Its name in Kafka.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)+ }
            }

            /// The value with this name, in any case, and with or without `-` and `_`.
            pub fn of_name(name: &str) -> Option<Self> {
                let is_named = |value: &Self| $crate::security::letters(value.name()).eq($crate::security::letters(name));
                Self::ALL.iter().copied().find(is_named)
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }
    };
}
use named;

fn letters(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().filter(|byte| !b"-_".contains(byte)).map(|byte| byte.to_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_people_and_tools_spell_them() {
        for spelling in ["DESCRIBE_CONFIGS", "DescribeConfigs", "describe-configs"] {
            assert_eq!(AclOperation::of_name(spelling), Some(AclOperation::DescribeConfigs));
        }
        assert_eq!(AclOperation::of_name("describe config"), None);
        assert_eq!(AclOperation::of_code(10), Some(AclOperation::DescribeConfigs));
        assert_eq!(SaslMechanism::of_name("scram-sha-512"), Some(SaslMechanism::ScramSha512));
    }
}
