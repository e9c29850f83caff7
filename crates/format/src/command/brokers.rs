//! Commands of a broker's registration, and the producer ids that it is assigned.

use std::sync::Arc;

use ottla_model::{
    BrokerAuthor, BrokerId, BrokerProfile, Endpoint, FeatureLevel, ProcessNonce, TimestampMs,
};

use super::broker_profile::{profile_version, put_profile, read_profile};
use super::field::CommandField;
use super::texts::{TextCheck, check_text};
use crate::codec::{ByteReader, Result};
use crate::limits::{AZ_BYTES_MAX, ENDPOINTS_BYTES_MAX, HOST_BYTES_MAX, SOFTWARE_BYTES_MAX};
use crate::wire_value::{WireValue, wire_enum};

/// See [`CommandBody::RegisterBroker`](super::CommandBody::RegisterBroker).
#[derive(Clone, Debug, PartialEq)]
pub struct RegisterBroker {
    /// The broker's id.
    pub broker: BrokerId,
    /// A random number of the broker's process. A repeated registration with the newest nonce of
    /// the id gets the same epoch, because the first reply was lost.
    pub nonce: ProcessNonce,
    /// Its zone, addresses and software.
    pub profile: Arc<BrokerProfile>,
}

/// `broker zigzag · nonce u64 · profile`, the profile in the version of the command
impl CommandField for RegisterBroker {
    fn version(&self) -> u8 {
        profile_version(&self.profile)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.broker.encode(out);
        out.extend_from_slice(&self.nonce.0.to_le_bytes());
        put_profile(out, &self.profile, self.version());
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let broker = BrokerId::decode(r, version)?;
        let nonce = ProcessNonce(r.u64("nonce")?);
        Ok(Self { broker, nonce, profile: read_profile(r, version)?.into() })
    }

    fn check_texts(&self) -> TextCheck {
        let BrokerProfile { az, endpoints, internal, software, .. } = &*self.profile;
        check_text("the availability zone", az.0.len(), AZ_BYTES_MAX)?;
        check_text("the host for other nodes", internal.host.len(), HOST_BYTES_MAX)?;
        check_text("the software version", software.len(), SOFTWARE_BYTES_MAX)?;
        let mut bytes = 0;
        for Endpoint { listener, address } in endpoints.iter() {
            check_text("the advertised host", address.host.len(), HOST_BYTES_MAX)?;
            bytes += listener.len() + address.host.len() + size_of_val(&address.port);
        }
        check_text("the endpoints of a broker", bytes, ENDPOINTS_BYTES_MAX)
    }
}

/// Why a registration was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterRefusal {
    /// A newer process of the same broker id has fenced this one.
    ReplacedByNewer,
    /// The process runs a version that does not know the cluster's feature level.
    UnknownFeatureLevel {
        /// The cluster's level.
        level: FeatureLevel,
    },
}

wire_enum!(RegisterRefusal, "refusal of a registration", {
    1 ReplacedByNewer,
    2 UnknownFeatureLevel { level },
});

/// The author's broker epoch is fenced, or the group epoch of a write to a group, or the lease of a
/// job is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fenced;

impl WireValue for Fenced {
    fn put(&self, _: &mut Vec<u8>) {}

    fn read(_: &mut ByteReader<'_>, _: &'static str) -> Result<Self> {
        Ok(Self)
    }
}

/// See [`CommandBody::EndSession`](super::CommandBody::EndSession).
///
/// It says until when the decision of its leader stands, in case that another one has renewed the session
/// since. That cannot happen: an entry of an earlier leader is applied before its successor renews any session, or
/// never. Leaders therefore propose [`CommandBody::ExpireSession`](super::CommandBody::ExpireSession), and no version of Ottla proposes this command.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct EndSession {
    /// The broker whose session ended.
    pub author: BrokerAuthor,
    /// The replicated time after which the command has no effect.
    pub until: TimestampMs,
}

/// `author · until zigzag`
impl CommandField for EndSession {
    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        self.until.encode(out);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let author = BrokerAuthor::decode(r, version)?;
        Ok(Self { author, until: TimestampMs(r.zigzag("end of a decision")?) })
    }
}

/// See [`CommandBody::AllocateProducerIds`](super::CommandBody::AllocateProducerIds).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct AllocateProducerIds {
    /// The broker that uses the block.
    pub author: BrokerAuthor,
    /// The number of ids, 1 or more.
    pub count: u32,
}

/// `author · count varint`
impl CommandField for AllocateProducerIds {
    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        self.count.encode(out);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        Ok(Self {
            author: BrokerAuthor::decode(r, version)?,
            count: r.narrow("producer id count")?,
        })
    }
}
