//! The settings with which a client connects by SASL_SSL, in the words of each library.

use std::path::PathBuf;

use anyhow::Result;
use ottla_model::SaslMechanism;

use crate::driver::Client;

/// The credentials of a client.
#[derive(Clone, Debug)]
pub struct Login {
    /// The authorities that it trusts. Its files go into the same folder.
    pub ca_file: PathBuf,
    /// Its mechanism.
    pub mechanism: SaslMechanism,
    /// Its name; with OAUTHBEARER, its client id at the issuer.
    pub user: String,
    /// Its password; with OAUTHBEARER, its secret at the issuer.
    pub password: String,
    /// The issuer's endpoint, for libraries that fetch tokens themselves.
    pub token_url: Option<String>,
    /// The token for all others.
    pub token: String,
}

impl Login {
    /// Whether a library has the mechanism. kcat can only make unsigned tokens.
    pub fn suits(&self, client: Client) -> bool {
        self.mechanism != SaslMechanism::OauthBearer
            || ![Client::Kcat, Client::KafkaGo].contains(&client)
    }

    /// Writes the file for a driver's `--login`, and returns its path.
    pub fn file(&self, client: Client) -> Result<String> {
        let text = match client {
            Client::Java => self.for_java(""),
            Client::Kcat
            | Client::Rdkafka
            | Client::Confluent
            | Client::OldConfluent
            | Client::ConfluentJavascript => self.for_librdkafka(self.token_url.as_deref()),
            _ => self.for_librdkafka(None),
        };
        let name = format!("{}-{}-{}.properties", client.name(), self.user, self.mechanism);
        let path = self.ca_file.with_file_name(name);
        std::fs::write(&path, text)?;
        Ok(path.display().to_string())
    }

    /// Java's properties, each with a prefix such as Connect's `producer.`.
    pub fn for_java(&self, prefix: &str) -> String {
        const PACKAGE: &str = "org.apache.kafka.common.security";
        let Self { mechanism, user, password, .. } = self;
        let module = |name| {
            format!("{PACKAGE}.{name} required username=\"{user}\" password=\"{password}\";")
        };
        let mut lines = vec![
            "security.protocol=SASL_SSL".to_owned(),
            "ssl.truststore.type=PEM".to_owned(),
            format!("ssl.truststore.location={}", self.ca_file.display()),
            format!("sasl.mechanism={mechanism}"),
        ];
        match (&self.token_url, mechanism) {
            (Some(url), _) => lines.extend([
                format!("sasl.jaas.config={PACKAGE}.oauthbearer.OAuthBearerLoginModule required;"),
                format!("sasl.login.callback.handler.class={PACKAGE}.oauthbearer.OAuthBearerLoginCallbackHandler"),
                format!("sasl.oauthbearer.token.endpoint.url={url}"),
                format!("sasl.oauthbearer.client.credentials.client.id={user}"),
                format!("sasl.oauthbearer.client.credentials.client.secret={password}"),
            ]),
            (None, SaslMechanism::Plain) => lines.push(format!("sasl.jaas.config={}", module("plain.PlainLoginModule"))),
            (None, _) => lines.push(format!("sasl.jaas.config={}", module("scram.ScramLoginModule"))),
        }
        lines.iter().map(|line| format!("{prefix}{line}\n")).collect()
    }

    /// librdkafka's properties. Without an endpoint the token stands for the password, as the other drivers expect.
    fn for_librdkafka(&self, token_url: Option<&str>) -> String {
        let Self { mechanism, user, password, token, .. } = self;
        let credentials = match token_url {
            Some(url) => format!(
                "sasl.oauthbearer.method=oidc\nsasl.oauthbearer.token.endpoint.url={url}\n\
                 sasl.oauthbearer.client.id={user}\nsasl.oauthbearer.client.secret={password}"
            ),
            None if token.is_empty() => format!("sasl.username={user}\nsasl.password={password}"),
            None => format!("sasl.username={user}\nsasl.password={token}"),
        };
        let ca_file = self.ca_file.display();
        format!(
            "security.protocol=SASL_SSL\nssl.ca.location={ca_file}\nsasl.mechanism={mechanism}\n{credentials}\n"
        )
    }
}
