//! An instance and its handles, with `async`.

use std::time::Duration;

use ottla::{
    AppendReceipt, Bytes, Consumer, Cut, CutOptions, Error, Fault, Options, OrderedSource, Ottla,
    PartitionRange, Position, Producer, ProducerOptions, ReadOptions, Reader, Record,
    ShareConsumer, SourcePosition, SourceRecord, SourceSummary, Split, SplitReader, StoredRecord,
    Topic, Verdict,
};

signatures! { ottla {
    async fn open(url: &str) -> Result<Ottla, Error>;
    async fn connect(bootstrap: &str) -> Result<Ottla, Error>;
} }

signatures! { Options {
    async fn open(this: &Options, url: &str) -> Result<Ottla, Error>;
    async fn connect(this: &Options, bootstrap: &str) -> Result<Ottla, Error>;
    fn new() -> Options;
    fn set(this: Options, name: impl Into<String>, value: impl Into<String>) -> Options;
    fn read_only(this: Options) -> Options;
    fn namespace(this: Options, name: impl Into<String>) -> Options;
    fn serve_kafka(this: Options) -> Options;
    fn serve_registry(this: Options) -> Options;
    fn serve_rest(this: Options) -> Options;
    fn timeout(this: Options, timeout: Duration) -> Options;
} }

signatures! { Ottla {
    local fn consumer(
        this: &Ottla, group: &str, topics: &[&str], options: impl Into<ReadOptions>
    ) -> Result<Consumer, Error>;
    async fn consumer(
        this: &Ottla, group: &str, topics: &[&str], options: impl Into<ReadOptions> + Send
    ) -> Result<Consumer, Error>;
    async fn create_cut(this: &Ottla, name: &str, options: CutOptions) -> Result<Cut, Error>;
    async fn delete_cut(this: &Ottla, name: &str) -> Result<(), Error>;
    async fn cuts(this: &Ottla) -> Result<Vec<String>, Error>;
    async fn cut(this: &Ottla, name: &str) -> Result<Cut, Error>;
    async fn inject(this: &Ottla, fault: Fault) -> Result<(), Error>;
    async fn clear_faults(this: &Ottla) -> Result<(), Error>;
    async fn drop_connections(this: &Ottla) -> Result<(), Error>;
    async fn restart(this: &Ottla) -> Result<(), Error>;
    fn cluster_id(this: &Ottla) -> &str;
    fn bootstrap_servers(this: &Ottla) -> Option<&str>;
    fn registry_url(this: &Ottla) -> Option<&str>;
    fn rest_url(this: &Ottla) -> Option<&str>;
    fn admin_url(this: &Ottla) -> Option<&str>;
    async fn close(this: &Ottla) -> Result<(), Error>;
    async fn open_source(this: &Ottla, name: &str) -> Result<OrderedSource, Error>;
    async fn describe_source(this: &Ottla, name: &str) -> Result<Option<SourceSummary>, Error>;
    async fn source_position(this: &Ottla, name: &str) -> Result<Option<SourcePosition>, Error>;
    async fn archived_source_position(
        this: &Ottla, name: &str
    ) -> Result<Option<SourcePosition>, Error>;
    async fn sources(this: &Ottla) -> Result<Vec<SourceSummary>, Error>;
    async fn delete_source(this: &Ottla, name: &str) -> Result<(), Error>;
    async fn producer(this: &Ottla) -> Result<Producer, Error>;
    async fn producer_with(this: &Ottla, options: ProducerOptions) -> Result<Producer, Error>;
    local fn reader(
        this: &Ottla, topic: &str, options: impl Into<ReadOptions>
    ) -> Result<Reader, Error>;
    async fn reader(
        this: &Ottla, topic: &str, options: impl Into<ReadOptions> + Send
    ) -> Result<Reader, Error>;
    async fn share_consumer(
        this: &Ottla, group: &str, topics: &[&str]
    ) -> Result<ShareConsumer, Error>;
    fn split_reader(this: &Ottla, split: &Split) -> Result<SplitReader, Error>;
    async fn create_topic(
        this: &Ottla, name: &str, partitions: i32, configs: &[(&str, &str)]
    ) -> Result<(), Error>;
    async fn delete_topic(this: &Ottla, name: &str) -> Result<(), Error>;
    async fn topics(this: &Ottla) -> Result<Vec<Topic>, Error>;
    async fn offsets(this: &Ottla, topic: &str) -> Result<Vec<PartitionRange>, Error>;
    async fn configure_topic(
        this: &Ottla, topic: &str, configs: &[(&str, &str)]
    ) -> Result<(), Error>;
    async fn configure_group(
        this: &Ottla, group: &str, configs: &[(&str, &str)]
    ) -> Result<(), Error>;
} }

