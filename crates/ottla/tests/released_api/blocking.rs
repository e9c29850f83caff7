//! The module `ottla::blocking`.

use std::ops::Range;
use std::time::Duration;

use ottla::blocking::{
    self, Consumer, OrderedSource, Ottla, Producer, Reader, ShareConsumer, SplitReader,
    StepFactory, StepInput, StepOutput, StepReader,
};
use ottla::{
    AppendReceipt, Bytes, Cut, CutOptions, Error, Fault, Options, PartitionRange, Position,
    ProducerOptions, ReadOptions, Record, SourcePosition, SourceRecord, SourceSummary, Split,
    StepConsumer, StepEndpoint, StepInputConfig, StepOutputConfig, StepReceipt, StepWarning,
    StoredRecord, Topic, Verdict,
};

signatures! { blocking {
    fn connect(bootstrap: &str) -> Result<Ottla, Error>;
    fn connect_with(bootstrap: &str, options: &Options) -> Result<Ottla, Error>;
    fn open(url: &str) -> Result<Ottla, Error>;
    fn open_with(url: &str, options: &Options) -> Result<Ottla, Error>;
} }

signatures! { Ottla {
    fn create_topic(
        this: &Ottla, name: &str, partitions: i32, configs: &[(&str, &str)]
    ) -> Result<(), Error>;
    fn delete_topic(this: &Ottla, name: &str) -> Result<(), Error>;
    fn topics(this: &Ottla) -> Result<Vec<Topic>, Error>;
    fn offsets(this: &Ottla, topic: &str) -> Result<Vec<PartitionRange>, Error>;
    fn configure_topic(this: &Ottla, topic: &str, configs: &[(&str, &str)]) -> Result<(), Error>;
    fn configure_group(this: &Ottla, group: &str, configs: &[(&str, &str)]) -> Result<(), Error>;
    fn producer(this: &Ottla) -> Result<Producer, Error>;
    fn producer_with(this: &Ottla, options: ProducerOptions) -> Result<Producer, Error>;
    fn reader(this: &Ottla, topic: &str, options: impl Into<ReadOptions>) -> Result<Reader, Error>;
    fn consumer(
        this: &Ottla, group: &str, topics: &[&str], options: impl Into<ReadOptions>
    ) -> Result<Consumer, Error>;
    fn share_consumer(this: &Ottla, group: &str, topics: &[&str]) -> Result<ShareConsumer, Error>;
    fn create_cut(this: &Ottla, name: &str, options: CutOptions) -> Result<Cut, Error>;
    fn delete_cut(this: &Ottla, name: &str) -> Result<(), Error>;
    fn cuts(this: &Ottla) -> Result<Vec<String>, Error>;
    fn cut(this: &Ottla, name: &str) -> Result<Cut, Error>;
    fn inject(this: &Ottla, fault: Fault) -> Result<(), Error>;
    fn clear_faults(this: &Ottla) -> Result<(), Error>;
    fn drop_connections(this: &Ottla) -> Result<(), Error>;
    fn restart(this: &Ottla) -> Result<(), Error>;
    fn close(this: &Ottla) -> Result<(), Error>;
    fn cluster_id(this: &Ottla) -> &str;
    fn bootstrap_servers(this: &Ottla) -> Option<&str>;
    fn registry_url(this: &Ottla) -> Option<&str>;
    fn rest_url(this: &Ottla) -> Option<&str>;
    fn admin_url(this: &Ottla) -> Option<&str>;
    fn split_reader(this: &Ottla, split: &Split) -> Result<SplitReader, Error>;
    fn as_async(this: &Ottla) -> &ottla::Ottla;
    fn open_source(this: &Ottla, name: &str) -> Result<OrderedSource, Error>;
    fn describe_source(this: &Ottla, name: &str) -> Result<Option<SourceSummary>, Error>;
    fn source_position(this: &Ottla, name: &str) -> Result<Option<SourcePosition>, Error>;
    fn archived_source_position(this: &Ottla, name: &str) -> Result<Option<SourcePosition>, Error>;
    fn sources(this: &Ottla) -> Result<Vec<SourceSummary>, Error>;
    fn delete_source(this: &Ottla, name: &str) -> Result<(), Error>;
} }

