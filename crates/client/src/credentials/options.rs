//! The client options of one source, and their layers.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{self, Path, PathBuf};

use crate::files::{jaas, properties};
use ottla_config::Config;
use ottla_model::{HostPort, SaslMechanism, SecurityProtocol};

use super::keys::{ClientProperty, ClientValueKind};
use super::secrets::STANDARD_INPUT;
use crate::address::{ListenerSet, admin_address, kafka_address};
use crate::failure::Failure;

const MASK: &str = "***";

/// Values by their keys. None is empty.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ClientOptions(BTreeMap<ClientProperty, String>);

impl ClientOptions {
    /// The bootstrap user of a node, and the protocol of its Kafka listener.
    pub fn of_node(config: &Config, protocol: SecurityProtocol) -> Self {
        let (mut options, security) = (Self::default(), &config.security);
        if protocol != SecurityProtocol::Plaintext || security.bootstrap_user.is_some() {
            options.set(ClientProperty::Protocol, protocol.name());
        }
        if let Some((user, password)) =
            security.bootstrap_user.as_ref().zip(security.bootstrap_password.as_ref())
        {
            options.set(ClientProperty::User, user);
            options.set(ClientProperty::Password, password.reveal());
        }
        let offered = &security.sasl_mechanisms.0;
        if offered.contains(&SaslMechanism::Plain)
            && offered.iter().all(|one| one.scram().is_none())
        {
            options.set(ClientProperty::Mechanism, SaslMechanism::Plain.name());
        }
        options
    }

    /// Adds a value by any name of its key. Returns whether the name is known.
    ///
    /// # Errors
    /// The reason, without the value.
    pub fn add(&mut self, name: &str, value: &str) -> Result<bool, String> {
        let name = name.to_ascii_lowercase().replace(['_', '-'], ".");
        match (name.as_str(), ClientProperty::of_name(&name)) {
            ("sasl.jaas.config", _) if !value.is_empty() => {
                let login = jaas::login_options(value).map_err(|why| format!("{name}: {why}"))?;
                for (option, value) in login {
                    ClientProperty::of_login_option(&option).inspect(|key| self.set(*key, &value));
                }
            }
            ("config.providers", _) if !value.is_empty() => {
                return Err(format!("{name} works only in a file; pass --command-config"));
            }
            (_, None) => return Ok(false),
            // Java's way to turn the check off.
            (_, Some(ClientProperty::NameCheck)) if value.is_empty() => {
                self.set(ClientProperty::NameCheck, "none");
            }
            (_, Some(key @ ClientProperty::User)) => self.set(key, value),
            (_, Some(key)) if key.kind() == ClientValueKind::Secret => self.set(key, value),
            (_, Some(key)) => self.set(key, value.trim_matches(['"', '\''])),
        }
        Ok(true)
    }

    /// Sets a value; an empty one removes it. The scheme of an address sets the TLS of its port.
    pub fn set(&mut self, key: ClientProperty, value: &str) {
        self.note_schemes(key, value);
        match value.strip_prefix("file:") {
            Some(path) if key == ClientProperty::TokenUrl => {
                self.set(ClientProperty::TokenFile, path.strip_prefix("//").unwrap_or(path));
            }
            _ if value.is_empty() => drop(self.0.remove(&key)),
            _ => drop(self.0.insert(key, value.to_owned())),
        }
    }

    /// Turns on the TLS that the addresses of `key` promise. No scheme turns it off.
    pub fn note_schemes(&mut self, key: ClientProperty, addresses: &str) {
        for (scheme, _) in addresses.split(',').filter_map(|one| one.split_once("://")) {
            let scheme = scheme.trim_matches([' ', '"', '\'']).to_ascii_lowercase();
            let has_tls = ["ssl", "tls", "https"].iter().any(|end| scheme.ends_with(end));
            match key {
                ClientProperty::Bootstrap if has_tls => self.set(ClientProperty::Tls, "true"),
                ClientProperty::Admin if has_tls => self.set(ClientProperty::AdminTls, "true"),
                _ => {}
            }
        }
    }

