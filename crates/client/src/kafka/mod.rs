//! A small Kafka client for the command line and the library: one connection, one call at a time.
//!
//! A first request that fails or stays unanswered makes it ask whether the port is a Kafka listener at all,
//! and whether it demands a login.

mod exchange;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};
use ottla_env::net::{self, Socket};
use ottla_env::{compiled_once, delay};
use ottla_model::{ClusterId, HostPort, NamespaceName, printable};
use ottla_wire::apis::Api;
use tokio::time::timeout;

use self::exchange::{EncodedRequest, decode_response};
use crate::context::ClientContext;
use crate::error_words::error_words;
use crate::failure::{Failure, FailureKind};
use crate::handshake::{refused_certificate, secured};
use crate::limits::{DENYING_LISTENERS_MAX, NAMESPACE_ATTEMPTS, NAMESPACE_PAUSE};
use crate::ports::PortKind;
use crate::sasl::{self, ClientSaslSession};
use crate::topics::METADATA_VERSION;
use crate::wrong_port::{until_found_wrong, wrong_port};

/// The time for a connection. A machine that is gone refuses none, and the next broker is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The time for a response: a request may wait for the election of a controller.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection to a broker.
pub struct KafkaClient {
    context: Arc<ClientContext>,
    broker: HostPort,
    socket: Socket,
    /// The correlation id of the last request.
    last: i32,
    /// The first bytes of the last answer. They name the service behind a wrong port.
    head: Vec<u8>,
    session: Option<ClientSaslSession>,
    /// The namespace in the client id of its requests. A login has none.
    namespace: Option<NamespaceName>,
}

impl KafkaClient {
    /// Connects to the first of the brokers that accepts, logs in, and enters the context's namespace.
    ///
    /// # Errors
    /// One line with the reason of each.
    pub async fn connect(
        context: &Arc<ClientContext>,
        brokers: &[HostPort],
    ) -> Result<Self, Failure> {
        Self::connect_within(context, brokers, context.security.namespace.name()).await
    }

    /// The same for another namespace. `None`: that of the user or the listener.
    ///
    /// # Errors
    /// Also when the broker refuses the namespace, or ignores it.
    pub async fn connect_within(
        context: &Arc<ClientContext>,
        brokers: &[HostPort],
        namespace: Option<&NamespaceName>,
    ) -> Result<Self, Failure> {
        let mut attempts = 0;
        loop {
            let mut client = Box::pin(Self::connect_to_first(context, brokers)).await?;
            let Some(namespace) = namespace else { return Ok(client) };
            if Box::pin(client.enter(namespace)).await? {
                return Ok(client);
            }
            attempts += 1;
            if attempts == NAMESPACE_ATTEMPTS {
                let reason = format!(
                    "{}: there is no namespace {namespace} that this user may enter; see `ottla \
                     namespace list`{}",
                    client.broker,
                    context.security.namespace.origin_hint()
                );
                return Err(Failure::new(reason).with_kind(FailureKind::NotFound));
            }
            delay(NAMESPACE_PAUSE).await;
        }
    }

    /// Whether the broker answers as the namespace's cluster. It closes the connection to refuse.
    async fn enter(&mut self, namespace: &NamespaceName) -> Result<bool, Failure> {
        // A wrong port or a missing login shows in the first request.
        self.brokers().await?;
        self.namespace = Some(namespace.clone());
        match self.brokers().await {
            Err(failure) if failure.is_timeout() => Err(failure),
            Err(_) => Ok(false),
            Ok(metadata) => {
                let cluster = metadata.cluster_id.as_deref().and_then(ClusterId::parse);
                Ok(cluster.is_some_and(|cluster| namespace.owns_cluster_id(cluster)))
            }
        }
    }

    /// Whether the broker knows no namespaces, like Apache Kafka. Any other one closes the connection when a client
    /// names a namespace that does not exist.
    pub(crate) async fn ignores_namespaces(mut self) -> bool {
        let absent = NamespaceName::new("ottla-probe-for-namespaces").expect("the name is legal");
        self.namespace = Some(absent.clone());
        self.brokers().await.is_ok_and(|metadata| {
            let cluster = metadata.cluster_id.as_deref().and_then(ClusterId::parse);
            !cluster.is_some_and(|cluster| absent.owns_cluster_id(cluster))
        })
    }

