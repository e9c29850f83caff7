//! The end of a transaction, and the offsets in it. A transaction begins with its first send.

use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    EndTxnRequest, EndTxnResponse, TransactionalId, TxnOffsetCommitRequest,
};
use ottla_client::groups::group_id;
use ottla_client::kafka::topic_name;

use super::Producer;
use crate::consumer::Consumer;
use crate::error::{Error, Result, check};
use crate::link::{Retries, by_topic};
use crate::owned::{OwnedChange, OwnedCommit, OwnedOutcome, is_full};

/// The versions in which a transaction needs no other requests, and each has a new epoch (KIP-890).
const END_TXN_VERSION: i16 = 5;
const TXN_OFFSET_COMMIT_VERSION: i16 = 5;

impl Producer {
    /// Makes the positions of a consumer a part of the present transaction.
    ///
    /// # Errors
    /// The transaction has to be aborted then, and the consumer has to [rewind](Consumer::rewind).
    pub async fn send_offsets(&mut self, consumer: &mut Consumer) -> Result<()> {
        let id = self.required_id()?;
        self.check_transaction()?;
        let ottla = self.ottla.clone();
        ottla
            .instance()
            .run(async {
                // Until the end, in case this is cancelled.
                self.is_spoiled = true;
                let mut retries = Retries::new(ottla.instance().timeout);
                while let Err(error) = retries.bound(self.commit_offsets(&id, consumer)).await {
                    consumer.coordinator.disconnect();
                    retries.pause(error).await?;
                }
                consumer.note_commit();
                self.is_spoiled = false;
                Ok(())
            })
            .await
    }

    /// Commits the records and offsets since the last commit or abort. It can be repeated after a time-out.
    ///
    /// # Errors
    /// When the transaction has to be aborted, the producer is fenced, or the outcome is unknown.
    pub async fn commit(&mut self) -> Result<()> {
        self.check_transaction()?;
        self.end_transaction(true).await
    }

    /// Discards them. A consumer whose offsets were sent has to [rewind](Consumer::rewind).
    ///
    /// # Errors
    /// When the producer is fenced, or the outcome is unknown.
    pub async fn abort(&mut self) -> Result<()> {
        self.end_transaction(false).await
    }

    /// See [`crate::owned::commit`].
    pub(crate) async fn commit_with(&mut self, change: &OwnedChange) -> Result<OwnedOutcome> {
        let id = self.required_id()?;
        self.check_transaction()?;
        let was_in_transaction = std::mem::replace(&mut self.is_in_transaction, true);
        // Until the outcome is known: a late commit must not include further records.
        self.is_spoiled = true;
        let commit = self.source.link.commit_owned(id.as_str(), self.identity, change);
        let refusal = match self.ottla.instance().run(commit).await {
            Ok(Some(OwnedCommit { version, producer })) => {
                self.continue_as((producer.id.0, producer.epoch.0));
                return Ok(OwnedOutcome::Applied(version));
            }
            Ok(None) => Ok(OwnedOutcome::Conflict),
            Err(error) if is_full(&error) => Err(error),
            Err(error) => return Err(error),
        };
        self.is_in_transaction = was_in_transaction;
        self.is_spoiled = false;
        refusal
    }

    async fn commit_offsets(
        &mut self,
        id: &TransactionalId,
        consumer: &mut Consumer,
    ) -> Result<()> {
        let (epoch, positions) = consumer.committable();
        let offsets = positions.iter().map(|(key, offset)| {
            let partition =
                TxnOffsetCommitRequestPartition::default().with_partition_index(key.index);
            (key, partition.with_committed_offset(*offset))
        });
        let topics = by_topic(offsets, |key, partitions| {
            TxnOffsetCommitRequestTopic::default()
                .with_name(topic_name(&key.topic))
                .with_partitions(partitions)
        });
        consumer.check_records_kept()?;
        if topics.is_empty() {
            return Ok(());
        }
        self.is_in_transaction = true;
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(id.clone())
            .with_group_id(group_id(&consumer.member.group))
            .with_producer_id(self.identity.id.0.into())
            .with_producer_epoch(self.identity.epoch.0)
            .with_generation_id_or_member_epoch(epoch)
            .with_member_id(consumer.member.id.clone())
            .with_topics(topics);
        let response = consumer.coordinator.call(TXN_OFFSET_COMMIT_VERSION, &request).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|one| consumer.check_commit(one.error_code))
    }

    async fn end_transaction(&mut self, commits: bool) -> Result<()> {
        let id = self.required_id()?;
        let subject = format!("transaction {}", id.as_str());
        let request = EndTxnRequest::default()
            .with_transactional_id(id)
            .with_producer_id(self.identity.id.0.into())
            .with_producer_epoch(self.identity.epoch.0)
            .with_committed(commits);
        let read = |response: EndTxnResponse| {
            check(&subject, response.error_code, None)?;
            Ok((response.producer_id.0, response.producer_epoch))
        };
        let ottla = self.ottla.clone();
        ottla
            .instance()
            .run(async {
                if self.is_in_transaction {
                    let next = self.source.link.repeat(END_TXN_VERSION, &request, read).await?;
                    self.continue_as(next);
                }
                Ok(())
            })
            .await
    }

    fn required_id(&self) -> Result<TransactionalId> {
        let missing =
            || Error::invalid("this producer has no transactional id: give it one in its options");
        self.transactional_id().ok_or_else(missing)
    }
}
