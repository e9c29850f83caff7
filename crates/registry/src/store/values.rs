//! The values of the registry's documents. Each is JSON; that of a schema is compressed.

use bytes::Bytes;
use ottla_format::state::DocumentEntry;
use ottla_model::AppliedIndex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::keys::last_parts;
use crate::content::{SchemaContent, json_of};
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult};
use crate::limits::{IDS_SKIPPED, STORED_BYTES_MAX};
use crate::subject::SubjectName;
use crate::version::{SchemaUse, SubjectVersion};

/// The first byte of a stored schema. Its length as a little-endian `u32` and an LZ4 block follow.
const LZ4_JSON: u8 = 1;

/// A schema under its id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StoredSchema {
    pub guid: Uuid,
    pub content: SchemaContent,
}

#[derive(Serialize, Deserialize)]
struct SchemaWithGuid<C> {
    guid: String,
    #[serde(flatten)]
    content: C,
}

impl StoredSchema {
    pub fn json(&self) -> Vec<u8> {
        json_of(&SchemaWithGuid { guid: self.guid.to_string(), content: &self.content })
    }

    pub fn encode(&self) -> Bytes {
        [&[LZ4_JSON], &*lz4_flex::block::compress_prepend_size(&self.json())].concat().into()
    }

    pub fn decode(document: &DocumentEntry) -> RegistryResult<Self> {
        Self::read(&document.value).ok_or_else(|| unreadable(document))
    }

    fn read(value: &[u8]) -> Option<Self> {
        let (length, block) = value.strip_prefix(&[LZ4_JSON])?.split_first_chunk()?;
        let length = Some(u32::from_le_bytes(*length) as usize);
        let json = lz4_flex::block::decompress(
            block,
            length.filter(|length| *length <= STORED_BYTES_MAX)?,
        );
        let stored: SchemaWithGuid<SchemaContent> = serde_json::from_slice(&json.ok()?).ok()?;
        Some(Self { guid: stored.guid.parse().ok()?, content: stored.content })
    }
}

/// The value of a version, under its subject and under its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VersionValue {
    pub id: i32,
    /// The size of the stored schema.
    pub bytes: usize,
    pub ts: i64,
    pub deleted: bool,
}

/// A version with the parts of its key.
#[derive(Clone, Debug)]
pub(crate) struct StoredVersion {
    pub subject: SubjectName,
    pub number: i32,
    pub value: VersionValue,
    pub revision: AppliedIndex,
}

impl StoredVersion {
    pub fn decode(document: &DocumentEntry) -> RegistryResult<Self> {
        let [context, name, number] =
            last_parts(&document.key).ok_or_else(|| unreadable(document))?;
        Ok(Self {
            subject: SubjectName::stored(context, name),
            number: number.parse().map_err(|_| unreadable(document))?,
            value: decode_json(document)?,
            revision: document.revision,
        })
    }

    pub fn is_live(&self) -> bool {
        !self.value.deleted
    }

    pub fn with(&self, schema: StoredSchema) -> SubjectVersion {
        SubjectVersion {
            subject: self.subject.clone(),
            version: self.number,
            id: self.value.id,
            guid: schema.guid.to_string(),
            schema: schema.content,
            ts: self.value.ts,
            deleted: self.value.deleted,
            aliases: None,
        }
    }

    pub fn into_use(self) -> SchemaUse {
        let VersionValue { ts, deleted, .. } = self.value;
        SchemaUse { subject: self.subject, version: self.number, ts, is_deleted: deleted }
    }

    pub fn schema(&self) -> SchemaPlace {
        SchemaPlace { context: self.subject.parent(), id: self.value.id }
    }
}

/// A schema by its context and its id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SchemaPlace {
    pub context: SubjectName,
    pub id: i32,
}

impl SchemaPlace {
    /// Reads the end of the key of an index entry.
    pub fn decode(document: &DocumentEntry) -> RegistryResult<Self> {
        let [context, id] = last_parts(&document.key).ok_or_else(|| unreadable(document))?;
        let id = id.parse().map_err(|_| unreadable(document))?;
        Ok(Self { context: SubjectName::stored(context, ""), id })
    }
}

/// The ids of a context. It is never removed, so that no id is assigned twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ContextValue {
    /// The highest id that was assigned or imported.
    pub last_id: i64,
    /// The losses of the cluster for which ids have been skipped.
    pub losses: u32,
    pub deleted: bool,
    /// Whether ids were skipped for a switch of mirrors, and no id of another registry has passed them since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub switched: bool,
}

impl ContextValue {
    /// The value without the ids that a lost end of the log may have assigned.
    pub fn after_losses(self, losses: u32) -> Self {
        let skipped = i64::from(losses.saturating_sub(self.losses)) * IDS_SKIPPED;
        Self {
            last_id: self.last_id.saturating_add(skipped),
            losses: losses.max(self.losses),
            ..self
        }
    }
}

pub(crate) fn decode_json<T: DeserializeOwned>(document: &DocumentEntry) -> RegistryResult<T> {
    serde_json::from_slice(&document.value).map_err(|_| unreadable(document))
}

pub(super) fn unreadable(document: &DocumentEntry) -> RegistryError {
    let text = format!("this version of Ottla cannot read the stored value {:?}", document.key);
    RegistryErrorKind::Internal.saying(text)
}

#[cfg(test)]
mod tests {
    use ottla_model::NamespaceName;
    use ottla_service::RegistryScope;

    use super::super::keys::RegistryKeys;
    use super::*;

