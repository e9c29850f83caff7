//! The bytes of a [`Command`] in the Raft log.
//!
//! ```text
//! command   kind u8 · version u8 · time zigzag · body
//!
//! 1  RegisterBroker       broker zigzag · nonce u64 · broker profile in the same version
//! 2  FenceBroker          author
//! 3  DrainBroker          author
//! 4  CommitObjects        author · frontier varint · list of object
//! 5  AbandonObject        author · frontier varint · seq varint
//! 6  CreateTopic          id u128 · name text · partitions zigzag · replication factor zigzag
//!                         · list of (name text · value text), ascending by name
//! 7  DeleteTopic          id u128
//! 8  CreatePartitions     id u128 · total zigzag
//! 9  AllocateProducerIds  author · count varint
//! 10 CommitOffsets        author · group text · list of (topic u128 · partition zigzag
//!                         · committed offset) · [fence]
//! 11 PutGroup             author · group text · group kind u8 · group metadata · [fence]
//!                         (broker profile, committed offset, group kind and metadata: as in
//!                         the state's records)
//! 12 Tick
//! 13 ForgetObjects        list of (id zigzag, as the difference to the one before)
//!                         · [lease epoch varint]   only in version 2
//! 14 AcceptLoss
//! 15 ExpireGroups         until zigzag
//! 16 ExpireProducers      until zigzag
//! 17 StepTime             wall zigzag · accepted u8: 0 or 1
//! 18 RaiseFeatureLevel    to varint
//! 19 TakeGroup            author · group text
//! 20 UndrainBroker        author
//! 21 EndSession           author · until zigzag
//! 22 AcquireLease         author · job varint · [nonce u64]        the last only in version 2
//! 23 ReleaseLease         job varint · lease epoch varint
//! 24 TrimPartitions       list of (topic u128 · partition zigzag · log start zigzag)
//! 25 CommitMerge          lease epoch varint · output varint · attempt varint · size varint
//!                         · level u8 · list of (object zigzag, as the difference to the one
//!                         before) · list of merged extent
//! 26 ChangeTopicConfigs   id u128 · list of (name text · is set u8 · [value text]), ascending by
//!                         name · [the same of expected values]     only in version 2
//! 27 DeleteOffsets        author · group text · list of (topic u128 · partition zigzag) · fence
//!                         · [committed until zigzag]               only in version 2
//! 28 DeleteGroup          author · group text · fence
//! 29 ChangeEntityConfigs  entity · list as in 26        (entity: as in the state's records)
//! 30 ConfirmCondemned     before zigzag
//!
//! author    broker zigzag · broker epoch varint
//! fence     group epoch varint · sequence varint      of 10 and 11 only in version 2
//! object    seq varint · attempt varint · size varint · list of batch
//! batch     flags u8
//!           [topic u128]         unless bit 0: the topic of the batch before
//!           [index zigzag]       unless bit 1: the partition of the batch before
//!           [gap zigzag]         unless bit 2: starts where the batch before ends
//!           length varint · last offset delta zigzag
//!           max timestamp zigzag, as the difference to the batch before
//!           [producer id zigzag · producer epoch zigzag]
//!                                only with bit 3, unless bit 4: those of the last producer
//!           [base sequence zigzag]   only with bit 3: has a producer
//!
//! merged extent   same partition u8: 0 or 1 · [topic u128 · partition zigzag]
//!                 · base offset zigzag, as the difference to the end of the one before
//!                 · last less base varint · max timestamp zigzag, as the difference to the one
//!                 before · flags u8 · position zigzag, as the difference to the end of the one
//!                 before · length varint
//! ```
//!
//! Each kind has versions of its own, most only 1. A command is written in the lowest version that
//! can express it, and read in no other. Kind and version come first in all versions, so that a
//! reader can name an unknown command before it reads anything else (see [`crate::feature_level`]).
//!
//! Commits are most of the log. Therefore a batch is written as its difference from the batch
//! before, and the first one of a command as its difference from all zeros. A batch of a steady
//! idempotent producer takes about 12 bytes.
//!
//! The frame of the log carries the checksum. The codec guarantees the rest: any bytes decode to a
//! command or to an error, a claimed count reserves no memory, and each command has exactly one
//! encoding.

mod commit_objects;
mod entities;
mod groups;
mod jobs;
mod merge;
mod partitions;

use ottla_model::{
    BrokerAuthor, BrokerEpoch, BrokerId, GroupId, ObjectSeq, ProcessNonce, TimestampMs, TopicId,
};

