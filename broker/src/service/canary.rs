//! The canary: a record of the broker's own, through the write path and the read path.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_model::{Offset, Principal};
use ottla_wire::batch::BATCH_HEADER_BYTES;
use ottla_wire::fetched::batch_of_value;
use tokio::time::{Instant, timeout};

use super::{
    Caller, FetchOptions, FetchOutcome, FollowedRefusals, NewTopic, PartitionsOf, ProduceParams,
    Service, ServiceError, ServiceErrorKind as Kind, TopicChangeOptions, TopicKey, WantedPartition,
};
use crate::security::BrokerSecurity;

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
    pub async fn run_canary(&self, interval: Duration) {
        // The canary is no user, and needs no ACL.
        let security = BrokerSecurity { authorizer: None, ..self.security().clone() };
        let own = Self { security: Arc::new(security), ..self.clone() };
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
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let caller = self.local_caller(Principal::anonymous(), address, "ottla-canary");
        self.create_canary_topic(&caller).await?;
        let context = &self.context;
        let value = format!("broker {} {:016x}", context.options.node_id, context.random.u64());
        let batch = batch_of_value(value.into(), context.clock.now().0);
        let offset = self.write_canary(&caller, batch.clone()).await?;
        let wanted =
            [(TopicKey::Name(TOPIC), WantedPartition { index: 0, offset: offset.0, max_bytes: 1 })];
        let options = FetchOptions {
            max_wait: ROUND_TRIP_MAX,
            min_bytes: 1,
            max_bytes: 1,
            ignores_refusals: true,
            ..FetchOptions::default()
        };
        let mut channel = self.open_channel(&caller);
        let fetch = self.fetch(&caller, &mut channel, wanted.into_iter(), &options);
        let fetched = fetch.records(|_, outcome| outcome).await.map_err(|_| Kind::TimedOut)?;
        let read = match fetched.topics.into_iter().flat_map(|topic| topic.partitions).next() {
            Some(FetchOutcome::Read { records, .. }) => records.pieces.concat(),
            Some(FetchOutcome::Refused(kind) | FetchOutcome::Failed(kind)) => {
                return Err(kind.into());
            }
            _ => return Err(Kind::WrongBroker.into()),
        };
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

    async fn write_canary(&self, caller: &Caller, batch: Bytes) -> Result<Offset, ServiceError> {
        let params = ProduceParams {
            acks: -1,
            transactional_id: None,
            adds_partitions: false,
            follows: FollowedRefusals::Never,
            timeout: ROUND_TRIP_MAX,
            arrival: Instant::now(),
            allows_zstd: false,
            buffer_bytes: batch.len(),
            memory: Some(
                self.reserve_produce(caller, batch.len()).await.map_err(|_| Kind::NotStored)?,
            ),
            topics: vec![PartitionsOf::new(TopicKey::Name(TOPIC), [(0, batch)])],
        };
        let outcomes =
            self.produce(caller, &self.open_channel(caller), params).await.outcomes().await;
        let (_, outcome) = outcomes.into_iter().flatten().next().expect("a batch has an outcome");
        outcome.map(|stored| stored.base_offset).map_err(|rejection| rejection.error)
    }
}
