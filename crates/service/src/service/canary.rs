//! The canary: a record of the broker's own, through the write path and the read path.

use std::time::Duration;

use ottla_env::compiled_once;
use ottla_wire::batch::BATCH_HEADER_BYTES;
use ottla_wire::fetched::batch_of_value;
use tokio::time::{Instant, timeout};

use super::{Access, AclOperation};
use super::{
    AddressedBatch, BatchRead, Caller, IsolationLevel, NewTopic, Service, ServiceError,
    ServiceErrorKind as Kind, TopicChangeOptions, TopicKey, WantedPartition,
};

const TOPIC: &str = "__ottla_canary";

/// Records go into objects, so that the store is tested. No default of the cluster's may refuse or keep them.
const CONFIGS: [(&str, &str); 4] = [
    ("ottla.write.class", "bulk"),
    ("cleanup.policy", "delete"),
    ("compression.type", "producer"),
    ("retention.ms", "3600000"),
];

/// A slower round trip has failed.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(10);

impl Service {
    /// Makes a round trip after each interval, and reports it in the metrics. Never returns.
    #[compiled_once]
    pub async fn run_canary(&self, interval: Duration) {
        let own = self.without_acls();
        let metrics = self.context.metrics.monitor();
        loop {
            let began = Instant::now();
            match timeout(ROUND_TRIP_MAX, own.round_trip())
                .await
                .unwrap_or(Err(Kind::TimedOut.into()))
            {
                Ok(()) => {
                    metrics.canary_seconds.time(began.elapsed());
                    metrics.canary_failures.set(0);
                }
                Err(error) => {
                    tracing::warn!(%error, "the canary cannot write and read a record");
                    metrics.canary_failures.inc();
                }
            }
            ottla_env::delay(interval).await;
        }
    }

    async fn round_trip(&self) -> Result<(), ServiceError> {
        let caller = self.own_caller("ottla-canary");
        self.create_canary_topic(&caller).await?;
        let context = &self.context;
        let value = format!("broker {} {:016x}", context.options.node_id, context.random.u64());
        let batch = batch_of_value(value.into(), context.clock.now().0);
        let addressed =
            AddressedBatch { topic: TopicKey::Name(TOPIC), partition: 0, bytes: batch.clone() };
        let offset = self.produce_own(&caller, addressed).await?;
        let wanted = WantedPartition { index: 0, offset: offset.0, max_bytes: 1 };
        let read = BatchRead {
            partitions: vec![(TopicKey::Name(TOPIC), wanted)],
            max_wait: ROUND_TRIP_MAX,
            max_bytes: 1,
            isolation: IsolationLevel::default(),
        };
        let mut channel = self.open_channel(&caller);
        let fetched = self.read_batches(&caller, &mut channel, read).await;
        let read =
            fetched.map_err(|_| Kind::TimedOut)?.partitions.remove(0)?.records.joined().bytes;
        match read.get(BATCH_HEADER_BYTES..batch.len()) == batch.get(BATCH_HEADER_BYTES..) {
            true => Ok(()),
            false => Err(ServiceError::fixed(Kind::Corrupt, "the fetch did not return the record")),
        }
    }

    async fn create_canary_topic(&self, caller: &Caller) -> Result<(), ServiceError> {
        if self.partition_count(caller, TOPIC).is_some() {
            return Ok(());
        }
        let topic = NewTopic {
            name: TOPIC,
            partitions: Some(1),
            replication_factor: None,
            assignments: Vec::new(),
            configs: CONFIGS.map(|(name, value)| (name, Some(value))).into(),
        };
        let options = TopicChangeOptions { validate_only: false, timeout: ROUND_TRIP_MAX };
        match self.create_topics(caller, vec![topic], options).await.pop() {
            Some((_, Err(error))) if error.kind != Kind::TopicExists => return Err(error),
            _ => self.resolver(caller).catch_up(true).await,
        }
        Ok(())
    }
}

/// Only an operator creates the canary's topic. With other configs, it would report a fault of the whole cluster.
pub(super) fn check_canary_creation(access: Access<'_>, name: &str) -> Result<(), ServiceError> {
    if name != TOPIC || !access.scope().is_root() {
        return Ok(());
    }
    let message = "only the cluster and its operators create the topic of the canary";
    access.cluster(AclOperation::Alter).map_err(|_| ServiceError::fixed(Kind::TopicDenied, message))
}
