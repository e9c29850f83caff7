//! Identities of clusters, brokers and broker epochs.

use std::fmt;

/// A cluster's identity: 128 random bits, drawn at its first start. Shown as Kafka shows cluster
/// ids: URL-safe base 64 without padding, 22 characters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u128);

const BASE64_URL: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // 128 bits are 21 full sextets and 2 bits, which the last character carries on its left.
        for i in 0..22u32 {
            let sextet = if i < 21 { (self.0 >> (122 - 6 * i)) & 63 } else { (self.0 << 4) & 63 };
            write!(f, "{}", BASE64_URL[sextet as usize] as char)?;
        }
        Ok(())
    }
}

impl ClusterId {
    /// Parses an id as it is shown; `None` for any other text.
    pub fn parse(text: &str) -> Option<Self> {
        let mut id = 0_u128;
        for (at, character) in text.bytes().enumerate() {
            let sextet = BASE64_URL.iter().position(|known| *known == character)? as u128;
            id = if at < 21 { id << 6 | sextet } else { id << 2 | sextet >> 4 };
        }
        (Self(id).to_string() == text).then_some(Self(id))
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClusterId({self})")
    }
}

/// A broker's id as clients see it (Kafka's node id). Never negative for a registered broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BrokerId(pub i32);

impl BrokerId {
    /// The id of a node with `node.id = auto`, until it has chosen one.
    pub const UNASSIGNED: Self = Self(-1);

    /// The ids that nodes choose by themselves: those with nine digits, far from the ones that people choose.
    pub const AUTOMATIC: std::ops::Range<i32> = 100_000_000..1_000_000_000;

    /// Whether it is among [`Self::AUTOMATIC`].
    pub fn is_automatic(self) -> bool {
        Self::AUTOMATIC.contains(&self.0)
    }
}

impl fmt::Display for BrokerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The number of one registration of a broker id. It grows with every registration in the cluster,
/// and none is assigned twice. Therefore only the highest one of an id can be unfenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BrokerEpoch(pub u64);

impl BrokerEpoch {
    /// The epochs of one history: more than any cluster assigns.
    pub const PER_HISTORY: u64 = 1 << 32;

    /// The number of the history in which it was assigned. A control plane that gives up a part of its past
    /// begins another one. So nobody has had its epochs before.
    pub fn history(self) -> u64 {
        self.0 / Self::PER_HISTORY
    }

    /// The first epoch of the next history.
    pub fn next_history(self) -> Self {
        Self((self.history() + 1).saturating_mul(Self::PER_HISTORY))
    }
}

impl fmt::Display for BrokerEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// 64 random bits of a broker's process. They are part of every object key, so that no object is
/// ever overwritten, even when the control plane was rolled back and assigns the same epochs again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessNonce(pub u64);

impl fmt::Display for ProcessNonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for ProcessNonce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProcessNonce({self})")
    }
}

/// The author of a command: a broker with its broker epoch (I-FENCE).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BrokerAuthor {
    /// The broker.
    pub broker: BrokerId,
    /// Its broker epoch.
    pub epoch: BrokerEpoch,
}

/// The name of an availability zone, as the operator configures it. Empty without one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Az(pub String);

impl fmt::Display for Az {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_id_is_parsed_as_it_is_shown() {
        for id in [0, 1, u128::MAX, 0x0123_4567_89ab_cdef << 64 | 7] {
            let id = ClusterId(id);
            assert_eq!(ClusterId::parse(&id.to_string()), Some(id));
        }
        let shown = ClusterId(1).to_string();
        for wrong in ["", "x", &shown[1..], &shown.replace('Q', "R"), &format!("{shown}A"), "ä"] {
            assert_eq!(ClusterId::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn cluster_id_is_shown_in_url_safe_base64_of_22_characters() {
        assert_eq!(ClusterId(0).to_string(), "AAAAAAAAAAAAAAAAAAAAAA");
        assert_eq!(ClusterId(u128::MAX).to_string(), "_____________________w");
        assert_eq!(ClusterId(1).to_string(), "AAAAAAAAAAAAAAAAAAAAAQ");
    }
}
