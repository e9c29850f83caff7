//! The opening and closing of an instance.

use std::fmt;
use std::sync::Arc;

use ottla_client::context::ClientContext;
use ottla_client::credentials::ConnectionSecurity;
use ottla_client::deadline::Deadline;
use ottla_client::kafka::KafkaClient;
use ottla_model::HostPort;
use ottla_node::{BucketReader, NodeOptions};

use crate::embedded::{EmbeddedNode, NodeAddresses, NodeSupervisor};
use crate::error::{Result, of_failure};
use crate::instance::{Destination, Instance, InstanceOwner};
use crate::options::{CLIENT_ID, Options};
use crate::source::of_bucket;

/// Opens `memory:`, a directory, or a bucket such as `s3://bucket/prefix`, and starts a node on it. No port is opened.
///
/// # Errors
/// When the URL is invalid, the store does not answer, or another process keeps it for a minute.
pub async fn open(url: &str) -> Result<Ottla> {
    Options::new().open(url).await
}

/// Connects to a running cluster by the addresses of some brokers, `HOST:PORT` with commas between them.
///
/// # Errors
/// When none of them answers.
pub async fn connect(bootstrap: &str) -> Result<Ottla> {
    Options::new().connect(bootstrap).await
}

/// An instance: topics, and the handles that write and read them. Cheap to clone; its operations work on any executor.
///
/// It closes in the background when its last handle is dropped. A program that ends should [close](Self::close) it, or the next
/// owner of its bucket waits for some seconds.
#[derive(Clone)]
pub struct Ottla {
    owner: Arc<InstanceOwner>,
    addresses: Arc<NodeAddresses>,
}

impl Options {
    /// As [`open`], with these options.
    ///
    /// # Errors
    /// Also for an invalid setting.
    pub async fn open(&self, url: &str) -> Result<Ottla> {
        let options = self.of_node(url)?;
        let namespace = self.checked_namespace()?;
        let client_id = Some(CLIENT_ID.to_owned());
        let security = ConnectionSecurity { client_id, ..ConnectionSecurity::default() };
        if self.is_read_only {
            let bucket = Destination::Bucket { reader: Box::default(), namespace };
            let owner = self.start((bucket, None), security)?;
            let opening = Box::pin(open_bucket(&owner.instance, options));
            let addresses = owner.instance.run(opening).await;
            return Ottla::of(owner, addresses).await;
        }
        let (node, supervisor) = EmbeddedNode::new(options);
        let owner = self.start((Destination::Node(node), Some(supervisor)), security)?;
        let living = owner.instance.run(owner.instance.node("start")?.living()).await;
        Ottla::of(owner, living.map(|living| living.addresses.clone())).await
    }

    /// As [`connect`], with these options.
    ///
    /// # Errors
    /// Also for an invalid property, and when the login is refused.
    pub async fn connect(&self, bootstrap: &str) -> Result<Ottla> {
        let (brokers, security) = self.of_client(bootstrap)?;
        self.checked_namespace()?;
        let owner = self.start((Destination::Cluster(brokers.clone()), None), security)?;
        let greet = async {
            let client = KafkaClient::connect(&owner.instance.client, &brokers).await;
            let described = client.map_err(|failure| of_failure(&failure))?.brokers().await;
            let cluster = described.map_err(|failure| of_failure(&failure))?.cluster_id;
            let cluster_id = cluster.unwrap_or_default().to_string();
            Ok(NodeAddresses {
                cluster_id,
                kafka: Some(bootstrap.to_owned()),
                ..NodeAddresses::default()
            })
        };
        let addresses = owner.instance.run(greet).await;
        Ottla::of(owner, addresses).await
    }

    /// As [`Self::connect`], with the credentials of a command line. It does not contact the brokers.
    #[doc(hidden)]
    pub fn connect_as(&self, brokers: Vec<HostPort>, client: Arc<ClientContext>) -> Result<Ottla> {
        let owner =
            InstanceOwner::start((Destination::Cluster(brokers), None), client, self.timeout)?;
        Ok(Ottla { owner: Arc::new(owner), addresses: Arc::default() })
    }

    fn start(
        &self,
        destination: (Destination, Option<NodeSupervisor>),
        security: ConnectionSecurity,
    ) -> Result<InstanceOwner> {
        let client =
            ClientContext::new(security, Deadline::default(), |note| tracing::info!("{note}"));
        InstanceOwner::start(destination, client, self.timeout)
    }
}

async fn open_bucket(instance: &Instance, options: NodeOptions) -> Result<NodeAddresses> {
    let reader = BucketReader::open(options).await.map_err(|error| of_bucket(&error))?;
    let addresses = NodeAddresses::of_cluster(reader.cluster_id());
    if let Destination::Bucket { reader: opened, .. } = &instance.destination {
        drop(opened.set(reader));
    }
    Ok(addresses)
}

impl Ottla {
    /// The id of the cluster. It is also the folder of its objects in the bucket.
    pub fn cluster_id(&self) -> &str {
        &self.addresses.cluster_id
    }

    /// The address for Kafka's clients, if the instance [serves them](Options::serve_kafka) or is connected to a cluster.
    pub fn bootstrap_servers(&self) -> Option<&str> {
        self.addresses.kafka.as_deref()
    }

    /// The URL of the schema registry, if the instance [serves it](Options::serve_registry).
    pub fn registry_url(&self) -> Option<&str> {
        self.addresses.registry.as_deref()
    }

    /// The URL of the REST API, if the instance [serves it](Options::serve_rest).
    pub fn rest_url(&self) -> Option<&str> {
        self.addresses.rest.as_deref()
    }

    /// The URL of the console and of the metrics, if `admin.listen` is set.
    pub fn admin_url(&self) -> Option<&str> {
        self.addresses.admin.as_deref()
    }

    /// Leaves the groups, stops the node, releases the bucket and ends all threads, within 30 seconds. Operations of every
    /// handle then fail. It can be repeated.
    ///
    /// # Errors
    /// When the bucket has not answered. The instance is closed all the same, and nothing that was acknowledged is lost.
    pub async fn close(&self) -> Result<()> {
        self.owner.close().await
    }

    /// The handle of an instance that has opened. One that has not leaves no thread.
    async fn of(owner: InstanceOwner, opened: Result<NodeAddresses>) -> Result<Self> {
        if opened.is_err() {
            drop(owner.close().await);
        }
        Ok(Self { addresses: Arc::new(opened?), owner: Arc::new(owner) })
    }

    pub(crate) fn instance(&self) -> &Arc<Instance> {
        &self.owner.instance
    }
}

impl fmt::Debug for Ottla {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Ottla").field(&self.addresses).finish()
    }
}
