//! The list of a snapshot's manifests. The numbers are the field ids of Iceberg's specification.

use serde_json::{Value, json};

use crate::avro::{
    ContainerOutput, ManifestDatum, optional_field, read_container, required_field, write_container,
};
use crate::error::IcebergResult;
use crate::metadata::TableSnapshot;

/// A manifest, as its list describes it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ListedManifest {
    pub uri: String,
    pub length: u64,
    pub spec_id: i32,
    /// True if its files are delete files.
    pub has_deletes: bool,
    pub sequence_number: i64,
    pub min_sequence_number: i64,
    pub added_snapshot_id: i64,
    /// Added, existing and deleted files.
    pub files: [u64; 3],
    /// Their rows.
    pub rows: [u64; 3],
    pub partitions: Option<Vec<PartitionSummary>>,
    pub key_metadata: Option<Vec<u8>>,
}

/// The values of one partition field in a manifest.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PartitionSummary {
    pub has_null: bool,
    pub has_nan: Option<bool>,
    pub lower: Option<Vec<u8>>,
    pub upper: Option<Vec<u8>>,
}

impl ListedManifest {
    pub fn live_files(&self) -> u64 {
        self.files[0] + self.files[1]
    }

    pub fn live_rows(&self) -> u64 {
        self.rows[0] + self.rows[1]
    }

    fn decode(record: &ManifestDatum<'_>) -> Option<Self> {
        let summary = |item: &ManifestDatum<'_>| PartitionSummary {
            has_null: item.field(509).long() != Some(0),
            has_nan: item.field(518).long().map(|truth| truth != 0),
            lower: item.field(510).bytes().map(<[u8]>::to_vec),
            upper: item.field(511).bytes().map(<[u8]>::to_vec),
        };
        let count = |id| record.field(id).count();
        let files = |id| count(id).filter(|files| i32::try_from(*files).is_ok());
        Some(Self {
            uri: record.field(500).text()?.to_owned(),
            length: count(501)?,
            spec_id: i32::try_from(record.field(502).long()?).ok()?,
            has_deletes: record.field(517).long().unwrap_or(0) != 0,
            sequence_number: record.field(515).long().unwrap_or(0),
            min_sequence_number: record.field(516).long().unwrap_or(0),
            added_snapshot_id: record.field(503).long()?,
            files: [files(504)?, files(505)?, files(506)?],
            rows: [count(512)?, count(513)?, count(514)?],
            partitions: record.field(507).items().map(|items| items.iter().map(summary).collect()),
            key_metadata: record.field(519).bytes().map(<[u8]>::to_vec),
        })
    }

    fn encode(&self, out: &mut ContainerOutput) {
        out.bytes(self.uri.as_bytes());
        out.long(self.length as i64);
        out.long(self.spec_id.into());
        out.long(self.has_deletes.into());
        out.long(self.sequence_number);
        out.long(self.min_sequence_number);
        out.long(self.added_snapshot_id);
        self.files.iter().chain(&self.rows).for_each(|count| out.long(*count as i64));
        out.optional(self.partitions.as_deref(), |out, summaries| {
            out.array(summaries, |out, summary| {
                out.boolean(summary.has_null);
                out.optional(summary.has_nan, ContainerOutput::boolean);
                out.optional(summary.lower.as_deref(), ContainerOutput::bytes);
                out.optional(summary.upper.as_deref(), ContainerOutput::bytes);
            });
        });
        out.optional(self.key_metadata.as_deref(), ContainerOutput::bytes);
    }
}

fn list_schema() -> Value {
    let summary = json!({"type": "record", "name": "r508", "fields": [
        required_field(509, "contains_null", json!("boolean")),
        optional_field(518, "contains_nan", json!("boolean")),
        optional_field(510, "lower_bound", json!("bytes")),
        optional_field(511, "upper_bound", json!("bytes")),
    ]});
    json!({"type": "record", "name": "manifest_file", "fields": [
        required_field(500, "manifest_path", json!("string")),
        required_field(501, "manifest_length", json!("long")),
        required_field(502, "partition_spec_id", json!("int")),
        required_field(517, "content", json!("int")),
        required_field(515, "sequence_number", json!("long")),
        required_field(516, "min_sequence_number", json!("long")),
        required_field(503, "added_snapshot_id", json!("long")),
        required_field(504, "added_files_count", json!("int")),
        required_field(505, "existing_files_count", json!("int")),
        required_field(506, "deleted_files_count", json!("int")),
        required_field(512, "added_rows_count", json!("long")),
        required_field(513, "existing_rows_count", json!("long")),
        required_field(514, "deleted_rows_count", json!("long")),
        optional_field(507, "partitions", json!({"type": "array", "items": summary, "element-id": 508})),
        optional_field(519, "key_metadata", json!("bytes")),
    ]})
}

pub(crate) fn read_list(file: &[u8]) -> IcebergResult<Vec<ListedManifest>> {
    let mut manifests = Vec::new();
    read_container(file, |record| {
        manifests.push(ListedManifest::decode(record)?);
        Some(())
    })?;
    Ok(manifests)
}

pub(crate) fn write_list(
    snapshot: &TableSnapshot,
    manifests: &[ListedManifest],
    marker: u128,
) -> IcebergResult<Vec<u8>> {
    let parent = snapshot.parent_snapshot_id.map_or("null".to_owned(), |id| id.to_string());
    let metadata = [
        ("snapshot-id", snapshot.snapshot_id.to_string()),
        ("parent-snapshot-id", parent),
        ("sequence-number", snapshot.sequence_number.to_string()),
        ("format-version", "2".to_owned()),
    ];
    write_container(&list_schema(), &metadata, marker, manifests, |out, manifest| {
        manifest.encode(out);
        Ok(())
    })
}