use commit_objects::{put_commit_objects, read_commit_objects};
use entities::{put_entity_change, read_entity_change};
use groups::{
    CONSUMERS_VERSION, put_commit_offsets, put_delete_group, put_delete_offsets, put_group,
    read_commit_offsets, read_delete_group, read_delete_offsets, read_group,
};
use jobs::{
    put_acquire_lease, put_forget_objects, put_release_lease, read_acquire_lease,
    read_forget_objects, read_release_lease,
};
use merge::{put_commit_merge, read_commit_merge};
use partitions::{put_config_changes, put_trims, read_config_changes, read_trims};

use crate::codec::{
    ByteReader, DecodeError, Result, check_feature_level, put_flag, put_text, put_varint,
    put_zigzag,
};
use crate::command::{
    AbandonObject, AllocateProducerIds, Command, CommandBody, CommitOffsets, CreatePartitions,
    CreateTopic, EndSession, GroupKind, PutGroup, RegisterBroker, StepTime, TakeGroup,
    entity_version,
};
use crate::command_kind::CommandKind;
use crate::feature_level::{self, FeatureLevel};
use crate::state::{
    check_lowest, profile_version, put_configs, put_profile, read_configs, read_profile,
    read_topic_name,
};

/// The version of a body's encoding: the lowest one that can express it.
fn version_of(body: &CommandBody) -> u8 {
    match body {
        CommandBody::FenceBroker(_)
        | CommandBody::DrainBroker(_)
        | CommandBody::CommitObjects(_)
        | CommandBody::AbandonObject(_)
        | CommandBody::CreateTopic(_)
        | CommandBody::DeleteTopic(_)
        | CommandBody::CreatePartitions(_)
        | CommandBody::AllocateProducerIds(_)
        | CommandBody::Tick
        | CommandBody::AcceptLoss
        | CommandBody::ExpireGroups { .. }
        | CommandBody::ExpireProducers { .. }
        | CommandBody::ConfirmCondemned { .. }
        | CommandBody::StepTime(_)
        | CommandBody::RaiseFeatureLevel { .. }
        | CommandBody::TakeGroup(_)
        | CommandBody::UndrainBroker(_)
        | CommandBody::EndSession(_)
        | CommandBody::ReleaseLease(_)
        | CommandBody::TrimPartitions(_)
        | CommandBody::CommitMerge(_)
        | CommandBody::DeleteGroup(_) => 1,
        CommandBody::ChangeTopicConfigs(change) => 1 + u8::from(!change.expected.is_empty()),
        CommandBody::DeleteOffsets(delete) => 1 + u8::from(delete.committed_until.is_some()),
        CommandBody::ChangeEntityConfigs(change) => entity_version(&change.entity),
        CommandBody::AcquireLease(acquire) => 1 + u8::from(acquire.nonce.is_some()),
        CommandBody::RegisterBroker(register) => profile_version(&register.profile),
        CommandBody::ForgetObjects(forget) => 1 + u8::from(forget.lease.is_some()),
        CommandBody::PutGroup(PutGroup { kind: GroupKind::Consumer, .. }) => CONSUMERS_VERSION,
        CommandBody::CommitOffsets(CommitOffsets { fence, .. })
        | CommandBody::PutGroup(PutGroup { fence, .. }) => 1 + u8::from(fence.is_some()),
    }
}

impl CommandBody {
    /// The feature level that a cluster needs before this command is proposed.
    pub fn needed_level(&self) -> FeatureLevel {
        let level = feature_level::of_command(self.kind(), version_of(self));
        level.expect("every written version is in the table: a test encodes every kind")
    }
}

/// Reads kind and version, with which every command begins.
///
/// # Errors
/// When this version of Ottla does not know them.
fn read_kind(r: &mut ByteReader<'_>) -> Result<(CommandKind, u8)> {
    let number = r.u8("command kind")?;
    let version = r.u8("command version")?;
    let kind = CommandKind::of_number(number);
    let kind = kind.ok_or(DecodeError::Unknown { what: "command kind", value: number.into() })?;
    match feature_level::of_command(kind, version) {
        Some(_) => Ok((kind, version)),
        None if version == 0 => Err(DecodeError::Invalid { what: "command version", value: 0 }),
        None => {
            let supported = feature_level::newest_of_command(kind);
            let (found, supported) = (version.into(), supported.into());
            Err(DecodeError::UnsupportedVersion { what: kind.name(), found, supported })
        }
    }
}

