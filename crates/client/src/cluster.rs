//! Connections to the brokers of one cluster, and the repetition of requests.
//!
//! Every broker answers for every partition, so a command stays with the broker that it was given: the advertised
//! addresses may be out of its reach. It moves when that broker fails or refuses a partition. Each new connection must
//! lead to the same cluster.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::MetadataResponse;
use kafka_protocol::protocol::{Request, StrBytes};
use ottla_env::{BackOff, compiled_once, delay};
use ottla_model::{HostPort, NamespaceName, printable};
use tokio::time::Instant;

use crate::context::ClientContext;
use crate::failure::{Failure, FailureKind};
use crate::kafka::{KafkaClient, error_text, host_port};
use crate::limits::{RETRY_PAUSE_MAX, RETRY_PAUSE_MIN, RETRY_SILENCE_MAX, RETRY_TIME_DEFAULT};

const ASK_FOR_AN_ACL: &str =
    "log in as another user, or have an administrator run `ottla acl check` and `ottla acl create`";

/// See the module.
pub struct ClusterClient {
    context: Arc<ClientContext>,
    cluster: Option<StrBytes>,
    namespace: Option<NamespaceName>,
    /// The known brokers; never empty. The first one gets the requests that any broker answers.
    addresses: Vec<HostPort>,
    idle: BTreeMap<HostPort, KafkaClient>,
}

impl ClusterClient {
    /// Learns the cluster from its first connection.
    ///
    /// # Errors
    /// Without a retry, when the other side is no broker.
    pub async fn open(mut first: KafkaClient) -> Result<Self, Failure> {
        let metadata = first.brokers().await?;
        let address = first.address().clone();
        let mut client = Self {
            context: Arc::clone(first.context()),
            cluster: metadata.cluster_id.clone(),
            namespace: first.namespace().cloned(),
            addresses: vec![address.clone()],
            idle: [(address, first)].into(),
        };
        client.learn(&metadata);
        Ok(client)
    }

    /// A client of the same brokers within a namespace.
    #[compiled_once]
    pub async fn within(&self, namespace: &NamespaceName) -> Result<Self, Failure> {
        let first = KafkaClient::connect_within(&self.context, &self.addresses, Some(namespace));
        Self::open(first.await?).await
    }

    /// The context of its connections.
    pub fn context(&self) -> &Arc<ClientContext> {
        &self.context
    }

    /// Tells people something that is no failure.
    pub fn note(&self, line: &str) {
        (self.context.note)(line);
    }

    /// The bound of a loop that repeats a request: the timeout, or the default.
    pub fn retries(&self) -> RetryTimer {
        RetryTimer::lasting(self.context.deadline.within(RETRY_TIME_DEFAULT), self.context.note)
    }

    /// The broker that gets the next request.
    pub fn address(&self) -> &HostPort {
        &self.addresses[0]
    }

    /// Sends further requests to this broker, over a new connection.
    pub fn move_to(&mut self, broker: &HostPort) {
        self.idle.remove(broker);
        self.addresses.retain(|known| known != broker);
        self.addresses.insert(0, broker.clone());
    }

    /// Sends a request that does no harm when it arrives twice. Another broker gets it when a connection fails.
    pub async fn read<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Failure> {
        let mut retries = self.retries();
        loop {
            match self.call(version, request).await {
                Ok(response) => return Ok(response),
                Err(failure) => retries.pause(failure).await?,
            }
        }
    }

    /// Sends a change once. `inspection` is the command that shows whether it took effect.
    pub async fn change<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        inspection: &str,
    ) -> Result<R::Response, Failure> {
        let response = self.call(version, request).await;
        response.map_err(|failure| match failure.is_denied() {
            true => failure,
            false => failure.with_advice(&outcome_unknown(inspection)),
        })
    }

    /// Sends a request once. After a failure, the next request goes to another broker.
    pub async fn call<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Failure> {
        let broker = self.addresses[0].clone();
        let response = self.call_at(&broker, version, request).await;
        if response.is_err() {
            self.addresses.rotate_left(1);
        }
        response
    }

    /// Sends a request once, to one broker. A request that fails or is cancelled closes its connection.
    pub async fn call_at<R: Request>(
        &mut self,
        broker: &HostPort,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Failure> {
        let mut connection = match self.idle.remove(broker) {
            Some(connection) => connection,
            None => self.connect(broker).await?,
        };
        let response = connection.call(version, request).await?;
        self.idle.insert(broker.clone(), connection);
        Ok(response)
    }

    #[compiled_once]
    async fn connect(&mut self, broker: &HostPort) -> Result<KafkaClient, Failure> {
        let brokers = std::slice::from_ref(broker);
        let mut connection =
            KafkaClient::connect_within(&self.context, brokers, self.namespace.as_ref()).await?;
        let metadata = connection.brokers().await?;
        if metadata.cluster_id != self.cluster {
            let broker = printable(&broker.to_string());
            return Err(Failure::new(format!(
                "{broker} belongs to another cluster; check the brokers' kafka.advertise"
            )));
        }
        self.learn(&metadata);
        Ok(connection)
    }

    fn learn(&mut self, metadata: &MetadataResponse) {
        for address in broker_addresses(metadata).into_values() {
            if !self.addresses.contains(&address) {
                self.addresses.push(address);
            }
        }
    }
}

