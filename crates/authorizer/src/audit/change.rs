//! The line of an administrative change.

use std::fmt::Display;

use ottla_telemetry::logs::AUDIT_CHANGE_TARGET;

use super::Requester;
use super::json::AuditObject;
use crate::limits::AUDIT_CONFIGS_MAX;

/// Parts of the names of configs with secret values. Ottla has no such config, but clients may send one.
const SECRET_NAMES: [&str; 8] =
    ["password", "secret", "jaas", "credential", "token", "keystore", "private", "salt"];

/// An administrative change in flight.
///
/// Create it before the change starts. It writes one line when it is finished or dropped. A dropped entry has the
/// outcome `unknown`: a change may be committed although its client disconnects.
#[derive(Debug)]
#[must_use = "a dropped entry is logged with an unknown outcome"]
pub struct AuditEntry(Option<AuditObject>);

impl AuditEntry {
    /// The entry of an action, which is usually named after its Kafka API.
    pub fn new(requester: Requester<'_>, action: &str) -> Self {
        let mut line = requester.line("change");
        line.text("action", action);
        Self(Some(line))
    }

    /// An entry that writes nothing, for a node without security.
    pub const fn disabled() -> Self {
        Self(None)
    }

    /// Names the changed resource.
    pub fn resource(self, kind: impl Display, name: impl Display) -> Self {
        self.with("resource_type", kind).with("resource", name)
    }

    /// Adds a detail, which must not be secret.
    pub fn with(mut self, key: &str, value: impl Display) -> Self {
        if let Some(line) = &mut self.0 {
            line.text(key, value);
        }
        self
    }

    /// Adds configs as an object, with `null` for a deleted one. The values of secret configs are masked.
    pub fn with_configs(
        mut self,
        key: &str,
        configs: impl IntoIterator<Item = (impl AsRef<str>, Option<impl AsRef<str>>)>,
    ) -> Self {
        let Some(line) = &mut self.0 else { return self };
        let (mut object, mut configs) = (AuditObject::default(), configs.into_iter());
        for (name, value) in configs.by_ref().take(AUDIT_CONFIGS_MAX) {
            let name = name.as_ref();
            match value {
                None => object.json(name, "null"),
                Some(_) if is_secret(name) => object.text(name, "[hidden]"),
                Some(value) => object.text(name, value.as_ref()),
            };
        }
        line.json(key, object);
        let omitted = configs.count();
        if omitted > 0 {
            line.json(&format!("{key}_omitted"), omitted);
        }
        self
    }

    /// Writes the line with the outcome `ok`, or `failed` and the error.
    pub fn finish<T, E: Display>(self, result: &Result<T, E>) {
        match result {
            Ok(_) => self.succeed(),
            Err(error) => self.with("error", error).write("failed"),
        }
    }

    /// Writes the line with the outcome `ok`.
    pub fn succeed(mut self) {
        self.write("ok");
    }

    /// Writes nothing, because no change was attempted.
    pub fn discard(mut self) {
        self.0 = None;
    }

    fn write(&mut self, outcome: &str) {
        if let Some(mut line) = self.0.take() {
            line.text("outcome", outcome);
            tracing::info!(target: AUDIT_CHANGE_TARGET, "{line}");
        }
    }
}

impl Drop for AuditEntry {
    fn drop(&mut self) {
        self.write("unknown");
    }
}

fn is_secret(config: &str) -> bool {
    let config = config.to_ascii_lowercase();
    config.ends_with("key") || SECRET_NAMES.iter().any(|part| config.contains(part))
}
