//! The checkpoint of a link: its [`LinkHealth`], followed by its progress, and by the groups that are ahead if there are any.
//!
//! Release 0.4.0 reads the health and ignores the rest, and its workers write no progress.

use ottla_control_api::LinkHealth;
use ottla_format::codec::ByteReader;
use ottla_format::wire_value::{WireValue as _, wire_struct};
use ottla_model::{Offset, TimestampMs};

use crate::limits::{GAPS_MAX, NAME_SAMPLE_BYTES_MAX};
use crate::reports::EXPIRED;

const PROGRESS_VERSION: u8 = 1;

/// All that the worker of a link reports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkCheckpoint {
    pub health: LinkHealth,
    /// `None` before the first report of a worker that measures it.
    pub progress: Option<LinkProgress>,
    /// The groups whose offsets at the source are beyond the ends of the mirrors.
    pub groups_ahead: NameSample,
}

/// The number of some names, and the first of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameSample {
    pub count: usize,
    first: Vec<String>,
}

wire_struct!(NameSample { count, first });

impl NameSample {
    pub fn of(names: impl Iterator<Item = String>) -> Self {
        let mut sample = Self::default();
        let mut bytes = 0;
        for name in names {
            sample.count += 1;
            bytes += name.len() + 2;
            sample.first.extend((bytes <= NAME_SAMPLE_BYTES_MAX).then_some(name));
        }
        sample
    }

    /// The names as a list; `None` without any.
    pub fn text(&self) -> Option<String> {
        let further = self.count.saturating_sub(self.first.len());
        let further = (further > 0).then(|| format!("{further} more"));
        let parts: Vec<String> = self.first.iter().cloned().chain(further).collect();
        (self.count > 0).then(|| parts.join(", "))
    }
}

/// How far a link has got, and what it has lost.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkProgress {
    /// A random number that is drawn when `lost` begins at 0.
    pub series: u64,
    /// The sum of the ends of the mirrors.
    pub position: u64,
    /// The wall-clock time at which `position` last changed.
    pub moved: Option<TimestampMs>,
    /// The sum of the ends of the source's partitions; `None` if they cannot be measured.
    pub end: Option<u64>,
    /// The reason why some records cannot be fetched or counted, although the source answers.
    pub error: Option<String>,
    /// The offsets that the source has deleted before they were copied.
    pub lost: u64,
    /// The last of those gaps, the newest first.
    pub gaps: Vec<SourceGap>,
    /// The hash of the plan in which every mirror last had the log start of its source.
    pub started_plan: u64,
    /// The mirrors whose topic the source has deleted.
    pub orphans: usize,
    /// The time at which the source deleted a topic that may have had uncopied records, unless a gap is newer.
    pub orphaned: Option<TimestampMs>,
}

wire_struct!(LinkProgress {
    series,
    position,
    moved,
    end,
    error,
    lost,
    gaps,
    started_plan,
    orphans,
    orphaned
});

/// Offsets that the source has deleted before the link has fetched them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceGap {
    /// The topic and the partition, in words.
    pub place: String,
    pub from: Offset,
    pub until: Offset,
}

wire_struct!(SourceGap { place, from, until });

impl SourceGap {
    pub fn line(&self) -> String {
        let Self { place, from, until } = self;
        format!("{place}: the source has deleted offsets {from} to {} {EXPIRED}", until.plus(-1))
    }
}

impl LinkProgress {
    /// The last loss in words.
    pub fn last_loss(&self) -> Option<String> {
        let orphaned =
            "the source has deleted a topic while the link was behind, paused or cut off";
        self.orphaned
            .map(|_| orphaned.to_owned())
            .or_else(|| self.gaps.first().map(SourceGap::line))
    }

    /// Counts a gap. A worker finds a gap again if its predecessor has counted it, and has not copied past it.
    pub fn add_gap(&mut self, gap: SourceGap) {
        let of_partition = self.gaps.iter().filter(|known| known.place == gap.place);
        let overlapping = of_partition.filter(|known| known.from < gap.until);
        let from = overlapping.map(|known| known.until).fold(gap.from, Offset::max);
        if from < gap.until {
            self.lost = self.lost.saturating_add(gap.until.0.abs_diff(from.0));
            self.gaps.insert(0, SourceGap { from, ..gap });
            self.gaps.truncate(GAPS_MAX);
            self.orphaned = None;
        }
    }
}

