//! The way of a response's errors into the table of the errors that clients get.

use std::sync::Arc;

use kafka_protocol::ResponseError as Kafka;
use ottla_model::{ClientKey, TopicId, varint};
use ottla_service::client_errors::{
    ClientErrorKey, ClientErrors, ErrorClient, ErrorPersistence, ErrorResource,
};
use ottla_wire::apis::{Api, ApiKey};

use super::ErrorCodes;
use crate::{errors, limits};

/// An error code, with the part of the response that has it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponsePartError<'a> {
    pub code: i16,
    pub part: ResponsePart<'a>,
    pub message: Option<&'a str>,
}

/// The subject of a part of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponsePart<'a> {
    /// That of the request.
    Whole,
    /// A topic by its name, or else by its id.
    Topic(&'a [u8], u128),
    Group(&'a str),
}

impl<'a> ResponsePart<'a> {
    pub fn topic(name: &'a str) -> Self {
        Self::Topic(name.as_bytes(), 0)
    }

    /// An error of this part, without a message.
    pub fn with(self, code: i16) -> ResponsePartError<'a> {
        ResponsePartError { code, part: self, message: None }
    }
}

/// The client of a request, and the group that the request names.
#[derive(Clone, Debug)]
pub(crate) struct RequestSender {
    pub client: ErrorClient,
    pub group: ErrorResource,
    /// Its client, if the request changes something.
    pub changer: Option<ClientKey>,
}

/// Notes the errors of the response to one request.
pub(super) struct ErrorReporter {
    pub table: Arc<ClientErrors>,
    pub sender: RequestSender,
}

impl ErrorReporter {
    /// An error that several parts of one resource have counts once.
    pub fn note(&self, api: &'static Api, response: &dyn ErrorCodes) {
        let mut noted: Vec<ClientErrorKey> = Vec::new();
        let mut left = limits::REPORTED_PARTS_MAX;
        response.for_each_error(&mut |error| {
            let persistence = persistence_of(api.key, error.code).filter(|_| left > 0);
            let Some(persistence) = persistence else { return };
            left -= 1;
            let key = ClientErrorKey {
                client: self.sender.client.clone(),
                operation: api.name,
                error: errors::label(error.code),
                resource: self.resource_of(error),
            };
            if !noted.contains(&key) {
                self.table.note(&key, persistence, error.message.unwrap_or_default());
                noted.push(key);
            }
        });
    }

    fn resource_of(&self, error: ResponsePartError<'_>) -> ErrorResource {
        match error.part {
            ResponsePart::Whole => self.sender.group.clone(),
            ResponsePart::Topic([], id) => ErrorResource::TopicId(TopicId(id)),
            ResponsePart::Topic(name, _) => {
                ErrorResource::named("topic", &String::from_utf8_lossy(name))
            }
            ResponsePart::Group(name) => ErrorResource::named("group", name),
        }
    }
}

/// Whether a code says that this broker cannot serve a request at present.
pub(super) fn is_refusal(code: i16) -> bool {
    matches!(
        Kafka::try_from_code(code),
        Some(
            Kafka::RequestTimedOut
                | Kafka::NotEnoughReplicas
                | Kafka::NotLeaderOrFollower
                | Kafka::KafkaStorageError
                | Kafka::CoordinatorNotAvailable
                | Kafka::CoordinatorLoadInProgress
        )
    )
}

/// `None` for a success, for a step of a protocol, and for a login's errors, which the end of its connection reports.
fn persistence_of(api: ApiKey, code: i16) -> Option<ErrorPersistence> {
    match Kafka::try_from_code(code)? {
        // Tools such as `ottla export` learn from this answer that the cluster has no authorization.
        Kafka::SecurityDisabled if api == ApiKey::DescribeAcls => None,
        Kafka::MemberIdRequired
        | Kafka::RebalanceInProgress
        | Kafka::TopicAlreadyExists
        | Kafka::ElectionNotNeeded
        | Kafka::UnknownSubscriptionId
        | Kafka::UnstableOffsetCommit
        | Kafka::ConcurrentTransactions
        | Kafka::SaslAuthenticationFailed
        | Kafka::UnsupportedSaslMechanism
        | Kafka::IllegalSaslState => None,
        Kafka::UnknownTopicOrPartition | Kafka::CorruptMessage => Some(ErrorPersistence::Refusal),
        // Clients probe for versions and protocols, and members outlive their epochs in every rebalance.
        Kafka::UnsupportedVersion
        | Kafka::RebootstrapRequired
        | Kafka::GroupIdNotFound
        | Kafka::UnknownMemberId
        | Kafka::IllegalGeneration
        | Kafka::FencedMemberEpoch
        | Kafka::StaleMemberEpoch => Some(ErrorPersistence::Routine),
        error if error.is_retriable() => Some(ErrorPersistence::Routine),
        _ => Some(ErrorPersistence::Refusal),
    }
}

/// The group of a request whose body begins with it. Their responses do not repeat it.
pub(super) fn group_of(api: &Api, version: i16, body: &[u8]) -> ErrorResource {
    /// From this version on, OffsetFetch has a list of groups.
    const GROUP_LIST_FROM: i16 = 8;
    let begins_with_group = match api.key {
        ApiKey::JoinGroup
        | ApiKey::SyncGroup
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::OffsetCommit
        | ApiKey::OffsetDelete
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::StreamsGroupHeartbeat
        | ApiKey::StreamsGroupTopologyDescriptionUpdate
        | ApiKey::ShareFetch
        | ApiKey::ShareAcknowledge => true,
        ApiKey::OffsetFetch => version < GROUP_LIST_FROM,
        _ => false,
    };
    let name = begins_with_group.then(|| first_string(body, api.request_is_flexible(version)));
    name.flatten().map_or(ErrorResource::None, |name| ErrorResource::named("group", name))
}

fn first_string(mut body: &[u8], is_flexible: bool) -> Option<&str> {
    let length = match is_flexible {
        true => usize::try_from(varint::take(&mut body)?.checked_sub(1)?).ok()?,
        false => {
            let (length, rest) = body.split_first_chunk()?;
            body = rest;
            usize::try_from(i16::from_be_bytes(*length)).ok()?
        }
    };
    str::from_utf8(body.get(..length)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_authorization_only_a_change_of_acls_is_an_error() {
        let code = Kafka::SecurityDisabled.code();
        assert_eq!(persistence_of(ApiKey::DescribeAcls, code), None);
        assert_eq!(persistence_of(ApiKey::CreateAcls, code), Some(ErrorPersistence::Refusal));
    }

    #[test]
    fn the_first_string_is_read_in_both_encodings() {
        assert_eq!(first_string(b"\0\x02ab-rest", false), Some("ab"));
        assert_eq!(first_string(b"\x03ab-rest", true), Some("ab"));
        assert_eq!(first_string(b"\0rest", true), None);
        assert_eq!(first_string(b"\xff\xff", false), None);
        assert_eq!(first_string(b"\0\x09short", false), None);
    }
}
