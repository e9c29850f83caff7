//! The keys of client options, by their names in Kafka's Java client, librdkafka and rpk.

/// The kind of an option's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientValueKind {
    Text,
    Path,
    Secret,
}

macro_rules! client_properties {
    ($($key:ident: $kind:ident = $($name:literal)|+;)+) => {
        /// An option of the client.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[allow(missing_docs, reason = "each has its spellings in the table below")]
        pub enum ClientProperty { $($key,)+ }

        impl ClientProperty {
            /// Its name in profiles and messages.
            pub fn name(self) -> &'static str {
                match self { $(Self::$key => [$($name),+][0],)+ }
            }

            /// The kind of its value.
            pub fn kind(self) -> ClientValueKind {
                match self { $(Self::$key => ClientValueKind::$kind,)+ }
            }

            /// The key with this name, in lower case and with dots.
            pub fn of_name(name: &str) -> Option<Self> {
                match name { $($($name)|+ => Some(Self::$key),)+ _ => None }
            }
        }
    };
}

client_properties! {
    Bootstrap: Text = "bootstrap.servers" | "metadata.broker.list" | "brokers";
    Admin: Text = "admin.hosts";
    ClientId: Text = "client.id";
    Namespace: Text = "ottla.namespace";
    IsNamespaceOptional: Text = "ottla.namespace.optional";
    Protocol: Text = "security.protocol";
    Tls: Text = "tls.enabled";
    AdminTls: Text = "admin.tls.enabled";
    Mechanism: Text = "sasl.mechanism" | "sasl.mechanisms";
    User: Text = "user" | "sasl.username";
    Password: Secret = "pass" | "sasl.password";
    PasswordFile: Path = "pass.file";
    IsDelegationToken: Text = "tokenauth";
    Token: Secret = "token";
    TokenFile: Path = "token.file";
    TokenUrl: Text = "sasl.oauthbearer.token.endpoint.url";
    TokenUrlTrust: Path = "https.ca.location";
    TokenUrlTrustPassword: Secret = "https.ca.password";
    OauthId: Text = "sasl.oauthbearer.client.id" | "sasl.oauthbearer.client.credentials.client.id";
    OauthSecret: Secret =
        "sasl.oauthbearer.client.secret" | "sasl.oauthbearer.client.credentials.client.secret";
    OauthScope: Text = "sasl.oauthbearer.scope";
    Trust: Path = "ssl.truststore.location" | "ssl.ca.location" | "tls.ca";
    TrustPassword: Secret = "ssl.truststore.password";
    TrustPem: Text = "ssl.truststore.certificates" | "ssl.ca.pem";
    V1Roots: Path = "tls.v1.ca";
    V1RootsPem: Text = "tls.v1.ca.pem";
    NameCheck: Text = "ssl.endpoint.identification.algorithm";
    KeyStore: Path = "ssl.keystore.location";
    KeyStorePassword: Secret = "ssl.keystore.password";
    Certificate: Path = "ssl.certificate.location" | "tls.cert";
    CertificatePem: Secret = "ssl.keystore.certificate.chain" | "ssl.certificate.pem";
    Key: Path = "ssl.key.location" | "tls.key";
    KeyPem: Secret = "ssl.keystore.key" | "ssl.key.pem";
    KeyPassword: Secret = "ssl.key.password";
    RegistryUrl: Text = "schema.registry.url" | "registry.hosts";
    RegistryUserInfo: Secret = "basic.auth.user.info" | "schema.registry.basic.auth.user.info";
    RegistryToken: Secret = "bearer.auth.token";
    RegistryTrust: Path =
        "schema.registry.ssl.truststore.location" | "schema.registry.ssl.ca.location";
    RegistryTrustPassword: Secret = "schema.registry.ssl.truststore.password";
    RegistryKeyStore: Path = "schema.registry.ssl.keystore.location";
    RegistryKeyStorePassword: Secret = "schema.registry.ssl.keystore.password";
    RegistryCertificate: Path = "schema.registry.ssl.certificate.location";
    RegistryKey: Path = "schema.registry.ssl.key.location";
    RegistryKeyPassword: Secret = "schema.registry.ssl.key.password";
}

impl ClientProperty {
    /// The keys that give certificates.
    pub const TLS: [Self; 7] = [
        Self::Trust,
        Self::TrustPem,
        Self::V1Roots,
        Self::V1RootsPem,
        Self::KeyStore,
        Self::Certificate,
        Self::CertificatePem,
    ];

    /// The key of an option in `sasl.jaas.config`.
    pub fn of_login_option(name: &str) -> Option<Self> {
        Some(match name {
            "username" => Self::User,
            "password" => Self::Password,
            "tokenauth" => Self::IsDelegationToken,
            "clientId" => Self::OauthId,
            "clientSecret" => Self::OauthSecret,
            "scope" => Self::OauthScope,
            "ssl.truststore.location" => Self::TokenUrlTrust,
            "ssl.truststore.password" => Self::TokenUrlTrustPassword,
            _ => return None,
        })
    }

    /// The keys of a weaker layer that this one overrides, because they give the same thing in another way.
    pub fn overridden(self) -> &'static [Self] {
        use ClientProperty::*;
        match self {
            User => &[Token, TokenFile, TokenUrl],
            Password | PasswordFile => &[Password, PasswordFile],
            Token | TokenFile | TokenUrl => &[User, Mechanism, Token, TokenFile, TokenUrl],
            Namespace => &[IsNamespaceOptional],
            Protocol => &[Tls],
            Trust | TrustPem => &[Trust, TrustPem],
            V1Roots | V1RootsPem => &[V1Roots, V1RootsPem],
            KeyStore => &[Certificate, CertificatePem, Key, KeyPem],
            Certificate | CertificatePem => &[KeyStore, Certificate, CertificatePem],
            Key | KeyPem => &[Key, KeyPem],
            RegistryUserInfo | RegistryToken => &[RegistryUserInfo, RegistryToken],
            _ => &[],
        }
    }
}
