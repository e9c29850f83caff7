//! Rows in memory, by partition, and the schema that they need.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_model::{PartitionTerm, PartitionTransform};
use ottla_schemas::{Cell, Column};
use parquet::errors::ParquetError;

use super::buffer::{LeafBuffer, ValueSample};
use super::layout::{FileLayout, LeafOrigin};
use super::shred::StructShredder;
use super::writer::ParquetEncoder;
use super::{EncodedFile, EncodedFiles};
use crate::error::{IcebergError, IcebergResult};
use crate::limits::{LEAF_OVERHEAD_BYTES, ROW_BYTES_MAX};
use crate::metadata::TableMetadata;
use crate::partition::{
    PartitionScalar, PartitionSource, result_kind, transform_into, transform_name,
};
use crate::schema::{IcebergField, evolve, highest_id, walk};

/// The schema and the partitioning that a commit gives to its table. The default changes neither.
#[derive(Clone, Debug, Default)]
pub struct PendingSchema {
    pub(crate) evolved: Option<EvolvedColumns>,
    pub(crate) partitioning: Option<Vec<PartitionSource>>,
}

/// A schema, and the state of the table that it was made from.
#[derive(Clone, Debug)]
pub(crate) struct EvolvedColumns {
    pub base_schema_id: i32,
    pub base_last_column_id: i32,
    pub fields: Arc<Vec<IcebergField>>,
}

/// A list of columns that one [`RowBatch`] has accepted. It is valid for that batch's life.
#[derive(Clone, Debug)]
pub struct RowBinding {
    index: usize,
    columns: Arc<[Column]>,
}

struct BoundColumns {
    columns: Arc<[Column]>,
    /// For the current layout. It is made by the next row.
    plan: Option<RowPlan>,
}

struct RowPlan {
    shredder: StructShredder,
    /// For each term, the positions that lead to its cell. `None` if its value is always null.
    term_paths: Vec<Option<Vec<usize>>>,
}

struct BufferedPartition {
    rows: usize,
    leaves: Vec<LeafBuffer>,
}

/// The rows for one commit. It does no I/O.
pub struct RowBatch {
    schema: EvolvedColumns,
    is_evolved: bool,
    /// The names of partition fields, which no new column may take.
    reserved: BTreeSet<String>,
    layout: Arc<FileLayout>,
    terms: Vec<PartitionTerm>,
    /// The leaf of each term, or why the term is left out.
    term_leaves: Vec<Result<usize, String>>,
    bindings: Vec<BoundColumns>,
    /// A key has one value for each term, and null for those that are left out. It stays right when
    /// a term's column appears, because that column is null in all earlier rows.
    keys: BTreeMap<Vec<PartitionScalar>, usize>,
    partitions: Vec<BufferedPartition>,
    /// The key of the latest row.
    key: Vec<PartitionScalar>,
    buffered_bytes: usize,
    rows: u64,
}

impl RowBatch {
    pub(crate) fn new(
        metadata: &TableMetadata,
        fields: Arc<Vec<IcebergField>>,
        layout: Arc<FileLayout>,
        terms: &[PartitionTerm],
    ) -> Self {
        let partition_fields =
            metadata.partitioning.partition_specs.iter().flat_map(|spec| &spec.fields);
        let mut reserved: BTreeSet<_> = partition_fields.map(|field| field.name.clone()).collect();
        walk(&fields, "", &mut |name, _| {
            reserved.remove(name);
        });
        Self {
            schema: EvolvedColumns {
                base_schema_id: metadata.current_schema_id,
                base_last_column_id: metadata.last_column_id,
                fields,
            },
            is_evolved: false,
            reserved,
            term_leaves: resolve_terms(terms, &layout),
            layout,
            terms: terms.to_vec(),
            bindings: Vec::new(),
            keys: BTreeMap::new(),
            partitions: Vec::new(),
            key: vec![PartitionScalar::Null; terms.len()],
            buffered_bytes: 0,
            rows: 0,
        }
    }

