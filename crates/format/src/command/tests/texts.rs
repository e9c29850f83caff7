use std::sync::Arc;

use ottla_model::{
    Az, BrokerAuthor, BrokerEpoch, BrokerId, BrokerProfile, Endpoint, GroupId, HostPort, Offset,
    PartitionId, PartitionIndex, ProcessNonce, TopicId, TopicName,
};

use crate::command::*;
use crate::limits::*;

const AUTHOR: BrokerAuthor = BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(1) };

/// A command with one text of the given length.
type CommandWithText = fn(usize) -> CommandBody;

fn text(bytes: usize) -> Arc<str> {
    "x".repeat(bytes).into()
}

fn register(change: impl FnOnce(&mut BrokerProfile)) -> CommandBody {
    let mut profile = BrokerProfile::default();
    change(&mut profile);
    let (broker, nonce) = (BrokerId(1), ProcessNonce(1));
    CommandBody::RegisterBroker(RegisterBroker { broker, nonce, profile: profile.into() })
}

/// Endpoints whose listener names and hosts have these lengths.
fn endpoints(lengths: &[(usize, usize)]) -> Arc<[Endpoint]> {
    let endpoint = |(listener, host): &(usize, usize)| Endpoint {
        listener: text(*listener).to_string(),
        address: HostPort::new(&*text(*host), 9092),
    };
    lengths.iter().map(endpoint).collect()
}

fn create(values: &[usize]) -> CommandBody {
    let config = |(at, bytes): (usize, &usize)| (at.to_string(), text(*bytes).to_string());
    CommandBody::CreateTopic(CreateTopic {
        id: TopicId(1),
        name: TopicName::new("t").unwrap(),
        partitions: 1,
        replication_factor: 1,
        configs: values.iter().enumerate().map(config).collect(),
    })
}

fn commit(group: usize, metadata: usize) -> CommandBody {
    let partition = PartitionId { topic: TopicId(1), index: PartitionIndex(0) };
    let offset = CommittedOffset { offset: Offset(1), leader_epoch: 0, metadata: text(metadata) };
    let group = GroupId(text(group));
    let offsets = vec![(partition, offset)];
    CommandBody::CommitOffsets(CommitOffsets { author: AUTHOR, group, offsets, fence: None })
}

/// A change of one config of a user, with these lengths of name, config and value.
fn configure(user: usize, name: usize, value: usize) -> CommandBody {
    CommandBody::ChangeEntityConfigs(ChangeEntityConfigs::new(
        [(EntityKind::User, Some(text(user).to_string()))].into(),
        [(text(name).to_string(), Some(text(value).to_string()))].into(),
    ))
}

fn put(change: impl FnOnce(&mut PutGroup, &mut GroupMember)) -> CommandBody {
    let mut member = GroupMember {
        member_id: text(1),
        instance_id: None,
        client_id: text(1),
        client_host: text(1),
        session_timeout_ms: 1,
        rebalance_timeout_ms: 1,
        protocols: vec![],
        assignment: Default::default(),
    };
    let metadata = GroupMetadata {
        generation: 1,
        protocol_type: text(1),
        protocol: None,
        leader: None,
        members: vec![],
        application: bytes::Bytes::new(),
    };
    let mut put = PutGroup {
        author: AUTHOR,
        group: GroupId(text(1)),
        kind: GroupKind::Classic,
        metadata,
        fence: None,
    };
    change(&mut put, &mut member);
    put.metadata.members.push(member);
    CommandBody::PutGroup(put)
}

#[test]
fn every_text_is_accepted_up_to_its_limit_and_refused_above() {
    let commands: &[(usize, CommandWithText)] = &[
        (AZ_BYTES_MAX, |n| register(|profile| profile.az = Az(text(n).to_string()))),
        (HOST_BYTES_MAX, |n| register(|profile| profile.endpoints = endpoints(&[(1, n)]))),
        (HOST_BYTES_MAX, |n| register(|profile| profile.internal.host = text(n).to_string())),
        (SOFTWARE_BYTES_MAX, |n| register(|profile| profile.software = text(n).to_string())),
        (ENDPOINTS_BYTES_MAX, |n| {
            register(|profile| profile.endpoints = endpoints(&[(9, 10), (n - 33, 10)]))
        }),
        (TOPIC_CONFIG_VALUE_BYTES_MAX, |n| create(&[n])),
        (TOPIC_CONFIGS_BYTES_MAX, |n| create(&[30_000, 30_000, 30_000, n - 90_004])),
        (GROUP_ID_BYTES_MAX, |n| commit(n, 1)),
        (OFFSET_METADATA_BYTES_MAX, |n| commit(1, n)),
        (GROUP_ID_BYTES_MAX, |n| put(|put, _| put.group = GroupId(text(n)))),
        (GROUP_ID_BYTES_MAX, |n| {
            CommandBody::TakeGroup(TakeGroup { author: AUTHOR, group: GroupId(text(n)) })
        }),
        (TRANSACTIONAL_ID_BYTES_MAX, |n| super::transactions::init(&text(n))),
        (TRANSACTIONAL_ID_BYTES_MAX, |n| super::transactions::pending(&text(n), "g", "")),
        (GROUP_ID_BYTES_MAX, |n| super::transactions::pending("t", &text(n), "")),
        (OFFSET_METADATA_BYTES_MAX, |n| super::transactions::pending("t", "g", &text(n))),
        (GROUP_ID_BYTES_MAX, |n| super::transactions::add(&text(n))),
        (ENTITY_TEXT_BYTES_MAX, |n| configure(n, 1, 1)),
        (ENTITY_TEXT_BYTES_MAX, |n| configure(1, n, 1)),
        (CONFIG_VALUE_BYTES_MAX, |n| configure(1, 1, n)),
        (GROUP_TEXT_BYTES_MAX, |n| put(|put, _| put.metadata.protocol_type = text(n))),
        (GROUP_TEXT_BYTES_MAX, |n| put(|put, _| put.metadata.protocol = Some(text(n)))),
        (GROUP_TEXT_BYTES_MAX, |n| put(|put, _| put.metadata.leader = Some(text(n)))),
        (GROUP_TEXT_BYTES_MAX, |n| put(|_, member| member.member_id = text(n))),
        (GROUP_TEXT_BYTES_MAX, |n| put(|_, member| member.instance_id = Some(text(n)))),
        (GROUP_TEXT_BYTES_MAX, |n| put(|_, member| member.client_id = text(n))),
        (GROUP_TEXT_BYTES_MAX, |n| put(|_, member| member.client_host = text(n))),
        (GROUP_TEXT_BYTES_MAX, |n| {
            put(|_, member| member.protocols = vec![(text(n), Default::default())])
        }),
    ];
    for (at, (max, command)) in commands.iter().enumerate() {
        assert_eq!(command(*max).check_texts(), Ok(()), "text {at}");
        let error = command(max + 1).check_texts().unwrap_err();
        assert_eq!((error.bytes, error.max), (max + 1, *max), "text {at}");
    }
}

#[test]
fn topic_configs_above_the_earlier_limits_need_feature_level_9() {
    let commands: [(usize, CommandWithText); 2] = [
        (CONFIG_VALUE_BYTES_MAX, |n| create(&[n])),
        (CONFIGS_BYTES_MAX, |n| create(&[4_000, 4_000, n - 8_003])),
    ];
    for (max, command) in commands {
        assert_eq!([max, max + 1].map(|bytes| command(bytes).needed_level().0), [1, 9]);
    }
}