impl Command {
    /// Appends the command's bytes to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.body.kind() as u8);
        out.push(version_of(&self.body));
        put_zigzag(out, self.time.0);
        match &self.body {
            CommandBody::RegisterBroker(register) => put_register_broker(out, register),
            CommandBody::FenceBroker(author)
            | CommandBody::DrainBroker(author)
            | CommandBody::UndrainBroker(author) => put_author(out, *author),
            CommandBody::EndSession(end) => {
                put_author(out, end.author);
                put_zigzag(out, end.until.0);
            }
            CommandBody::AcquireLease(acquire) => put_acquire_lease(out, *acquire),
            CommandBody::ReleaseLease(release) => put_release_lease(out, *release),
            CommandBody::TrimPartitions(trims) => put_trims(out, trims),
            CommandBody::CommitMerge(commit) => put_commit_merge(out, commit),
            CommandBody::ChangeTopicConfigs(change) => put_config_changes(out, change),
            CommandBody::DeleteOffsets(delete) => put_delete_offsets(out, delete),
            CommandBody::DeleteGroup(delete) => put_delete_group(out, delete),
            CommandBody::ChangeEntityConfigs(change) => put_entity_change(out, change),
            CommandBody::CommitObjects(commit) => put_commit_objects(out, commit),
            CommandBody::AbandonObject(abandon) => {
                put_author(out, abandon.author);
                put_varint(out, abandon.frontier.0);
                put_varint(out, abandon.seq.0);
            }
            CommandBody::CreateTopic(create) => put_create_topic(out, create),
            CommandBody::DeleteTopic(topic) => put_topic(out, *topic),
            CommandBody::CreatePartitions(create) => {
                put_topic(out, create.topic);
                put_zigzag(out, i64::from(create.total));
            }
            CommandBody::AllocateProducerIds(allocate) => {
                put_author(out, allocate.author);
                put_varint(out, u64::from(allocate.count));
            }
            CommandBody::CommitOffsets(commit) => put_commit_offsets(out, commit),
            CommandBody::PutGroup(put) => put_group(out, put),
            CommandBody::ForgetObjects(forget) => put_forget_objects(out, forget),
            CommandBody::Tick | CommandBody::AcceptLoss => {}
            CommandBody::ExpireGroups { until } | CommandBody::ExpireProducers { until } => {
                put_zigzag(out, until.0);
            }
            CommandBody::ConfirmCondemned { before } => put_zigzag(out, before.0),
            CommandBody::StepTime(step) => {
                put_zigzag(out, step.wall.0);
                put_flag(out, step.is_accepted);
            }
            CommandBody::RaiseFeatureLevel { to } => put_varint(out, u64::from(to.0)),
            CommandBody::TakeGroup(take) => {
                put_author(out, take.author);
                put_text(out, take.group.as_str());
            }
        }
    }

    /// Checks that this version of Ottla knows the kind and version of an encoded command. It is
    /// cheap enough for all commands of a log.
    ///
    /// # Errors
    /// An error [of another version](DecodeError::is_of_another_version) when it does not. Damage
    /// of the later bytes is not detected.
    pub fn check_known(bytes: &[u8]) -> Result<()> {
        let mut r = ByteReader::new(bytes);
        let (kind, _) = read_kind(&mut r)?;
        if kind == CommandKind::RaiseFeatureLevel {
            r.zigzag("command time")?;
            check_feature_level(read_level(&mut r)?)?;
        }
        Ok(())
    }

    /// Decodes a command that fills `bytes` exactly.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut reader = ByteReader::new(bytes);
        let r = &mut reader;
        let (kind, version) = read_kind(r)?;
        let time = TimestampMs(r.zigzag("command time")?);
        let body = match kind {
            CommandKind::RegisterBroker => {
                CommandBody::RegisterBroker(read_register_broker(r, version)?)
            }
            CommandKind::FenceBroker => CommandBody::FenceBroker(read_author(r)?),
            CommandKind::DrainBroker => CommandBody::DrainBroker(read_author(r)?),
            CommandKind::CommitObjects => CommandBody::CommitObjects(read_commit_objects(r)?),
            CommandKind::AbandonObject => CommandBody::AbandonObject(AbandonObject {
                author: read_author(r)?,
                frontier: ObjectSeq(r.varint("frontier")?),
                seq: ObjectSeq(r.varint("object sequence")?),
            }),
            CommandKind::CreateTopic => CommandBody::CreateTopic(read_create_topic(r)?),
            CommandKind::DeleteTopic => CommandBody::DeleteTopic(read_topic(r)?),
            CommandKind::CreatePartitions => CommandBody::CreatePartitions(CreatePartitions {
                topic: read_topic(r)?,
                total: r.narrow_zigzag("partition total")?,
            }),
            CommandKind::AllocateProducerIds => {
                CommandBody::AllocateProducerIds(AllocateProducerIds {
                    author: read_author(r)?,
                    count: r.narrow("producer id count")?,
                })
            }
            CommandKind::CommitOffsets => {
                CommandBody::CommitOffsets(read_commit_offsets(r, version)?)
            }
            CommandKind::PutGroup => CommandBody::PutGroup(read_group(r, version)?),
            CommandKind::Tick => CommandBody::Tick,
            CommandKind::ForgetObjects => {
                CommandBody::ForgetObjects(read_forget_objects(r, version)?)
            }
            CommandKind::UndrainBroker => CommandBody::UndrainBroker(read_author(r)?),
            CommandKind::EndSession => CommandBody::EndSession(EndSession {
                author: read_author(r)?,
                until: TimestampMs(r.zigzag("end of a decision")?),
            }),
            CommandKind::AcquireLease => CommandBody::AcquireLease(read_acquire_lease(r, version)?),
            CommandKind::ReleaseLease => CommandBody::ReleaseLease(read_release_lease(r)?),
            CommandKind::TrimPartitions => CommandBody::TrimPartitions(read_trims(r)?),
            CommandKind::CommitMerge => CommandBody::CommitMerge(read_commit_merge(r)?),
            CommandKind::ChangeTopicConfigs => {
                CommandBody::ChangeTopicConfigs(read_config_changes(r, version)?)
            }
            CommandKind::DeleteOffsets => {
                CommandBody::DeleteOffsets(read_delete_offsets(r, version)?)
            }
            CommandKind::DeleteGroup => CommandBody::DeleteGroup(read_delete_group(r)?),
            CommandKind::ChangeEntityConfigs => {
                CommandBody::ChangeEntityConfigs(read_entity_change(r, version)?)
            }
            CommandKind::AcceptLoss => CommandBody::AcceptLoss,
            CommandKind::ExpireGroups => CommandBody::ExpireGroups { until: read_time(r)? },
            CommandKind::ExpireProducers => CommandBody::ExpireProducers { until: read_time(r)? },
            CommandKind::ConfirmCondemned => {
                CommandBody::ConfirmCondemned { before: read_time(r)? }
            }
            CommandKind::StepTime => CommandBody::StepTime(read_step(r)?),
            CommandKind::RaiseFeatureLevel => CommandBody::RaiseFeatureLevel { to: read_level(r)? },
            CommandKind::TakeGroup => CommandBody::TakeGroup(TakeGroup {
                author: read_author(r)?,
                group: GroupId::from(r.text("group id")?),
            }),
        };
        reader.finish("command")?;
        Ok(Self { time, body })
    }
}

