//! The SCRAM credentials of a snapshot, with the serials by which a login recognises the one that opened it.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_model::{CredentialSerials, NamespaceName, ScramMechanism};

use super::ScramCredential;

/// The credentials of a user, by mechanism. At least one is there.
type UserCredentials =
    [Option<(Arc<ScramCredential>, CredentialSerials)>; ScramMechanism::ALL.len()];

/// See the module.
#[derive(Clone, Default)]
pub(super) struct StoredUsers {
    by_name: OrdMap<Arc<str>, UserCredentials>,
    /// The stored names of the users outside `default`, by the names under which they log in.
    by_login: OrdMap<Arc<str>, Arc<str>>,
    last_serial: u64,
}

impl StoredUsers {
    pub fn get(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<&(Arc<ScramCredential>, CredentialSerials)> {
        self.by_name.get(user)?[mechanism as usize].as_ref()
    }

    pub fn of_login(&self, login: &str) -> Option<&Arc<str>> {
        self.by_login.get(login)
    }

    pub fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    /// All credentials, without their serials.
    pub fn all(&self) -> impl Iterator<Item = (&Arc<str>, ScramMechanism, &Arc<ScramCredential>)> {
        self.by_name.iter().flat_map(|(user, credentials)| {
            let all = ScramMechanism::ALL.iter().zip(credentials);
            all.filter_map(move |(mechanism, stored)| Some((user, *mechanism, &stored.as_ref()?.0)))
        })
    }

    pub fn set(
        &mut self,
        user: Arc<str>,
        mechanism: ScramMechanism,
        credential: Option<Arc<ScramCredential>>,
    ) {
        self.last_serial += 1;
        let changed = self.last_serial;
        let created = self.get(&user, mechanism).map_or(changed, |(_, serials)| serials.created);
        let stored =
            credential.map(|credential| (credential, CredentialSerials { created, changed }));
        self.replace(user, mechanism, stored);
    }

    /// Continues the serials of the users that these replace. The changes in between are unknown, so a credential that
    /// differs counts as deleted and created again.
    pub fn succeed(&mut self, earlier: &Self) {
        let loaded = self.clone();
        self.last_serial = earlier.last_serial + 1;
        let new = CredentialSerials { created: self.last_serial, changed: self.last_serial };
        for (user, mechanism, credential) in loaded.all() {
            let same = earlier.get(user, mechanism).filter(|(before, _)| before == credential);
            let serials = same.map_or(new, |(_, serials)| *serials);
            self.replace(Arc::clone(user), mechanism, Some((Arc::clone(credential), serials)));
        }
    }

    fn replace(
        &mut self,
        user: Arc<str>,
        mechanism: ScramMechanism,
        stored: Option<(Arc<ScramCredential>, CredentialSerials)>,
    ) {
        let mut of_user = self.by_name.get(&user).cloned().unwrap_or_default();
        of_user[mechanism as usize] = stored;
        let exists = of_user.iter().any(Option::is_some);
        let login = NamespaceName::split(&user).1;
        if login.len() < user.len() {
            match exists {
                true => self.by_login.insert(login.into(), Arc::clone(&user)),
                false => self.by_login.remove(login),
            };
        }
        if exists {
            self.by_name.insert(user, of_user);
        } else {
            self.by_name.remove(&user);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MECHANISM: ScramMechanism = ScramMechanism::Sha256;

    fn set(users: &mut StoredUsers, user: &str, iterations: Option<u32>) {
        let empty = bytes::Bytes::new;
        let credential = iterations.map(|iterations| ScramCredential {
            iterations,
            salt: empty(),
            stored_key: empty(),
            server_key: empty(),
        });
        users.set(user.into(), MECHANISM, credential.map(Arc::new));
    }

    fn serials(users: &StoredUsers, user: &str) -> CredentialSerials {
        users.get(user, MECHANISM).unwrap().1
    }

    #[test]
    fn serials_tell_a_new_password_from_a_deletion_that_no_snapshot_has_shown() {
        let mut users = StoredUsers::default();
        set(&mut users, "ann", Some(1));
        set(&mut users, "bob", Some(1));
        let first = serials(&users, "ann");
        set(&mut users, "ann", Some(2));
        let changed = serials(&users, "ann");
        assert!(changed.created == first.created && changed.changed != first.changed);
        set(&mut users, "ann", None);
        set(&mut users, "ann", Some(2));
        assert_ne!(serials(&users, "ann").created, first.created);

        let mut loaded = StoredUsers::default();
        set(&mut loaded, "ann", Some(3));
        set(&mut loaded, "bob", Some(1));
        loaded.succeed(&users);
        assert_eq!(serials(&loaded, "bob"), serials(&users, "bob"));
        assert!(serials(&loaded, "ann").created > serials(&users, "ann").changed);
    }
}
