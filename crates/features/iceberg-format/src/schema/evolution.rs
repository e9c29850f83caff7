//! Changes a table's schema so that it can hold rows of other columns. Columns match by name.

use std::collections::{BTreeMap, BTreeSet};

use ottla_schemas::{Column, ColumnType};
use serde_json::Map;

use super::{IcebergField, IcebergType, LeafKind, full_name, walk};
use crate::limits::{DEPTH_MAX, LEAVES_MAX};

/// The fields after adding and widening what `columns` need. New ones get ids above `last_id`.
///
/// # Errors
/// The column that does not fit, and why.
pub(crate) fn evolve(
    fields: &[IcebergField],
    last_id: i32,
    columns: &[Column],
) -> Result<Vec<IcebergField>, String> {
    let mut evolved = fields.to_vec();
    SchemaEvolution { last_id, depth: 0 }.merge_struct(&mut evolved, columns, "")?;
    if evolved != fields {
        check_whole(&evolved)?;
    }
    Ok(evolved)
}

fn check_whole(fields: &[IcebergField]) -> Result<(), String> {
    let mut names = BTreeSet::new();
    let mut repeated = None;
    let mut leaves = 0;
    walk(fields, "", &mut |name, field| {
        leaves += usize::from(field.kind.children().is_empty());
        if !names.insert(name.to_owned()) {
            repeated = Some(name.to_owned());
        }
    });
    if let Some(name) = repeated {
        return Err(format!("two columns would have the name {name}: rename the one with a dot"));
    }
    if leaves > LEAVES_MAX {
        return Err(format!(
            "the table would have {leaves} columns, and the limit is {LEAVES_MAX}"
        ));
    }
    Ok(())
}

struct SchemaEvolution {
    last_id: i32,
    depth: usize,
}

impl SchemaEvolution {
    fn merge_struct(
        &mut self,
        fields: &mut Vec<IcebergField>,
        columns: &[Column],
        parent: &str,
    ) -> Result<(), String> {
        let place = if parent.is_empty() { "the row" } else { parent };
        if columns.is_empty() && fields.is_empty() {
            return Err(format!("{place} has no columns"));
        }
        let mut exact = BTreeMap::new();
        let mut folded = BTreeMap::new();
        for (index, field) in fields.iter().enumerate() {
            exact.insert(field.name.clone(), index);
            folded.insert(field.name.to_lowercase(), index);
        }
        let mut seen = BTreeSet::new();
        for column in columns {
            let name = full_name(parent, &column.name);
            if column.name.is_empty() {
                return Err(format!("a column of {place} has no name"));
            }
            if !seen.insert(column.name.as_str()) {
                return Err(format!("column {name} is there twice"));
            }
            if let Some(index) = exact.get(&column.name) {
                self.merge(&mut fields[*index].kind, &column.kind, &name)?;
                continue;
            }
            if let Some(index) = folded.insert(column.name.to_lowercase(), fields.len()) {
                return Err(format!(
                    "column {name} differs from {} only by case, which most engines ignore: rename it",
                    fields[index].name
                ));
            }
            fields.push(self.add(&column.name, &column.kind, &name)?);
        }
        let is_missing = |field: &&IcebergField| field.is_required && !seen.contains(&*field.name);
        match fields.iter().find(is_missing) {
            Some(field) => Err(format!(
                "the table requires column {}, which is missing: make it optional",
                full_name(parent, &field.name)
            )),
            None => Ok(()),
        }
    }

    fn merge(
        &mut self,
        stored: &mut IcebergType,
        given: &ColumnType,
        name: &str,
    ) -> Result<(), String> {
        self.descend(name)?;
        match (&mut *stored, given) {
            (IcebergType::Struct(fields), ColumnType::Struct(columns)) => {
                self.merge_struct(fields, columns, name)?;
            }
            (IcebergType::List(element), ColumnType::List(given)) => {
                self.merge(&mut element.kind, given, &full_name(name, "element"))?;
            }
            (IcebergType::Map(entry), ColumnType::Map(key, value)) => {
                // Iceberg does not widen keys.
                if widened(&entry[0].kind, key).map(IcebergType::Leaf).as_ref()
                    != Some(&entry[0].kind)
                {
                    return Err(mismatch(&full_name(name, "key"), &entry[0].kind, key));
                }
                self.merge(&mut entry[1].kind, value, &full_name(name, "value"))?;
            }
            _ => {
                let kind = widened(stored, given).ok_or_else(|| mismatch(name, stored, given))?;
                *stored = IcebergType::Leaf(kind);
            }
        }
        self.depth -= 1;
        Ok(())
    }