impl LinkCheckpoint {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = self.health.encode();
        if let Some(progress) = &self.progress {
            bytes.push(PROGRESS_VERSION);
            progress.put(&mut bytes);
            if self.groups_ahead.count > 0 {
                self.groups_ahead.put(&mut bytes);
            }
        }
        bytes
    }

    /// Reads a checkpoint. One that is empty or unknown says nothing.
    pub fn decode(bytes: &[u8]) -> Self {
        let health = LinkHealth::decode(bytes);
        let rest = bytes.strip_prefix(&health.encode()[..]).unwrap_or_default();
        let reader =
            &mut ByteReader::new(rest.strip_prefix(&[PROGRESS_VERSION]).unwrap_or_default());
        let progress = LinkProgress::read(reader, "progress of a link").ok();
        let groups_ahead =
            progress.as_ref().and_then(|_| NameSample::read(reader, "groups of a link").ok());
        Self { health, progress, groups_ahead: groups_ahead.unwrap_or_default() }
    }

    /// The reason why the worker does not copy everything.
    pub fn error(&self) -> Option<&str> {
        let of_progress = self.progress.as_ref().and_then(|progress| progress.error.as_deref());
        self.health.source_error.as_deref().or(of_progress)
    }

    /// Whether the worker has measured the lag lately. A worker of 0.4.0 measures it only by its fetches.
    pub fn knows_lag(&self) -> bool {
        let is_measured = match &self.progress {
            Some(progress) => progress.end.is_some(),
            None => self.health.contact.0 > 0 && self.health.problems.is_empty(),
        };
        is_measured && self.health.source_error.is_none()
    }
}

#[cfg(test)]
mod tests {
    use ottla_format::limits::JOB_DATA_BYTES_MAX;

    use super::*;
    use crate::limits::{PROBLEM_BYTES_MAX, PROBLEMS_MAX};

    fn gap(from: i64, until: i64) -> SourceGap {
        SourceGap { place: "p".to_owned(), from: Offset(from), until: Offset(until) }
    }

    #[test]
    fn the_progress_follows_a_health_that_the_last_release_can_read() {
        let health = LinkHealth { lag_records: 5, ..LinkHealth::default() };
        let mut progress = LinkProgress { series: 9, end: Some(7), ..LinkProgress::default() };
        progress.add_gap(gap(1, 3));
        let checkpoint = LinkCheckpoint {
            health: health.clone(),
            progress: Some(progress),
            ..LinkCheckpoint::default()
        };
        let bytes = checkpoint.encode();
        // These bytes never change.
        assert_eq!(bytes, b"\x01\0\x05\0\0\0\x01\x09\0\0\x01\x07\0\x02\x01\x01p\x02\x06\0\0\0");
        assert_eq!(LinkHealth::decode(&bytes), health);
        assert_eq!(LinkCheckpoint::decode(&bytes), checkpoint);
        assert_eq!(LinkCheckpoint::decode(&health.encode()).progress, None);
    }

    #[test]
    fn a_gap_that_is_found_again_counts_once() {
        let mut progress = LinkProgress::default();
        for (from, until, lost) in [(10, 20, 10), (10, 20, 10), (10, 25, 15), (30, 31, 16)] {
            progress.add_gap(gap(from, until));
            assert_eq!(progress.lost, lost);
        }
    }

    #[test]
    fn the_longest_checkpoint_can_be_stored() {
        let line = "x".repeat(PROBLEM_BYTES_MAX);
        let health = LinkHealth {
            source_error: Some(line.clone()),
            problems: vec![line.clone(); PROBLEMS_MAX],
            ..LinkHealth::default()
        };
        let place = format!("topic {}, partition {}", "t".repeat(249), i32::MAX);
        let gaps = vec![SourceGap { place, ..gap(i64::MAX - 1, i64::MAX) }; GAPS_MAX];
        let progress = LinkProgress { error: Some(line), gaps, ..LinkProgress::default() };
        let groups_ahead = NameSample::of((0..5_000).map(|number| format!("group-{number}")));
        let checkpoint = LinkCheckpoint { health, progress: Some(progress), groups_ahead };
        let bytes = checkpoint.encode();
        assert_eq!(LinkCheckpoint::decode(&bytes), checkpoint);
        assert!(bytes.len() + 100 < JOB_DATA_BYTES_MAX);
    }
}