signatures! { Producer {
    async fn send_offsets(this: &mut Producer, consumer: &mut Consumer) -> Result<(), Error>;
    async fn commit(this: &mut Producer) -> Result<(), Error>;
    async fn abort(this: &mut Producer) -> Result<(), Error>;
    local fn send(
        this: &mut Producer, topic: &str, records: impl IntoIterator<Item = Record>
    ) -> Result<Vec<Position>, Error>;
    async fn send(
        this: &mut Producer, topic: &str,
        records: impl IntoIterator<Item = Record, IntoIter: Send> + Send
    ) -> Result<Vec<Position>, Error>;
} }

signatures! { Reader {
    async fn poll(this: &mut Reader, wait: Duration) -> Result<Vec<StoredRecord>, Error>;
    fn unread(this: &mut Reader, records: impl IntoIterator<Item = Position>) -> ();
} }

signatures! { Consumer {
    async fn poll(this: &mut Consumer, wait: Duration) -> Result<Vec<StoredRecord>, Error>;
    async fn commit(this: &mut Consumer) -> Result<(), Error>;
    fn rewind(this: &mut Consumer) -> ();
    fn unread(this: &mut Consumer, records: impl IntoIterator<Item = Position>) -> ();
    async fn close(this: Consumer) -> Result<(), Error>;
} }

signatures! { ShareConsumer {
    async fn poll(
        this: &mut ShareConsumer, records_max: u32, wait: Duration
    ) -> Result<Vec<StoredRecord>, Error>;
    local fn acknowledge(
        this: &mut ShareConsumer, verdicts: impl IntoIterator<Item = (Position, Verdict)>
    ) -> Result<(), Error>;
    async fn acknowledge(
        this: &mut ShareConsumer,
        verdicts: impl IntoIterator<Item = (Position, Verdict), IntoIter: Send> + Send
    ) -> Result<(), Error>;
    async fn close(this: ShareConsumer) -> Result<(), Error>;
} }

signatures! { SplitReader {
    async fn read(this: &mut SplitReader) -> Result<Option<Vec<StoredRecord>>, Error>;
} }

signatures! { OrderedSource {
    fn name(this: &OrderedSource) -> &str;
    fn epoch(this: &OrderedSource) -> u64;
    fn position(this: &OrderedSource) -> Option<&SourcePosition>;
    fn note(this: &OrderedSource) -> &[u8];
    fn set_note(this: &mut OrderedSource, note: impl Into<Bytes>) -> Result<(), Error>;
    async fn append(
        this: &mut OrderedSource, records: &[SourceRecord]
    ) -> Result<AppendReceipt, Error>;
    async fn append_if(
        this: &mut OrderedSource, expected: Option<&SourcePosition>, records: &[SourceRecord]
    ) -> Result<AppendReceipt, Error>;
    local fn advance(
        this: &mut OrderedSource, position: impl Into<SourcePosition>
    ) -> Result<AppendReceipt, Error>;
    async fn advance(
        this: &mut OrderedSource, position: impl Into<SourcePosition> + Send
    ) -> Result<AppendReceipt, Error>;
} }
