//! The credentials of a target, and the addresses that come with them.
//!
//! Stored credentials go only to their own cluster. A profile's go to its addresses, and a node's bootstrap password
//! goes to the hosts in its settings.

use std::sync::OnceLock;

use clap::parser::ValueSource;
use ottla_client::address::ListenerSet;
use ottla_client::credentials::{ClientOptions, ClientProperty, ConnectionSecurity};
use ottla_client::failure::Failure;
use ottla_config::Config;
use ottla_model::{HostPort, SecurityProtocol, is_loopback};

use super::TargetArgs;
use super::listeners::{given_listeners, names_listeners, names_node};
use super::login_flags::PROFILE_VARIABLE;
use crate::connection;
use crate::output::{print_error, printable};
use crate::profiles::ProfileStore;
use crate::prompts::TerminalPrompts;

impl TargetArgs {
    /// Installs the credentials, and returns the target with the addresses of its profile or properties file. Only the
    /// first call reads files and asks for a password.
    ///
    /// # Errors
    /// When the credentials are invalid, or are those of another cluster.
    pub fn signed_in(&self) -> Result<Self, Failure> {
        static ADDRESSES: OnceLock<Result<(ListenerSet, ValueSource), Failure>> = OnceLock::new();
        let signed_in = || self.clone().sign_in().map(|target| (target.addresses, target.source));
        let (addresses, source) = ADDRESSES.get_or_init(signed_in).clone()?;
        Ok(Self { addresses, source, ..self.clone() })
    }

    fn sign_in(mut self) -> Result<Self, Failure> {
        let mut options = self.options_with_addresses()?;
        // The step that needs the settings reports their errors.
        let settings = self.load().ok();
        let explicit = match &settings {
            Some(settings) if self.has_setting_flags() || !self.has_address_flag() => {
                given_listeners(&self, settings)
            }
            _ => self.given_addresses().cloned(),
        };
        let has_node = self.settings.file.is_some()
            || settings.as_ref().is_some_and(|it| names_node(it) || names_listeners(it));
        let has_own_secret = has_login_secret(&options);
        let (mut node, mut profile) = (None, None);
        if let Some((name, stored)) = self.profile(explicit.as_ref(), has_node)? {
            if self.given_addresses().is_none() {
                self.addresses = stored.listeners()?;
            }
            // As a flag, the addresses never yield to settings.
            self.source = ValueSource::CommandLine;
            (options, profile) = (stored.below(&options), Some(name));
        } else if let Some(config) = settings.as_ref().map(|settings| settings.config())
            && self.is_aimed_at(config)
        {
            let protocol = protocol_at(config, self.given_addresses());
            (options, node) =
                (ClientOptions::of_node(config, protocol).below(&options), Some(config));
        }
        let has_password = [ClientProperty::Password, ClientProperty::PasswordFile]
            .map(|key| self.login.flags.get(key));
        if has_password != [None; 2] && options.get(ClientProperty::User).is_none() {
            return Err(Failure::of_usage(
                "the password of a login needs --user; `ottla user` takes a new password by \
                 --new-password-file",
            ));
        }
        if !self.login.has_namespace {
            options.set(ClientProperty::Namespace, "");
        }
        let is_remote = self.given_addresses().is_some_and(|given| !given.all().any(is_loopback));
        let security = ConnectionSecurity::new(&options, node, &TerminalPrompts)?;
        let is_login_stored = !has_own_secret && has_login_secret(&options);
        connection::install(ConnectionSecurity { profile, is_remote, is_login_stored, ..security });
        Ok(self)
    }

    /// The options of the flags, the variables and the properties file. The file's addresses become the target's, unless
    /// a flag has others.
    pub(super) fn options_with_addresses(&mut self) -> Result<ClientOptions, Failure> {
        let options = self.login.options()?;
        if self.has_address_flag() {
            return Ok(options);
        }
        let own = options.listeners()?;
        match self.given_addresses().cloned() {
            _ if own == ListenerSet::default() => {}
            None => (self.addresses, self.source) = (own, ValueSource::CommandLine),
            Some(given) => {
                if let Some(other) = foreign_address(&given, &own) {
                    return Err(Failure::new(printable(&format!(
                        "two targets: OTTLA_BOOTSTRAP or OTTLA_ADMIN names {other}, which the client \
                         properties lack; unset the variable, or pass the address as a flag"
                    ))));
                }
            }
        }
        Ok(options)
    }

