//! Opens an input: compares its config with the stored topics, and takes its documents over.

use std::sync::Arc;

use ottla_format::limits::OWNED_HOLDS_MAX;
use ottla_library::owned::{OwnedClient, OwnedDocuments};
use ottla_library::ranges::{RangeFetcher, RangeTopic};
use ottla_library::{ErrorKind, Ottla, Result, Start};
use ottla_model::TopicId;
use tokio::sync::{Mutex, watch};

use super::ledger::{StepLedger, holds_of};
use super::tail::{InputTail, check_partitions};
use super::{SharedInput, StepInput};
use crate::config::StepInputConfig;
use crate::documents::{
    EndpointHead, HEAD_KEY, InputTopics, RecordedStep, StepDocument, TOPICS_KEY, TopicStarts,
    step_key,
};
use crate::limits::ATTEMPTS_MAX;
use crate::store::{EndpointName, EndpointStore};

/// The documents of an input.
#[derive(Default)]
struct StoredInput {
    first: u64,
    topics: InputTopics,
    recorded: Vec<RecordedStep>,
}

impl StoredInput {
    fn decode(endpoint: &EndpointName, documents: &OwnedDocuments) -> Result<Self> {
        let head: EndpointHead = endpoint.decode(documents, HEAD_KEY)?;
        let recorded = head.steps.clone().map(|step| endpoint.decode(documents, &step_key(step)));
        Ok(Self {
            first: head.steps.start,
            topics: endpoint.decode(documents, TOPICS_KEY)?,
            recorded: recorded.collect::<Result<_>>()?,
        })
    }

    /// The last unexpired step that has advanced in a topic.
    fn last_step_in(&self, topic: TopicId) -> Option<u64> {
        let has_topic = |step: &RecordedStep| step.ends.keys().any(|end| end.topic == topic);
        self.recorded.iter().rposition(has_topic).map(|place| self.first + place as u64)
    }
}

/// The comparison of a config with the stored topics.
struct ConfigComparison<'a> {
    endpoint: &'a EndpointName,
    fetcher: &'a mut RangeFetcher,
    stored: StoredInput,
    changes: Vec<String>,
}

impl StepInput {
    pub(crate) async fn open(
        ottla: &Ottla,
        endpoint: EndpointName,
        config: StepInputConfig,
    ) -> Result<Self> {
        check_config(&endpoint, &config)?;
        let mut store = EndpointStore::new(ottla, endpoint.clone());
        let mut fetcher = RangeFetcher::new(ottla, &config.topics[0]);
        for _ in 0..ATTEMPTS_MAX {
            let documents = store.read_any().await?;
            let stored = match &documents {
                Some(documents) => StoredInput::decode(&endpoint, documents)?,
                None => StoredInput { first: config.first_step, ..StoredInput::default() },
            };
            let mut comparison = ConfigComparison {
                endpoint: &endpoint,
                fetcher: &mut fetcher,
                stored,
                changes: Vec::new(),
            };
            comparison.compare(&config).await?;
            let ConfigComparison { stored, mut changes, .. } = comparison;
            let StoredInput { first, topics, recorded } = stored;
            let change = store.change_with_head(first..first + recorded.len() as u64);
            let change = change.put(TOPICS_KEY, topics.encode()).holding(holds_of(&topics));
            let mut ledger =
                StepLedger::new(endpoint.clone(), topics, first, recorded, config.records_max);
            ledger.skipped = store.report.lost;
            let change = store.reporting(change, ledger.position_sum());
            if !store.apply(&change).await? {
                continue;
            }
            if documents.is_none() {
                changes.clear();
            }
            changes.iter().for_each(|change| tracing::info!("{endpoint}: {change}"));
            return Ok(Self(Arc::new(SharedInput {
                tail: Mutex::new(InputTail::new(ottla, endpoint.clone(), &ledger, &config)),
                endpoint,
                changes,
                losses: store.version.losses,
                epoch: store.epoch,
                checker: Mutex::new(OwnedClient::new(ottla)),
                ledger: watch::Sender::new(ledger),
                store: Mutex::new(store),
                archive: Mutex::new(OwnedClient::new(ottla)),
                fetcher: Mutex::new(fetcher),
                ottla: ottla.clone(),
            })));
        }
        Err(endpoint.contended())
    }
}

