//! The treatment that single client libraries need when their broker stops, or their partitions move.
//!
//! [`ottla_service::routing::libraries`] recognises the libraries, and lists their defects. The handler of Produce calls four
//! hooks, in this order:
//!
//! | Hook | For | Effect |
//! | --- | --- | --- |
//! | [`drops_late_request`] | all but KafkaJS | a request behind the last response is not stored, since it will be repeated |
//! | [`ProducerWorkarounds::of`] | @platformatic/kafka, KafkaJS, kafka-go | no refusal of a moved partition that the library would not follow |
//! | [`ProducerWorkarounds::note_append`] | the same | a stopping broker waits for the producer, and chooses when to close its connection |
//! | [`ProducerWorkarounds::before_response`] | KafkaJS | the response waits while another broker closes its connections |

use kafka_protocol::messages::ProduceRequest;
use ottla_service::routing::client_zone::serving_zone;
use ottla_service::routing::libraries::{is_plain_kafkajs_batch, may_be_kafkajs};
use ottla_service::stop::StopPhase;
use ottla_service::{Caller, FollowedRefusals, PendingProduce, ProducerHabits, Service};

use crate::limits;

/// The workarounds for one Produce request.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProducerWorkarounds {
    /// The refusals that its producer may get.
    pub follows: FollowedRefusals,
    may_be_kafkajs: bool,
}

impl ProducerWorkarounds {
    pub fn of(caller: &Caller, habits: &ProducerHabits, version: i16, acks: i16) -> Self {
        let follows = match FollowedRefusals::of(&caller.software, version, acks) {
            // Such a library follows only once.
            FollowedRefusals::WholeRequests if habits.has_returned() => FollowedRefusals::Never,
            follows => follows,
        };
        Self { follows, may_be_kafkajs: may_be_kafkajs(&caller.software, version, acks) }
    }

    /// Records whether the producer remains at this broker, which decides the end of its connection (`connection::farewell`).
    pub fn note_append(
        self,
        service: &Service,
        habits: &mut ProducerHabits,
        pending: &PendingProduce,
    ) {
        let is_refused = !pending.leaders().is_empty();
        if is_refused {
            habits.note_refusal();
        }
        // A parting producer is counted until its last request is read.
        if habits.is_parting {
            return;
        }
        let remains = self.follows != FollowedRefusals::Partitions && !is_refused;
        let counted = || service.stop().count_producer();
        habits.remaining = remains.then(|| habits.remaining.take().unwrap_or_else(counted));
        habits.may_be_kafkajs = self.may_be_kafkajs;
        habits.waits_for_others = service.stop().has_reached(StopPhase::Holding);
    }

    /// The wait between the outcome of the request and its response. It begins when it is polled.
    pub fn before_response(self, service: &Service) -> impl Future<Output = ()> + use<> {
        let service = self.may_be_kafkajs.then(|| service.clone());
        async move {
            if service.is_some_and(|service| service.may_another_say_farewell()) {
                ottla_env::delay(limits::FAREWELL_HOLD).await;
            }
        }
    }
}

/// Whether a request has arrived after the broker ended its responses, and its producer will send the records again.
pub(super) fn drops_late_request(
    service: &Service,
    caller: &Caller,
    habits: &ProducerHabits,
    request: &ProduceRequest,
) -> bool {
    habits.is_parting && is_repeated(service, caller, habits, request)
}

/// Whether the client will send a request's records again when it gets no response. KafkaJS does not if other brokers
/// have answered their parts of its `send`. With idempotence it reuses their sequences, so they cannot be stored.
fn is_repeated(
    service: &Service,
    caller: &Caller,
    habits: &ProducerHabits,
    request: &ProduceRequest,
) -> bool {
    let mut batches = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let is_kafkajs = habits.may_be_kafkajs
        && batches.all(|one| one.records.as_deref().is_some_and(is_plain_kafkajs_batch));
    request.acks != 0 && !(is_kafkajs && has_other_parts(service, caller, habits, request))
}

/// Whether a request of KafkaJS is probably a part of a `send` to several brokers.
fn has_other_parts(
    service: &Service,
    caller: &Caller,
    habits: &ProducerHabits,
    request: &ProduceRequest,
) -> bool {
    let placement = service.placement(&caller.listener);
    let zone = serving_zone(service.options(), caller, &placement);
    let is_last_of_zone =
        !zone.is_empty() && zone == service.options().az.0 && !placement.serves(zone);
    // A client that awaits each `send` has paused by then, if other brokers had a part.
    let never_paused = service.stop().has_reached(StopPhase::Parting) && !habits.overlaps_requests;
    let partitions: usize = request.topic_data.iter().map(|one| one.partition_data.len()).sum();
    let is_whole_topic = matches!(&request.topic_data[..],
        [only] if service.partition_count(caller, &only.name) == Some(partitions));
    partitions > 1 && !(is_last_of_zone || never_paused || is_whole_topic)
}
