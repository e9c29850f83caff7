//! The members of a classic group as those of a consumer group, and back.
//!
//! Both functions translate the stored form of a group. The coordinator then continues as if it had loaded the
//! result: every member keeps its id, its generation and its partitions, and has a fresh session.
//!
//! Sources: `ConsumerGroup.fromClassicGroup`, `ClassicGroup.fromConsumerGroup`.

use std::collections::BTreeSet;

use ottla_format::command::{ConsumerAssignment, ConsumerSubscription, GroupMember, GroupMetadata};
use ottla_model::PartitionId;

use super::embedded::{CONSUMER, EmbeddedAssignment, EmbeddedSubscription};
use super::topic_catalog::{self, GroupTopics};

/// Kafka's own assignors. They need the bytes that they add to an assignment for themselves alone. The
/// bytes of other assignors may mean something to the application, which would lose them.
const KNOWN_ASSIGNORS: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

/// A classic group as a consumer group; `None` when its members are no consumers, or none that the
/// coordinator understands.
///
/// A cooperative member keeps partitions while it joins a generation. Until it has its assignment, it has
/// those. Afterwards it gives up the ones that nobody has in this generation.
pub(super) fn to_consumers(classic: GroupMetadata, catalog: &GroupTopics) -> Option<GroupMetadata> {
    if *classic.protocol_type != *CONSUMER {
        return None;
    }
    // A group without an assignment has not chosen its assignor yet, or waits for it.
    let mut offered = classic.members.iter().flat_map(|member| &member.protocols);
    let is_known = match &classic.protocol {
        Some(name) => is_known_assignor(name),
        None => offered.all(|(name, _)| is_known_assignor(name)),
    };
    let epoch = classic.generation;
    let mut of_generation = BTreeSet::new();
    for member in &classic.members {
        let assignment = EmbeddedAssignment::read(member.assignment.clone())?;
        of_generation.extend(topic_catalog::by_id(catalog, &assignment.partitions));
    }
    if of_generation.is_empty() && !is_known {
        return None;
    }
    // A partition has one owner. Two members can only name the same one by mistake.
    let mut taken: BTreeSet<PartitionId> = BTreeSet::new();
    let consumer = |member: GroupMember| {
        let (_, metadata) = member.protocols.first()?;
        let subscription = EmbeddedSubscription::read(metadata.clone())?;
        let assignment = EmbeddedAssignment::read(member.assignment)?;
        if assignment.has_user_data && !is_known {
            return None;
        }
        let mut assigned = topic_catalog::by_id(catalog, &assignment.partitions);
        let mut revoking = topic_catalog::by_id(catalog, &subscription.owned);
        revoking.retain(|partition| !of_generation.contains(partition) && taken.insert(*partition));
        assigned.retain(|partition| taken.insert(*partition));
        if of_generation.is_empty() {
            std::mem::swap(&mut assigned, &mut revoking);
        }
        let EmbeddedSubscription { topics, rack, .. } = subscription;
        let subscription = ConsumerSubscription { topics, regex: None, rack }.encode();
        let assignment = ConsumerAssignment { epoch, confirmed_epoch: epoch, assigned, revoking };
        let protocols = std::iter::once(("".into(), subscription)).chain(member.protocols);
        Some(GroupMember {
            protocols: protocols.collect(),
            assignment: assignment.encode(),
            ..member
        })
    };
    let members = classic.members.into_iter().map(consumer).collect::<Option<_>>()?;
    Some(GroupMetadata { protocol: None, leader: None, members, ..classic })
}

fn is_known_assignor(name: &str) -> bool {
    KNOWN_ASSIGNORS.contains(&name)
}

/// A consumer group whose members all speak the classic protocol as a classic group.
pub(super) fn to_classic(consumers: GroupMetadata, catalog: &GroupTopics) -> GroupMetadata {
    let classic = |member: GroupMember| {
        let mut protocols = member.protocols.into_iter();
        let (_, subscription) = protocols.next().unwrap_or_default();
        let protocols: Vec<_> = protocols.collect();
        let subscription = ConsumerSubscription::decode(&subscription).unwrap_or_default();
        let assigned = ConsumerAssignment::decode(&member.assignment).unwrap_or_default().assigned;
        let named = topic_catalog::by_name(catalog, &subscription.topics, &assigned);
        let metadata = protocols.first().map(|(_, metadata)| metadata.clone());
        let version = metadata.and_then(EmbeddedSubscription::read).map_or(0, |read| read.version);
        let assignment = EmbeddedAssignment::write(version, &named);
        GroupMember { protocols, assignment, ..member }
    };
    let members = consumers.members.into_iter().map(classic).collect();
    GroupMetadata { protocol: None, leader: None, members, ..consumers }
}
