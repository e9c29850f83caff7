//! The kinds of clusters under torture, and the settings of their nodes.

use anyhow::Result;
use ottla_env::Random;

use super::cluster_network::{BROKERS, CONTROLLERS};
use super::plan::{Intensity, log_settings};
use crate::ottla::Ottla;
use crate::ports;
use crate::s3_server::S3Software;

/// Settings for merges and deletions that begin early and never rest.
const HASTY: [(&str, &str); 6] = [
    ("OTTLA__MERGE__AGE", "1s"),
    ("OTTLA__MERGE__INTERVAL", "300ms"),
    ("OTTLA__SWEEP__INTERVAL", "1s"),
    // Longer than the metadata of a broker that is cut off or frozen can be out of date.
    ("OTTLA__SWEEP__CONDEMNED_DELAY", "60s"),
    ("OTTLA__SWEEP__ORPHAN_AGE", "3s"),
    ("OTTLA__SWEEP__SHARE_PERCENT", "100"),
];
/// Settings of an endurance run. Its caches and logs reach their bounds within minutes, so later growth is a leak.
const ENDURING: [(&str, &str); 6] = [
    ("OTTLA__CACHE__BYTES", "4MiB"),
    ("OTTLA__CONTROLLER__SNAPSHOT_ENTRIES", "3000"),
    ("OTTLA__CONTROLLER__LOG_FILE_SIZE", "2MiB"),
    ("OTTLA__ICEBERG__FILE_GRACE", "30s"),
    ("OTTLA__MONITORING__METRICS_TOPIC_INTERVAL", "10s"),
    ("OTTLA__SECURITY__LINK_SECRET", "the-secret-of-a-cluster-under-torture"),
];
/// The places of a controller, a broker and a compactor in three zones. Checks read at the first broker, which is not one of them.
const SPARED: [usize; 3] = [CONTROLLERS - 1, CONTROLLERS + 1, CONTROLLERS + BROKERS];
/// The variable with the address of a broker's Iceberg catalog.
pub(super) const CATALOG_LISTEN: &str = "OTTLA__ICEBERG__LISTEN";
/// Share of the worlds that have MinIO, which takes more of the machine than versitygw.
const MINIO_SHARE: f64 = 0.3;

/// The set-up of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterKind {
    /// Without security.
    Open,
    /// With TLS, SASL and ACLs.
    Secured,
    /// Secured, with all listeners and a light load, and with one node of each role whose process never ends.
    Enduring,
}

impl ClusterKind {
    /// Whether the node at this place is frozen instead of killed or stopped.
    pub(super) fn spares(self, place: usize) -> bool {
        self == Self::Enduring && SPARED.contains(&place)
    }

    pub(super) fn intensity(self) -> Intensity {
        if self == Self::Enduring { Intensity::Light } else { Intensity::Full }
    }

    /// Draws the store. MinIO refuses storage classes, so an endurance run never has it.
    pub(super) fn store(self, random: &Random) -> S3Software {
        let has_minio = random.chance(MINIO_SHARE) && self != Self::Enduring;
        if has_minio { S3Software::Minio } else { S3Software::Versitygw }
    }

    /// Draws the settings of all nodes. A later one replaces an earlier one.
    pub(super) fn settings(self, random: &Random) -> Vec<(&'static str, &'static str)> {
        let enduring = ENDURING.into_iter().filter(|_| self == Self::Enduring);
        HASTY.into_iter().chain(log_settings(random)).chain(enduring).collect()
    }

    /// Gives a broker its HTTP listeners.
    pub(super) fn with_listeners(self, broker: Ottla) -> Result<Ottla> {
        if self != Self::Enduring {
            return Ok(broker);
        }
        Ok(broker.with_http()?.env(CATALOG_LISTEN, &format!("127.0.0.1:{}", ports::free()?)))
    }
}
