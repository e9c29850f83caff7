//! `ottla topic produce`: the lines of standard input as records.
//!
//! Lines are stored in their order, one request at a time. A failure therefore leaves a prefix of the input, and at
//! most one request in doubt.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, stdin};
use std::thread;

use anyhow::Context as _;
use bytes::Bytes;
use clap::Args;
use ottla_cli_kit::output::printable;
use ottla_cli_kit::target::NodeAddress;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::limits::{INPUT_BLOCK_BYTES, INPUT_BLOCKS_MAX, LINGER, PRODUCE_BYTES};
use ottla_client::topics::{TopicPlacement, visible_configs};
use ottla_client::writer::{PartitionedRecords, TopicWriter};
use ottla_wire::batch::BATCH_HEADER_BYTES;
use ottla_wire::key_hash::java_hash;
use ottla_wire::limits::FRAME_BYTES_MAX;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::TopicArg;
use super::change::connect;
use super::encode::{EncodeArgs, LineEncoder};
use super::lines::LineSplitter;
use super::record_format::{is_true, property};

/// Bytes of a record besides its key and value, at most.
const RECORD_FIELDS_BYTES: usize = 32;

/// The same for a header: two lengths.
const HEADER_FIELDS_BYTES: usize = 10;

/// What `ottla topic produce` writes.
#[derive(Clone, Debug, Args)]
pub struct ProduceArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Partition to write to [default: key hash as in the Java client; without a key, the next
    /// partition for each batch of lines]
    #[arg(short, long)]
    partition: Option<i32>,
    /// Split each line into key and value at the first TEXT; a line without it is an error
    /// [default: no key]
    #[arg(short, long, value_name = "TEXT", short_alias = 'K')]
    key_separator: Option<String>,
    /// Header of every record; repeatable, and a name may repeat. A name alone has a null value.
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = header)]
    header: Vec<(String, Option<String>)>,
    /// Store each line's bytes as they are, with carriage returns and byte order marks.
    #[arg(long)]
    raw: bool,
    /// `parse.key` or `key.separator`, as in Kafka's console producer; repeatable.
    #[arg(long, value_name = "NAME=VALUE", value_parser = property, alias = "reader-property")]
    property: Vec<(String, String)>,
    #[command(flatten)]
    encoding: EncodeArgs,
    #[command(flatten)]
    address: NodeAddress,
}

/// Parses a value of `--header`.
fn header(text: &str) -> Result<(String, Option<String>), &'static str> {
    match text.split_once('=') {
        None if text.contains(':') => Err("expected NAME=VALUE, with = and not : after the name"),
        None if !text.is_empty() => Ok((text.to_owned(), None)),
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), Some(value.to_owned()))),
        _ => Err("expected NAME=VALUE with a name, such as source=shop"),
    }
}

impl ProduceArgs {
    /// The bytes that the headers add to each record, at most.
    fn header_bytes(&self) -> usize {
        let lengths = self.header.iter().map(|(name, value)| {
            HEADER_FIELDS_BYTES + name.len() + value.as_ref().map_or(0, String::len)
        });
        lengths.sum()
    }

    /// The text between key and value; `None` without keys.
    fn separator(&self) -> Result<Option<&str>, Failure> {
        let (mut separator, mut has_keys) = (self.key_separator.as_deref(), None);
        for (name, value) in &self.property {
            match name.as_str() {
                "parse.key" => has_keys = Some(is_true(name, value)?),
                "key.separator" => separator = Some(value),
                _ => {
                    let reason =
                        format!("unknown property {name}; expected parse.key or key.separator");
                    return Err(Failure::of_usage(&reason));
                }
            }
        }
        let has_keys = has_keys.unwrap_or(self.key_separator.is_some());
        Ok(Some(separator.unwrap_or("\t")).filter(|separator| has_keys && !separator.is_empty()))
    }
}