    /// The value of a key, if it is set.
    pub fn get(&self, key: ClientProperty) -> Option<&str> {
        self.0.get(&key).map(String::as_str)
    }

    /// A path, in which `~/` is the home directory.
    pub fn path(&self, key: ClientProperty) -> Option<PathBuf> {
        let text = self.get(key)?;
        let at_home = text.strip_prefix("~/").zip(std::env::var_os("HOME"));
        Some(at_home.map_or_else(|| text.into(), |(rest, home)| Path::new(&home).join(rest)))
    }

    /// One of these values, by its name in any case.
    ///
    /// # Errors
    /// For another text.
    pub fn named<T>(&self, key: ClientProperty, all: &[T]) -> Result<Option<T>, Failure>
    where
        T: Copy + fmt::Display,
    {
        let letters = |text: &str| text.to_ascii_uppercase().replace(['-', '_'], "");
        let Some(given) = self.get(key).map(letters) else { return Ok(None) };
        let found = all.iter().find(|one| letters(&one.to_string()) == given);
        found.copied().map(Some).ok_or_else(|| {
            let names: Vec<String> = all.iter().map(T::to_string).collect();
            Failure::of_usage(&format!("invalid {}; expected {}", key.name(), names.join(", ")))
        })
    }

    /// [`Self::named`] for `true` and `false`.
    pub fn switch(&self, key: ClientProperty) -> Result<Option<bool>, Failure> {
        self.named(key, &[true, false])
    }

    /// The addresses among the options.
    ///
    /// # Errors
    /// For an invalid one.
    pub fn listeners(&self) -> Result<ListenerSet, Failure> {
        let list = |key: ClientProperty, parse: fn(&str) -> Result<HostPort, String>| {
            let texts = self.get(key).unwrap_or_default().split(',').map(str::trim);
            let list: Result<_, _> = texts.filter(|text| !text.is_empty()).map(parse).collect();
            list.map_err(|reason| Failure::of_usage(&format!("{}: {reason}", key.name())))
        };
        Ok(ListenerSet {
            bootstrap: list(ClientProperty::Bootstrap, kafka_address)?,
            admin: list(ClientProperty::Admin, admin_address)?,
        })
    }

    /// These options below stronger ones. A password never passes to another user.
    pub fn below(mut self, stronger: &Self) -> Self {
        use ClientProperty::{IsDelegationToken, Mechanism, Password, PasswordFile, User};
        if let Some(user) = stronger.get(User) {
            if self.get(User).is_some_and(|own| own != user) {
                self.0.retain(|key, _| ![Password, PasswordFile, IsDelegationToken].contains(key));
            }
            if self.get(Mechanism).is_some_and(|name| name.eq_ignore_ascii_case("oauthbearer")) {
                self.0.remove(&Mechanism);
            }
        }
        let registries = [&self, stronger].map(|options| options.get(ClientProperty::RegistryUrl));
        if matches!(registries, [Some(own), Some(other)] if own != other) {
            self.0.remove(&ClientProperty::RegistryUserInfo);
            self.0.remove(&ClientProperty::RegistryToken);
        }
        for key in stronger.0.keys().flat_map(|key| key.overridden()) {
            self.0.remove(key);
        }
        self.0.extend(stronger.0.clone());
        self
    }

    pub(super) fn values(&self) -> impl Iterator<Item = (ClientProperty, &str)> {
        self.0.iter().map(|(key, value)| (*key, value.as_str()))
    }

    /// Whether a value is a secret.
    pub fn has_secret(&self) -> bool {
        self.0.iter().any(|(key, value)| is_secret(*key, value))
    }

    /// The names and values, with secrets masked.
    pub fn shown(&self) -> BTreeMap<&'static str, &str> {
        let shown = self.0.iter();
        shown
            .map(|(key, value)| (key.name(), if is_secret(*key, value) { MASK } else { value }))
            .collect()
    }

    /// The text of a properties file that means the same in every working directory. It has the secrets.
    pub fn to_file(&self) -> String {
        let line = |(key, value): (&ClientProperty, &String)| {
            let is_path = key.kind() == ClientValueKind::Path && value != STANDARD_INPUT;
            let path = self.path(*key).filter(|_| is_path).and_then(|it| path::absolute(it).ok());
            let value = path.map_or_else(|| value.clone(), |path| path.display().to_string());
            format!("{}={}\n", key.name(), properties::escaped(&value))
        };
        self.0.iter().map(line).collect()
    }
}

