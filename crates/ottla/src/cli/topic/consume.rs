//! `ottla topic consume`: the records of a topic on standard output.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use ottla_cli_kit::deadline::DEADLINE;
use ottla_cli_kit::output::{OutputFormat, print_bytes};
use ottla_cli_kit::target::NodeAddress;
use ottla_client::cluster::ClusterClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::limits::{LAST_RECORDS_BYTES_MAX, LAYOUT_INTERVAL, OUTPUT_BYTES};
use ottla_client::reader::{ENDLESS, TopicReader};
use ottla_client::topics::{TopicPlacement, offset_ranges};
use ottla_model::position::Position;
use ottla_operations::cuts::CutBounds;
use ottla_operations::positions::{offsets_of, out_of_range};
use tokio::time::Instant;

use super::TopicArg;
use super::decode::{DecodeArgs, TopicDecoder, poll_decoded};
use super::last_records::starts_of_last;
use super::position::{position, time};
use super::record_format::{RecordFields, RecordFormat};
use crate::cli::cut::named_cut;

/// What `ottla topic consume` reads.
#[derive(Clone, Debug, Args)]
pub struct ConsumeArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Partitions to read, comma-separated [default: all]
    #[arg(short, long, value_delimiter = ',', alias = "partitions")]
    partition: Vec<i32>,
    #[command(flatten)]
    start: StartFlags,
    /// Print the newest records of all partitions together, by timestamp, and exit.
    #[arg(
        long,
        value_name = "RECORDS",
        alias = "tail",
        conflicts_with_all = ["from", "from_beginning"]
    )]
    last: Option<u32>,
    /// Exit before this position in each partition, or at the log end. It has the forms of --from.
    #[arg(
        long,
        value_name = "POSITION",
        value_parser = position,
        allow_hyphen_values = true,
        conflicts_with_all = ["last", "follow"]
    )]
    until: Option<Position>,
    #[command(flatten)]
    cuts: CutFlags,
    /// Wait for new records after those of --last.
    #[arg(long, conflicts_with = "exit")]
    follow: bool,
    /// Exit after this many records.
    #[arg(
        short = 'n',
        long,
        value_name = "RECORDS",
        short_alias = 'c',
        aliases = ["max-messages", "num"]
    )]
    count: Option<u64>,
    /// Exit at the log end instead of waiting for new records.
    #[arg(short, long)]
    exit: bool,
    /// Exit after this many milliseconds without a record, as Kafka's console consumer does.
    #[arg(long, value_name = "MILLISECONDS", hide = true)]
    timeout_ms: Option<u64>,
    #[command(flatten)]
    fields: RecordFields,
    #[command(flatten)]
    decoding: DecodeArgs,
    #[command(flatten)]
    address: NodeAddress,
    /// Output format: `table` prints raw values, `json` one object per record.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
}

/// The spellings of the start position.
#[derive(Clone, Debug, Args)]
struct StartFlags {
    /// Start position in each partition: `start`, `end`, an offset, `-N` (its last N records), a
    /// time such as `2026-12-23T14:00:00Z`, or an age such as `15m`.
    #[arg(
        long,
        value_name = "POSITION",
        default_value = "start",
        value_parser = position,
        allow_hyphen_values = true,
        aliases = ["offset", "since"]
    )]
    from: Position,
    /// Same as `--from start`.
    #[arg(long, conflicts_with = "from")]
    from_beginning: bool,
    /// Same as `--from OFFSET`.
    #[arg(
        long,
        value_name = "OFFSET",
        value_parser = clap::value_parser!(i64).range(0..),
        conflicts_with_all = ["from", "from_beginning", "last"]
    )]
    from_offset: Option<i64>,
    /// Same as `--from TIME`. A plain number is the seconds or milliseconds since 1970.
    #[arg(
        long,
        value_name = "TIME",
        value_parser = time,
        aliases = ["from-timestamp", "from-datetime"],
        conflicts_with_all = ["from", "from_beginning", "from_offset", "last"]
    )]
    from_time: Option<Position>,
}

/// The cuts between which it reads.
#[derive(Clone, Debug, Args)]
struct CutFlags {
    /// Print only the records that this cut lacks.
    #[arg(
        long,
        value_name = "CUT",
        conflicts_with_all = ["from", "from_beginning", "from_offset", "from_time", "last"]
    )]
    from_cut: Option<String>,
    /// Print only the records of this cut, and exit.
    #[arg(
        long,
        value_name = "CUT",
        alias = "to-cut",
        conflicts_with_all = ["until", "last", "follow"]
    )]
    until_cut: Option<String>,
}

