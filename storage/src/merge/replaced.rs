//! The records of a partition that earlier passes of a key compaction have found replaced: one bit each.
//!
//! Offsets can be sparse, so a record is named by its number among those that the headers of the batches count. Every pass
//! over the partition sees the same batches.

/// The marks, and the place of the present pass.
#[derive(Default)]
pub(super) struct ReplacedRecords {
    words: Vec<u64>,
    /// The numbers of the present batch.
    batch: std::ops::Range<u64>,
}

impl ReplacedRecords {
    pub fn bytes(&self) -> usize {
        size_of_val(&self.words[..])
    }

    /// Begins a pass.
    pub fn rewind(&mut self) {
        self.batch = 0..0;
    }

    /// Continues with the next batch.
    pub fn enter_batch(&mut self, record_count: i32) {
        self.batch = self.batch.end..self.batch.end + u64::try_from(record_count).unwrap_or(0);
    }

    /// Marks a record of the present batch. `false`: that would take more than `bytes_max`.
    pub fn mark(&mut self, index: usize, bytes_max: usize) -> bool {
        let place = self.place(index).filter(|(word, _)| *word < bytes_max / size_of::<u64>());
        let Some((word, bit)) = place else { return false };
        self.words.resize(self.words.len().max(word + 1), 0);
        self.words[word] |= bit;
        true
    }

    pub fn has(&self, index: usize) -> bool {
        self.place(index)
            .is_some_and(|(word, bit)| self.words.get(word).is_some_and(|word| word & bit != 0))
    }

    fn place(&self, index: usize) -> Option<(usize, u64)> {
        let number =
            Some(self.batch.start + index as u64).filter(|number| self.batch.contains(number))?;
        Some((usize::try_from(number / 64).ok()?, 1 << (number % 64)))
    }
}
