//! The session of a fetch (KIP-227): the partitions that a request stands for, and the parts of its
//! response that the client does not know yet.
//!
//! | Session id and epoch | Meaning |
//! | --- | --- |
//! | any, 0 | a full request, which begins a session when there is room |
//! | any, −1 | a full request without a session; ends the one that it names |
//! | id, its next epoch | an incremental request |
//!
//! Any other request gets an error, on which clients send a full one. So does a request that adds
//! partitions for which there is no memory.
//!
//! The session keeps names and ids as the client sent them, and each fetch looks them up. So a topic may
//! be created or deleted during a session.
//!
//! Sources: Kafka's `FetchManager.newContext`, `FetchSession`; its client's `FetchSessionHandler`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::FetchRequest;
use ottla_service::{Caller, NamedBy, WantedPartition};
use ottla_wire::fetch_response::FetchResponse;
use parking_lot::MutexGuard;

use crate::fetch_sessions::{
    FetchSession, FetchSessions, SessionPartitions, SharedPartitions, TopicReference,
};
use crate::limits;

/// The epoch of a request that begins a session.
const FIRST_EPOCH: i32 = 0;
/// The epoch of a request that ends one.
const FINAL_EPOCH: i32 = -1;

/// The part of a session in one fetch.
pub(super) struct SessionFetch {
    id: i32,
    partitions: SharedPartitions,
    is_full: bool,
}

impl SessionFetch {
    /// Applies a request to the session of its connection. `None`: the request stands for itself.
    pub fn begin(
        sessions: Option<&FetchSessions>,
        caller: &Caller,
        session: &mut Option<FetchSession>,
        named_by: NamedBy,
        request: &FetchRequest,
    ) -> Result<Option<Self>, Kafka> {
        match request.session_epoch {
            FINAL_EPOCH => {
                session.take_if(|session| session.id == request.session_id);
                Ok(None)
            }
            FIRST_EPOCH => {
                *session = None;
                Ok(sessions.and_then(|sessions| {
                    Self::begin_session(sessions, caller, session, named_by, request)
                }))
            }
            _ => Self::continue_session(session, named_by, request),
        }
    }

    fn begin_session(
        sessions: &FetchSessions,
        caller: &Caller,
        session: &mut Option<FetchSession>,
        named_by: NamedBy,
        request: &FetchRequest,
    ) -> Option<Self> {
        let size = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        if size == 0 {
            return None;
        }
        let bytes = SessionPartitions::bytes_of(size, request.topics.len(), names_bytes(request));

        let (mut begun, partitions) = sessions.begin(caller.key(), size, bytes)?;
        begun.by_id = named_by == NamedBy::Id;
        let fetch = Self { id: begun.id, partitions, is_full: true };
        let size = fetch.lock().update(wanted(request), std::iter::empty())?;
        begun.note_use(size);
        *session = Some(begun);
        Some(fetch)
    }

    fn continue_session(
        session: &mut Option<FetchSession>,
        named_by: NamedBy,
        request: &FetchRequest,
    ) -> Result<Option<Self>, Kafka> {
        let named = session.as_mut().filter(|session| session.id == request.session_id);
        let known = named.and_then(|session| Some((session.partitions()?, session)));
        let (partitions, current) = known.ok_or(Kafka::FetchSessionIdNotFound)?;
        if request.session_epoch != current.next_epoch {
            return Err(Kafka::InvalidFetchSessionEpoch);
        }
        if current.by_id != (named_by == NamedBy::Id) {
            return Err(Kafka::FetchSessionTopicIdError);
        }
        let fetch = Self { id: current.id, partitions, is_full: false };
        // No session has room for longer names, and to sort them would take seconds.
        let size = match names_bytes(request) <= limits::FETCH_SESSIONS_BYTES_MAX {
            true => fetch.lock().update(wanted(request), forgotten(request)),
            false => None,
        };
        match size {
            Some(0) => {
                *session = None;
                Ok(None)
            }
            Some(size) => {
                current.note_use(size);
                current.next_epoch = current.next_epoch.checked_add(1).unwrap_or(1);
                Ok(Some(fetch))
            }
            None => {
                *session = None;
                Err(Kafka::FetchSessionIdNotFound)
            }
        }
    }

    /// Names the session in the response, and leaves out what the client knows.
    pub fn complete(&self, response: &mut FetchResponse) {
        response.session_id = self.id;
        self.lock().note_response(&mut response.topics, self.is_full);
    }

    /// The partitions of the session, for which its request stands.
    pub fn lock(&self) -> MutexGuard<'_, SessionPartitions> {
        self.partitions.lock()
    }
}

/// The bytes of the names in a request, counted for each partition.
fn names_bytes(request: &FetchRequest) -> usize {
    let wanted = request.topics.iter().map(|topic| topic.topic.len() * topic.partitions.len());
    let forgotten = request.forgotten_topics_data.iter();
    let forgotten = forgotten.map(|topic| topic.topic.len() * topic.partitions.len());
    wanted.chain(forgotten).sum()
}

/// The partitions that a request names.
pub(super) fn wanted(
    request: &FetchRequest,
) -> impl Iterator<Item = (TopicReference<'_>, WantedPartition)> {
    request.topics.iter().flat_map(|topic| {
        let reference = TopicReference { id: topic.topic_id, name: &topic.topic };
        topic.partitions.iter().map(move |partition| {
            let wanted = WantedPartition {
                index: partition.partition,
                offset: partition.fetch_offset,
                max_bytes: partition.partition_max_bytes,
            };
            (reference, wanted)
        })
    })
}

fn forgotten(request: &FetchRequest) -> impl Iterator<Item = (TopicReference<'_>, i32)> {
    request.forgotten_topics_data.iter().flat_map(|topic| {
        let reference = TopicReference { id: topic.topic_id, name: &topic.topic };
        topic.partitions.iter().map(move |index| (reference, *index))
    })
}
