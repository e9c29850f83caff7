//! The options of a schema registry, by their names in Confluent's clients.

use ottla_sasl::ClientCredentials;

use super::keys::ClientProperty;
use super::options::ClientOptions;
use super::tls::TlsClient;
use crate::failure::Failure;

/// Each TLS option of a registry, and the option of a broker that means the same.
const TLS_KEYS: [[ClientProperty; 2]; 7] = [
    [ClientProperty::RegistryTrust, ClientProperty::Trust],
    [ClientProperty::RegistryTrustPassword, ClientProperty::TrustPassword],
    [ClientProperty::RegistryKeyStore, ClientProperty::KeyStore],
    [ClientProperty::RegistryKeyStorePassword, ClientProperty::KeyStorePassword],
    [ClientProperty::RegistryCertificate, ClientProperty::Certificate],
    [ClientProperty::RegistryKey, ClientProperty::Key],
    [ClientProperty::RegistryKeyPassword, ClientProperty::KeyPassword],
];

/// The options that are only for a registry. Their files are read when a command needs one.
#[derive(Clone, Default)]
pub struct RegistryClientOptions {
    /// `schema.registry.url`
    pub urls: Option<String>,
    /// `basic.auth.user.info`
    user_info: Option<String>,
    /// `bearer.auth.token`
    token: Option<String>,
    tls: ClientOptions,
}

impl RegistryClientOptions {
    /// The part of `options` that is about a registry.
    pub fn of(options: &ClientOptions) -> Self {
        let mut tls = ClientOptions::default();
        for [own, of_broker] in TLS_KEYS {
            tls.set(of_broker, options.get(own).unwrap_or_default());
        }
        let text = |key| options.get(key).map(str::to_owned);
        Self {
            urls: text(ClientProperty::RegistryUrl),
            user_info: text(ClientProperty::RegistryUserInfo),
            token: text(ClientProperty::RegistryToken),
            tls,
        }
    }

    /// The registry's own credentials.
    pub(crate) fn credentials(&self) -> Result<Option<ClientCredentials>, Failure> {
        if let Some(token) = self.token.clone() {
            return Ok(Some(ClientCredentials::Bearer { token, extensions: Vec::new() }));
        }
        let Some(user_info) = &self.user_info else { return Ok(None) };
        let malformed = || Failure::of_usage("basic.auth.user.info must be USER:PASSWORD");
        let (user, password) = user_info.split_once(':').ok_or_else(malformed)?;
        Ok(Some(ClientCredentials::Password {
            user: user.to_owned(),
            password: password.to_owned(),
        }))
    }

    /// The registry's own TLS, or else `inherited`, or else the system's authorities.
    pub(crate) fn tls(&self, inherited: Option<&TlsClient>) -> Result<TlsClient, Failure> {
        match inherited {
            Some(inherited) if self.tls == ClientOptions::default() => Ok(inherited.clone()),
            _ => TlsClient::new(&self.tls, None),
        }
    }
}
