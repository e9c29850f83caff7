//! The applications of an Ottla source: its aliases, and the documents of its sources, step endpoints and pipelines.
//!
//! The worker stores them as documents of the link, in the command that commits the transactions of their
//! [point](ottla_format::point). So nothing here can use them early. The switch of the whole link then hands them over.
//!
//! | Module | Task |
//! | --- | --- |
//! | `stored` | the documents of the link |
//! | `handover` | their way into this cluster's aliases, transactional ids and jobs |
//! | `withdrawal` | those of this cluster, in a reversal |
//! | `local` | reads and deletes those of this cluster |

mod handover;
mod local;
mod stored;
mod withdrawal;

pub use self::handover::{HIDDEN_TOPICS, hand_over};
pub use self::stored::{PointDigests, StoredPoint, forget_point, holds_of, is_point_exact};
pub use self::withdrawal::{OldOwners, SAVED_MARK, pause_pipelines};
