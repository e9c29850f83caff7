//! The failures of a source's operations.

use std::fmt;
use std::time::Duration;

use crate::limits::RECORD_BYTES_MAX;
use crate::position::SourcePosition;

/// A failed operation. `E` is the error of the front end.
#[derive(Debug)]
pub struct SourceError<E> {
    /// The index of the record that cannot be produced. Nothing is committed then.
    pub record: Option<usize>,
    /// The reason.
    pub cause: SourceCause<E>,
}

/// The origin of a failure.
#[derive(Debug)]
pub enum SourceCause<E> {
    /// The cluster has refused a request.
    Cluster(E),
    /// The time is over after this passing error. The outcome is unknown, and the caller repeats the operation.
    TimedOut(E),
    /// A rule of ordered appends.
    Rule(SourceRefusal),
}

/// The rule that an operation breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SourceRefusal {
    /// The source has a later epoch.
    Fenced,
    /// The source does not exist.
    Missing,
    /// The source has lost a change that this writer has seen. It has this position now.
    MovedBack(Option<SourcePosition>),
    /// The source has not reached the writer's epoch. It has this position.
    UnknownEpoch(Option<SourcePosition>),
    /// The condition of an append fails: the source has this position.
    Unexpected(Option<SourcePosition>),
    /// A conditional append has lost its response, and another writer has passed it.
    Undecided,
    /// A new position follows this higher one.
    OutOfOrder(SourcePosition),
    /// A position cannot be compared with the others.
    MixedPositions {
        /// That position.
        found: SourcePosition,
        /// That of the source, or the first one of the append.
        other: SourcePosition,
    },
    /// A quota keeps the append from ending within this time.
    Throttled(Duration),
    /// The topic of a record has only so many partitions.
    UnknownPartition(i32),
    /// A record has a negative timestamp.
    NegativeTimestamp,
    /// No request can carry the record.
    TooLarge,
    /// The transactional id is in use for this other purpose.
    OtherKind(String),
    /// Other writers have kept changing the source.
    Contended,
    /// The document is damaged, or of a newer version.
    Unreadable,
}

impl<E> From<SourceRefusal> for SourceError<E> {
    fn from(refusal: SourceRefusal) -> Self {
        Self { record: None, cause: SourceCause::Rule(refusal) }
    }
}

/// A record that breaks a rule.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BrokenRecord {
    pub index: usize,
    pub refusal: SourceRefusal,
}

impl<E> From<BrokenRecord> for SourceError<E> {
    fn from(broken: BrokenRecord) -> Self {
        Self { record: Some(broken.index), cause: SourceCause::Rule(broken.refusal) }
    }
}

impl fmt::Display for SourceRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |position: &Option<SourcePosition>| match position {
            Some(position) => format!("the position {position}"),
            None => "no position".to_owned(),
        };
        match self {
            Self::Fenced => f.write_str("another writer has opened it; stop this one"),
            Self::Missing => f.write_str("it does not exist, or has been deleted"),
            Self::MovedBack(position) => write!(
                f,
                "it has gone back to {}, as after a restore; open it again and continue from there",
                shown(position)
            ),
            Self::UnknownEpoch(_) => f.write_str(
                "no opening has returned this epoch, or a restore has lost that opening; open it, and use the new epoch",
            ),
            Self::MixedPositions { found, other } => write!(
                f,
                "{} cannot be compared with {}; use one kind of position for a source",
                found.described(),
                other.described()
            ),
            Self::Throttled(budget) => write!(
                f,
                "a produce quota delays the append beyond the {} s that its time-out and that of its \
                 transaction allow; nothing is stored. Send smaller appends, or raise the quota \
                 (`ottla quota list`) or the namespace's limit produce.bytes.per.second",
                budget.as_secs()
            ),
            Self::Unexpected(position) => {
                write!(f, "it has {}, not the expected one; nothing is stored", shown(position))
            }
            Self::Undecided => f.write_str(
                "the append may or may not be stored, and another writer has passed it; read the records",
            ),
            Self::OutOfOrder(before) => {
                write!(f, "its position is new, but below the earlier {before}; sort the records")
            }
            Self::UnknownPartition(partitions) => {
                write!(f, "its topic lacks the partition: it has {partitions}, from 0 on")
            }
            Self::NegativeTimestamp => f.write_str("its timestamp is negative"),
            Self::TooLarge => write!(f, "it has more than {RECORD_BYTES_MAX} bytes"),
            Self::OtherKind(kind) => {
                write!(f, "its name belongs to a {kind:?}, not to a source; choose another name")
            }
            Self::Contended => f.write_str("other writers keep changing it; try again"),
            Self::Unreadable => f.write_str(
                "its document is damaged or of a newer version; upgrade this program",
            ),
        }
    }
}
