//! The prefixes that Kafka Connect, Spring and Quarkus put before the keys of a client.

/// The prefixes of frameworks, each before the shorter ones that it begins with.
const FRAMEWORKS: [&str; 7] = [
    "mp.messaging.connector.smallrye.kafka.",
    "spring.cloud.stream.kafka.streams.binder.",
    "spring.cloud.stream.kafka.binder.",
    "spring.kafka.",
    "kafka.",
    "connect.",
    "",
];

/// The clients that may have keys of their own, the one that is most like a command first.
pub const CLIENT_ROLES: [&str; 4] = ["admin.", "consumer.", "producer.", "streams."];

/// Spring's own names, each with Kafka's.
const SPRING_NAMES: [(&str, &str); 7] = [
    ("ssl.trust.store.", "ssl.truststore."),
    ("ssl.key.store.", "ssl.keystore."),
    ("jaas.options.username", "user"),
    ("jaas.options.password", "pass"),
    ("bootstrapservers", "bootstrap.servers"),
    ("ssl.truststorelocation", "ssl.truststore.location"),
    ("ssl.truststorepassword", "ssl.truststore.password"),
];

/// A key, taken apart.
#[derive(Debug, PartialEq, Eq)]
pub struct PrefixedKey {
    /// Kafka's name, in lower case and with dots.
    pub name: String,
    /// One of [`CLIENT_ROLES`]; `None` for all clients.
    pub role: Option<&'static str>,
    /// Whether it is a key of Spring, whose values have Spring's placeholders and locations.
    pub is_spring: bool,
}

impl PrefixedKey {
    /// Splits a key whose name is in lower case and has dots.
    pub fn of(key: &str) -> Self {
        let key = key.replace('[', ".").replace(']', "").replace("..", ".");
        let rest = FRAMEWORKS.iter().find_map(|prefix| key.strip_prefix(prefix)).unwrap_or(&key);
        let role = CLIENT_ROLES.into_iter().find(|role| rest.starts_with(role));
        let rest = &rest[role.map_or(0, str::len)..];
        let inner = ["properties.", "configuration.", "override."];
        let rest = inner.iter().find_map(|prefix| rest.strip_prefix(prefix)).unwrap_or(rest);
        let is_spring = key.starts_with("spring.");
        let renamed = SPRING_NAMES.iter().filter(|_| is_spring).find_map(|(spring, kafka)| {
            rest.strip_prefix(spring).map(|end| format!("{kafka}{end}"))
        });
        Self { name: renamed.unwrap_or_else(|| rest.to_owned()), role, is_spring }
    }
}
