//! An idempotent producer for one topic. It repeats a request after any transient error, and each record is stored once.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest};
use ottla_env::Clock;
use ottla_model::{ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence};
use ottla_wire::batch::packer::{BatchSender, PackedBatch};
use ottla_wire::fetched::FetchedRecord;
use ottla_wire::limits::FRAME_BYTES_MAX;

use crate::cluster::{ClusterClient, is_transient, refusal};
use crate::failure::Failure;
use crate::kafka::topic_name;
use crate::limits::CHANGE_TIMEOUT_MS;
use crate::topics::{follow_leader, partition_refusal};

const PRODUCE_VERSION: i16 = 9;
const INIT_PRODUCER_ID_VERSION: i16 = 4;

/// Kafka's code for a batch that an earlier request has stored.
const DUPLICATE: i16 = ResponseError::DuplicateSequenceNumber.code();
/// Kafka's code for a batch that may or may not be stored.
const UNDECIDED: i16 = ResponseError::RequestTimedOut.code();

/// Keys and values in their order, by partition.
pub type PartitionedRecords = BTreeMap<i32, Vec<(Option<Bytes>, Bytes)>>;

/// Writes records to one topic, each of them once.
pub struct TopicWriter {
    client: ClusterClient,
    topic: String,
    /// The producer id and its epoch, from the first write on.
    producer: Option<ProducerIdAndEpoch>,
    /// The next sequence of each partition.
    sequences: BTreeMap<i32, Sequence>,
    may_have_stored: bool,
    /// Those of every record. A name may repeat.
    headers: Vec<(String, Option<String>)>,
}

impl TopicWriter {
    /// A writer to a topic.
    pub fn new(client: ClusterClient, topic: &str) -> Self {
        Self {
            client,
            topic: topic.to_owned(),
            producer: None,
            sequences: BTreeMap::new(),
            may_have_stored: false,
            headers: Vec::new(),
        }
    }

    /// Gives every record these headers, in their order.
    #[must_use]
    pub fn with_headers(self, headers: Vec<(String, Option<String>)>) -> Self {
        Self { headers, ..self }
    }

    /// Whether the last write may have stored some of its records, although it failed.
    pub fn may_have_stored(&self) -> bool {
        self.may_have_stored
    }

    /// Stores records, as one batch for each partition. The writer is of no use after a failure.
    pub async fn write(&mut self, records: PartitionedRecords) -> Result<(), Failure> {
        self.may_have_stored = false;
        let mut pending = BTreeMap::new();
        for (partition, records) in records.into_iter().filter(|(_, records)| !records.is_empty()) {
            let producer = self.producer().await?;
            pending.insert(partition, self.encode(producer, partition, &records)?);
        }
        let mut retries = self.client.retries();
        while !pending.is_empty() {
            let request = request(&self.topic, &pending);
            let response = match self.client.call(PRODUCE_VERSION, &request).await {
                Ok(response) => response,
                Err(failure) => {
                    self.may_have_stored = true;
                    retries.pause(failure).await?;
                    continue;
                }
            };
            let mut refused = Vec::new();
            for answer in response.responses.into_iter().flat_map(|one| one.partition_responses) {
                self.may_have_stored |= matches!(answer.error_code, 0 | DUPLICATE | UNDECIDED);
                match answer.error_code {
                    0 | DUPLICATE => drop(pending.remove(&answer.index)),
                    _ => refused.push(answer),
                }
            }
            // A final error comes first.
            let Some(answer) = refused.iter().min_by_key(|one| is_transient(one.error_code)) else {
                break;
            };
            let of_record = answer.record_errors.first();
            let message = of_record.and_then(|error| error.batch_index_error_message.as_deref());
            let message = message.or(answer.error_message.as_deref());
            let partition = (self.topic.clone(), answer.index);
            let failure = partition_refusal(&partition, answer.error_code, message);
            if !is_transient(answer.error_code) {
                return Err(failure);
            }
            retries.pause(failure).await?;
            follow_leader(&mut self.client, &partition).await?;
        }
        match pending.keys().next() {
            None => Ok(()),
            Some(partition) => {
                self.may_have_stored = true;
                let topic = &self.topic;
                Err(Failure::new(format!("topic {topic}, partition {partition}: no answer")))
            }
        }
    }

    async fn producer(&mut self) -> Result<ProducerIdAndEpoch, Failure> {
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let mut retries = self.client.retries();
        loop {
            if let Some(producer) = self.producer {
                return Ok(producer);
            }
            let response = self.client.read(INIT_PRODUCER_ID_VERSION, &request).await?;
            let failure = || refusal("cannot get a producer id", response.error_code, None);
            match response.error_code {
                0 => {
                    let id = ProducerId(response.producer_id.0);
                    self.producer = Some(ProducerIdAndEpoch {
                        id,
                        epoch: ProducerEpoch(response.producer_epoch),
                    });
                }
                code if is_transient(code) => retries.pause(failure()).await?,
                _ => return Err(failure()),
            }
        }
    }

    fn encode(
        &mut self,
        producer: ProducerIdAndEpoch,
        partition: i32,
        records: &[(Option<Bytes>, Bytes)],
    ) -> Result<Bytes, Failure> {
        let now = Clock::system().now();
        let headers = self.headers.iter();
        let headers =
            headers.map(|(name, value)| (name.as_bytes(), value.as_deref().map(str::as_bytes)));
        let contents = records.iter().map(|(key, value)| FetchedRecord {
            offset: 0,
            timestamp: now.0,
            key: key.as_deref(),
            value: Some(value),
            headers: headers.clone().collect(),
        });
        let batch = PackedBatch::of_first(contents, FRAME_BYTES_MAX);
        if batch.count() < records.len() || batch.bytes() > FRAME_BYTES_MAX {
            return Err(Failure::new(format!("a batch exceeds {FRAME_BYTES_MAX} bytes")));
        }
        let next = self.sequences.entry(partition).or_insert(Sequence::ZERO);
        let sender = BatchSender::Idempotent(producer, *next);
        *next = next.plus(records.len() as i32);
        Ok(batch.stamp(sender))
    }
}

fn request(topic: &str, batches: &BTreeMap<i32, Bytes>) -> ProduceRequest {
    let partitions = batches.iter().map(|(partition, batch)| {
        PartitionProduceData::default().with_index(*partition).with_records(Some(batch.clone()))
    });
    let topic = TopicProduceData::default()
        .with_name(topic_name(topic))
        .with_partition_data(partitions.collect());
    ProduceRequest::default()
        .with_acks(-1)
        .with_timeout_ms(CHANGE_TIMEOUT_MS)
        .with_topic_data(vec![topic])
}
