//! Commands that concern the whole cluster: its time and its feature level.

use ottla_model::{BrokerId, FeatureLevel, TimestampMs};

use super::field::CommandField;
use crate::codec::{ByteReader, Result};
use crate::wire_value::wire_enum;

/// See [`CommandBody::StepTime`](super::CommandBody::StepTime).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct StepTime {
    /// The wall-clock time at the command's replicated time.
    pub wall: TimestampMs,
    /// The operator accepts the step. Otherwise it is refused once there is a topic, an
    /// object or a group.
    pub is_accepted: bool,
}

/// `wall zigzag · accepted u8: 0 or 1`
impl CommandField for StepTime {
    fn encode(&self, out: &mut Vec<u8>) {
        self.wall.encode(out);
        self.is_accepted.encode(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        let wall = TimestampMs(r.zigzag("wall clock")?);
        Ok(Self { wall, is_accepted: r.flag("accepted step")? })
    }
}

/// Why the feature level was not set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LevelRefusal {
    /// The new level is lower, and the log and the state may need the present one.
    Lower {
        /// The present level.
        current: FeatureLevel,
    },
    /// A registered process runs a version that does not know the level.
    Unknown {
        /// The process, by its node id.
        broker: BrokerId,
        /// The newest level that it knows.
        knows: FeatureLevel,
    },
}

wire_enum!(LevelRefusal, "refusal of a feature level", {
    1 Lower { current },
    2 Unknown { broker, knows },
});
