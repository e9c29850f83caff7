//! The endpoints of durable steps.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use ottla::{
    Codec, Error, Ottla, Record, Start, StepConsumer, StepEndpoint, StepEvent, StepFactory,
    StepInput, StepInputConfig, StepOutput, StepOutputConfig, StepReader, StepReceipt, StepWarning,
    StoredRecord,
};

signatures! { StepFactory {
    fn new(ottla: &Ottla) -> StepFactory;
    async fn input(
        this: &StepFactory, name: &str, config: StepInputConfig
    ) -> Result<StepInput, Error>;
    async fn output(
        this: &StepFactory, name: &str, config: StepOutputConfig
    ) -> Result<StepOutput, Error>;
    async fn endpoints(this: &StepFactory) -> Result<Vec<StepEndpoint>, Error>;
    async fn delete(this: &StepFactory, name: &str) -> Result<(), Error>;
} }

signatures! { StepInputConfig {
    fn new(topics: impl IntoIterator<Item = impl Into<String>>) -> StepInputConfig;
    fn start(this: StepInputConfig, start: Start) -> StepInputConfig;
    fn first_step(this: StepInputConfig, first_step: u64) -> StepInputConfig;
    fn records_max(this: StepInputConfig, records_max: u64) -> StepInputConfig;
    fn skip_deleted(this: StepInputConfig) -> StepInputConfig;
} }

signatures! { StepOutputConfig {
    fn new(topic: impl Into<String>) -> StepOutputConfig;
    fn compression(this: StepOutputConfig, codec: Codec) -> StepOutputConfig;
    fn transaction_timeout(
        this: StepOutputConfig, transaction_timeout: Duration
    ) -> StepOutputConfig;
} }

signatures! { StepInput {
    local fn read(
        this: &StepInput, step: u64, consumer: &mut (impl StepConsumer + ?Sized)
    ) -> Result<(), Error>;
    async fn read(
        this: &StepInput, step: u64, consumer: &mut (impl StepConsumer + Send + ?Sized)
    ) -> Result<(), Error>;
    fn reader(this: &StepInput, step: u64) -> StepReader;
    async fn commit(this: &StepInput, step: u64) -> Result<(), Error>;
    fn steps(this: &StepInput) -> Range<u64>;
    async fn expire(this: &StepInput, step: u64) -> Result<(), Error>;
    fn changes(this: &StepInput) -> &[String];
} }

signatures! { StepReader {
    async fn next_event(this: &mut StepReader) -> Result<Option<StepEvent>, Error>;
} }

signatures! { StepOutput {
    fn start_step(this: &mut StepOutput, step: u64) -> Result<Option<StepWarning>, Error>;
    local fn write(
        this: &mut StepOutput, records: impl IntoIterator<Item = Record>
    ) -> Result<StepReceipt, Error>;
    async fn write(
        this: &mut StepOutput, records: impl IntoIterator<Item = Record, IntoIter: Send> + Send
    ) -> Result<StepReceipt, Error>;
    async fn flush(this: &mut StepOutput) -> Result<(), Error>;
    async fn expire_step(this: &mut StepOutput, step: u64) -> Result<(), Error>;
    fn changes(this: &StepOutput) -> &[String];
} }

fields! { StepEndpoint { name: String, is_input: bool, changed: i64, .. } }

fields! { StepReceipt { appended: usize, discarded: usize, warnings: Vec<StepWarning>, .. } }

const _: [StepEvent; 3] = [StepEvent::Full, StepEvent::End, StepEvent::Durable];
const _: fn(Vec<StoredRecord>) -> StepEvent = StepEvent::Records;
const _: [fn(u64) -> StepWarning; 3] =
    [StepWarning::Differs, StepWarning::Fewer, StepWarning::Dropped];

/// Has only the required method. It borrows, and is not `Send`.
struct Minimal<'a>(&'a Cell<u64>);

impl StepConsumer for Minimal<'_> {
    fn records(&mut self, _: u64, _: Vec<StoredRecord>) {}
}

/// Has the provided methods too.
struct Complete;

impl StepConsumer for Complete {
    fn records(&mut self, _: u64, _: Vec<StoredRecord>) {}
    fn full(&mut self, _: u64) {}
    fn end(&mut self, _: u64) {}
    fn durable(&mut self, _: u64) {}
}

const _: fn(&mut Complete) -> &mut dyn StepConsumer = |consumer| consumer;