/// The URL of a registry may have a password.
fn is_secret(key: ClientProperty, value: &str) -> bool {
    key.kind() == ClientValueKind::Secret
        || (key == ClientProperty::RegistryUrl && value.contains('@'))
}

impl fmt::Debug for ClientOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.shown().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> ClientOptions {
        ClientOptions::parse(text).unwrap()
    }

    #[test]
    fn java_librdkafka_and_rpk_mean_the_same() {
        let rpk = of("brokers=a:1\nuser=al\npass=x\\\\y\ntls.ca=/ca\nsasl.mechanism=PLAIN");
        let java = "bootstrap.servers=a:1 \nacks=all\nSASL_MECHANISM: \"PLAIN\"\n\
            ssl.truststore.location=/ca\nsasl.jaas.config=PlainLoginModule required \\\n  \
            username=\"al\" \\\n  password=\"x\\\\\\\\y\";";
        let librdkafka = "metadata.broker.list=a:1\nsasl.mechanisms=PLAIN\nsasl.username=al\n\
            sasl.password=x\\y\nssl.ca.location=/ca\nssl.key.password=";
        assert!(of(java) == rpk && of(librdkafka) == rpk);
        assert_eq!(rpk.get(ClientProperty::Password), Some(r"x\y"));
        assert_eq!(of("sasl.oauthbearer.token.endpoint.url=file:///t"), of("token.file=/t"));
    }

    #[test]
    fn a_secret_is_in_no_error_and_no_debug_form_but_survives_its_file() {
        let mut options = of("token=hush\nssl.key.pem=hush\nsasl.oauthbearer.client.secret=hush");
        options.set(ClientProperty::Password, " \"hush\\\n");
        assert!(!format!("{options:?}").contains("hush"));
        assert!(of(&options.to_file()) == options);
        for text in ["\npass=hush\\u", "\nsasl.jaas.config=hush"] {
            let error = ClientOptions::parse(text).unwrap_err();
            assert!(error.starts_with("line 2: ") && !error.contains("hush"), "{error}");
        }
    }

    #[test]
    fn a_stronger_identity_inherits_no_secret_of_another() {
        for (weaker, stronger, expected) in [
            ("user=a\npass=1", "user=b", "user=b"),
            ("user=a\npass=1", "user=a", "user=a\npass=1"),
            ("pass=1", "user=b", "user=b\npass=1"),
            ("user=a\npass=1", "pass.file=f", "user=a\npass.file=f"),
            ("user=a\nsasl.mechanism=PLAIN", "token=t", "token=t"),
            ("token=t\nsasl.mechanism=OAUTHBEARER", "user=a", "user=a"),
            ("ssl.keystore.location=s", "tls.cert=c", "tls.cert=c"),
            ("registry.hosts=a\nbasic.auth.user.info=a:1", "registry.hosts=b", "registry.hosts=b"),
        ] {
            assert!(of(weaker).below(&of(stronger)) == of(expected), "{weaker} below {stronger}");
        }
    }

    #[test]
    fn the_scheme_of_an_address_turns_tls_on() {
        let options = of("brokers=SASL_SSL://a, b:2\nadmin.hosts=https://c/,http://d");
        let switches = [ClientProperty::Tls, ClientProperty::AdminTls].map(|key| options.get(key));
        assert_eq!(switches, [Some("true"); 2]);
        let brokers = [HostPort::new("a", 9092), HostPort::new("b", 2)];
        assert_eq!(options.listeners().unwrap().bootstrap, brokers);
        assert_eq!(of("brokers=SASL_PLAINTEXT://a").get(ClientProperty::Tls), None);
    }
}
