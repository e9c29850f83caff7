//! One fetch of the copier from one broker of the source.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use ottla_jobs::JobReservation;
use ottla_model::{HostPort, Offset, PartitionId};
use tokio::time::{Instant, sleep_until};

use crate::error::LinkResult;
use crate::settings::CheckedLink;
use crate::source::{EARLIEST, FetchTerms, SourceConnection, SourceFetch, SourcePart};

/// A fetch before its start.
pub struct BrokerFetch {
    pub link: Arc<CheckedLink>,
    pub broker: i32,
    pub address: HostPort,
    /// That of the last fetch, if it has succeeded.
    pub connection: Option<SourceConnection>,
    pub not_before: Instant,
    pub terms: FetchTerms,
    pub ids: Vec<PartitionId>,
    /// One for each id.
    pub wanted: Vec<SourceFetch>,
    /// One for each id.
    pub copied: Vec<CopiedEnd>,
    /// Empty at the start, and afterwards the memory of the response.
    pub memory: JobReservation,
}

/// The end of the records that the copier has of a partition.
#[derive(Clone, Copy)]
pub struct CopiedEnd {
    pub offset: Offset,
    /// The leader epoch of the last of them. A new worker takes that of the present leader.
    pub epoch: i32,
}

impl BrokerFetch {
    /// Returns itself, and a part for each partition, or none if it was throttled. A part whose offset is out of range has
    /// the source's log start.
    pub async fn run(mut self) -> (Self, LinkResult<Vec<SourcePart>>) {
        sleep_until(self.not_before).await;
        let wanted = self.terms.bytes_max;
        self.memory.grow(wanted.min(self.memory.account().portion())).await;
        self.terms.bytes_max = self.memory.grow_up_to(wanted);
        let parts = self.parts().await;
        // The first batch of a response can exceed its bound.
        self.memory.resize(parts.iter().flatten().map(|part| part.records.len()).sum());
        (self, parts)
    }

    async fn parts(&mut self) -> LinkResult<Vec<SourcePart>> {
        let mut connection =
            match self.connection.take().filter(|open| *open.address() == self.address) {
                Some(connection) => connection,
                None => {
                    SourceConnection::open(&self.link, std::slice::from_ref(&self.address)).await?
                }
            };
        let mut parts = connection.fetch(&self.wanted, self.terms).await?;
        let is_outside =
            |part: &SourcePart| part.error_code == ResponseError::OffsetOutOfRange.code();
        let outside = self.wanted.iter().zip(&parts).filter(|(_, part)| is_outside(part));
        let outside: Vec<_> = outside.map(|(wanted, _)| wanted.partition.clone()).collect();
        if !outside.is_empty() {
            let starts = connection.offsets(&outside, EARLIEST).await?;
            // The offsets are by name, and the topic may be a new one by now.
            let mut names: Vec<&str> = outside.iter().map(|one| &*one.topic.name).collect();
            names.dedup();
            let present = connection.metadata(Some(&names)).await?.topics;
            let parts = parts.iter_mut().filter(|part| is_outside(part));
            for ((part, start), partition) in parts.zip(starts).zip(&outside) {
                let topic = &partition.topic;
                let is_same = present.get(&topic.name).is_some_and(|now| now.id == topic.id);
                match start.ok().filter(|_| is_same) {
                    Some(start) => part.log_start = start,
                    None => part.error_code = ResponseError::LeaderNotAvailable.code(),
                }
            }
        }
        self.find_held_back(&mut connection, &mut parts).await?;
        self.connection = Some(connection);
        Ok(parts)
    }

    /// A new leader of Kafka keeps its high watermark low while it lacks replicas. Its log then still has the copied epoch
    /// up to the copied end, which it would not after a truncation.
    async fn find_held_back(
        &self,
        connection: &mut SourceConnection,
        parts: &mut [SourcePart],
    ) -> LinkResult<()> {
        let mut places = Vec::new();
        let mut wanted = Vec::new();
        for (place, (part, copied)) in parts.iter().zip(&self.copied).enumerate() {
            let is_beyond = part.error_code == ResponseError::OffsetOutOfRange.code()
                && part.log_start < copied.offset;
            if is_beyond || (part.error_code == 0 && part.high_watermark < copied.offset) {
                places.push(place);
                wanted.push((self.wanted[place].partition.clone(), copied.epoch));
            }
        }
        if !wanted.is_empty() {
            for (place, end) in places.into_iter().zip(connection.epoch_ends(&wanted).await?) {
                parts[place].is_held_back = end.is_some_and(|end| end >= self.copied[place].offset);
            }
        }
        Ok(())
    }
}
