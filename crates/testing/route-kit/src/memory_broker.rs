//! The service layer of one broker, without its Kafka listener.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use async_trait::async_trait;
use bytes::Bytes;
use ottla_env::{Clock, Random};
use ottla_http_server::{HttpApi, PipedApi};
use ottla_model::{ClusterId, Principal};
use ottla_rpc::RpcError;
use ottla_service::{
    BrokerOptions, BrokerParts, BrokerSecurity, Caller, EarlierReleases, NewTopic, PartitionsOf,
    RegisteredService, RunningService, Service, ServiceError, TopicChangeOptions,
};
use ottla_storage::cache::Cache;
use ottla_storage::write::WriteOptions;
use ottla_telemetry::Metrics;
use ottla_test_kit::MemoryControl;

use crate::api_client::ApiClient;

/// The only broker of a cluster in memory, with the default settings.
pub struct MemoryBroker {
    running: RunningService,
}

impl MemoryBroker {
    /// Starts a new cluster.
    pub async fn start() -> Result<Self> {
        let metrics = Metrics::new();
        let store = ottla_object_io::memory();
        let parts = BrokerParts {
            control: Arc::new(MemoryControl::default()),
            zone: None,
            cache: Cache::with_default_size(&metrics),
            cluster: ClusterId(1),
            write: WriteOptions::for_store(&*store),
            store,
            clock: Clock::system(),
            random: Random::seeded(1),
            metrics,
            security: BrokerSecurity::default(),
        };
        tokio::spawn(parts.security.store.follow(parts.control.clone(), Random::seeded(2)));
        let registered = Box::pin(RegisteredService::new(BrokerOptions::default(), parts)).await?;
        Ok(Self { running: registered.start(&NoOtherBroker).await? })
    }

    /// Its operations.
    pub fn service(&self) -> Service {
        self.running.service().clone()
    }

    /// Serves an API until the last copy of the client is dropped.
    pub fn serve(&self, api: HttpApi) -> ApiClient {
        ApiClient::piped(PipedApi::new(api, self.service()))
    }

    /// Creates a topic.
    pub async fn create_topic(
        &self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<()> {
        let service = self.running.service();
        let caller =
            service.local_caller(Principal::anonymous(), (Ipv4Addr::LOCALHOST, 0).into(), "test");
        let topic = NewTopic {
            name,
            partitions: Some(partitions),
            replication_factor: None,
            assignments: Vec::new(),
            configs: configs.iter().map(|(name, value)| (*name, Some(*value))).collect(),
        };
        let mut created =
            service.create_topics(&caller, vec![topic], TopicChangeOptions::default()).await;
        created.remove(0).1.map(drop).map_err(|error| anyhow!("create {name}: {error}"))
    }
}

struct NoOtherBroker;

#[async_trait]
impl EarlierReleases for NoOtherBroker {
    async fn answer(&self, _: &Service, _: Bytes) -> Result<Bytes, RpcError> {
        unreachable!("this cluster has one broker")
    }

    async fn commit(
        &self,
        _: &Service,
        _: &Caller,
        _: &str,
        _: Vec<PartitionsOf<String, i64>>,
    ) -> Result<(), ServiceError> {
        unreachable!("this cluster has one broker")
    }
}
