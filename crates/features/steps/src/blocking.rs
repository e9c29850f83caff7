//! The same interface for programs without `async`. Each call blocks its thread.

use std::ops::Range;

use ottla_library::blocking::{Ottla, wait};
use ottla_library::{Record, Result};

use crate::{
    StepConsumer, StepEndpoint, StepEvent, StepInputConfig, StepOutputConfig, StepReceipt,
    StepWarning,
};

/// See [`crate::StepFactory`].
#[derive(Clone, Debug)]
pub struct StepFactory(crate::StepFactory);

/// See [`crate::StepInput`].
#[derive(Clone, Debug)]
pub struct StepInput(crate::StepInput);

/// See [`crate::StepReader`]. It ends after the last event; after an error it tries again.
pub struct StepReader(crate::StepReader);

/// See [`crate::StepOutput`].
#[derive(Debug)]
pub struct StepOutput(crate::StepOutput);

impl StepFactory {
    /// See [`crate::StepFactory::new`].
    pub fn new(ottla: &Ottla) -> Self {
        Self(crate::StepFactory::new(ottla.as_async()))
    }

    /// See [`crate::StepFactory::input`].
    pub fn input(&self, name: &str, config: StepInputConfig) -> Result<StepInput> {
        wait(self.0.input(name, config)).map(StepInput)
    }

    /// See [`crate::StepFactory::output`].
    pub fn output(&self, name: &str, config: StepOutputConfig) -> Result<StepOutput> {
        wait(self.0.output(name, config)).map(StepOutput)
    }

    /// See [`crate::StepFactory::endpoints`].
    pub fn endpoints(&self) -> Result<Vec<StepEndpoint>> {
        wait(self.0.endpoints())
    }

    /// See [`crate::StepFactory::delete`].
    pub fn delete(&self, name: &str) -> Result<()> {
        wait(self.0.delete(name))
    }
}

impl StepInput {
    /// See [`crate::StepInput::read`]. The consumer itself may call [`commit`](Self::commit).
    pub fn read(&self, step: u64, consumer: &mut (impl StepConsumer + ?Sized)) -> Result<()> {
        // The consumer runs outside of `wait`, whose wake-ups a nested call would consume.
        self.reader(step).try_for_each(|event| event.map(|event| event.deliver(step, consumer)))
    }

    /// See [`crate::StepInput::reader`].
    pub fn reader(&self, step: u64) -> StepReader {
        StepReader(self.0.reader(step))
    }

    /// See [`crate::StepInput::commit`].
    pub fn commit(&self, step: u64) -> Result<()> {
        wait(self.0.commit(step))
    }

    /// See [`crate::StepInput::steps`].
    pub fn steps(&self) -> Range<u64> {
        self.0.steps()
    }

    /// See [`crate::StepInput::expire`].
    pub fn expire(&self, step: u64) -> Result<()> {
        wait(self.0.expire(step))
    }

    /// See [`crate::StepInput::changes`].
    pub fn changes(&self) -> &[String] {
        self.0.changes()
    }
}

impl Iterator for StepReader {
    type Item = Result<StepEvent>;

    fn next(&mut self) -> Option<Self::Item> {
        wait(self.0.next_event()).transpose()
    }
}

impl StepOutput {
    /// See [`crate::StepOutput::start_step`].
    pub fn start_step(&mut self, step: u64) -> Result<Option<StepWarning>> {
        self.0.start_step(step)
    }

    /// See [`crate::StepOutput::write`].
    pub fn write(&mut self, records: impl IntoIterator<Item = Record>) -> Result<StepReceipt> {
        wait(self.0.write(records))
    }

    /// See [`crate::StepOutput::flush`].
    pub fn flush(&mut self) -> Result<()> {
        wait(self.0.flush())
    }

    /// See [`crate::StepOutput::expire_step`].
    pub fn expire_step(&mut self, step: u64) -> Result<()> {
        wait(self.0.expire_step(step))
    }

    /// See [`crate::StepOutput::changes`].
    pub fn changes(&self) -> &[String] {
        self.0.changes()
    }
}
