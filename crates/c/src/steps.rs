//! The exported operations of step endpoints.

use std::sync::Arc;

use ottla_library::Result;
use ottla_steps::{StepFactory, StepInput, StepOutput};
use tokio::sync::Mutex as CallLock;

use crate::call::start;
use crate::input::{CRecords, CText, CTexts, narrow};
use crate::instances::nothing;
use crate::options;
use crate::output::{CallReport, CallValue};
use crate::records::shared;
use crate::table::{HandleTarget, TableAccess, wrong_handle};

const EITHER: &str = "a step input or a step output";

fn input_of(table: &TableAccess, handle: u64) -> Result<StepInput> {
    match table.target(handle)? {
        HandleTarget::StepInput(input) => Ok(input),
        _ => Err(wrong_handle("a step input")),
    }
}

fn output_of(table: &TableAccess, handle: u64) -> Result<Arc<CallLock<StepOutput>>> {
    match table.target(handle)? {
        HandleTarget::StepOutput(output) => Ok(output),
        _ => Err(wrong_handle("a step output")),
    }
}

fn texts(notes: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    notes.into_iter().map(|note| note.to_string()).collect()
}

fn noted(notes: impl IntoIterator<Item = impl ToString>) -> CallValue {
    CallValue::Report(CallReport { notes: texts(notes), ..CallReport::default() })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_step_input(instance: u64, name: CText, topics: CTexts, options: CTexts) -> u64 {
    start(|table| {
        let factory = StepFactory::new(&table.instance(instance)?);
        let name = name.read("the name")?;
        let config = options::of_step_input(topics.read("a topic")?, options)?;
        Ok(async move {
            let input = factory.input(&name, config).await?;
            Ok(CallValue::Handle(HandleTarget::StepInput(input)))
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_step_output(instance: u64, name: CText, topic: CText, options: CTexts) -> u64 {
    start(|table| {
        let factory = StepFactory::new(&table.instance(instance)?);
        let name = name.read("the name")?;
        let config = options::of_step_output(topic.read("the topic")?, options)?;
        Ok(async move {
            let output = factory.output(&name, config).await?;
            Ok(CallValue::Handle(HandleTarget::StepOutput(shared(output))))
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_step_changes(endpoint: u64) -> u64 {
    start(|table| {
        let target = table.target(endpoint)?;
        Ok(async move {
            match target {
                HandleTarget::StepInput(input) => Ok(noted(input.changes())),
                HandleTarget::StepOutput(output) => Ok(noted(output.lock().await.changes())),
                _ => Err(wrong_handle(EITHER)),
            }
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_step_endpoints(instance: u64) -> u64 {
    start(|table| {
        let factory = StepFactory::new(&table.instance(instance)?);
        Ok(async move {
            let endpoints = factory.endpoints().await?;
            Ok(noted(endpoints.into_iter().map(|endpoint| endpoint.name)))
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_delete_step_endpoint(instance: u64, name: CText) -> u64 {
    start(|table| {
        let factory = StepFactory::new(&table.instance(instance)?);
        let name = name.read("the name")?;
        Ok(async move { factory.delete(&name).await.map(nothing) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_read_step(input: u64, step: i64) -> u64 {
    start(|table| {
        let reader = input_of(table, input)?.reader(narrow(step, "step")?);
        Ok(async move { Ok(CallValue::Handle(HandleTarget::StepReader(shared(reader)))) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_next_event(reader: u64) -> u64 {
    start(|table| {
        let HandleTarget::StepReader(reader) = table.target(reader)? else {
            return Err(wrong_handle("a step reader"));
        };
        Ok(async move { reader.lock().await.next_event().await.map(CallValue::Event) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_commit_step(input: u64, step: i64) -> u64 {
    start(|table| {
        let input = input_of(table, input)?;
        let step = narrow(step, "step")?;
        Ok(async move { input.commit(step).await.map(nothing) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_steps(input: u64) -> u64 {
    start(|table| {
        let steps = input_of(table, input)?.steps();
        Ok(async move { Ok(CallValue::Steps(steps)) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_expire_step(endpoint: u64, step: i64) -> u64 {
    start(|table| {
        let target = table.target(endpoint)?;
        let step = narrow(step, "step")?;
        Ok(async move { expire(target, step).await.map(nothing) })
    })
}

async fn expire(target: HandleTarget, step: u64) -> Result<()> {
    match target {
        HandleTarget::StepInput(input) => input.expire(step).await,
        HandleTarget::StepOutput(output) => output.lock().await.expire_step(step).await,
        _ => Err(wrong_handle(EITHER)),
    }
}

#[unsafe(no_mangle)]
extern "C" fn ottla_start_step(output: u64, step: i64) -> u64 {
    start(|table| {
        let output = output_of(table, output)?;
        let step = narrow(step, "step")?;
        Ok(async move { output.lock().await.start_step(step).map(noted) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_write_step(output: u64, records: CRecords, count: i64) -> u64 {
    start(|table| {
        let output = output_of(table, output)?;
        let records = records.read(count)?;
        Ok(async move {
            let receipt = output.lock().await.write(records).await?;
            Ok(CallValue::Report(CallReport {
                appended: receipt.appended,
                discarded: receipt.discarded,
                notes: texts(receipt.warnings),
                ..CallReport::default()
            }))
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_flush_steps(output: u64) -> u64 {
    start(|table| {
        let output = output_of(table, output)?;
        Ok(async move { output.lock().await.flush().await.map(nothing) })
    })
}
