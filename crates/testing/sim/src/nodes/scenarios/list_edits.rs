//! Two brokers append words to one list config at the same time, through a kill of the leader.
//!
//! LE1: the list has each acknowledged word once.

use ottla_service::pushed_metrics::{METRICS, entity};
use ottla_service::{ConfigEdit, ConfigResource, EditKind, OtherConfigs, ResourceKind, Service};
use tokio::sync::oneshot;

use super::events::caller;
use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::failures::RETURN_MS_MAX;
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

const SUBSCRIPTION: &str = "edited";

/// The words of each broker.
const WORDS: usize = 20;

/// The time into the edits at which the leader is killed.
const KILL_AFTER_MS: u64 = 60;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "simultaneous_list_edits",
    layout: || small_cluster(3, ClientSet::Producers),
    run: World::edit_list_through_two_brokers,
    defect: Some((RuleDefect::ExpectedConfigsIgnored, "LE1")),
}];

/// Repeats each edit until it is acknowledged.
async fn append_all(service: Service, words: Vec<String>, done: oneshot::Sender<()>) {
    let resource = ConfigResource { kind: ResourceKind::CLIENT_METRICS, name: SUBSCRIPTION };
    let caller = caller();
    for word in &words {
        loop {
            let edit = ConfigEdit { name: METRICS, kind: EditKind::APPEND, value: Some(word) };
            let edits = vec![(resource, vec![edit])];
            let change = service.alter_configs(&caller, edits, OtherConfigs::Kept, false);
            if Box::pin(change).await.iter().all(Result::is_ok) {
                break;
            }
        }
    }
    let _ = done.send(());
}

impl World {
    fn edit_list_through_two_brokers(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.client().set_idle(true);
        let mut expected = Vec::new();
        let mut ends = Vec::new();
        for (position, broker) in self.servers.iter().enumerate().skip(self.layout.first_broker()) {
            let words: Vec<String> =
                (0..WORDS).map(|number| format!("broker{position}.word{number}")).collect();
            expected.extend(words.clone());
            let service = broker.node().and_then(|node| node.service().cloned());
            let (done, end) = oneshot::channel();
            broker.spawn(append_all(service.ok_or("a broker does not run")?, words, done));
            ends.push(end);
        }
        self.pass(KILL_AFTER_MS)?;
        self.kill_leader();
        self.within(RETURN_MS_MAX, "the edits are not acknowledged", |_| {
            ends.iter().all(|end| !end.is_empty())
        })?;
        let list = self.until_found("the list", Self::edited_list)?;
        let mut found: Vec<&str> = list.split(',').collect();
        found.sort_unstable();
        expected.sort_unstable();
        (found == expected).then_some(()).ok_or_else(|| format!("LE1: the list is {list}"))
    }

    /// The list at the leader.
    fn edited_list(&self) -> Option<String> {
        let state = self.servers[self.leader()?].state()?;
        let mut configs = state.with(|state| state.entity_configs());
        configs.remove(&entity(SUBSCRIPTION))?.remove(METRICS)
    }
}