impl ConsumeArgs {
    fn start(&self) -> Position {
        let StartFlags { from, from_beginning, from_offset, from_time } = self.start;
        match from_beginning {
            true => Position::Start,
            false => from_offset.map(Position::Offset).or(from_time).unwrap_or(from),
        }
    }

    /// Whether the command waits for records after the log end.
    fn follows(&self) -> bool {
        let has_end = self.last.is_some() || self.until.is_some() || self.cuts.until_cut.is_some();
        self.follow || !(self.exit || has_end)
    }
}

/// Standard output, which takes records until the count is reached or its reader leaves.
struct RecordOutput {
    format: RecordFormat,
    buffer: Vec<u8>,
    left: u64,
}

impl RecordOutput {
    /// Counts the record at the end of the buffer. Returns whether another is wanted.
    fn added(&mut self) -> Result<bool, Failure> {
        self.left = self.left.saturating_sub(1);
        if self.buffer.len() >= OUTPUT_BYTES {
            self.flush()?;
        }
        Ok(self.left > 0)
    }

    fn flush(&mut self) -> Result<(), Failure> {
        if !print_bytes(&std::mem::take(&mut self.buffer))? {
            self.left = 0;
        }
        Ok(())
    }
}

/// Prints the records of a topic.
pub async fn consume(args: &ConsumeArgs) -> Result<(), Failure> {
    let (name, format) = (args.topic.name(), RecordFormat::new(args.output, &args.fields)?);
    let mut out = RecordOutput { format, buffer: Vec::new(), left: args.count.unwrap_or(u64::MAX) };
    let mut client = ClusterClient::open(args.address.broker().await?).await?;
    let cuts = CutBounds {
        from: named_cut(&args.address, args.cuts.from_cut.as_deref(), name).await?,
        until: named_cut(&args.address, args.cuts.until_cut.as_deref(), name).await?,
    };
    let layout = TopicPlacement::read(&mut client, name).await?;
    // Exit code 4 of this command means that the topic is missing.
    let partitions = layout.select(&args.partition).map_err(Failure::new)?;
    let logs = offset_ranges(&mut client, name, &partitions).await?;
    let mut ranges = logs.clone();
    // The offsets of an internal topic are far apart, so it is read from its start.
    let has_gaps = layout.is_internal && args.last.is_some();
    let starts = match args.last.filter(|_| !has_gaps) {
        Some(count) => starts_of_last(&mut client, name, &ranges, count).await?,
        None => offsets_of(args.start(), &mut client, name, &ranges).await?,
    };
    let ends = offsets_of(args.until.unwrap_or(Position::End), &mut client, name, &ranges).await?;
    for ((&partition, range), start) in ranges.iter_mut().zip(starts.into_values()) {
        if !(range.start..=range.end).contains(&start) {
            return Err(out_of_range(name, partition, start, range));
        }
        *range = start..ends[&partition].clamp(start, range.end);
    }
    let filters = cuts.narrow(&client, &layout, &logs, &mut ranges)?;
    let has_cuts = !filters.is_empty();
    let mut decoder = args.decoding.decoder(&args.address, name).await?;
    let has_several = ranges.values().filter(|range| !range.is_empty()).nth(1).is_some();
    if let Some(count) = args.last.filter(|_| has_several || has_gaps) {
        let reader = TopicReader::new(&client, name, ranges.clone());
        print_newest(&mut client, reader, decoder.as_mut(), count, &mut out).await?;
        ranges.values_mut().for_each(|range| range.start = range.end);
    }
    if args.follows() {
        ranges.values_mut().for_each(|range| range.end = ENDLESS);
    }
    let reader = TopicReader::new(&client, name, ranges).between(filters);
    print_all(&mut client, args, &layout, reader, decoder, out).await?;
    if has_cuts {
        // The reader fetches by name, so it would not notice another topic.
        layout.read_again(&mut client).await?;
    }
    Ok(())
}

