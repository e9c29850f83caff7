//! Questions about transactions: those of an unknown producer, and the life of a known one.

use anyhow::Result;
use kafka_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    GroupId, InitProducerIdRequest, ListTransactionsRequest, OffsetFetchRequest, ProducerId,
    TransactionalId, TxnOffsetCommitRequest, WriteTxnMarkersRequest,
};
use ottla_tests::raw::topic_name;

use super::case::{Case, MISSING, WRITTEN, by_version, case, text};
use super::comparison::Comparison;
use super::groups::with_id;

/// Stands for the producer id of [`KNOWN`] in a request: each server gets its own id there.
/// Its bytes are no UTF-8, so no string has them.
pub const PRODUCER: i64 = 0x70F8_F9FA_FBFC_FDFE;
/// The transactional id of the life.
const KNOWN: &str = "payments";
const UNKNOWN: &str = "no-such-id";

fn id(name: &str) -> TransactionalId {
    TransactionalId(text(name))
}

/// An instance of a producer.
#[derive(Clone, Copy)]
struct Sender(&'static str, i64, i16);

impl Sender {
    fn add(self, topics: &[&str], version: i16) -> AddPartitionsToTxnRequest {
        let topic = |name: &&str| {
            AddPartitionsToTxnTopic::default().with_name(topic_name(name)).with_partitions(vec![0])
        };
        let (topics, request) =
            (topics.iter().map(topic).collect(), AddPartitionsToTxnRequest::default());
        if version < 4 {
            return request
                .with_v3_and_below_transactional_id(id(self.0))
                .with_v3_and_below_producer_id(ProducerId(self.1))
                .with_v3_and_below_producer_epoch(self.2)
                .with_v3_and_below_topics(topics);
        }
        let one = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(id(self.0))
            .with_producer_id(ProducerId(self.1))
            .with_producer_epoch(self.2)
            .with_topics(topics);
        request.with_transactions(vec![one])
    }

    fn add_offsets(self) -> AddOffsetsToTxnRequest {
        AddOffsetsToTxnRequest::default()
            .with_transactional_id(id(self.0))
            .with_producer_id(ProducerId(self.1))
            .with_producer_epoch(self.2)
            .with_group_id(GroupId(text("payers")))
    }

    fn offsets(self) -> TxnOffsetCommitRequest {
        let offset = TxnOffsetCommitRequestPartition::default().with_committed_offset(2);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name(WRITTEN))
            .with_unknown_tagged_fields(with_id(WRITTEN))
            .with_partitions(vec![offset]);
        TxnOffsetCommitRequest::default()
            .with_transactional_id(id(self.0))
            .with_producer_id(ProducerId(self.1))
            .with_producer_epoch(self.2)
            .with_group_id(GroupId(text("payers")))
            .with_topics(vec![topic])
    }

    fn end(self, commits: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(id(self.0))
            .with_producer_id(ProducerId(self.1))
            .with_producer_epoch(self.2)
            .with_committed(commits)
    }
}

fn describe(name: &str) -> DescribeTransactionsRequest {
    DescribeTransactionsRequest::default().with_transactional_ids(vec![id(name)])
}

/// Questions that change no transaction.
pub fn cases() -> Vec<Case> {
    let unknown = Sender(UNKNOWN, 7_000_000, 0);
    let topic = WritableTxnMarkerTopic::default()
        .with_name(topic_name(MISSING))
        .with_partition_indexes(vec![0]);
    let marker = WritableTxnMarker::default()
        .with_producer_id(ProducerId(unknown.1))
        .with_topics(vec![topic]);
    let list = ListTransactionsRequest::default().with_state_filters(vec![text("Ongoing")]);
    vec![
        by_version("of an unknown id", move |version| unknown.add(&[WRITTEN], version)).varied(),
        case("of an unknown id", unknown.add_offsets()).varied(),
        case("of an unknown id", unknown.offsets()).varied(),
        case("of an unknown id", unknown.end(true)).varied(),
        case("an unknown id", describe(UNKNOWN)).varied(),
        case("in a missing topic", WriteTxnMarkersRequest::default().with_markers(vec![marker]))
            .varied(),
        case("open ones of a producer", list.with_producer_id_filters(vec![ProducerId(unknown.1)]))
            .varied(),
    ]
}

/// Asks the questions that follow one another through the life of a transactional id.
pub async fn ask_through_life(comparison: &mut Comparison) -> Result<()> {
    let init = InitProducerIdRequest::default().with_transactional_id(Some(id(KNOWN)));
    let topic = OffsetFetchRequestTopic::default()
        .with_name(topic_name(WRITTEN))
        .with_partition_indexes(vec![0]);
    let stable = OffsetFetchRequest::default()
        .with_group_id(GroupId(text("payers")))
        .with_topics(Some(vec![topic]))
        .with_require_stable(true);
    // Each of its six versions has taken an epoch.
    let (current, old) = (Sender(KNOWN, PRODUCER, 5), Sender(KNOWN, PRODUCER, 3));
    let stranger = Sender(KNOWN, 7_000_000, 5);
    for case in [
        case("a time-out of an hour", init.clone().with_transaction_timeout_ms(3_600_000)),
        case("a transactional id", init.with_transaction_timeout_ms(600_000)),
        case("a new id", describe(KNOWN)),
        case("a commit without a transaction", current.end(true)),
        by_version("with a missing topic", move |version| {
            current.add(&[WRITTEN, MISSING], version)
        }),
        by_version("a partition", move |version| current.add(&[WRITTEN], version)),
        by_version("of an old epoch", move |version| old.add(&[WRITTEN], version)),
        by_version("of another producer", move |version| stranger.add(&[WRITTEN], version)),
        case("a group", current.add_offsets()),
        case("of an old epoch", old.add_offsets()),
        case("an offset", current.offsets()),
        case("of an old epoch", old.offsets()),
        case("a pending offset", stable.clone()),
        case("an open transaction", describe(KNOWN)),
        case(
            "open ones",
            ListTransactionsRequest::default().with_state_filters(vec![text("Ongoing")]),
        ),
        case("of an old epoch", old.end(true)),
        case("of another producer", stranger.end(true)),
        case("a commit, and its retries", current.end(true)).after_change(),
        case("an offset of a transaction", stable).after_change(),
        case("a committed transaction", describe(KNOWN)).after_change(),
        case("an abort after a commit", current.end(false)).after_change(),
    ] {
        comparison.ask(&case).await?;
    }
    Ok(())
}