    /// The profile that applies. `has_node`: the settings name a node.
    fn profile(
        &self,
        explicit: Option<&ListenerSet>,
        has_node: bool,
    ) -> Result<Option<(String, ClientOptions)>, Failure> {
        let Some((name, is_flag)) = self.login.profile.clone() else {
            let Ok(store) = ProfileStore::of_user() else { return Ok(None) };
            let Some(name) = store.current().filter(|_| !has_node && !self.has_setting_flags())
            else {
                return Ok(None);
            };
            return match (read_profile(&store, &name), explicit) {
                (stored, None) => Ok(Some((name, stored?.0))),
                (Ok((stored, own)), Some(given)) if foreign_address(given, &own).is_none() => {
                    Ok(Some((name, stored)))
                }
                _ => Ok(None),
            };
        };
        let (stored, own) = read_profile(&ProfileStore::of_user()?, &name)?;
        let foreign = explicit.and_then(|given| foreign_address(given, &own));
        let has_other_flag = (foreign.is_some() && self.has_address_flag())
            || (has_node && self.has_setting_flags() && self.given_addresses().is_none());
        if has_other_flag && !is_flag {
            print_error(&format!(
                "note: the flags name the target, so {PROFILE_VARIABLE} is not used"
            ));
            return Ok(None);
        }
        match foreign {
            None => Ok(Some((name, stored))),
            Some(other) => Err(Failure::new(printable(&format!(
                "two targets: profile {name} lacks the address {other}; name only one (OTTLA_ADMIN \
                 and OTTLA_BOOTSTRAP count too), or add the address with `ottla profile create --force`"
            )))),
        }
    }

    /// Whether the credentials in a node's settings are meant for the given addresses.
    fn is_aimed_at(&self, config: &Config) -> bool {
        let controllers = config.node.controllers.0.iter().map(|one| &one.address);
        let advertised = config.kafka.advertise.iter().chain(&config.rpc.advertise);
        let hosts: Vec<&str> = controllers.chain(advertised).map(|one| &*one.host).collect();
        let is_own = |one: &HostPort| is_loopback(one) || hosts.contains(&&*one.host);
        (self.has_setting_flags() && self.has_address_flag())
            || self.given_addresses().is_none_or(|given| given.all().all(is_own))
    }
}

fn has_login_secret(options: &ClientOptions) -> bool {
    use ClientProperty::{Password, PasswordFile, Token, TokenFile, TokenUrl};
    [Password, PasswordFile, Token, TokenFile, TokenUrl]
        .iter()
        .any(|key| options.get(*key).is_some())
}

fn read_profile(store: &ProfileStore, name: &str) -> Result<(ClientOptions, ListenerSet), Failure> {
    let stored = store.read(name)?;
    let own = stored.listeners()?;
    if own == ListenerSet::default() {
        return Err(Failure::new(format!("profile {name} has no address; add bootstrap.servers")));
    }
    Ok((stored, own))
}

/// The first given address that `own` lacks.
fn foreign_address<'a>(given: &'a ListenerSet, own: &ListenerSet) -> Option<&'a HostPort> {
    let normal = |one: &HostPort| match one.host.to_ascii_lowercase() {
        host if host == "localhost" => ("127.0.0.1".to_owned(), one.port),
        host => (host, one.port),
    };
    given.all().find(|address| own.all().all(|known| normal(known) != normal(address)))
}

/// The protocol of the node's listener at the given port, or else of its main one.
fn protocol_at(config: &Config, given: Option<&ListenerSet>) -> SecurityProtocol {
    let kafka = &config.kafka;
    let port = given.and_then(|given| given.bootstrap.first()).map(|address| address.port);
    let mut listeners = kafka.listeners.0.iter();
    let further = listeners.find(|(name, listen)| {
        let advertised = kafka.advertised_listeners.0.get(*name).map(|address| address.port);
        port.is_some() && [Some(listen.port()), advertised].contains(&port)
    });
    further.map_or(config.kafka_security.security_protocol, |(name, _)| {
        let mapped = config.kafka_security.listener_protocols.0.get(name).copied();
        SecurityProtocol::of_name(name).or(mapped).unwrap_or(SecurityProtocol::Plaintext)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_profiles_own_only_with_its_host_and_port() {
        let set = |texts: &str| ListenerSet {
            bootstrap: texts.split(',').map(|text| text.parse().unwrap()).collect(),
            admin: Vec::new(),
        };
        let own = set("Broker:1,localhost:2");
        assert_eq!(foreign_address(&set("broker:1,127.0.0.1:2"), &own), None);
        for given in ["broker:2", "broker:1,other:1", "127.0.0.2:2"] {
            assert!(foreign_address(&set(given), &own).is_some(), "{given}");
        }
    }
}
