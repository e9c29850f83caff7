//! Manifests: the files of a snapshot. The numbers are the field ids of Iceberg's specification.

mod details;
mod list;

use std::collections::BTreeMap;

use serde_json::{Value, json};

pub(crate) use self::details::{ColumnBound, FileDetails};
pub(crate) use self::list::{ListedManifest, PartitionSummary, read_list, write_list};
use crate::avro::{
    ContainerOutput, ManifestDatum, optional_field, read_container, required_field, write_container,
};
use crate::error::{IcebergError, IcebergResult};
use crate::metadata::TableSnapshot;
use crate::partition::{PartitionScalar, TypedSpec, decimal_bytes, decimal_of};
use crate::schema::LeafKind;

/// What the snapshot that wrote a manifest did with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ManifestStatus {
    Existing = 0,
    Added = 1,
    Deleted = 2,
}

/// A data file in a manifest. Nothing is left to inheritance.
#[derive(Clone, Debug)]
pub(crate) struct ManifestEntry {
    pub status: ManifestStatus,
    pub snapshot_id: i64,
    /// The age of its rows.
    pub sequence_number: i64,
    pub file_sequence_number: Option<i64>,
    pub uri: String,
    pub format: String,
    pub partition: Vec<PartitionScalar>,
    pub rows: u64,
    pub bytes: u64,
    /// Its [`FileDetails`], encoded, which takes a fraction of the memory.
    pub details: Vec<u8>,
    /// The upper bound of [`ManifestReading::time_column`].
    pub newest_time: Option<i64>,
}

/// The parts of entries that a reader needs. The others stay empty.
#[derive(Clone, Default)]
pub(crate) struct ManifestReading {
    /// For the partition values.
    pub spec: Option<TypedSpec>,
    /// For the details: the types of the columns.
    pub kinds: Option<BTreeMap<i32, LeafKind>>,
    /// A field id.
    pub time_column: Option<i32>,
}

impl ManifestReading {
    /// The files of a manifest that are part of the table, each as an existing one.
    pub fn read(&self, listed: &ListedManifest, file: &[u8]) -> IcebergResult<Vec<ManifestEntry>> {
        let mut entries = Vec::new();
        read_container(file, |record| {
            if record.field(0).long()? != ManifestStatus::Deleted as i64 {
                entries.push(self.decode(listed, record)?);
            }
            (entries.len() as u64 <= listed.live_files()).then_some(())
        })?;
        // A file that was cut between two blocks is valid Avro.
        if entries.len() as u64 != listed.live_files() {
            return Err(IcebergError::invalid("the manifest has fewer files than its list says"));
        }
        Ok(entries)
    }

    fn decode(&self, listed: &ListedManifest, record: &ManifestDatum<'_>) -> Option<ManifestEntry> {
        let file = record.field(2);
        let is_added = record.field(0).long()? == ManifestStatus::Added as i64;
        let mut partition = Vec::new();
        if let Some(typed) = &self.spec {
            for (field, kind) in typed.spec.fields.iter().zip(&typed.kinds) {
                partition.push(decode_scalar(file.field(102).field(field.field_id), *kind)?);
            }
        }
        let details = self.kinds.as_ref().map(|kinds| FileDetails::decode(file).encode(kinds));
        Some(ManifestEntry {
            status: ManifestStatus::Existing,
            snapshot_id: record.field(1).long().unwrap_or(listed.added_snapshot_id),
            sequence_number: record.field(3).long().unwrap_or(listed.sequence_number),
            file_sequence_number: record
                .field(4)
                .long()
                .or(is_added.then_some(listed.sequence_number)),
            uri: file.field(100).text()?.to_owned(),
            format: file.field(101).text()?.to_owned(),
            partition,
            rows: file.field(103).count()?,
            bytes: file.field(104).count()?,
            details: details.unwrap_or_default(),
            newest_time: self.time_column.and_then(|column| details::newest_time(file, column)),
        })
    }
}

fn decode_scalar(datum: &ManifestDatum<'_>, kind: LeafKind) -> Option<PartitionScalar> {
    Some(match (datum, kind) {
        (ManifestDatum::Null, _) => PartitionScalar::Null,
        (ManifestDatum::Long(value), _) => PartitionScalar::Long(*value),
        (ManifestDatum::Double(value), _) => PartitionScalar::of_double(*value),
        (ManifestDatum::Bytes(bytes), LeafKind::Decimal { .. }) => {
            PartitionScalar::of_decimal(decimal_of(bytes))
        }
        (ManifestDatum::Bytes(bytes), _) => PartitionScalar::Bytes(bytes.to_vec()),
        (ManifestDatum::Array(_) | ManifestDatum::Record(_), _) => return None,
    })
}

fn encode_scalar(
    out: &mut ContainerOutput,
    value: &PartitionScalar,
    kind: LeafKind,
) -> IcebergResult<()> {
    if *value == PartitionScalar::Null {
        out.long(0);
        return Ok(());
    }
    let unfit = || IcebergError::invalid(format!("the partition value {value:?} is no {kind}"));
    let bytes = value.encode(kind).ok_or_else(unfit)?;
    out.long(1);
    match (value, kind) {
        (_, LeafKind::Boolean | LeafKind::Float | LeafKind::Double) => out.0.extend(bytes),
        (_, LeafKind::Decimal { precision, .. }) => {
            out.0.extend(&decimal_of(&bytes).to_be_bytes()[16 - decimal_bytes(precision)..]);
        }
        (PartitionScalar::Long(number), _) => out.long(*number),
        _ => out.bytes(&bytes),
    }
    Ok(())
}

