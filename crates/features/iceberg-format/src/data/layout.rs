//! How a schema lies in a Parquet file: its primitive columns, and the levels of each field.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::errors::ParquetError;
use parquet::schema::types::{Type, TypePtr};

use crate::limits::DEPTH_MAX;
use crate::partition::decimal_bytes;
use crate::schema::{IcebergField, IcebergType, LeafKind, full_name};

/// The levels of a field.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FieldLevels {
    /// The definition level at which it is not null.
    pub defined: u8,
    /// The lists and maps around it.
    pub repeats: u8,
}

/// A primitive column.
pub(super) struct LeafColumn {
    pub id: i32,
    /// With those of its parents.
    pub name: String,
    pub kind: LeafKind,
    pub levels: FieldLevels,
    /// The fields from the top down to itself, by id.
    pub path: Vec<(i32, FieldLevels)>,
}

impl LeafColumn {
    /// Where its values come from in data of an older schema. `known` has the first leaf of each
    /// field there, by id.
    pub fn origin(&self, known: &BTreeMap<i32, usize>) -> LeafOrigin {
        if let Some(index) = known.get(&self.id) {
            return LeafOrigin::Same(*index);
        }
        let mut parents = self.path.iter().rev();
        let shared =
            parents.find_map(|(id, levels)| Some(LeafOrigin::Beside(*known.get(id)?, *levels)));
        shared.unwrap_or(LeafOrigin::Absent)
    }
}

/// See [`LeafColumn::origin`].
#[derive(Clone, Copy)]
pub(super) enum LeafOrigin {
    Same(usize),
    /// It is null wherever the struct with these levels is present. The given leaf is in that struct.
    Beside(usize, FieldLevels),
    /// It is null in every row.
    Absent,
}

/// A field that our files have.
pub(super) struct LayoutNode {
    pub name: String,
    pub is_required: bool,
    pub levels: FieldLevels,
    /// The leaves at or below it.
    pub leaves: Range<usize>,
    /// The fields of a struct, the element of a list, or the key and the value of a map.
    pub children: Vec<LayoutNode>,
}

/// The layout of a schema. It lacks the columns of types that only other engines write.
pub(crate) struct FileLayout {
    pub(super) nodes: Vec<LayoutNode>,
    pub(super) leaves: Vec<LeafColumn>,
    pub(super) parquet: TypePtr,
}

impl FileLayout {
    pub fn new(fields: &[IcebergField]) -> Result<Self, ParquetError> {
        let mut builder = LayoutBuilder::default();
        let (nodes, types) = builder.fields(fields, FieldLevels::default(), "")?;
        let parquet = Arc::new(Type::group_type_builder("table").with_fields(types).build()?);
        Ok(Self { nodes, leaves: builder.leaves, parquet })
    }

    pub fn leaf_count(&self) -> usize {
        self.leaves.len()
    }

    /// The first leaf of each field, by id.
    pub(super) fn first_leaves(&self) -> BTreeMap<i32, usize> {
        let leaves = self.leaves.iter().enumerate().rev();
        let mut first = BTreeMap::new();
        for (index, leaf) in leaves {
            first.extend(leaf.path.iter().map(|(id, _)| (*id, index)));
        }
        first
    }
}

fn is_written(field: &IcebergField, depth: usize) -> bool {
    let is_child_written = |child| is_written(child, depth + 1);
    depth <= DEPTH_MAX
        && match &field.kind {
            IcebergType::Leaf(_) => true,
            IcebergType::Foreign(_) => false,
            IcebergType::Struct(fields) => fields.iter().any(is_child_written),
            IcebergType::List(element) => is_child_written(element),
            IcebergType::Map(entry) => entry.iter().all(is_child_written),
        }
}

#[derive(Default)]
struct LayoutBuilder {
    leaves: Vec<LeafColumn>,
    path: Vec<(i32, FieldLevels)>,
}

impl LayoutBuilder {
    fn fields(
        &mut self,
        fields: &[IcebergField],
        parent: FieldLevels,
        parent_name: &str,
    ) -> Result<(Vec<LayoutNode>, Vec<TypePtr>), ParquetError> {
        let depth = self.path.len() + 1;
        (fields.iter().filter(|field| is_written(field, depth)))
            .map(|field| self.field(field, parent, parent_name, Repetition::OPTIONAL))
            .collect()
    }

