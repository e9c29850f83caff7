//! The optional fields of a data file in a manifest, above all the metrics of its columns.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::avro::{ContainerOutput, ManifestDatum, optional_field, required_field};
use crate::schema::LeafKind;

/// The name, the field id and the key's field id of each map of counts.
const COUNT_MAPS: [(&str, i32, i32); 4] = [
    ("column_sizes", 108, 117),
    ("value_counts", 109, 119),
    ("null_value_counts", 110, 121),
    ("nan_value_counts", 137, 138),
];
/// The same for the maps of bounds.
const BOUND_MAPS: [(&str, i32, i32); 2] = [("lower_bounds", 125, 126), ("upper_bounds", 128, 129)];

/// A bound in Iceberg's binary form. It is Base64 in JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct ColumnBound(pub Vec<u8>);

impl From<ColumnBound> for String {
    fn from(bound: ColumnBound) -> Self {
        STANDARD.encode(bound.0)
    }
}

impl TryFrom<String> for ColumnBound {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        STANDARD.decode(text).map(Self)
    }
}

/// What a manifest says about a file beside its name, partition and size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileDetails {
    /// The bytes, values, nulls and NaNs, each by field id.
    pub counts: [Vec<(i32, i64)>; 4],
    /// The lower and the upper bounds, each by field id.
    pub bounds: [Vec<(i32, ColumnBound)>; 2],
    /// Where the row groups begin.
    pub splits: Vec<i64>,
    #[serde(skip)]
    pub key_metadata: Option<Vec<u8>>,
    #[serde(skip)]
    pub sort_order_id: Option<i64>,
}

impl FileDetails {
    pub(super) fn schema_fields() -> Vec<Value> {
        let map = |(name, id, key): (&str, i32, i32), value: &str| {
            let entry = json!({"type": "record", "name": format!("k{key}_v{}", key + 1), "fields": [
                required_field(key, "key", json!("int")),
                required_field(key + 1, "value", json!(value)),
            ]});
            optional_field(id, name, json!({"type": "array", "logicalType": "map", "items": entry}))
        };
        let list = |item: &str, id: i32| json!({"type": "array", "items": item, "element-id": id});
        let mut fields = COUNT_MAPS.map(|names| map(names, "long")).to_vec();
        fields.extend(BOUND_MAPS.map(|names| map(names, "bytes")));
        fields.push(optional_field(131, "key_metadata", json!("bytes")));
        fields.push(optional_field(132, "split_offsets", list("long", 133)));
        fields.push(optional_field(135, "equality_ids", list("int", 136)));
        fields.push(optional_field(140, "sort_order_id", json!("int")));
        fields
    }

    pub(super) fn decode(file: &ManifestDatum<'_>) -> Self {
        fn pairs<T>(
            file: &ManifestDatum<'_>,
            (_, id, key): (&str, i32, i32),
            value: impl Fn(&ManifestDatum<'_>) -> Option<T>,
        ) -> Vec<(i32, T)> {
            let pair = |item: &ManifestDatum<'_>| {
                Some((i32::try_from(item.field(key).long()?).ok()?, value(item.field(key + 1))?))
            };
            file.field(id).items().unwrap_or_default().iter().filter_map(pair).collect()
        }
        let splits = file.field(132).items().unwrap_or_default();
        Self {
            counts: COUNT_MAPS.map(|names| pairs(file, names, |value| value.long())),
            bounds: BOUND_MAPS.map(|names| {
                pairs(file, names, |value| Some(ColumnBound(value.bytes()?.to_vec())))
            }),
            splits: splits.iter().filter_map(ManifestDatum::long).collect(),
            key_metadata: file.field(131).bytes().map(<[u8]>::to_vec),
            sort_order_id: file.field(140).long(),
        }
    }

    /// The fields for a manifest whose schema has these types.
    ///
    /// Readers differ on whether a widened column's bounds have the old or the new type. The bounds
    /// of a long are right as both. Those of a double are not, and are left out.
    pub fn encode(&self, kinds: &BTreeMap<i32, LeafKind>) -> Vec<u8> {
        let mut out = ContainerOutput::default();
        for counts in &self.counts {
            out.long(1);
            out.array(counts, |out, (id, count)| {
                out.long((*id).into());
                out.long(*count);
            });
        }
        for bounds in &self.bounds {
            let is_narrow_double = |(id, bound): &&(i32, ColumnBound)| {
                bound.0.len() == 4 && kinds.get(id) == Some(&LeafKind::Double)
            };
            let kept: Vec<_> = bounds.iter().filter(|pair| !is_narrow_double(pair)).collect();
            out.long(1);
            out.array(&kept, |out, (id, bound)| {
                out.long((*id).into());
                match <[u8; 4]>::try_from(&bound.0[..]) {
                    Ok(int) if kinds.get(id) == Some(&LeafKind::Long) => {
                        out.bytes(&i64::from(i32::from_le_bytes(int)).to_le_bytes());
                    }
                    _ => out.bytes(&bound.0),
                }
            });
        }
        out.optional(self.key_metadata.as_deref(), ContainerOutput::bytes);
        let splits = (!self.splits.is_empty()).then_some(&self.splits[..]);
        out.optional(splits, |out, splits| out.array(splits, |out, start| out.long(*start)));
        // Only delete files have equality ids.
        out.long(0);
        out.optional(self.sort_order_id, ContainerOutput::long);
        out.0
    }
}

/// The upper bound of a column of timestamps or dates, in microseconds.
pub(super) fn newest_time(file: &ManifestDatum<'_>, column: i32) -> Option<i64> {
    let (_, id, key) = BOUND_MAPS[1];
    let mut bounds = file.field(id).items()?.iter();
    let bound = bounds.find(|item| item.field(key).long() == Some(column.into()))?;
    let bytes = bound.field(key + 1).bytes()?;
    match bytes.try_into() {
        Ok(day) => Some((i64::from(i32::from_le_bytes(day)) + 1).checked_mul(86_400_000_000)? - 1),
        Err(_) => Some(i64::from_le_bytes(bytes.try_into().ok()?)),
    }
}