    const GUID: &str = "095d71cf-1255-6b9d-5e33-0ad575b3df5d";

    fn document(key: &str, value: &[u8]) -> DocumentEntry {
        DocumentEntry { key: key.into(), revision: AppliedIndex(7), value: value.to_vec().into() }
    }

    /// These keys and values are stored in clusters. They never change.
    #[test]
    fn stored_documents_are_read_as_they_were_written() {
        let json = format!(r#"{{"guid":"{GUID}","schemaType":"AVRO","schema":"\"string\""}}"#);
        // One run of literals.
        let head = [1, json.len() as u8, 0, 0, 0, 0xf0, json.len() as u8 - 15];
        let schema =
            StoredSchema::decode(&document("", &[&head, json.as_bytes()].concat())).unwrap();
        assert_eq!((schema.guid, schema.content.digest()), (GUID.parse().unwrap(), schema.guid));
        assert_eq!(schema.json(), json.as_bytes());
        assert_eq!(StoredSchema::read(&schema.encode()), Some(schema.clone()));

        let keys_of =
            |name| RegistryKeys { scope: RegistryScope::of(NamespaceName::new(name).unwrap()) };
        let keys = keys_of("team");
        assert_eq!(&*keys.scope.usage_key(), "sr-bytes\0team");
        let subject = SubjectName::parse(":.eu:a").unwrap();
        let paths = [
            (RegistryKeys::deletions(), "sr"),
            (keys_of("default").context(&subject), "sr  c eu"),
            (keys.context(&subject), "~ottla~team~sr  c eu"),
            (keys.config(&subject), "~ottla~team~sr  k eu a"),
            (keys.mode(&subject), "~ottla~team~sr  m eu a"),
            (keys.charge_of_mode(&subject), "~ottla~team~sr  w eu a"),
            (keys.schema(&subject, 5), "~ottla~team~sr  s eu 0000000005"),
            (keys.versions(&subject).number(2), "~ottla~team~sr  v eu a 0000000002"),
            (keys.use_of(5, &subject, 2), "~ottla~team~sr  u eu 0000000005 eu a 0000000002"),
            (keys.guid(schema.guid), "~ottla~team~sr  g 095d71cf12556b9d5e330ad575b3df5d"),
            (keys.referrers(&subject), "~ottla~team~sr  r eu a"),
        ];
        for (path, parts) in paths {
            assert_eq!(*path.key(), parts.replace(' ', "\0") + "\0");
        }
        let value = br#"{"id":5,"bytes":90,"ts":1700000000000,"deleted":true}"#;
        let version =
            StoredVersion::decode(&document(&keys.use_of(5, &subject, 2).key(), value)).unwrap();
        assert_eq!(
            (&version.subject, version.number, json_of(&version.value)),
            (&subject, 2, value.to_vec())
        );
        let ids: ContextValue =
            decode_json(&document("", br#"{"lastId":5,"losses":1,"deleted":false}"#)).unwrap();
        assert_eq!([1, 3].map(|losses| ids.after_losses(losses).last_id), [5, 2_000_005]);
    }

    #[test]
    fn a_damaged_schema_is_an_error() {
        let content = serde_json::from_str(r#"{"schemaType":"JSON","schema":"{}"}"#).unwrap();
        let encoded = StoredSchema { guid: Uuid::nil(), content }.encode();
        for length in 0..encoded.len() {
            assert_eq!(StoredSchema::read(&encoded[..length]), None);
        }
        assert_eq!(StoredSchema::read(&[1, 255, 255, 255, 255, 0]), None);
    }

    #[test]
    fn the_state_machine_reads_what_the_registry_writes() {
        use ottla_format::registry_document::{
            SubjectDocument, SubjectDocumentKind as Kind, compatibility_in, is_deleted_in, mode_in,
            schema_id_in,
        };

        use crate::settings::{RegistryMode, SubjectConfig};

        let scope =
            ottla_service::RegistryScope::of(ottla_model::NamespaceName::default_namespace());
        let keys = RegistryKeys { scope };
        let subject = SubjectName::stored("eu", "orders");
        for (path, kind) in [
            (keys.versions(&subject).number(7), Some(Kind::Version("0000000007"))),
            (keys.config(&subject), Some(Kind::Config)),
            (keys.mode(&subject), Some(Kind::Mode)),
            (keys.use_of(3, &subject, 7), None),
            (keys.schema(&subject, 3), None),
        ] {
            let expected = kind.map(|kind| SubjectDocument { context: "eu", name: "orders", kind });
            assert_eq!(SubjectDocument::of_key(&path.key()), expected);
        }
        let text = |json: Vec<u8>| String::from_utf8(json).unwrap();
        for deleted in [false, true] {
            let json = text(json_of(&VersionValue { id: 12, bytes: 5, ts: 9, deleted }));
            assert_eq!((schema_id_in(&json), is_deleted_in(&json)), (Some("12"), deleted));
        }
        let sent = r#"{"alias": "other", "compatibilityLevel": "FULL_TRANSITIVE"}"#;
        let config: SubjectConfig = serde_json::from_str(sent).unwrap();
        assert_eq!(compatibility_in(&text(json_of(&config))), Some("FULL_TRANSITIVE"));
        assert_eq!(compatibility_in(&text(json_of(&SubjectConfig::default()))), None);
        assert_eq!(
            mode_in(&text(json_of(&RegistryMode::ReadOnlyOverride))),
            Some("READONLY_OVERRIDE")
        );
    }
}
