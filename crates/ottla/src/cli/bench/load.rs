//! The producers and consumers of a benchmark.
//!
//! With a rate, each record has a time at which it is due, and its latency counts from then. A slow cluster therefore
//! cannot hide its pauses by slowing the load. The value begins with that time, for the consumer.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::future::{try_join, try_join_all};
use futures_util::{TryStreamExt as _, stream};
use ottla_cli_kit::connection::context;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::kafka::KafkaClient;
use ottla_client::reader::{ENDLESS, TopicReader};
use ottla_client::topics::{TopicPlacement, follow_leader, offset_ranges};
use ottla_client::writer::TopicWriter;
use ottla_env::{Random, delay};
use ottla_model::HostPort;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::BenchArgs;
use super::report::{BenchResult, BenchTally};

/// The time for consumers to receive the last acknowledged record.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);

/// The partitions of a stored topic that are read at once.
const READERS_MAX: usize = 32;

/// An upper bound on the bytes of a record in a batch, without its value.
const RECORD_OVERHEAD_BYTES: usize = 16;

/// The topic of a run.
pub struct BenchTopic<'a> {
    bootstrap: HostPort,
    name: &'a str,
    args: &'a BenchArgs,
}

impl<'a> BenchTopic<'a> {
    pub fn new(client: &ClusterClient, name: &'a str, args: &'a BenchArgs) -> Self {
        Self { bootstrap: client.address().clone(), name, args }
    }

    async fn connect(&self) -> Result<ClusterClient, Failure> {
        ClusterClient::open(
            KafkaClient::connect(&context(), std::slice::from_ref(&self.bootstrap)).await?,
        )
        .await
    }

    /// A client at a partition's leader. A broker may not know a new topic yet.
    async fn at_leader(&self, partition: i32) -> Result<ClusterClient, Failure> {
        let mut client = self.connect().await?;
        let mut retries = client.retries();
        while let Err(failure) =
            follow_leader(&mut client, &(self.name.to_owned(), partition)).await
        {
            retries.pause(failure).await?;
        }
        Ok(client)
    }

    /// Produces for the whole duration, and with `consumes` reads every record as it arrives.
    pub async fn produce(&self, consumes: bool) -> Result<Vec<BenchResult>, Failure> {
        let BenchArgs { producers, partitions, record_size, .. } = *self.args;
        let writers = try_join_all((0..producers).map(async |index| {
            let mut writer = TopicWriter::new(self.at_leader(index % partitions).await?, self.name);
            // An empty value, which no result counts: it waits for the producer id and the new partition.
            writer
                .write([(index % partitions, vec![(None, Bytes::new())])].into())
                .await
                .map(|()| writer)
        }));
        let readers =
            try_join_all((0..partitions).filter(|_| consumes).map(|index| self.at_leader(index)));
        let (writers, readers) = try_join(writers, readers).await?;
        let (random, words) = (Random::seeded(0), (self.batch_records() * record_size).div_ceil(8));
        let noise: Vec<u8> = (0..words).flat_map(|_| random.u64().to_le_bytes()).collect();
        let (sent, received) =
            (RefCell::new(BenchTally::start()), watch::Sender::new(BenchTally::start()));
        let began = Instant::now();
        let reading = try_join_all(
            (0..).zip(readers).map(|(index, client)| self.follow(index, client, began, &received)),
        );
        let writing = async {
            try_join_all(
                (0..)
                    .zip(writers)
                    .map(|(index, writer)| self.write(index, writer, (began, &noise), &sent)),
            )
            .await?;
            let (mut results, mut received) =
                (vec![sent.borrow().result("produce")], received.subscribe());
            if consumes {
                let all = timeout(
                    CATCH_UP_MAX,
                    received.wait_for(|tally| tally.records() >= sent.borrow().records()),
                )
                .await;
                let late = "the consumers are more than a minute behind; lower --rate";
                results.push(
                    all.map_err(|_| Failure::new(late))?
                        .map_err(Failure::new)?
                        .result("end-to-end"),
                );
            }
            Ok(results)
        };
        tokio::select! {
            biased;
            Err(failure) = reading => Err(failure),
            results = writing => results,
        }
    }