async fn print_all(
    client: &mut ClusterClient,
    args: &ConsumeArgs,
    layout: &TopicPlacement,
    mut reader: TopicReader,
    mut decoder: Option<TopicDecoder>,
    mut out: RecordOutput,
) -> Result<(), Failure> {
    let idle_max = args.timeout_ms.map(Duration::from_millis).or(DEADLINE.timeout());
    let (mut last_record, mut last_layout) = (Instant::now(), Instant::now());
    while out.left > 0 && !reader.is_done() {
        let left = out.left;
        let polled =
            poll_decoded(&mut reader, client, decoder.as_mut(), |partition, record, decoded| {
                out.format.write(&mut out.buffer, partition, record, decoded)?;
                out.added()
            });
        let polled = polled.await;
        out.flush().and(polled)?;
        if out.left < left {
            last_record = Instant::now();
        } else if let Some(idle_max) = idle_max.filter(|max| last_record.elapsed() >= *max) {
            if args.follows() && args.count.is_none() {
                return Ok(());
            }
            let reason = format!("topic {}: no record arrived within {idle_max:?}", layout.name);
            return Err(Failure::new(reason).with_kind(FailureKind::TimedOut));
        }
        if args.follows() && last_layout.elapsed() >= LAYOUT_INTERVAL {
            let partitions = layout.read_again(client).await?.select(&args.partition)?;
            partitions.into_iter().for_each(|partition| reader.include(partition));
            last_layout = Instant::now();
        }
    }
    Ok(())
}

/// Prints the newest of the reader's records, the oldest first.
async fn print_newest(
    client: &mut ClusterClient,
    mut reader: TopicReader,
    mut decoder: Option<&mut TopicDecoder>,
    count: u32,
    out: &mut RecordOutput,
) -> Result<(), Failure> {
    let mut newest = NewestRecords::new(count);
    while !reader.is_done() {
        let decoder = decoder.as_deref_mut();
        let polled = poll_decoded(&mut reader, client, decoder, |partition, record, decoded| {
            let mut text = Vec::new();
            out.format.write(&mut text, partition, record, decoded)?;
            newest.add(partition, record.offset, record.timestamp, text).map(|()| true)
        });
        polled.await?;
    }
    for text in newest.records.into_values() {
        if out.left > 0 {
            out.buffer.extend(text);
            out.added()?;
        }
    }
    out.flush()
}

/// The newest records of several partitions, as printed.
struct NewestRecords {
    /// By timestamp, offset and partition.
    records: BTreeMap<(i64, i64, i32), Vec<u8>>,
    /// The largest timestamp of each partition so far. It stands for smaller ones, so a partition keeps its order.
    latest: BTreeMap<i32, i64>,
    count_max: usize,
    bytes: usize,
}

impl NewestRecords {
    /// Memory of a record besides its text.
    const ENTRY_BYTES: usize = 96;

    fn new(count: u32) -> Self {
        Self {
            records: BTreeMap::new(),
            latest: BTreeMap::new(),
            count_max: count as usize,
            bytes: 0,
        }
    }

    fn add(
        &mut self,
        partition: i32,
        offset: i64,
        time: i64,
        text: Vec<u8>,
    ) -> Result<(), Failure> {
        let latest = self.latest.entry(partition).or_insert(time);
        *latest = time.max(*latest);
        self.bytes += text.len() + Self::ENTRY_BYTES;
        self.records.insert((*latest, offset, partition), text);
        if self.records.len() > self.count_max
            && let Some((_, oldest)) = self.records.pop_first()
        {
            self.bytes -= oldest.len() + Self::ENTRY_BYTES;
        }
        if self.bytes > LAST_RECORDS_BYTES_MAX {
            return Err(Failure::new(format!(
                "the last {0} records are too large to sort in memory; `--from -{0} --exit` prints \
                 those of each partition",
                self.count_max
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_records_are_sorted_by_time_and_each_partition_keeps_its_order() {
        let mut newest = NewestRecords::new(4);
        for (partition, offset, time, text) in [
            (0, 0, 10, "old"),
            (0, 1, 40, "c"),
            (0, 2, 5, "d"),
            (1, 0, 15, "older"),
            (1, 1, 20, "a"),
            (1, 2, 30, "b"),
        ] {
            newest.add(partition, offset, time, text.into()).unwrap();
        }
        assert_eq!(newest.bytes, 4 * (1 + NewestRecords::ENTRY_BYTES));
        assert_eq!(newest.records.into_values().flatten().collect::<Vec<u8>>(), b"abcd");
    }
}
