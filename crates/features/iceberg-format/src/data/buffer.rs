//! The values of one primitive column, in the widest type that the column can get.

use super::layout::{FieldLevels, LeafColumn};
use crate::limits::SAMPLE_VALUES;
use crate::schema::LeafKind;

/// A column with Parquet's levels. Only entries at the highest definition level have a value.
#[derive(Default)]
pub(super) struct LeafBuffer {
    is_repeated: bool,
    pub definitions: Vec<u8>,
    /// Empty outside lists and maps.
    pub repetitions: Vec<u8>,
    /// For each value: an integer, the bits of a double, its end in `bytes`, or two halves of a
    /// decimal.
    pub words: Vec<i64>,
    pub bytes: Vec<u8>,
}

impl LeafBuffer {
    pub fn new(leaf: &LeafColumn) -> Self {
        Self { is_repeated: leaf.levels.repeats > 0, ..Self::default() }
    }

    /// A column that is null in each row.
    pub fn of_nulls(leaf: &LeafColumn, rows: usize) -> Self {
        let mut buffer = Self::new(leaf);
        (0..rows).for_each(|_| buffer.push_levels(0, 0));
        buffer
    }

    /// A column that is null in each occurrence of the struct that it shares with `sibling`.
    pub fn beside(leaf: &LeafColumn, sibling: &Self, shared: FieldLevels) -> Self {
        let mut buffer = Self::new(leaf);
        for (index, definition) in sibling.definitions.iter().enumerate() {
            let repetition = sibling.repetitions.get(index).copied().unwrap_or(0);
            if repetition <= shared.repeats {
                buffer.push_levels(shared.defined.min(*definition), repetition);
            }
        }
        buffer
    }

    #[inline]
    pub fn push_levels(&mut self, definition: u8, repetition: u8) {
        self.definitions.push(definition);
        if self.is_repeated {
            self.repetitions.push(repetition);
        }
    }

    /// Pushes a number into a column of any numeric type.
    #[inline]
    pub fn push_long(&mut self, kind: LeafKind, value: i64) {
        match kind {
            LeafKind::Float => self.push_double((value as f32).into()),
            LeafKind::Double => self.push_double(value as f64),
            LeafKind::Decimal { .. } => self.push_decimal(value.into()),
            _ => self.words.push(value),
        }
    }

    #[inline]
    pub fn push_double(&mut self, value: f64) {
        self.words.push(value.to_bits() as i64);
    }

    #[inline]
    pub fn push_decimal(&mut self, value: i128) {
        self.words.extend([value as i64, (value >> 64) as i64]);
    }

    #[inline]
    pub fn push_bytes(&mut self, value: &[u8]) {
        self.bytes.extend_from_slice(value);
        self.words.push(self.bytes.len() as i64);
    }
}

/// Fingerprints of some values of a column.
#[derive(Default)]
pub(super) struct ValueSample(Vec<i64>);

impl ValueSample {
    /// Adds runs of neighbours from all over the buffer, so that periodic values repeat in it.
    pub fn add(&mut self, kind: LeafKind, buffer: &LeafBuffer) {
        const RUN: usize = 64;
        let words = &buffer.words;
        let width = if matches!(kind, LeafKind::Decimal { .. }) { 2 } else { 1 };
        let count = words.len() / width;
        let step = (count / (SAMPLE_VALUES / RUN)).max(RUN);
        for index in (0..count).step_by(step).flat_map(|start| start..count.min(start + RUN)) {
            self.0.push(match kind {
                LeafKind::String | LeafKind::Binary => {
                    let start = index.checked_sub(1).map_or(0, |before| words[before]);
                    let value = &buffer.bytes[start as usize..words[index] as usize];
                    let ends = value.iter().take(64).chain(value.iter().rev().take(32));
                    let mix =
                        |hash: i64, byte: &u8| hash.wrapping_mul(1_000_003) ^ i64::from(*byte);
                    ends.fold(value.len() as i64, mix)
                }
                _ => words[index * width],
            });
        }
    }

    pub fn is_full(&self) -> bool {
        self.0.len() >= SAMPLE_VALUES
    }

    /// True if enough values repeat for a dictionary to pay.
    pub fn has_repeats(mut self) -> bool {
        let count = self.0.len();
        self.0.sort_unstable();
        self.0.dedup();
        count >= 16 && self.0.len() * 4 <= count * 3
    }
}