fn check_config(endpoint: &EndpointName, config: &StepInputConfig) -> Result<()> {
    let count = config.topics.len();
    if !(1..=OWNED_HOLDS_MAX).contains(&count) {
        let message = format!("its config has {count} topics, and needs 1 to {OWNED_HOLDS_MAX}");
        return Err(endpoint.invalid(message));
    }
    if config.records_max == 0 {
        return Err(endpoint.invalid("records_max must be at least 1"));
    }
    endpoint.check_number(config.first_step)
}

impl ConfigComparison<'_> {
    /// Gives `stored` the topics of the config, or says why they are not compatible.
    async fn compare(&mut self, config: &StepInputConfig) -> Result<()> {
        let mut wanted: Vec<RangeTopic> = Vec::new();
        for name in &config.topics {
            let topic = self.fetcher.topic(name, false).await?;
            if let Some(earlier) = wanted.iter().find(|earlier| earlier.id == topic.id) {
                let message =
                    format!("its config has one topic twice: {} and {name}", earlier.name);
                return Err(self.endpoint.invalid(message));
            }
            wanted.push(topic);
        }
        check_partitions(
            self.endpoint,
            wanted.iter().map(|topic| topic.partitions as usize).sum(),
        )?;
        for (id, known) in self.stored.topics.clone() {
            if wanted.iter().all(|topic| topic.id != id) {
                self.remove(id, &known.name, &wanted).await?;
            }
        }
        for topic in wanted {
            match self.stored.topics.contains_key(&topic.id) {
                true => self.keep(topic),
                false => self.add(topic, config.start).await?,
            }
        }
        Ok(())
    }

    async fn remove(&mut self, id: TopicId, name: &str, wanted: &[RangeTopic]) -> Result<()> {
        if wanted.iter().any(|topic| &*topic.name == name) {
            return Err(self.endpoint.incompatible(format_args!(
                "topic {name} was deleted and created again, or is an alias of another topic now, so \
                 its offsets name other records; name the earlier topic, delete the input, or open \
                 it once without that topic"
            )));
        }
        let consequence = match self.stored.last_step_in(id) {
            None => "no unexpired step has its records".to_owned(),
            Some(last) if self.exists(id, name).await? => {
                return Err(self.endpoint.incompatible(format_args!(
                    "it lacks topic {name}, which step {last} has read; expire that step first"
                )));
            }
            Some(last) => {
                format!("it or its alias is deleted, and steps up to {last} may fail to replay")
            }
        };
        self.changes.push(format!("topic {name} is no longer read: {consequence}"));
        self.stored.topics.remove(&id);
        Ok(())
    }

    async fn exists(&mut self, id: TopicId, name: &str) -> Result<bool> {
        match self.fetcher.topic(name, false).await {
            Ok(topic) => Ok(topic.id == id),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn keep(&mut self, topic: RangeTopic) {
        let RangeTopic { name, id, client_id, partitions } = topic;
        let known = self.stored.topics.get_mut(&id).expect("the caller has looked");
        known.client_id = client_id;
        if known.name != name {
            let before = std::mem::replace(&mut known.name, Arc::clone(&name));
            self.changes.push(format!("topic {before} is now named {name}: it is the same topic"));
        }
        let before = known.starts.len();
        if before < partitions as usize {
            known.starts.resize(partitions as usize, 0);
            self.changes.push(format!(
                "topic {name} has {partitions} partitions instead of {before}: recorded steps \
                 keep their records, and later steps read the new partitions too"
            ));
        }
    }

    async fn add(&mut self, topic: RangeTopic, start: Start) -> Result<()> {
        let mut starts = self.fetcher.offsets(&topic, start).await?;
        if let Start::Offset(offset) = start {
            starts = self.fetcher.offsets(&topic, Start::Earliest).await?;
            starts.iter_mut().for_each(|earliest| *earliest = offset.max(*earliest));
        }
        let name = topic.name;
        self.changes.push(format!("topic {name} is new: only later steps have its records"));
        self.stored
            .topics
            .insert(topic.id, TopicStarts { name, client_id: topic.client_id, starts });
        Ok(())
    }
}
