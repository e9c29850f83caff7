//! The check of a topic's records against the schema registry.

/// The value of `ottla.schema.validation`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaValidation {
    /// Records are not checked.
    None,
    /// A record names a schema that is registered for the topic.
    Id,
    /// Its payload also fits that schema.
    Full,
}

impl SchemaValidation {
    /// The values of the config.
    pub(super) const NAMES: &[&str] = &[Self::None.name(), Self::Id.name(), Self::Full.name()];

    /// Its value in the config.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Id => "id",
            Self::Full => "full",
        }
    }

    pub(super) fn parse(name: &str) -> Self {
        [Self::Id, Self::Full].into_iter().find(|level| level.name() == name).unwrap_or(Self::None)
    }
}