/// Writes the lines of standard input, each as a record, up to its end.
pub async fn produce(args: &ProduceArgs) -> Result<(), Failure> {
    let (name, separator) = (args.topic.name(), args.separator()?);
    let mut client = connect(&args.address, false).await?;
    let layout = TopicPlacement::read(&mut client, name).await?;
    let partitions: Vec<i32> = layout.select(args.partition.as_slice())?.into_iter().collect();
    let batch_bytes_max = visible_configs(&mut client, name).await?.remove("max.message.bytes");
    let batch_bytes_max = batch_bytes_max.and_then(|config| config.value?.parse().ok());
    let batch_bytes_max = batch_bytes_max.unwrap_or(FRAME_BYTES_MAX).min(FRAME_BYTES_MAX);
    let encoder = args.encoding.encoder(&args.address, name, separator.is_some()).await?;
    let form = LineForm { separator, encoder, header_bytes: args.header_bytes() };
    let splitter = LineSplitter::new(args.raw, batch_bytes_max + separator.map_or(0, str::len));
    let mut input = InputLines::of_stdin(splitter)?;
    let request_bytes = PRODUCE_BYTES.min(batch_bytes_max.saturating_sub(BATCH_HEADER_BYTES));
    let mut writer = TopicWriter::new(client, name).with_headers(args.header.clone());
    let mut stored = 0;
    for turn in 0.. {
        let lines = input.next(request_bytes).await;
        let mut lines =
            lines.map_err(|reason| Failure::new(reason).with_advice(&outcome(stored, 0)))?;
        if lines.is_empty() {
            break;
        }
        let (mut records, mut count) = (PartitionedRecords::new(), 0);
        let converted = form.convert(&lines, request_bytes);
        for LineRecord { key, value } in converted.records {
            let spread = key.as_deref().map_or(turn, |key| java_hash(key) as usize);
            let partition = spread.checked_rem(partitions.len()).map_or(0, |at| partitions[at]);
            records.entry(partition).or_default().push((key, value));
            count += 1;
        }
        if let Err(failure) = writer.write(records).await {
            let in_doubt = if writer.may_have_stored() { count } else { 0 };
            let reason = Failure::new(format!("{}: {failure}", line_numbers(stored + 1, count)));
            let reason =
                if failure.is_denied() { reason.with_kind(FailureKind::Denied) } else { reason };
            return Err(reason.with_advice(&outcome(stored, in_doubt)));
        }
        stored += count;
        let unsent = lines.split_off(count);
        if let Some(problem) = converted.problem {
            // Editors leave blank lines at the end of a file.
            let is_blank =
                |line: &Bytes| line.trim_ascii().is_empty() && form.record(line).is_err();
            if unsent.iter().all(is_blank) && input.all_remaining(is_blank).await {
                break;
            }
            let reason = format!("line {}{problem}", stored + 1);
            return Err(Failure::new(reason).with_advice(&outcome(stored, 0)));
        }
        unsent.into_iter().rev().for_each(|line| input.pending.push_front(line));
    }
    Ok(())
}

/// The way from a line to a record.
struct LineForm<'a> {
    separator: Option<&'a str>,
    encoder: LineEncoder,
    header_bytes: usize,
}

struct LineRecord {
    key: Option<Bytes>,
    value: Bytes,
}

/// The records of the first lines.
struct ConvertedLines {
    records: Vec<LineRecord>,
    /// The flaw of the next line, as the rest of a sentence that begins with its number.
    problem: Option<String>,
}

impl LineForm<'_> {
    fn record(&self, line: &Bytes) -> Result<LineRecord, String> {
        let (key, value) = split(line, self.separator)
            .ok_or_else(|| lacks_separator(line, self.separator.unwrap_or_default()))?;
        let unfit = |reason: String| format!(": {}", printable(&reason));
        let key = key.map(|key| self.encoder.key(key)).transpose().map_err(unfit)?;
        Ok(LineRecord { key, value: self.encoder.value(value).map_err(unfit)? })
    }

    /// Stops before a bad line, and when the request is full: a record can be longer than its line.
    fn convert(&self, lines: &[Bytes], request_bytes: usize) -> ConvertedLines {
        let mut records = Vec::new();
        let mut bytes = 0;
        for line in lines {
            let record = match self.record(line) {
                Ok(record) => record,
                Err(problem) => return ConvertedLines { records, problem: Some(problem) },
            };
            bytes += record.key.as_ref().map_or(0, Bytes::len) + record.value.len();
            bytes += RECORD_FIELDS_BYTES + self.header_bytes;
            if bytes > request_bytes && !records.is_empty() {
                break;
            }
            records.push(record);
        }
        ConvertedLines { records, problem: None }
    }
}

fn line_numbers(first: usize, count: usize) -> String {
    match count {
        0 | 1 => format!("line {first}"),
        _ => format!("lines {first} to {}", first + count - 1),
    }
}

/// Says which lines are stored after a failure.
fn outcome(stored: usize, in_doubt: usize) -> String {
    let certain =
        format!("{} {} stored", line_numbers(1, stored), if stored == 1 { "is" } else { "are" });
    let doubt = format!("{} may or may not be stored", line_numbers(stored + 1, in_doubt));
    match (stored, in_doubt) {
        (0, 0) => "nothing is stored".to_owned(),
        (0, _) => format!("{doubt}, and no later line is"),
        (_, 0) => format!("{certain}, and no later line is"),
        _ => format!("{certain}, {doubt}, and no later line is"),
    }
}

fn lacks_separator(line: &[u8], separator: &str) -> String {
    let detail = match separator {
        _ if line.trim_ascii().is_empty() => " (it is blank)",
        r"\t" => r" (a shell writes a tab as $'\t')",
        _ => "",
    };
    format!(" has no key separator '{}'{detail}", printable(separator))
}

/// The lines of standard input.
struct InputLines {
    blocks: mpsc::Receiver<io::Result<Vec<u8>>>,
    splitter: LineSplitter,
    pending: VecDeque<Bytes>,
    /// What follows the pending lines: the end of the input, or the reason why it cannot be read.
    end: Option<Result<(), String>>,
}