    /// Adds and widens columns of the pending schema, so that it holds rows of these columns.
    ///
    /// # Errors
    /// The column that does not fit, and why. Nothing has changed then.
    pub fn bind(&mut self, columns: &[Column]) -> Result<RowBinding, String> {
        let last_id = highest_id(&self.schema.fields).max(self.schema.base_last_column_id);
        let fields = evolve(&self.schema.fields, last_id, columns)?;
        if fields != *self.schema.fields {
            let mut taken = None;
            walk(&fields, "", &mut |name, _| taken = taken.or(self.reserved.get(name)));
            if let Some(name) = taken {
                return Err(format!("column {name} has the name of a partition field: rename it"));
            }
            self.change_layout(FileLayout::new(&fields).map_err(|error| error.to_string())?);
            self.schema.fields = Arc::new(fields);
            self.is_evolved = true;
        }
        let columns: Arc<[Column]> = columns.into();
        self.bindings.push(BoundColumns { columns: columns.clone(), plan: None });
        Ok(RowBinding { index: self.bindings.len() - 1, columns })
    }

    /// Gives the buffered rows nulls in the new columns. Widened ones need no change.
    fn change_layout(&mut self, layout: FileLayout) {
        let known = self.layout.first_leaves();
        let origins: Vec<_> = layout.leaves.iter().map(|leaf| leaf.origin(&known)).collect();
        for partition in &mut self.partitions {
            let mut leaves = Vec::with_capacity(origins.len());
            for (leaf, origin) in layout.leaves.iter().zip(&origins) {
                let buffer = match *origin {
                    LeafOrigin::Same(_) => LeafBuffer::default(),
                    LeafOrigin::Beside(index, shared) => {
                        LeafBuffer::beside(leaf, &partition.leaves[index], shared)
                    }
                    LeafOrigin::Absent => LeafBuffer::of_nulls(leaf, partition.rows),
                };
                self.buffered_bytes += buffer.definitions.len() + buffer.repetitions.len();
                leaves.push(buffer);
            }
            for (buffer, origin) in leaves.iter_mut().zip(&origins) {
                if let LeafOrigin::Same(index) = *origin {
                    std::mem::swap(buffer, &mut partition.leaves[index]);
                }
            }
            partition.leaves = leaves;
        }
        self.bindings.iter_mut().for_each(|bound| bound.plan = None);
        self.term_leaves = resolve_terms(&self.terms, &layout);
        self.layout = Arc::new(layout);
    }

