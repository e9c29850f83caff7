//! A share group whose workers consume the same partitions at all brokers. [`ottla_test_kit::share`] has its promises.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use kafka_protocol::messages::{ShareFetchRequest, ShareFetchResponse};
use ottla_env::{Clock, Random, delay};
use ottla_test_kit::keyed;
use ottla_test_kit::share::requests::{self, ACCEPT, RELEASE, SessionRequests};
use ottla_test_kit::share::{DeliveryHistory, QueueWorker, ShareLink, configuration};
use tokio::task::JoinSet;
use uuid::Uuid;

use crate::progress::Progress;
use crate::raw::RawClient;
use crate::wait::Wait;
use crate::{share, topic};

const PARTITIONS: i32 = 2;
const PRODUCERS: usize = 4;
const WORKERS: usize = 5;
const PACE: Duration = Duration::from_millis(40);
/// Time without faults until every record is finished.
const FINISHED_WITHIN: Duration = Duration::from_secs(120);

/// A planted defect between the workers and their brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueDefect {
    /// A release finishes its record.
    ReleaseFinishes,
    /// An acceptance releases its record.
    AcceptanceLost,
    /// Acquired records are released at once.
    LockNotKept,
    /// Every delivery is a first one.
    CountForgotten,
}

/// The running clients. Their topic and their group have one name.
pub struct TorturedQueue {
    site: QueueSite,
    producers: JoinSet<()>,
    workers: JoinSet<()>,
}

#[derive(Clone)]
struct QueueSite {
    bootstrap: String,
    name: String,
    topic: Uuid,
    worker: QueueWorker,
    random: Random,
    defect: Option<QueueDefect>,
    progress: Progress,
}

impl TorturedQueue {
    /// Creates the topics and starts the clients. The producers end after `stop` is set.
    pub async fn start(
        bootstrap: &str,
        name: String,
        seed: u64,
        stop: &Arc<AtomicBool>,
        defect: Option<QueueDefect>,
    ) -> Result<Self> {
        let letters = format!("{name}-letters");
        topic::create(bootstrap, &name, PARTITIONS).await?;
        topic::create(bootstrap, &letters, 1).await?;
        for request in configuration(&name, &letters) {
            share::alter(bootstrap, &request).await?;
        }
        let reset = RawClient::connect(bootstrap)
            .await?
            .call(0, &requests::reset(&name, &name, 0..PARTITIONS, 0))
            .await?;
        ensure!(reset.error_code == 0, "{reset:?}");
        let (topic, random) =
            (reset.responses.first().context("no topic")?.topic_id, Random::seeded(seed));
        let worker = QueueWorker::new(random.clone(), Clock::system());
        let bootstrap = bootstrap.to_owned();
        let progress = Progress::default();
        let site = QueueSite { bootstrap, name, topic, worker, random, defect, progress };
        let workers = (0..WORKERS).map(|_| site.clone().work()).collect();
        let producers = (0..PRODUCERS).map(|_| site.clone().produce(stop.clone())).collect();
        Ok(Self { site, producers, workers })
    }

    /// The ranges of records that the workers have acquired.
    pub fn progress(&self) -> &Progress {
        &self.site.progress
    }

    /// The number of deliveries so far.
    pub fn delivered(&self) -> u64 {
        self.site.worker.history().delivered()
    }

    /// Waits until every record is finished, checks the history and deletes the topics. Returns the number of deliveries.
    pub async fn finish(mut self, anomalies: &mut Vec<String>) -> Result<u64> {
        std::mem::take(&mut self.producers).join_all().await;
        let QueueSite { bootstrap, name, worker, .. } = &self.site;
        let describe = async || {
            RawClient::connect(bootstrap)
                .await?
                .call(1, &requests::describe(name, name, 0..PARTITIONS))
                .await
        };
        let wait = Wait::new("the end of the queue", FINISHED_WITHIN);
        while !describe().await.is_ok_and(|starts| worker.history().is_finished(&starts)) {
            wait.pause().await?;
        }
        ensure!(self.workers.try_join_next().is_none(), "a worker has panicked");
        self.workers.shutdown().await;
        let letter_topic = format!("{name}-letters");
        let letters = share::letters(bootstrap, &letter_topic).await?;
        worker.history().finish(letters);
        anomalies.extend(worker.history().anomalies());
        topic::delete(bootstrap, name).await?;
        topic::delete(bootstrap, &letter_topic).await?;
        Ok(self.delivered())
    }
}

/// Any error can be that of a node that is away.
impl QueueSite {
    fn any_broker(&self) -> &str {
        let all: Vec<_> = self.bootstrap.split(',').collect();
        all[self.random.below(all.len() as u64) as usize]
    }

    async fn produce(self, stop: Arc<AtomicBool>) {
        for partition in (0..PARTITIONS).cycle().take_while(|_| !stop.load(Ordering::SeqCst)) {
            let records = DeliveryHistory::draw(&self.random, Clock::system().now().0);
            let request = topic::produce_request(&self.name, partition, keyed::encode(&records));
            if let Ok(Ok((0, offset))) =
                tokio::time::timeout(25 * PACE, topic::produce_one(self.any_broker(), &request))
                    .await
            {
                self.worker.history().stored(partition, offset, records);
            }
            delay(PACE).await;
        }
    }

    async fn work(self) {
        loop {
            if let Ok(client) = RawClient::connect(self.any_broker()).await {
                let mut session =
                    SessionRequests::new(&self.name, &self.random.u64().to_string(), self.topic);
                session.partitions = (0..PARTITIONS).collect();
                let link = SocketLink {
                    client,
                    session: session.clone(),
                    defect: self.defect,
                    progress: self.progress.clone(),
                };
                drop(self.worker.work(link, session).await);
            }
            delay(PACE).await;
        }
    }
}

struct SocketLink {
    client: RawClient,
    /// The session as the broker sees it.
    session: SessionRequests,
    defect: Option<QueueDefect>,
    progress: Progress,
}

#[async_trait]
impl ShareLink for SocketLink {
    async fn call(&mut self, mut request: ShareFetchRequest) -> io::Result<ShareFetchResponse> {
        if request.share_session_epoch >= 0 {
            request.share_session_epoch = self.session.epoch;
            self.session.epoch += 1;
        }
        let batches = request.topics[0]
            .partitions
            .iter_mut()
            .flat_map(|one| &mut one.acknowledgement_batches);
        for kind in batches.flat_map(|batch| &mut batch.acknowledge_types) {
            match (self.defect, *kind) {
                (Some(QueueDefect::ReleaseFinishes), RELEASE) => *kind = ACCEPT,
                (Some(QueueDefect::AcceptanceLost), ACCEPT) => *kind = RELEASE,
                _ => {}
            }
        }
        let mut response = self.client.call(1, &request).await.map_err(io::Error::other)?;
        for found in response.responses.iter_mut().flat_map(|topic| &mut topic.partitions) {
            for range in &mut found.acquired_records {
                self.progress.note();
                if self.defect == Some(QueueDefect::CountForgotten) {
                    range.delivery_count = 1;
                } else if self.defect == Some(QueueDefect::LockNotKept) {
                    let released =
                        (found.partition_index, range.first_offset..range.last_offset + 1, RELEASE);
                    self.client
                        .call(1, &self.session.fetch(0, &[released]))
                        .await
                        .map_err(io::Error::other)?;
                }
            }
        }
        Ok(response)
    }

    async fn rest(&mut self) -> bool {
        delay(PACE).await;
        true
    }
}