    fn field(
        &mut self,
        field: &IcebergField,
        parent: FieldLevels,
        parent_name: &str,
        repetition: Repetition,
    ) -> Result<(LayoutNode, TypePtr), ParquetError> {
        let defined = parent.defined + u8::from(repetition == Repetition::OPTIONAL);
        let levels = FieldLevels { defined, repeats: parent.repeats };
        let inside = FieldLevels { defined: defined + 1, repeats: parent.repeats + 1 };
        let name = full_name(parent_name, &field.name);
        let first = self.leaves.len();
        self.path.push((field.id, levels));
        let group = Type::group_type_builder(&field.name)
            .with_repetition(repetition)
            .with_id(Some(field.id));
        let repeated = |name, fields| {
            let entries = Type::group_type_builder(name).with_repetition(Repetition::REPEATED);
            entries.with_fields(fields).build().map(|entries| vec![Arc::new(entries)])
        };
        let (children, parquet) = match &field.kind {
            IcebergType::Leaf(kind) => {
                let path = self.path.clone();
                self.leaves.push(LeafColumn { id: field.id, name, kind: *kind, levels, path });
                (Vec::new(), primitive(field, *kind, repetition)?)
            }
            IcebergType::Struct(_) | IcebergType::Foreign(_) => {
                let (children, types) = self.fields(field.kind.children(), levels, &name)?;
                (children, group.with_fields(types).build()?)
            }
            IcebergType::List(element) => {
                let (child, parquet) = self.field(element, inside, &name, Repetition::OPTIONAL)?;
                let list = group.with_logical_type(Some(LogicalType::List));
                (vec![child], list.with_fields(repeated("list", vec![parquet])?).build()?)
            }
            IcebergType::Map(entry) => {
                let (key, key_type) = self.field(&entry[0], inside, &name, Repetition::REQUIRED)?;
                let (value, value_type) =
                    self.field(&entry[1], inside, &name, Repetition::OPTIONAL)?;
                let entries = repeated("key_value", vec![key_type, value_type])?;
                let map = group.with_logical_type(Some(LogicalType::Map));
                (vec![key, value], map.with_fields(entries).build()?)
            }
        };
        self.path.pop();
        let node = LayoutNode {
            name: field.name.clone(),
            is_required: field.is_required,
            levels,
            leaves: first..self.leaves.len(),
            children,
        };
        Ok((node, Arc::new(parquet)))
    }
}

fn primitive(
    field: &IcebergField,
    kind: LeafKind,
    repetition: Repetition,
) -> Result<Type, ParquetError> {
    let of = |physical| Type::primitive_type_builder(&field.name, physical);
    let logical = |physical, logical| of(physical).with_logical_type(Some(logical));
    let builder = match kind {
        LeafKind::Boolean => of(Physical::BOOLEAN),
        LeafKind::Int => of(Physical::INT32),
        LeafKind::Long => of(Physical::INT64),
        LeafKind::Float => of(Physical::FLOAT),
        LeafKind::Double => of(Physical::DOUBLE),
        LeafKind::Date => logical(Physical::INT32, LogicalType::Date),
        LeafKind::Time => logical(Physical::INT64, LogicalType::time(false, TimeUnit::MICROS)),
        LeafKind::Timestamp | LeafKind::TimestampTz => {
            let is_utc = kind == LeafKind::TimestampTz;
            logical(Physical::INT64, LogicalType::timestamp(is_utc, TimeUnit::MICROS))
        }
        LeafKind::String => logical(Physical::BYTE_ARRAY, LogicalType::String),
        LeafKind::Binary => of(Physical::BYTE_ARRAY),
        LeafKind::Decimal { precision, scale } => {
            let decimal = LogicalType::decimal(scale.into(), precision.into());
            let builder = match precision {
                ..=9 => logical(Physical::INT32, decimal),
                10..=18 => logical(Physical::INT64, decimal),
                _ => logical(Physical::FIXED_LEN_BYTE_ARRAY, decimal)
                    .with_length(decimal_bytes(precision) as i32),
            };
            builder.with_precision(precision.into()).with_scale(scale.into())
        }
    };
    builder.with_repetition(repetition).with_id(Some(field.id)).build()
}