fn read_level(r: &mut ByteReader<'_>) -> Result<FeatureLevel> {
    Ok(FeatureLevel(r.narrow("feature level")?))
}

fn read_step(r: &mut ByteReader<'_>) -> Result<StepTime> {
    let wall = TimestampMs(r.zigzag("wall clock")?);
    Ok(StepTime { wall, is_accepted: r.flag("accepted step")? })
}

fn read_time(r: &mut ByteReader<'_>) -> Result<TimestampMs> {
    Ok(TimestampMs(r.zigzag("replicated time")?))
}

fn put_author(out: &mut Vec<u8>, author: BrokerAuthor) {
    put_zigzag(out, i64::from(author.broker.0));
    put_varint(out, author.epoch.0);
}

fn read_author(r: &mut ByteReader<'_>) -> Result<BrokerAuthor> {
    Ok(BrokerAuthor {
        broker: BrokerId(r.narrow_zigzag("broker id")?),
        epoch: BrokerEpoch(r.varint("broker epoch")?),
    })
}

fn put_topic(out: &mut Vec<u8>, topic: TopicId) {
    out.extend_from_slice(&topic.0.to_le_bytes());
}

fn read_topic(r: &mut ByteReader<'_>) -> Result<TopicId> {
    Ok(TopicId(r.u128("topic id")?))
}

fn put_register_broker(out: &mut Vec<u8>, register: &RegisterBroker) {
    let RegisterBroker { broker, nonce, profile } = register;
    put_zigzag(out, i64::from(broker.0));
    out.extend_from_slice(&nonce.0.to_le_bytes());
    put_profile(out, profile, profile_version(profile));
}

fn read_register_broker(r: &mut ByteReader<'_>, version: u8) -> Result<RegisterBroker> {
    let broker = BrokerId(r.narrow_zigzag("broker id")?);
    let nonce = ProcessNonce(r.u64("nonce")?);
    let profile = read_profile(r, version)?;
    check_lowest(version, profile_version(&profile))?;
    Ok(RegisterBroker { broker, nonce, profile: profile.into() })
}

fn put_create_topic(out: &mut Vec<u8>, create: &CreateTopic) {
    put_topic(out, create.id);
    put_text(out, create.name.as_str());
    put_zigzag(out, i64::from(create.partitions));
    put_zigzag(out, i64::from(create.replication_factor));
    put_configs(out, &create.configs);
}

fn read_create_topic(r: &mut ByteReader<'_>) -> Result<CreateTopic> {
    Ok(CreateTopic {
        id: read_topic(r)?,
        name: read_topic_name(r)?,
        partitions: r.narrow_zigzag("partition count")?,
        replication_factor: r.narrow_zigzag("replication factor")?,
        configs: read_configs(r)?,
    })
}

#[cfg(test)]
mod tests;
