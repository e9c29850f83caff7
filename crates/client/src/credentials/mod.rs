//! The credentials of a client, and the encryption of its connections.
//!
//! Flags, variables, a properties file and a profile each give [`ClientOptions`].
//!
//! No type here shows a secret in its `Debug` form, and no error repeats the value of a secret key.

mod file;
mod keys;
mod login;
mod options;
mod portable;
mod registry;

pub mod secrets;
mod tls;
mod token;

use ottla_config::Config;
use ottla_model::{HostPort, SaslMechanism, SecurityProtocol, is_loopback};

use crate::failure::Failure;
use crate::namespace_choice::NamespaceChoice;

pub use keys::ClientProperty;
pub use login::{ClientLogin, SecretPrompts};
pub use options::ClientOptions;
pub use registry::RegistryClientOptions;
pub use tls::TlsClient;

/// The flags that give a login, for the advice of errors.
pub const LOGIN_FLAGS: &str = "pass --user and --password-file, --command-config or --profile";

/// The way in which a command connects. The default is plaintext without a login.
#[derive(Default)]
pub struct ConnectionSecurity {
    /// The TLS of Kafka listeners.
    pub kafka_tls: Option<TlsClient>,
    /// The TLS of admin listeners.
    pub admin_tls: Option<TlsClient>,
    /// Whether Kafka listeners get the login.
    pub has_sasl: bool,
    /// `None`: one that the broker offers.
    pub mechanism: Option<SaslMechanism>,
    /// `None`: it connects without one.
    pub login: Option<ClientLogin>,
    /// The client id of Kafka requests, in place of the default.
    pub client_id: Option<String>,
    /// The namespace that the options name.
    pub namespace: NamespaceChoice,
    /// The profile in use.
    pub profile: Option<String>,
    /// Whether all given addresses are on other machines, so that a loopback address is not the target's.
    pub is_remote: bool,
    /// Whether the login's secret comes from a profile or a node's settings, and so is only for their hosts.
    pub is_login_stored: bool,
    /// The address and the credentials of a schema registry.
    pub registry: RegistryClientOptions,
}

impl ConnectionSecurity {
    /// Reads the files of the options. `prompts` has the secrets that only a person or a pipe can give.
    /// `node` has the settings of a node of the target.
    ///
    /// # Errors
    /// One line about an option or a file.
    pub fn new(
        options: &ClientOptions,
        node: Option<&Config>,
        prompts: &dyn SecretPrompts,
    ) -> Result<Self, Failure> {
        let login = ClientLogin::of(options, prompts)?;
        let protocol = options.named(ClientProperty::Protocol, SecurityProtocol::ALL)?;
        let has_files = ClientProperty::TLS.iter().any(|key| options.get(*key).is_some());
        let has_kafka_tls = options.switch(ClientProperty::Tls)?.unwrap_or(false)
            || protocol.map_or(has_files, SecurityProtocol::has_tls);
        let has_certificate = node.is_some_and(|node| node.tls.certificate_file.is_some());
        let has_admin_tls = options.switch(ClientProperty::AdminTls)?;
        let has_admin_tls = has_admin_tls.unwrap_or(has_kafka_tls || has_files || has_certificate);
        let tls = (has_kafka_tls || has_admin_tls).then(|| TlsClient::new(options, node));
        let tls = tls.transpose()?;
        Ok(Self {
            kafka_tls: tls.clone().filter(|_| has_kafka_tls),
            admin_tls: tls.filter(|_| has_admin_tls),
            has_sasl: protocol.map_or(login.is_some(), SecurityProtocol::has_sasl),
            mechanism: options.named(ClientProperty::Mechanism, SaslMechanism::ALL)?,
            login,
            client_id: options.get(ClientProperty::ClientId).map(str::to_owned),
            namespace: NamespaceChoice::of(options)?,
            registry: RegistryClientOptions::of(options),
            ..Self::default()
        })
    }

    /// Whether this admin listener would get a secret of a remote cluster on this machine, without a certificate's proof.
    pub fn would_misplace_login(&self, admin: &HostPort) -> bool {
        self.is_remote && self.login.is_some() && self.admin_tls.is_none() && is_loopback(admin)
    }

    /// Whether admin listeners get a login or a certificate.
    pub fn has_identity(&self) -> bool {
        self.login.is_some() || self.admin_tls.as_ref().is_some_and(|tls| tls.has_certificate)
    }
}

#[cfg(test)]
mod tests {
    use crate::files::properties;
    use ottla_tls::testing::TestAuthority;

    use super::*;

    struct NoPrompts;

    impl SecretPrompts for NoPrompts {
        fn read(&self, path: &std::path::Path, _: &str) -> Result<String, Failure> {
            secrets::read_secret_file(path)
        }

        fn ask(&self, _: &str) -> Option<Result<String, Failure>> {
            None
        }
    }

    #[test]
    fn the_protocol_follows_from_the_credentials_unless_it_is_named() {
        let authority = properties::escaped(&TestAuthority::new("ca").pem());
        let (login, trust) = ("user=a\npass=b\n", format!("ssl.ca.pem={authority}\n"));
        for (text, expected) in [
            (String::new(), [false, false, false]),
            (login.to_owned(), [false, false, true]),
            (trust.clone(), [true, true, false]),
            (format!("{login}{trust}"), [true, true, true]),
            (format!("{login}{trust}security.protocol=ssl"), [true, true, false]),
            (format!("{login}{trust}security.protocol=SASL_PLAINTEXT"), [false, true, true]),
            (format!("{trust}security.protocol=PLAINTEXT\ntls.enabled=true"), [true, true, false]),
            (format!("{trust}admin.tls.enabled=false"), [true, false, false]),
        ] {
            let made =
                ConnectionSecurity::new(&ClientOptions::parse(&text).unwrap(), None, &NoPrompts)
                    .unwrap();
            let found = [made.kafka_tls.is_some(), made.admin_tls.is_some(), made.has_sasl];
            assert_eq!(found, expected, "{text}");
        }
    }

    #[test]
    fn the_password_of_a_remote_cluster_goes_to_no_local_listener() {
        let options = ClientOptions::parse("user=a\npass=b").unwrap();
        let local = ConnectionSecurity::new(&options, None, &NoPrompts).unwrap();
        let [here, there] = ["127.0.0.1", "broker-1"].map(|host| HostPort::new(host, 9094));
        assert!(!local.would_misplace_login(&here));
        let remote = ConnectionSecurity { is_remote: true, ..local };
        assert!(remote.would_misplace_login(&here) && !remote.would_misplace_login(&there));
    }
}
