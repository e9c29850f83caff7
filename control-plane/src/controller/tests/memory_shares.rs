//! The leader keeps each namespace within its share of the memory for the state.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::namespace_limits::{MemoryShare, NamespaceMeasure};
use ottla_control_api::{CallError, ControlPlane, TypedCalls as _, queries, retry};
use ottla_env::Random;
use ottla_format::command::{
    CommandBody, CommitOffsets, CommittedOffset, CreateTopic, NamespaceChange, NamespaceEntry,
    NamespaceStep, SecurityChange, SecurityEntry,
};
use ottla_model::{
    BrokerAuthor, NamespaceName, Offset, PartitionId, PartitionIndex, TopicId, TopicName,
};

use super::harness::{options, register, start};
use crate::controller::{Controller, ControllerOptions};

const STATE_BYTES_MAX: u64 = 10_000_000;

/// A leader with little memory, and a topic in which groups commit.
struct SmallLeader {
    controller: Controller,
    api: Arc<dyn ControlPlane>,
    author: BrokerAuthor,
    _folder: tempfile::TempDir,
}

impl SmallLeader {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let small =
            ControllerOptions { state_bytes_max: STATE_BYTES_MAX, ..options(folder.path()) };
        let controller = start(small).await.unwrap();
        let api = controller.api();
        let author = register(&api, 1).await.author;
        let leader = Self { controller, api, author, _folder: folder };
        leader.propose(create_topic(1)).await.unwrap();
        leader
    }

    /// Proposes a command as a broker does, which repeats it while the leader counts.
    async fn propose(&self, command: CommandBody) -> Result<(), CallError> {
        retry(&Random::seeded(1), None, || self.api.propose(command.clone())).await.map(drop)
    }

    /// Commits offsets with 4 KB of metadata each.
    async fn commit(&self, group: &str, partitions: i32) -> Result<(), CallError> {
        let metadata = "m".repeat(4_000).into();
        let offset = CommittedOffset { offset: Offset(1), leader_epoch: -1, metadata };
        let id = |index| PartitionId { topic: TopicId(1_001), index: PartitionIndex(index) };
        let offsets = (0..partitions).map(|index| (id(index), offset.clone())).collect();
        let commit =
            CommitOffsets { author: self.author, group: group.into(), offsets, fence: None };
        self.propose(CommandBody::CommitOffsets(commit)).await
    }

    /// Sends the first commits of many groups at once. Returns a group that is stored.
    async fn fill(&self, prefix: &str) -> String {
        let groups: Vec<String> = (0..200).map(|number| format!("{prefix}{number}")).collect();
        let commits = groups.iter().map(|group| self.commit(group, 10));
        let results = futures_util::future::join_all(commits).await;
        let refusals: Vec<_> = results.iter().filter_map(|result| result.as_ref().err()).collect();
        let is_of_memory = |error: &&CallError| matches!(error, CallError::OverLimit(text) if MemoryShare::has_refused(text));
        assert!(!refusals.is_empty() && refusals.iter().all(is_of_memory), "{refusals:?}");
        groups[results.iter().position(Result::is_ok).unwrap()].clone()
    }

    fn held_by(&self, name: &str) -> u64 {
        self.controller.state().memory_ledger().in_shares()[&NamespaceName::new(name).unwrap()]
            .count
    }

    async fn change(&self, change: SecurityChange) {
        self.propose(CommandBody::ChangeSecurity(vec![change])).await.unwrap();
    }
}

fn create_topic(number: u128) -> CommandBody {
    CommandBody::CreateTopic(CreateTopic {
        id: TopicId(1_000 + number),
        name: TopicName::new(&format!("topic-{number}")).unwrap(),
        partitions: 100,
        replication_factor: 1,
        configs: BTreeMap::new(),
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_commits_stop_at_the_share_and_a_namespace_beyond_it_keeps_working() {
    let leader = SmallLeader::start().await;
    let name = NamespaceName::new("red").unwrap();
    let entry = NamespaceEntry { name: name.clone(), id: 1, is_deleting: false, limits: [].into() };
    leader.change(SecurityChange::Put(SecurityEntry::Namespace(entry.into()))).await;
    let group = leader.fill("~ottla~red~").await;
    let share = STATE_BYTES_MAX / 4;
    assert!((share - 50_000..=share).contains(&leader.held_by("red")));
    leader.commit("of-default", 100).await.unwrap();

    // As after an upgrade: the namespace holds five times its share.
    let step = NamespaceStep::SetLimits([("metadata.percent".into(), Some("5".into()))].into());
    leader
        .change(SecurityChange::ChangeNamespace(NamespaceChange { name, id: 1, step }.into()))
        .await;
    leader.commit(&group, 10).await.unwrap();
    leader.commit(&group, 20).await.unwrap();
    leader.commit(&group, 30).await.unwrap_err();
    leader.commit("~ottla~red~new", 1).await.unwrap_err();
    leader.commit(&group, 20).await.unwrap();
    let start = |group: &str| {
        let partitions = vec![PartitionId { topic: TopicId(1_001), index: PartitionIndex(0) }];
        leader.api.ask(queries::admit_share_start(group.into(), partitions))
    };
    assert!(matches!(start("~ottla~red~queue").await, Err(CallError::OverLimit(_))));
    start("queue").await.unwrap();

    let report = leader.api.ask(queries::metadata_report()).await.unwrap();
    let [crowded] = &report.crowded[..] else { panic!("{report:?}") };
    assert_eq!((&*crowded.namespace, crowded.max, crowded.has_refused), ("red", 500_000, true));
    assert_eq!(report.usage["red"].used[&NamespaceMeasure::MetadataBytes].amount, crowded.used);
    let for_earlier_nodes = leader.api.ask(queries::namespace_usage()).await.unwrap();
    let measures = for_earlier_nodes.values().flat_map(|standing| standing.used.keys());
    assert!(measures.max() < Some(&NamespaceMeasure::MetadataBytes));
    leader.controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_groups_of_default_leave_room_for_its_topics_also_without_namespaces() {
    let leader = SmallLeader::start().await;
    let mut groups = 0;
    while leader.commit(&groups.to_string(), 100).await.is_ok() {
        groups += 1;
        assert!(groups < 30, "no commit is refused");
    }
    assert!((6_000_000..=6_500_000).contains(&leader.held_by("default")));
    leader.commit("0", 100).await.unwrap();
    for number in 2..20 {
        leader.propose(create_topic(number)).await.unwrap();
    }
    assert!(leader.held_by("default") > 6_500_000);
    let report = leader.api.ask(queries::metadata_report()).await.unwrap();
    assert_eq!(&*report.crowded[0].namespace, "default");
    leader.controller.stop().await;
}
