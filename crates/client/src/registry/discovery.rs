//! The registry of a cluster, by the address that a broker shows among its configs.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use hyper::header::WWW_AUTHENTICATE;
use hyper::{Method, StatusCode};
use ottla_env::compiled_once;
use ottla_model::HostPort;
use ottla_model::admin_port::realm_of;
use serde_json::Value;

use super::RegistryClient;
use super::url::{REGISTRY_PORT, RegistryUrl};
use crate::address::{broker_configs, reached_at};
use crate::cluster::broker_addresses;
use crate::context::ClientContext;
use crate::failure::Failure;
use crate::kafka::KafkaClient;

const LISTEN_CONFIG: &str = "ottla.registry.listen";

/// The operation that names the Kafka cluster of a registry.
const CLUSTER_PATH: &str = "/v1/metadata/id";

const NAME_IT: &str = "name the registry with --schema-registry";

/// The place of a cluster's registry, as far as one broker tells.
pub struct AdvertisedRegistry {
    context: Arc<ClientContext>,
    broker: HostPort,
    cluster: String,
    /// Empty without a registry. `None`: the broker is not Ottla, or the user may not read its configs.
    listen: Option<String>,
}

impl AdvertisedRegistry {
    /// Asks a broker. It opens no other connection.
    ///
    /// # Errors
    /// When the broker does not answer.
    #[compiled_once]
    pub async fn ask(client: &mut KafkaClient) -> Result<Self, Failure> {
        let metadata = client.brokers().await?;
        let mut brokers: Vec<_> = broker_addresses(&metadata).into_iter().collect();
        brokers.sort_by_key(|(_, address)| address != client.address());
        let mut listen = None;
        // A broker describes only itself, and the given address may not be the advertised one.
        for (id, _) in brokers {
            match broker_configs(client, id, &[LISTEN_CONFIG]).await {
                Ok(mut configs) => listen = configs.remove(LISTEN_CONFIG),
                Err(failure) if failure.is_timeout() => return Err(failure),
                Err(failure) if !failure.is_denied() => continue,
                Err(_) => {}
            }
            break;
        }
        Ok(Self {
            context: Arc::clone(client.context()),
            broker: client.address().clone(),
            cluster: metadata.cluster_id.unwrap_or_default().to_string(),
            listen,
        })
    }

    /// Whether the broker says that it serves a registry.
    pub fn is_served(&self) -> bool {
        self.listen.as_ref().is_some_and(|listen| !listen.is_empty())
    }

    /// Connects to the address that the broker has shown, or else to its port 8081.
    ///
    /// # Errors
    /// When the broker has no registry, or that address leads to none of this cluster.
    #[compiled_once]
    pub async fn connect(&self) -> Result<RegistryClient, Failure> {
        let listen = self.listen.as_deref().map(str::parse::<SocketAddr>).transpose().map_err(|_| {
            Failure::new(format!("broker {} serves no schema registry; set registry.listen on the brokers, or {NAME_IT}", self.broker))
        })?;
        let security = &self.context.security;
        let address = match listen {
            // A certificate names the broker's host rather than its IP address.
            Some(listen) if security.admin_tls.is_some() => {
                HostPort { port: listen.port(), ..self.broker.clone() }
            }
            Some(listen) => reached_at(listen, self.broker.clone()),
            None => HostPort { port: REGISTRY_PORT, ..self.broker.clone() },
        };
        if security.would_misplace_login(&address) {
            let reason = format!(
                "the registry of broker {} is on that machine's loopback address",
                self.broker
            );
            return Err(Failure::new(reason).with_advice(NAME_IT));
        }
        let urls = vec![RegistryUrl::of_address(address)];
        let registry = RegistryClient::new(&self.context, urls, &security.registry, true)?;
        match Box::pin(self.is_own(&registry)).await {
            Ok(true) => Ok(registry),
            Ok(false) => {
                let reason =
                    format!("{} is not the schema registry of this cluster", registry.url());
                Err(Failure::new(reason).with_advice(NAME_IT))
            }
            Err(failure) if failure.is_denied() => Err(failure),
            Err(failure) => Err(failure.with_advice(NAME_IT)),
        }
    }

    /// A forwarded or published port may lead to another cluster, which must get no change.
    async fn is_own(&self, registry: &RegistryClient) -> Result<bool, Failure> {
        let answer = registry.send(Method::GET, CLUSTER_PATH, None, Bytes::new()).await?;
        if answer.status() == StatusCode::UNAUTHORIZED {
            let challenge =
                answer.headers().get(WWW_AUTHENTICATE).and_then(|value| value.to_str().ok());
            let realm = challenge.and_then(|text| text.split_once("realm=\"")?.1.split('"').next());
            return Ok(realm == Some(realm_of(&self.cluster)));
        }
        Ok(self.is_named_by(&serde_json::from_slice(answer.body()).unwrap_or_default()))
    }

    fn is_named_by(&self, metadata: &Value) -> bool {
        metadata["scope"]["clusters"]["kafka-cluster"] == self.cluster.as_str()
    }
}
