//! The stored part of a Streams group, and a group that begins from it.
//!
//! Stored are the topology, a shutdown request, and each member with its profile, its tasks and its target. A member's
//! `assignment` repeats its active tasks as partitions, for readers that know no topology. `docs/formats/streams-groups.md` has
//! the bytes.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::GroupState;
use ottla_format::codec::{self, ByteReader, DecodeError};
use ottla_format::command::{ConsumerAssignment, GroupMember, GroupMetadata};
use ottla_format::wire_value::WireValue;
use tokio::time::Instant;
use tracing::warn;

use super::application::StreamsApplication;
use super::assignor::TaskOffsets;
use super::group::StreamsGroup;
use super::members::StreamsMember;
use super::messages::StreamsProfile;
use super::tasks::MemberTasks;
use super::topology::StreamsTopology;
use super::{STREAMS_ASSIGNOR, sizes};
use crate::budget::NO_CLIENT;
use crate::classic::{client_of, ms_of};
use crate::consumer::rebalance_timeout;

/// The version of the bytes of an application and of a member, which is their first byte.
const VERSION: u8 = 1;

impl StreamsGroup {
    /// Continues with the stored group. Each member has a fresh session. A member that cannot be decoded joins again.
    pub(crate) fn load(mut self, stored: GroupState, now: Instant) -> Self {
        let Some(stored) = stored.metadata else { return self };
        self.epoch = stored.generation;
        let (topology, shutdown_by) = match decode_application(&stored) {
            Ok(application) => application,
            Err(error) => {
                warn!(group = %self.parts.id, %error, "cannot decode a topology; members must rejoin");
                return self;
            }
        };
        let charge = self.parts.budget.charge(NO_CLIENT, sizes::topology(&topology));
        self.application = StreamsApplication::new(topology, charge);
        self.application.follow_topics(&self.parts.catalog);
        for member in stored.members {
            let member_id = member.member_id.clone();
            match self.loaded_member(member, now) {
                Ok(member) => self.members.add(member),
                Err(error) => warn!(
                    group = %self.parts.id, %member_id, %error,
                    "cannot decode a stored member; it must rejoin"
                ),
            }
        }
        // A restore removes the members and leaves the request.
        self.application.shutdown_by = shutdown_by.filter(|_| self.members.has_running());
        self.charge_targets();
        self.reset_wake_time();
        self.refresh_state();
        self
    }

    fn loaded_member(&self, stored: GroupMember, now: Instant) -> codec::Result<StreamsMember> {
        let (_, bytes) = stored.protocols.into_iter().next().unwrap_or_default();
        let (profile, tasks): (StreamsProfile, MemberTasks) = decode(&bytes)?;
        let instance_id = stored.instance_id.as_deref().unwrap_or_default();
        let names = [&*stored.member_id, instance_id, &stored.client_id, &stored.client_host];
        // A present member stays, also without free memory.
        let bytes = sizes::member(names, &profile);
        let charge = self.parts.budget.charge(client_of(&stored.client_host), bytes);
        let mut member = StreamsMember {
            id: stored.member_id,
            instance_id: stored.instance_id,
            client_id: stored.client_id,
            client_host: stored.client_host,
            rebalance_timeout: rebalance_timeout(stored.rebalance_timeout_ms),
            profile,
            tasks,
            offsets: TaskOffsets::default(),
            session_end: now,
            revocation_end: None,
            warmup_since: None,
            change: 0,
            charge,
            offsets_charge: None,
        };
        member.renew_session(now, self.options.session_timeout);
        Ok(member)
    }

    /// The metadata to store.
    pub fn metadata(&self) -> GroupMetadata {
        let topology: &StreamsTopology = &self.application.topology;
        GroupMetadata {
            generation: self.epoch,
            protocol_type: Self::PROTOCOL_TYPE.into(),
            protocol: (!self.is_empty()).then(|| STREAMS_ASSIGNOR.into()),
            leader: None,
            members: self.members.roster.iter().map(|member| self.stored_member(member)).collect(),
            application: encode(topology, &self.application.shutdown_by),
        }
    }

    fn stored_member(&self, member: &StreamsMember) -> GroupMember {
        let tasks = &member.tasks;
        let partitions = ConsumerAssignment {
            epoch: tasks.epoch,
            confirmed_epoch: tasks.confirmed_epoch,
            assigned: self.application.partitions_of(&tasks.assigned.active),
            revoking: self.application.partitions_of(&tasks.revoking.active),
        };
        GroupMember {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            session_timeout_ms: ms_of(self.options.session_timeout),
            rebalance_timeout_ms: ms_of(member.rebalance_timeout),
            protocols: vec![(STREAMS_ASSIGNOR.into(), encode(&member.profile, tasks))],
            assignment: partitions.encode(),
        }
    }
}

/// The topology of a stored group, and the member that has requested a shutdown.
pub(super) fn decode_application(
    stored: &GroupMetadata,
) -> codec::Result<(StreamsTopology, Option<Arc<str>>)> {
    decode(&stored.application)
}

/// `version u8 · first · second`
fn encode(first: &impl WireValue, second: &impl WireValue) -> Bytes {
    let mut out = vec![VERSION];
    first.put(&mut out);
    second.put(&mut out);
    out.into()
}

/// The reverse of [`encode`].
fn decode<A: WireValue, B: WireValue>(bytes: &[u8]) -> codec::Result<(A, B)> {
    let what = "part of a Streams group";
    let mut r = ByteReader::new(bytes);
    let found = r.u8(what)?;
    if found != VERSION {
        let supported = VERSION.into();
        return Err(DecodeError::UnsupportedVersion { what, found: found.into(), supported });
    }
    let parts = WireValue::read(&mut r, what)?;
    r.finish(what)?;
    Ok(parts)
}