fn avro_type(kind: LeafKind, field_id: i32) -> Value {
    match kind {
        LeafKind::Decimal { precision, scale } => json!({
            "type": "fixed",
            "name": format!("decimal_{}", field_id.unsigned_abs()),
            "size": decimal_bytes(precision),
            "logicalType": "decimal",
            "precision": precision,
            "scale": scale,
        }),
        LeafKind::Date => json!({"type": "int", "logicalType": "date"}),
        LeafKind::Time => json!({"type": "long", "logicalType": "time-micros"}),
        LeafKind::Timestamp | LeafKind::TimestampTz => json!({
            "type": "long",
            "logicalType": "timestamp-micros",
            "adjust-to-utc": kind == LeafKind::TimestampTz,
        }),
        LeafKind::Binary => json!("bytes"),
        _ => json!(kind.to_string()),
    }
}

/// Escapes the characters that Avro's names lack, as Iceberg's Java library does.
fn avro_name(name: &str) -> String {
    let escape = |(at, character): (usize, char)| match character {
        '0'..='9' if at == 0 => format!("_{character}"),
        '0'..='9' | 'a'..='z' | 'A'..='Z' | '_' => character.to_string(),
        _ => format!("_x{:X}", u32::from(character)),
    };
    name.char_indices().map(escape).collect()
}

fn entry_schema(typed: &TypedSpec) -> Value {
    let partition: Vec<Value> = (typed.spec.fields.iter().zip(&typed.kinds))
        .map(|(field, kind)| {
            optional_field(
                field.field_id,
                &avro_name(&field.name),
                avro_type(*kind, field.field_id),
            )
        })
        .collect();
    let mut file = vec![
        required_field(134, "content", json!("int")),
        required_field(100, "file_path", json!("string")),
        required_field(101, "file_format", json!("string")),
        required_field(
            102,
            "partition",
            json!({"type": "record", "name": "r102", "fields": partition}),
        ),
        required_field(103, "record_count", json!("long")),
        required_field(104, "file_size_in_bytes", json!("long")),
    ];
    file.extend(FileDetails::schema_fields());
    json!({"type": "record", "name": "manifest_entry", "fields": [
        required_field(0, "status", json!("int")),
        optional_field(1, "snapshot_id", json!("long")),
        optional_field(3, "sequence_number", json!("long")),
        optional_field(4, "file_sequence_number", json!("long")),
        required_field(2, "data_file", json!({"type": "record", "name": "r2", "fields": file})),
    ]})
}

/// Encodes a manifest of data files. `schema` is the table's.
pub(crate) fn write_manifest(
    schema: &Value,
    typed: &TypedSpec,
    entries: &[ManifestEntry],
    marker: u128,
) -> IcebergResult<Vec<u8>> {
    let metadata = [
        ("schema", schema.to_string()),
        ("schema-id", schema["schema-id"].to_string()),
        ("partition-spec", json!(typed.spec.fields).to_string()),
        ("partition-spec-id", typed.spec.spec_id.to_string()),
        ("format-version", "2".to_owned()),
        ("content", "data".to_owned()),
    ];
    write_container(&entry_schema(typed), &metadata, marker, entries, |out, entry| {
        assert_eq!(entry.partition.len(), typed.kinds.len(), "a file has a value for each field");
        out.long(entry.status as i64);
        out.optional(Some(entry.snapshot_id), ContainerOutput::long);
        out.optional(Some(entry.sequence_number), ContainerOutput::long);
        out.optional(entry.file_sequence_number, ContainerOutput::long);
        // The content: data.
        out.long(0);
        out.bytes(entry.uri.as_bytes());
        out.bytes(entry.format.as_bytes());
        for (value, kind) in entry.partition.iter().zip(&typed.kinds) {
            encode_scalar(out, value, *kind)?;
        }
        out.long(entry.rows as i64);
        out.long(entry.bytes as i64);
        out.0.extend(&entry.details);
        Ok(())
    })
}

/// The line of a new manifest in its list, without the URI and the length.
pub(crate) fn describe_manifest(
    snapshot: &TableSnapshot,
    typed: &TypedSpec,
    entries: &[ManifestEntry],
) -> ListedManifest {
    let statuses = [ManifestStatus::Added, ManifestStatus::Existing, ManifestStatus::Deleted];
    let having = |status| entries.iter().filter(move |entry| entry.status == status);
    let summary = |(index, kind): (usize, &LeafKind)| {
        let values = || entries.iter().map(move |entry| &entry.partition[index]);
        let ordered =
            || values().filter(|value| **value != PartitionScalar::Null && !value.is_nan());
        PartitionSummary {
            has_null: values().any(|value| *value == PartitionScalar::Null),
            has_nan: Some(values().any(PartitionScalar::is_nan)),
            lower: ordered().min().and_then(|value| value.encode(*kind)),
            upper: ordered().max().and_then(|value| value.encode(*kind)),
        }
    };
    let live = entries.iter().filter(|entry| entry.status != ManifestStatus::Deleted);
    let oldest = live.map(|entry| entry.sequence_number).min();
    ListedManifest {
        uri: String::new(),
        length: 0,
        spec_id: typed.spec.spec_id,
        has_deletes: false,
        sequence_number: snapshot.sequence_number,
        min_sequence_number: oldest.unwrap_or(snapshot.sequence_number),
        added_snapshot_id: snapshot.snapshot_id,
        files: statuses.map(|status| having(status).count() as u64),
        rows: statuses
            .map(|status| having(status).map(|entry| entry.rows).fold(0, u64::saturating_add)),
        partitions: Some(typed.kinds.iter().enumerate().map(summary).collect()),
        key_metadata: None,
    }
}