    fn add(
        &mut self,
        own_name: &str,
        given: &ColumnType,
        name: &str,
    ) -> Result<IcebergField, String> {
        self.descend(name)?;
        self.last_id = self.last_id.checked_add(1).ok_or("the table has no field ids left")?;
        let id = self.last_id;
        let kind = match given {
            ColumnType::Struct(columns) => {
                let mut fields = Vec::new();
                self.merge_struct(&mut fields, columns, name)?;
                IcebergType::Struct(fields)
            }
            ColumnType::List(element) => {
                let element = self.add("element", element, &full_name(name, "element"))?;
                IcebergType::List(Box::new(element))
            }
            ColumnType::Map(key, value) => {
                let mut key = self.add("key", key, &full_name(name, "key"))?;
                if !matches!(key.kind, IcebergType::Leaf(_)) {
                    return Err(format!("the keys of column {name} are nested"));
                }
                key.is_required = true;
                let value = self.add("value", value, &full_name(name, "value"))?;
                IcebergType::Map(Box::new([key, value]))
            }
            _ => IcebergType::Leaf(leaf_kind(given).ok_or_else(|| {
                format!("column {name} is a decimal that Iceberg lacks: it has 1 to 38 digits")
            })?),
        };
        self.depth -= 1;
        Ok(IcebergField {
            id,
            name: own_name.to_owned(),
            is_required: false,
            kind,
            other: Map::new(),
        })
    }

    fn descend(&mut self, name: &str) -> Result<(), String> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(format!("column {name} is nested deeper than {DEPTH_MAX} levels"));
        }
        Ok(())
    }
}

fn leaf_kind(given: &ColumnType) -> Option<LeafKind> {
    Some(match given {
        ColumnType::Boolean => LeafKind::Boolean,
        ColumnType::Int => LeafKind::Int,
        ColumnType::Long => LeafKind::Long,
        ColumnType::Float => LeafKind::Float,
        ColumnType::Double => LeafKind::Double,
        ColumnType::Decimal { precision, scale } => LeafKind::decimal(*precision, *scale)?,
        ColumnType::Date => LeafKind::Date,
        ColumnType::Time => LeafKind::Time,
        ColumnType::Timestamp => LeafKind::Timestamp,
        ColumnType::TimestampTz => LeafKind::TimestampTz,
        ColumnType::String => LeafKind::String,
        ColumnType::Binary => LeafKind::Binary,
        ColumnType::Struct(_) | ColumnType::List(_) | ColumnType::Map(..) => return None,
    })
}

/// The primitive type that holds both the stored and the given values.
fn widened(stored: &IcebergType, given: &ColumnType) -> Option<LeafKind> {
    use LeafKind::{Binary, Decimal, Double, Float, Int, Long, String};
    let IcebergType::Leaf(stored) = *stored else { return None };
    let given = leaf_kind(given)?;
    match (stored, given) {
        (Int, Long) | (Float, Double) => Some(given),
        (Long, Int) | (Float | Double, Int | Long | Float) | (Binary, String) => Some(stored),
        (Decimal { precision, scale }, Decimal { precision: digits, scale: places }) => {
            (scale == places).then_some(Decimal { precision: precision.max(digits), scale })
        }
        _ => (stored == given).then_some(stored),
    }
}

fn mismatch(name: &str, stored: &IcebergType, given: &ColumnType) -> String {
    let stored = match stored {
        IcebergType::Leaf(kind) => kind.to_string(),
        IcebergType::Foreign(text) => text.clone(),
        IcebergType::Struct(_) => "struct".to_owned(),
        IcebergType::List(_) => "list".to_owned(),
        IcebergType::Map(_) => "map".to_owned(),
    };
    let given = match given {
        ColumnType::Struct(_) => "struct".to_owned(),
        ColumnType::List(_) => "list".to_owned(),
        ColumnType::Map(..) => "map".to_owned(),
        ColumnType::Decimal { precision, scale } => format!("decimal({precision}, {scale})"),
        _ => leaf_kind(given).map(|kind| kind.to_string()).unwrap_or_default(),
    };
    format!(
        "column {name} is {stored} in the table and {given} in the record: give the field a new \
         name or its old type"
    )
}