    async fn connect_to_first(
        context: &Arc<ClientContext>,
        brokers: &[HostPort],
    ) -> Result<Self, Failure> {
        let mut reasons = Vec::new();
        let mut is_late = false;
        for (tried, broker) in brokers.iter().enumerate() {
            // Each of the remaining brokers gets its share of `--timeout`.
            let share = context.deadline.within(Duration::MAX) / (brokers.len() - tried) as u32;
            let connecting = net::connect_host(&broker.host, broker.port);
            let reason = match timeout(share.min(CONNECT_TIMEOUT), connecting).await {
                Ok(Ok(socket)) => {
                    let mut client = Box::pin(Self::on(context, socket, broker)).await?;
                    if context.security.has_sasl {
                        client.session = Some(Box::pin(sasl::log_in(&mut client)).await?);
                    }
                    return Ok(client);
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => {
                    is_late = context.deadline.timeout().is_some();
                    "timed out".to_owned()
                }
            };
            reasons.push(printable(&format!("cannot connect to {broker}: {reason}")));
        }
        if reasons.is_empty() {
            reasons.push("the cluster has no broker to connect to".to_owned());
        }
        let failure = Failure::new(reasons.join("; "));
        Err(if is_late { failure.with_kind(FailureKind::TimedOut) } else { failure })
    }

    /// Connects to the first of a cluster's listeners that answers. They may have different protocols.
    ///
    /// # Errors
    /// The reason of the first that has refused the credentials, or else that of each.
    #[compiled_once]
    pub async fn connect_to_suitable(
        context: &Arc<ClientContext>,
        listeners: &[HostPort],
    ) -> Result<Self, Failure> {
        let mut failures: Vec<Failure> = Vec::new();
        for listener in listeners {
            let answered = async {
                let mut client = Self::connect(context, std::slice::from_ref(listener)).await?;
                client.brokers().await.map(|_| client)
            };
            match answered.await {
                Ok(client) => return Ok(client),
                Err(failure) => failures.push(failure),
            }
            if failures.iter().filter(|one| one.is_denied()).count() >= DENYING_LISTENERS_MAX {
                break;
            }
        }
        if let Some(denied) = failures.iter().find(|one| one.is_denied()) {
            return Err(denied.clone());
        }
        match failures.into_iter().reduce(|all, next| all.with_advice(&next.to_string())) {
            Some(all) => Err(all),
            None => Self::connect(context, &[]).await,
        }
    }

    /// Connects without a login.
    pub(super) async fn open(
        context: &Arc<ClientContext>,
        broker: &HostPort,
    ) -> Result<Self, Failure> {
        let connecting = net::connect_host(&broker.host, broker.port);
        match timeout(context.deadline.within(CONNECT_TIMEOUT), connecting).await {
            Ok(Ok(socket)) => Box::pin(Self::on(context, socket, broker)).await,
            Ok(Err(error)) => {
                Err(Failure::new(printable(&format!("cannot connect to {broker}: {error}"))))
            }
            Err(_) => Err(context.deadline.no_answer(broker, CONNECT_TIMEOUT)),
        }
    }

    async fn on(
        context: &Arc<ClientContext>,
        socket: Socket,
        broker: &HostPort,
    ) -> Result<Self, Failure> {
        let tls = context.security.kafka_tls.as_ref();
        let socket = secured(socket, broker, tls, PortKind::Kafka).await?;
        Ok(Self {
            context: Arc::clone(context),
            broker: broker.clone(),
            socket,
            last: 0,
            head: Vec::new(),
            session: None,
            namespace: None,
        })
    }

    /// A client on a connection that needs neither TLS nor a login, and is known to lead to a broker.
    pub fn over(context: &Arc<ClientContext>, socket: Socket, broker: HostPort) -> Self {
        // Only a first request asks whether the port is the right one.
        let last = 1;
        Self {
            context: Arc::clone(context),
            broker,
            socket,
            last,
            head: Vec::new(),
            session: None,
            namespace: None,
        }
    }

    /// The context of the connection.
    pub fn context(&self) -> &Arc<ClientContext> {
        &self.context
    }

    /// The namespace that it has entered.
    pub fn namespace(&self) -> Option<&NamespaceName> {
        self.namespace.as_ref()
    }

    /// The address of the broker.
    pub fn address(&self) -> &HostPort {
        &self.broker
    }

    /// Asks for the cluster's id and its brokers.
    ///
    /// # Errors
    /// As for [`Self::call`].
    pub async fn brokers(&mut self) -> Result<MetadataResponse, Failure> {
        self.call(METADATA_VERSION, &MetadataRequest::default().with_topics(Some(Vec::new()))).await
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// One line with the broker and the reason.
    pub async fn call<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Failure> {
        if let Some(session) = self.session.filter(ClientSaslSession::is_due) {
            self.renew(session).await?;
        }
        self.send(version, request).await
    }

    /// Sends some short requests before it reads their responses, so that they share one round trip. They must fit into the
    /// buffers of the connection.
    ///
    /// # Errors
    /// As for [`Self::call`].
    pub async fn call_all<R: Request>(
        &mut self,
        version: i16,
        requests: &[R],
    ) -> Result<Vec<R::Response>, Failure> {
        if let Some(session) = self.session.filter(ClientSaslSession::is_due) {
            self.renew(session).await?;
        }
        let within = self.context.deadline.within(RESPONSE_TIMEOUT);
        let exchange = async {
            let mut sent = Vec::new();
            for request in requests {
                sent.push(self.write_request(EncodedRequest::new(version, request)?).await?);
            }
            let mut responses = Vec::new();
            for request in sent {
                responses.push(decode_response::<R>(version, self.read_response(request).await?)?);
            }
            anyhow::Ok(responses)
        };
        match timeout(within, exchange).await {
            Ok(Ok(responses)) => Ok(responses),
            Ok(Err(error)) => Err(self.failure_of(error, false).await),
            Err(_) => Err(self.context.deadline.no_answer(&self.broker, RESPONSE_TIMEOUT)),
        }
    }

    #[compiled_once]
    async fn renew(&mut self, session: ClientSaslSession) -> Result<(), Failure> {
        let namespace = self.namespace.take();
        let renewed = sasl::renew(self, session).await;
        self.namespace = namespace;
        self.session = Some(renewed?);
        Ok(())
    }

    /// [`Self::call`] without a look at the session. Only the encoding is compiled for each type of request.
    pub(super) async fn send<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Failure> {
        let is_first = self.last == 0;
        let exchanged = match EncodedRequest::new(version, request) {
            Ok(encoded) => self.exchange_in_time(encoded).await?,
            Err(error) => Err(error),
        };
        match exchanged.and_then(|body| decode_response::<R>(version, body)) {
            Ok(response) => Ok(response),
            Err(error) => Err(self.failure_of(error, is_first).await),
        }
    }

    /// Fails after the time for a response, or when the port turns out to be another service's.
    #[compiled_once]
    async fn exchange_in_time(
        &mut self,
        request: EncodedRequest,
    ) -> Result<anyhow::Result<Bytes>, Failure> {
        let context = Arc::clone(&self.context);
        let broker = self.broker.clone();
        let is_probed = self.last == 0 && context.security.kafka_tls.is_none();
        let exchange =
            timeout(context.deadline.within(RESPONSE_TIMEOUT), self.exchange_encoded(request));
        tokio::select! {
            biased;
            exchanged = exchange => {
                exchanged.map_err(|_| context.deadline.no_answer(&broker, RESPONSE_TIMEOUT))
            }
            failure = Box::pin(until_found_wrong(&broker, PortKind::Kafka)), if is_probed => Err(failure),
        }
    }

    /// Explains a failed exchange. `is_first`: it was the first of the connection.
    #[compiled_once]
    async fn failure_of(&mut self, error: anyhow::Error, is_first: bool) -> Failure {
        let context = Arc::clone(&self.context);
        let broker = self.broker.clone();
        let reason = match error.downcast_ref::<io::Error>().map(io::Error::kind) {
            Some(io::ErrorKind::UnexpectedEof) => "the connection was closed".to_owned(),
            _ => printable(&format!("{error:#}")),
        };
        if is_first
            && let Some(failure) = Box::pin(mismatch(&context, &broker, &self.head, &reason)).await
        {
            return failure;
        }
        let advice = match is_first {
            true => "check that it is a Kafka port (--bootstrap), and see the broker's log",
            false if self.session.is_some() => {
                "the user's namespace may be at its limit `connections`; see `ottla cluster health` \
                 and the broker's log"
            }
            false => "see `ottla cluster health` and the broker's log",
        };
        Failure::new(format!("{broker}: {reason}")).with_advice(advice)
    }

    /// Sends a request and reads its response. The caller bounds the time.
    pub(super) async fn exchange<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> anyhow::Result<R::Response> {
        let body = self.exchange_encoded(EncodedRequest::new(version, request)?).await?;
        decode_response::<R>(version, body)
    }
}

fn api_key(key: i16) -> ottla_wire::apis::ApiKey {
    Api::find(key).expect("a request has the key of an API").key
}

/// The error, if a first request has failed because the port needs another protocol or credentials.
async fn mismatch(
    context: &Arc<ClientContext>,
    broker: &HostPort,
    answer: &[u8],
    reason: &str,
) -> Option<Failure> {
    let security = &context.security;
    let wrong = match &security.kafka_tls {
        None => wrong_port(broker, PortKind::Kafka, answer).await,
        Some(_) if answer.starts_with(b"HTTP") => {
            Some(Failure::of_wrong_port(PortKind::Admin.instead_of(PortKind::Kafka, broker)))
        }
        Some(_) => refused_certificate(broker, reason),
    };
    if wrong.is_some() || security.has_sasl {
        return wrong;
    }
    timeout(context.deadline.within(CONNECT_TIMEOUT), sasl::demanded_login(context, broker))
        .await
        .ok()?
}

/// The broker's message on one line, or else the meaning of the error code; `None` for 0.
pub fn error_text(code: i16, message: Option<&str>) -> Option<String> {
    let error = ResponseError::try_from_code(code)?;
    let message = message.filter(|message| !message.is_empty());
    Some(message.map_or_else(|| error_words(error), printable))
}

/// The address of a broker, as a response has it.
///
/// # Errors
/// When the number is no port.
pub fn host_port(host: &str, port: i32) -> Result<HostPort, Failure> {
    let port = u16::try_from(port).map_err(|_| {
        Failure::new(printable(&format!("broker {host} advertises the invalid port {port}")))
    })?;
    Ok(HostPort::new(host, port))
}

/// A text as messages hold it.
pub fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

/// A topic name as messages hold it.
pub fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}
