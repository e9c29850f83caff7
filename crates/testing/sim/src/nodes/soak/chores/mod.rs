//! The load of a soak: a *chore* for each feature, which runs once an hour and checks its own results.
//!
//! A chore uses things that last, and creates others under the name of its hour. Its `clean` deletes those of earlier
//! hours, unless the product has to expire them. A fault may interrupt either at any point, so `clean` is repeated until
//! it succeeds. The chores remember a bounded amount, so an hour takes as long at the end as at the beginning.

mod applications;
mod groups;
mod records;
mod security;
mod shift;
mod wire;

use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_control_api::{ClusterTopic, InlineConfigs};
use ottla_env::delay;
use ottla_format::command::GroupKind;
use ottla_service::ResourceKind;
use tokio::time::timeout;

pub use self::records::{LASTING_TRANSACTIONS, STEADY_TOPICS, run_steadily};
pub use self::shift::{ChoreMemory, ChoreShift};
pub use self::wire::{WIRE_TOPIC, WireHistory};
use crate::nodes::lock;
use crate::nodes::server::Server;

/// One group of each kind that exists from the beginning to the end.
pub const LASTING_GROUPS: [(GroupKind, &str); 4] = [
    (GroupKind::Classic, wire::LASTING_CLASSIC_GROUP),
    (GroupKind::Consumer, groups::LASTING_CONSUMER_GROUP),
    (GroupKind::Share, groups::LASTING_SHARE_GROUP),
    (GroupKind::Streams, groups::LASTING_STREAMS_GROUP),
];

/// The minute of its hour at which a chore is given up.
const LAST_MINUTE: u64 = 58;

/// The tasks that the planted leak leaves in each hour, and the memory of each.
const LEAKED_TASKS: usize = 20;
const LEAKED_BYTES: usize = 500;

type ChoreStep = fn(ChoreShift) -> BoxFuture<'static, anyhow::Result<()>>;

/// The cluster in which a chore runs.
#[derive(Clone, Copy)]
pub enum ChoreSite {
    Cluster,
    /// The source of the link.
    Source,
}

/// The periodic load on one feature.
pub struct SoakChore {
    pub name: &'static str,
    pub site: ChoreSite,
    pub every_hours: u64,
    work: ChoreStep,
    /// Deletes the things of the shift's hour, as far as they exist.
    clean: Option<ChoreStep>,
}

macro_rules! step {
    ($function:path) => {
        |shift| Box::pin($function(shift))
    };
}

pub const CHORES: &[SoakChore] = &[
    SoakChore::new("link source", step!(applications::write_link_source)).at_source(),
    SoakChore::new("wire", step!(wire::produce_and_fetch)),
    SoakChore::new("topics", step!(records::use_topics)).cleaned(step!(records::delete_topics)),
    SoakChore::new("transactions", step!(records::run_transactions)),
    SoakChore::new("compaction", step!(records::replace_keys)).cleaned(step!(records::delete_key)),
    SoakChore::new("storage class", step!(records::write_old_record)).every(12),
    SoakChore::new("classic groups", step!(wire::join_classic_groups)),
    SoakChore::new("consumer groups", step!(groups::consume)).cleaned(step!(groups::delete_config)),
    SoakChore::new("share groups", step!(groups::share)).cleaned(step!(groups::delete_share_group)),
    SoakChore::new("Streams groups", step!(groups::stream))
        .cleaned(step!(groups::delete_changelog)),
    SoakChore::new("users", step!(security::use_user)).cleaned(step!(security::delete_user)),
    SoakChore::new("namespaces", step!(security::use_namespace))
        .cleaned(step!(security::delete_namespace))
        .every(2),
    SoakChore::new("schemas", step!(applications::register_schema))
        .cleaned(step!(applications::delete_schema)),
    SoakChore::new("appends", step!(applications::append))
        .cleaned(step!(applications::delete_source)),
    SoakChore::new("tables", step!(applications::fill_table)).every(2),
    SoakChore::new("pipeline", step!(applications::run_lasting_pipeline)),
    SoakChore::new("brief pipelines", step!(applications::run_brief_pipeline))
        .cleaned(step!(applications::delete_pipeline))
        .every(6),
    SoakChore::new("link", step!(applications::read_mirror)),
];

impl SoakChore {
    const fn new(name: &'static str, work: ChoreStep) -> Self {
        Self { name, site: ChoreSite::Cluster, every_hours: 1, work, clean: None }
    }

    const fn cleaned(self, clean: ChoreStep) -> Self {
        Self { clean: Some(clean), ..self }
    }

    const fn every(self, every_hours: u64) -> Self {
        Self { every_hours, ..self }
    }

    const fn at_source(self) -> Self {
        Self { site: ChoreSite::Source, ..self }
    }

    /// Runs from a minute of the shift's hour on, and notes the outcome.
    pub async fn run(&'static self, shift: ChoreShift, minute: u64) {
        delay(shift.minutes(minute)).await;
        let time_left: Duration = shift.minutes(LAST_MINUTE - minute);
        let outcome = timeout(time_left, self.clean_and_work(&shift)).await;
        shift.note(self.name, outcome.unwrap_or_else(|late| Err(late.into())));
    }

    async fn clean_and_work(&self, shift: &ChoreShift) -> anyhow::Result<()> {
        if let Some(clean) = self.clean {
            let first = lock(&shift.memory.uncleaned).get(self.name).copied().unwrap_or(0);
            for hour in (first..shift.hour).step_by(self.every_hours as usize) {
                clean(ChoreShift { hour, ..shift.clone() }).await?;
                lock(&shift.memory.uncleaned).insert(self.name, hour + self.every_hours);
            }
        }
        (self.work)(shift.clone()).await
    }
}

/// Creates everything that lasts.
pub async fn set_up(shift: ChoreShift) -> anyhow::Result<()> {
    for config in [InlineConfigs::ENABLE, ClusterTopic::EVENTS_ENABLE] {
        shift.configure(ResourceKind::BROKER, "", config, Some("true")).await?;
    }
    wire::set_up(&shift).await?;
    records::set_up(&shift).await?;
    groups::set_up(&shift).await?;
    security::set_up(&shift).await?;
    applications::set_up(&shift).await?;
    keep_events_for_a_week(&shift).await;
    Ok(())
}

/// With its default of 30 days, the topic would still fill after the warm-up. A job creates it.
async fn keep_events_for_a_week(shift: &ChoreShift) {
    let topic = ClusterTopic::Events.name();
    let week = Some("604800000");
    while shift.configure(ResourceKind::TOPIC, topic, "retention.ms", week).await.is_err() {
        delay(shift.minutes(1)).await;
    }
}

/// The planted leak: tasks that never end, each with some memory and an entry of the state that nobody deletes.
pub fn plant_leak(broker: &Server, shift: &ChoreShift) {
    for number in 0..LEAKED_TASKS {
        let shift = shift.clone();
        broker.spawn(async move {
            let held = vec![1_u8; LEAKED_BYTES];
            let user = shift.name(&format!("leaked-{number}"));
            while security::set_quota(&shift, &user, Some(1e6)).await.is_err() {
                delay(shift.minutes(1)).await;
            }
            std::future::pending::<()>().await;
            drop(held);
        });
    }
}