    fn batch_records(&self) -> usize {
        (self.args.batch_size / (self.args.record_size + RECORD_OVERHEAD_BYTES)).max(1)
    }

    async fn write(
        &self,
        index: i32,
        mut writer: TopicWriter,
        (began, noise): (Instant, &[u8]),
        tally: &RefCell<BenchTally>,
    ) -> Result<(), Failure> {
        let BenchArgs { producers, partitions, record_size, rate, duration, .. } = *self.args;
        let due = |record: usize| {
            let place = record as f64 * f64::from(producers) + f64::from(index);
            rate.map(|rate| Duration::from_secs_f64(place / f64::from(rate)))
        };
        let mut next = 0;
        loop {
            if let Some(pause) =
                due(next).and_then(|due| due.min(duration).checked_sub(began.elapsed()))
            {
                delay(pause).await;
            }
            let now = began.elapsed();
            if now >= duration {
                return Ok(());
            }
            let times =
                (next..next + self.batch_records()).map(|record| due(record).unwrap_or(now));
            let times: Vec<Duration> = times.take_while(|due| *due <= now).collect();
            let mut values = BytesMut::from(&noise[..times.len() * record_size]);
            let records = times.iter().map(|due| {
                let mut value = values.split_to(record_size);
                value.as_mut().put_u64(due.as_micros() as u64);
                (None, value.freeze())
            });
            writer.write([(index % partitions, records.collect())].into()).await?;
            let (acknowledged, mut tally) = (began.elapsed(), tally.borrow_mut());
            times.iter().for_each(|due| tally.add(record_size, Some(acknowledged - *due)));
            next += times.len();
        }
    }

    /// Reads a partition until it is cancelled.
    async fn follow(
        &self,
        partition: i32,
        mut client: ClusterClient,
        began: Instant,
        tally: &watch::Sender<BenchTally>,
    ) -> Result<(), Failure> {
        let mut reader = TopicReader::new(&client, self.name, [(partition, 0..ENDLESS)].into());
        loop {
            let mut due = Vec::new();
            let polled = reader.poll(&mut client, |_, record| {
                due.extend(
                    record
                        .value
                        .and_then(<[u8]>::first_chunk)
                        .map(|time| Duration::from_micros(u64::from_be_bytes(*time))),
                );
                Ok(true)
            });
            polled.await?;
            let now = began.elapsed();
            tally.send_modify(|tally| {
                due.iter().for_each(|due| tally.add(self.args.record_size, now.checked_sub(*due)))
            });
        }
    }

    /// Reads the stored records, for at most the duration.
    pub async fn consume_stored(&self) -> Result<BenchResult, Failure> {
        let mut client = self.connect().await?;
        let partitions = TopicPlacement::read(&mut client, self.name).await?.select(&[])?;
        let ranges = offset_ranges(&mut client, self.name, &partitions).await?;
        let (tally, end) = (RefCell::new(BenchTally::start()), Instant::now() + self.args.duration);
        let unread =
            stream::iter(ranges.into_iter().filter(|(_, range)| !range.is_empty()).map(Ok));
        let reading = unread.try_for_each_concurrent(READERS_MAX, async |(partition, range)| {
            let mut client = self.at_leader(partition).await?;
            let mut reader =
                TopicReader::new(&client, self.name, BTreeMap::from([(partition, range)]));
            while !reader.is_done() {
                let polled = reader.poll(&mut client, |_, record| {
                    tally.borrow_mut().add(record.value.map_or(0, <[u8]>::len), None);
                    Ok(true)
                });
                polled.await?;
            }
            Ok::<(), Failure>(())
        });
        timeout_at(end, reading).await.unwrap_or(Ok(()))?;
        Ok(tally.borrow().result("consume"))
    }
}