    /// Adds a row: one cell for each column of the binding.
    ///
    /// # Errors
    /// The cell that does not fit, and why. No part of the row is added then.
    pub fn push(&mut self, binding: &RowBinding, cells: &[Cell<'_>]) -> Result<(), String> {
        let bound = self.bindings.get_mut(binding.index);
        let bound = bound.filter(|bound| Arc::ptr_eq(&bound.columns, &binding.columns));
        let bound = bound.ok_or("the binding belongs to another batch")?;
        let plan = match &mut bound.plan {
            Some(plan) => plan,
            unplanned => {
                let shredder = StructShredder::of_row(&self.layout, &binding.columns);
                let shredder = shredder.ok_or("the table has a column that cannot be written")?;
                let leaves = self.term_leaves.iter();
                let term_paths =
                    leaves.map(|leaf| shredder.path_to(*leaf.as_ref().ok()?)).collect();
                unplanned.insert(RowPlan { shredder, term_paths })
            }
        };
        let bytes = plan.shredder.check(cells)?;
        if bytes > ROW_BYTES_MAX {
            return Err(format!("the row takes {bytes} bytes, and the limit is {ROW_BYTES_MAX}"));
        }
        for (index, value) in self.key.iter_mut().enumerate() {
            let (Ok(leaf), Some(path)) = (&self.term_leaves[index], &plan.term_paths[index]) else {
                *value = PartitionScalar::Null;
                continue;
            };
            let leaf = &self.layout.leaves[*leaf];
            transform_into(self.terms[index].transform, leaf.kind, cell_at(cells, path), value)
                .map_err(|reason| format!("the value of column {} {reason}", leaf.name))?;
        }
        let index = self.keys.get(&self.key).copied().unwrap_or(self.partitions.len());
        if index == self.partitions.len() {
            let length = |value: &PartitionScalar| match value {
                PartitionScalar::Bytes(bytes) => bytes.len() + size_of::<PartitionScalar>(),
                _ => size_of::<PartitionScalar>(),
            };
            self.buffered_bytes += self.key.iter().map(length).sum::<usize>();
            self.keys.insert(self.key.clone(), index);
            let leaves = self.layout.leaves.iter().map(LeafBuffer::new).collect();
            self.partitions.push(BufferedPartition { rows: 0, leaves });
        }
        let partition = &mut self.partitions[index];
        plan.shredder.write(cells, 0, &mut partition.leaves);
        partition.rows += 1;
        self.buffered_bytes += bytes;
        self.rows += 1;
        Ok(())
    }

    /// The bytes in the buffers, with an estimate of what each partition adds.
    pub fn memory_bytes(&self) -> usize {
        let overhead = (self.layout.leaves.len() + 2) * LEAF_OVERHEAD_BYTES;
        self.buffered_bytes + self.partitions.len() * overhead
    }

    /// The files that a flush would write now.
    pub fn pending_files(&self) -> usize {
        self.partitions.len()
    }

    /// All rows so far, with the flushed ones.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Encodes one file for each partition, and empties the buffers.
    ///
    /// # Errors
    /// The rows cannot be encoded. They are gone, so the batch must not be committed.
    pub fn flush(&mut self) -> IcebergResult<EncodedFiles> {
        let mut partitions = std::mem::take(&mut self.partitions);
        self.buffered_bytes = 0;
        let partitioning = self.partitioning();
        let mut files = Vec::new();
        for (key, index) in std::mem::take(&mut self.keys) {
            let leaves = std::mem::take(&mut partitions[index].leaves);
            let mut encoded = encode(&self.layout, leaves).map_err(IcebergError::invalid)?;
            let values = key.into_iter().zip(&self.term_leaves);
            encoded.file.partition =
                values.filter_map(|(value, leaf)| leaf.is_ok().then_some(value)).collect();
            encoded.file.partitioning.clone_from(&partitioning);
            files.push(encoded);
        }
        Ok(EncodedFiles(files))
    }

    /// Why terms of the partitioning are left out.
    pub fn problems(&self) -> Vec<String> {
        self.term_leaves.iter().filter_map(|leaf| leaf.clone().err()).collect()
    }

    /// What the commit of the flushed files must change. Rows that were not flushed are dropped.
    pub fn finish(self) -> PendingSchema {
        let partitioning = Some(self.partitioning());
        PendingSchema { evolved: self.is_evolved.then_some(self.schema), partitioning }
    }

    fn partitioning(&self) -> Vec<PartitionSource> {
        let source = |(term, leaf): (&PartitionTerm, &Result<usize, String>)| {
            let column = self.layout.leaves[*leaf.as_ref().ok()?].id;
            Some(PartitionSource { column, transform: transform_name(term.transform) })
        };
        self.terms.iter().zip(&self.term_leaves).filter_map(source).collect()
    }
}

fn cell_at<'a>(mut cells: &'a [Cell<'a>], path: &[usize]) -> &'a Cell<'a> {
    for index in path {
        match &cells[*index] {
            Cell::Struct(inner) => cells = inner,
            cell => return cell,
        }
    }
    &Cell::Null
}

fn resolve_terms(terms: &[PartitionTerm], layout: &FileLayout) -> Vec<Result<usize, String>> {
    let mut used = BTreeSet::new();
    let mut resolve = |term: &PartitionTerm| {
        use PartitionTransform::{Day, Hour, Month, Year};
        let name = transform_name(term.transform);
        let left_out = |reason: &str| {
            format!("the table is not partitioned by {name} of {}: {reason}", term.column)
        };
        let found = layout.leaves.iter().position(|leaf| leaf.name == term.column);
        let index = found.ok_or_else(|| left_out("it has no primitive column of that name"))?;
        let leaf = &layout.leaves[index];
        if leaf.levels.repeats > 0 {
            return Err(left_out("the column is inside a list or a map"));
        }
        if result_kind(term.transform, leaf.kind).is_none() {
            return Err(left_out(&format!("the column's type is {}", leaf.kind)));
        }
        let is_time = matches!(term.transform, Year | Month | Day | Hour);
        if !used.insert((index, if is_time { "time".to_owned() } else { name.clone() })) {
            return Err(left_out("an earlier term divides the column in the same way"));
        }
        Ok(index)
    };
    terms.iter().map(&mut resolve).collect()
}

fn encode(layout: &FileLayout, mut buffers: Vec<LeafBuffer>) -> Result<EncodedFile, ParquetError> {
    let dictionaries: Vec<bool> = (layout.leaves.iter().zip(&buffers))
        .map(|(leaf, buffer)| {
            let mut sample = ValueSample::default();
            sample.add(leaf.kind, buffer);
            sample.has_repeats()
        })
        .collect();
    let mut encoder = ParquetEncoder::new(layout, &dictionaries)?;
    encoder.row_group(|_| None, |index, sink| sink.write(std::mem::take(&mut buffers[index])))?;
    encoder.finish()
}