/// The brokers of a response, by their ids.
pub fn broker_addresses(metadata: &MetadataResponse) -> BTreeMap<i32, HostPort> {
    let brokers = metadata.brokers.iter();
    brokers.filter_map(|one| Some((one.node_id.0, host_port(&one.host, one.port).ok()?))).collect()
}

/// The advice after a change without an answer.
pub fn outcome_unknown(inspection: &str) -> String {
    format!("the change may or may not have been made: see `{inspection}`")
}

/// The bound of a loop that repeats a request.
pub struct RetryTimer {
    begin: Instant,
    time_max: Duration,
    pauses: BackOff,
    /// Takes the first reason after a long silence.
    note: Option<fn(&str)>,
}

impl RetryTimer {
    pub(crate) fn lasting(time_max: Duration, note: fn(&str)) -> Self {
        Self {
            begin: Instant::now(),
            time_max,
            pauses: BackOff::between(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX),
            note: Some(note),
        }
    }

    /// Pauses before the next attempt.
    ///
    /// # Errors
    /// The reason of the last attempt, when the time is over or that was a denial.
    pub async fn pause(&mut self, reason: Failure) -> Result<(), Failure> {
        let elapsed = self.begin.elapsed();
        let pause = self.pauses.next_pause();
        if reason.is_denied() || elapsed + pause >= self.time_max {
            return Err(reason);
        }
        if let Some(note) = self.note.take_if(|_| elapsed >= RETRY_SILENCE_MAX) {
            note(&format!("note: retrying: {reason}"));
        }
        delay(pause).await;
        Ok(())
    }
}

/// Whether a retry can succeed after this error. A missing topic stays missing, whatever Kafka's table says.
pub fn is_transient(code: i16) -> bool {
    use ResponseError::{CorruptMessage, UnknownTopicId, UnknownTopicOrPartition};
    match ResponseError::try_from_code(code) {
        None | Some(CorruptMessage | UnknownTopicId | UnknownTopicOrPartition) => false,
        Some(error) => error.is_retriable(),
    }
}

/// Whether the text of an error says that the change is in force, and only its confirmation is missing.
pub fn is_applied(message: Option<&str>) -> bool {
    message == Some(ottla_control_api::NotArchived::MESSAGE)
}

/// Fails with [`refusal`] unless the code is 0.
pub fn check_code(
    subject: impl Display,
    code: i16,
    message: &Option<StrBytes>,
) -> Result<(), Failure> {
    if code == 0 { Ok(()) } else { Err(refusal(subject, code, message.as_deref())) }
}

/// A broker's refusal of something, such as `topic orders, partition 2`.
pub fn refusal(subject: impl Display, code: i16, message: Option<&str>) -> Failure {
    let reason = error_text(code, message).unwrap_or_default();
    let failure = Failure::new(printable(&format!("{subject}: {}", reason.trim_end_matches('.'))));
    match ResponseError::try_from_code(code) {
        Some(
            ResponseError::TopicAuthorizationFailed
            | ResponseError::GroupAuthorizationFailed
            | ResponseError::ClusterAuthorizationFailed
            | ResponseError::TransactionalIdAuthorizationFailed,
        ) => failure.with_advice(ASK_FOR_AN_ACL).with_kind(FailureKind::Denied),
        Some(ResponseError::SecurityDisabled) => {
            failure.with_advice("ACLs need security.authorization=true on the nodes")
        }
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn retries_end_in_time_with_the_last_reason() {
        let begin = Instant::now();
        let mut retries = RetryTimer::lasting(Duration::from_secs(2), |_| ());
        let mut attempts = 0;
        let failure = loop {
            attempts += 1;
            if let Err(failure) = retries.pause(Failure::new(attempts)).await {
                break failure;
            }
        };
        assert_eq!(failure.to_string(), "6");
        assert!(begin.elapsed() < Duration::from_secs(2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_denial_is_not_retried() {
        let denied = refusal("topic a", ResponseError::TopicAuthorizationFailed.code(), None);
        assert!(
            RetryTimer::lasting(RETRY_TIME_DEFAULT, |_| ())
                .pause(denied)
                .await
                .unwrap_err()
                .is_denied()
        );
    }

    #[test]
    fn moved_leaders_and_coordinators_are_transient_and_a_missing_topic_is_not() {
        use ResponseError::*;
        for error in [NotLeaderOrFollower, NotCoordinator, CoordinatorLoadInProgress] {
            assert!(is_transient(error.code()), "{error}");
        }
        for error in [UnknownTopicOrPartition, OffsetOutOfRange, NonEmptyGroup, CorruptMessage] {
            assert!(!is_transient(error.code()), "{error}");
        }
        assert!(!is_transient(0));
    }

    #[test]
    fn a_refusal_is_one_line_whatever_the_client_and_the_broker_wrote() {
        let text = refusal("group a\nb", 42, Some("no\n\x1b[2J.")).to_string();
        assert!(text.starts_with(r"group a\nb: ") && !text.contains(char::is_control), "{text}");
    }
}