signatures! { Producer {
    fn send(
        this: &mut Producer, topic: &str, records: impl IntoIterator<Item = Record>
    ) -> Result<Vec<Position>, Error>;
    fn commit(this: &mut Producer) -> Result<(), Error>;
    fn abort(this: &mut Producer) -> Result<(), Error>;
    fn send_offsets(this: &mut Producer, consumer: &mut Consumer) -> Result<(), Error>;
} }

signatures! { Reader {
    fn poll(this: &mut Reader, time: Duration) -> Result<Vec<StoredRecord>, Error>;
    fn unread(this: &mut Reader, records: impl IntoIterator<Item = Position>) -> ();
} }

signatures! { Consumer {
    fn poll(this: &mut Consumer, time: Duration) -> Result<Vec<StoredRecord>, Error>;
    fn commit(this: &mut Consumer) -> Result<(), Error>;
    fn unread(this: &mut Consumer, records: impl IntoIterator<Item = Position>) -> ();
    fn rewind(this: &mut Consumer) -> ();
    fn close(this: Consumer) -> Result<(), Error>;
} }

signatures! { ShareConsumer {
    fn poll(
        this: &mut ShareConsumer, records_max: u32, time: Duration
    ) -> Result<Vec<StoredRecord>, Error>;
    fn acknowledge(
        this: &mut ShareConsumer, verdicts: impl IntoIterator<Item = (Position, Verdict)>
    ) -> Result<(), Error>;
    fn close(this: ShareConsumer) -> Result<(), Error>;
} }

signatures! { SplitReader {
    fn read(this: &mut SplitReader) -> Result<Option<Vec<StoredRecord>>, Error>;
} }

signatures! { OrderedSource {
    fn name(this: &OrderedSource) -> &str;
    fn epoch(this: &OrderedSource) -> u64;
    fn position(this: &OrderedSource) -> Option<&SourcePosition>;
    fn note(this: &OrderedSource) -> &[u8];
    fn set_note(this: &mut OrderedSource, note: impl Into<Bytes>) -> Result<(), Error>;
    fn append(this: &mut OrderedSource, records: &[SourceRecord]) -> Result<AppendReceipt, Error>;
    fn append_if(
        this: &mut OrderedSource, expected: Option<&SourcePosition>, records: &[SourceRecord]
    ) -> Result<AppendReceipt, Error>;
    fn advance(
        this: &mut OrderedSource, position: impl Into<SourcePosition>
    ) -> Result<AppendReceipt, Error>;
} }

signatures! { StepFactory {
    fn new(ottla: &Ottla) -> StepFactory;
    fn input(this: &StepFactory, name: &str, config: StepInputConfig) -> Result<StepInput, Error>;
    fn output(
        this: &StepFactory, name: &str, config: StepOutputConfig
    ) -> Result<StepOutput, Error>;
    fn endpoints(this: &StepFactory) -> Result<Vec<StepEndpoint>, Error>;
    fn delete(this: &StepFactory, name: &str) -> Result<(), Error>;
} }

signatures! { StepInput {
    fn read(
        this: &StepInput, step: u64, consumer: &mut (impl StepConsumer + ?Sized)
    ) -> Result<(), Error>;
    fn reader(this: &StepInput, step: u64) -> StepReader;
    fn commit(this: &StepInput, step: u64) -> Result<(), Error>;
    fn steps(this: &StepInput) -> Range<u64>;
    fn expire(this: &StepInput, step: u64) -> Result<(), Error>;
    fn changes(this: &StepInput) -> &[String];
} }

signatures! { StepOutput {
    fn start_step(this: &mut StepOutput, step: u64) -> Result<Option<StepWarning>, Error>;
    fn write(
        this: &mut StepOutput, records: impl IntoIterator<Item = Record>
    ) -> Result<StepReceipt, Error>;
    fn flush(this: &mut StepOutput) -> Result<(), Error>;
    fn expire_step(this: &mut StepOutput, step: u64) -> Result<(), Error>;
    fn changes(this: &StepOutput) -> &[String];
} }
