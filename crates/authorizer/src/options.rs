//! The settings of authorization, and their form as broker configs.

use std::collections::BTreeSet;

use ottla_model::Principal;

/// The part of a decision that does not come from ACLs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorizerOptions {
    /// The principals that may do everything. `User:*` is no wildcard here, as in Kafka.
    pub super_users: BTreeSet<Principal>,
    /// Whether everybody may use a resource that no ACL covers.
    pub allow_everyone_if_no_acl_found: bool,
}

impl AuthorizerOptions {
    /// Kafka's config of the super users, which are separated by semicolons.
    pub const SUPER_USERS_CONFIG: &'static str = "super.users";

    /// Kafka's config of [`Self::allow_everyone_if_no_acl_found`].
    pub const ALLOW_EVERYONE_CONFIG: &'static str = "allow.everyone.if.no.acl.found";

    /// Whether a principal may do everything. No user of another namespace than `default` may.
    pub fn is_super_user(&self, principal: &Principal) -> bool {
        principal.is_in_default() && self.super_users.contains(&principal.local())
    }

    /// The names and values of both broker configs.
    pub fn broker_configs(&self) -> [(&'static str, String); 2] {
        let super_users: Vec<_> = self.super_users.iter().map(Principal::as_str).collect();
        [
            (Self::SUPER_USERS_CONFIG, super_users.join(";")),
            (Self::ALLOW_EVERYONE_CONFIG, self.allow_everyone_if_no_acl_found.to_string()),
        ]
    }

    /// The options of a broker with these configs. A missing config has Kafka's default.
    pub fn from_broker_configs<'a>(value_of: impl Fn(&str) -> Option<&'a str>) -> Self {
        let super_users = value_of(Self::SUPER_USERS_CONFIG).unwrap_or_default().split(';');
        Self {
            super_users: super_users.filter_map(|user| Principal::parse(user.trim())).collect(),
            allow_everyone_if_no_acl_found: value_of(Self::ALLOW_EVERYONE_CONFIG)
                .is_some_and(|value| value.trim().eq_ignore_ascii_case("true")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_options_are_recovered_from_their_broker_configs() {
        let options = AuthorizerOptions {
            super_users: ["admin", "CN=ops,O=Acme"].map(Principal::user).into(),
            allow_everyone_if_no_acl_found: true,
        };
        let configs = options.broker_configs();
        assert_eq!(configs[0].1, "User:CN=ops,O=Acme;User:admin");
        let value_of =
            |name: &str| configs.iter().find(|config| config.0 == name).map(|config| &*config.1);
        assert_eq!(AuthorizerOptions::from_broker_configs(value_of), options);
        assert_eq!(AuthorizerOptions::from_broker_configs(|_| None), AuthorizerOptions::default());
    }
}