impl InputLines {
    /// Starts a thread that reads, because a terminal may keep it waiting for ever.
    fn of_stdin(splitter: LineSplitter) -> Result<Self, Failure> {
        let (sender, blocks) = mpsc::channel(INPUT_BLOCKS_MAX);
        let read = move || {
            let mut buffer = vec![0; INPUT_BLOCK_BYTES];
            loop {
                let block = match stdin().read(&mut buffer) {
                    Ok(0) => return,
                    Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                    read => read.map(|length| buffer[..length].to_vec()),
                };
                let is_last = block.is_err();
                if sender.blocking_send(block).is_err() || is_last {
                    return;
                }
            }
        };
        let reader = thread::Builder::new().name("stdin".to_owned());
        reader.spawn(read).context("cannot read standard input")?;
        Ok(Self { blocks, splitter, pending: VecDeque::new(), end: None })
    }

    /// The next lines: as many as fit the bytes of a request, and at least one. There is none at the end.
    async fn next(&mut self, request_bytes: usize) -> Result<Vec<Bytes>, String> {
        let (mut lines, mut bytes) = (Vec::new(), 0);
        loop {
            while let Some(line) = self.pending.front() {
                bytes += line.len() + RECORD_FIELDS_BYTES;
                if bytes > request_bytes && !lines.is_empty() {
                    return Ok(lines);
                }
                lines.extend(self.pending.pop_front());
            }
            let block = match (&self.end, lines.is_empty()) {
                (Some(end), true) => return end.clone().map(|()| lines),
                (Some(_), false) => return Ok(lines),
                (None, true) => self.blocks.recv().await,
                (None, false) => match timeout(LINGER, self.blocks.recv()).await {
                    Ok(block) => block,
                    Err(_) => return Ok(lines),
                },
            };
            self.end = match block {
                Some(Ok(block)) => self.splitter.push(&block, &mut self.pending).err().map(Err),
                Some(Err(error)) => Some(Err(format!("cannot read standard input: {error}"))),
                None => Some(self.splitter.push(&[], &mut self.pending)),
            };
        }
    }

    /// Whether the input ends without an error, and with no line that fails the test.
    async fn all_remaining(&mut self, test: impl Fn(&Bytes) -> bool) -> bool {
        loop {
            match self.next(PRODUCE_BYTES).await {
                Ok(lines) if lines.is_empty() => return true,
                Ok(lines) if lines.iter().all(&test) => {}
                _ => return false,
            }
        }
    }
}

/// Divides a line into key and value; `None` if it lacks the separator, which is not empty.
fn split(line: &Bytes, separator: Option<&str>) -> Option<(Option<Bytes>, Bytes)> {
    let Some(separator) = separator else { return Some((None, line.clone())) };
    let at = line.windows(separator.len()).position(|window| window == separator.as_bytes())?;
    Some((Some(line.slice(..at)), line.slice(at + separator.len()..)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_divided_at_the_first_separator() {
        let parts = |line: &'static str, separator| split(&Bytes::from(line), separator);
        assert_eq!(parts("a: b: c", Some(": ")), Some((Some("a".into()), "b: c".into())));
        assert_eq!(parts(":", Some(":")), Some((Some("".into()), "".into())));
        assert_eq!(parts("a: b", None), Some((None, "a: b".into())));
        assert_eq!(parts("abc", Some(": ")), None);
    }

    #[test]
    fn a_header_is_divided_at_its_first_equals_sign() {
        assert_eq!(header("a=b=c:d"), Ok(("a".into(), Some("b=c:d".into()))));
        assert_eq!(header("a="), Ok(("a".into(), Some(String::new()))));
        assert_eq!(header("a"), Ok(("a".into(), None)));
        assert!(["", "=b", "a:b"].into_iter().all(|text| header(text).is_err()));
    }

    #[test]
    fn a_failure_says_which_lines_are_stored() {
        assert_eq!(outcome(0, 0), "nothing is stored");
        assert_eq!(outcome(1, 0), "line 1 is stored, and no later line is");
        assert_eq!(
            outcome(5, 2),
            "lines 1 to 5 are stored, lines 6 to 7 may or may not be stored, and no later line is"
        );
    }

    #[tokio::test]
    async fn a_line_that_would_overfill_a_request_begins_the_next_one() {
        let (sender, blocks) = mpsc::channel(2);
        let text = format!("a\nb\n{}\nc\n", "x".repeat(200));
        sender.try_send(Ok(text.into_bytes())).unwrap();
        sender.try_send(Err(ErrorKind::IsADirectory.into())).unwrap();
        let splitter = LineSplitter::new(false, 1_000);
        let mut input = InputLines { blocks, splitter, pending: VecDeque::new(), end: None };
        for count in [2, 1, 1] {
            assert_eq!(input.next(100).await.unwrap().len(), count);
        }
        assert!(input.next(100).await.unwrap_err().starts_with("cannot read standard input"));
    }
}
