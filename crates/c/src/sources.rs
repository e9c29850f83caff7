//! The exported operations of ordered appends. Their positions are numbers.

use ottla_library::{Result, SourcePosition, SourceRecord};

use crate::call::start;
use crate::input::{CRecords, CText, CTexts, invalid, narrow};
use crate::instances::nothing;
use crate::options;
use crate::output::{CallReport, CallValue};
use crate::records::shared;
use crate::table::{HandleTarget, wrong_handle};

const NO_POSITION: i64 = -1;

fn position_of(number: i64) -> Result<SourcePosition> {
    narrow(number, "position").map(SourcePosition::number)
}

fn number_of(position: Option<&SourcePosition>) -> Result<i64> {
    let Some(position) = position else { return Ok(NO_POSITION) };
    let number = position.as_number().and_then(|number| number.try_into().ok());
    number.ok_or_else(|| invalid(format!("the position {position} is no number of 63 bits")))
}

fn report_of(position: Option<&SourcePosition>) -> Result<CallValue> {
    Ok(CallValue::Report(CallReport { position: number_of(position)?, ..CallReport::default() }))
}

#[unsafe(no_mangle)]
extern "C" fn ottla_open_source(instance: u64, name: CText) -> u64 {
    start(|table| {
        let instance = table.instance(instance)?;
        let name = name.read("the name")?;
        Ok(async move {
            let source = instance.open_source(&name).await?;
            Ok(CallValue::Handle(HandleTarget::Source(shared(source))))
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_source_position(instance: u64, name: CText) -> u64 {
    start(|table| {
        let instance = table.instance(instance)?;
        let name = name.read("the name")?;
        Ok(async move { report_of(instance.source_position(&name).await?.as_ref()) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_archived_source_position(instance: u64, name: CText) -> u64 {
    start(|table| {
        let instance = table.instance(instance)?;
        let name = name.read("the name")?;
        Ok(async move { report_of(instance.archived_source_position(&name).await?.as_ref()) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_position(source: u64) -> u64 {
    start(|table| {
        let HandleTarget::Source(source) = table.target(source)? else {
            return Err(wrong_handle("a source"));
        };
        Ok(async move { report_of(source.lock().await.position()) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_advance(source: u64, position: i64) -> u64 {
    start(|table| {
        let HandleTarget::Source(source) = table.target(source)? else {
            return Err(wrong_handle("a source"));
        };
        let position = position_of(position)?;
        Ok(async move { report_of(source.lock().await.advance(position).await?.position.as_ref()) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_delete_source(instance: u64, name: CText) -> u64 {
    start(|table| {
        let instance = table.instance(instance)?;
        let name = name.read("the name")?;
        Ok(async move { instance.delete_source(&name).await.map(nothing) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn ottla_append(source: u64, given: CRecords, count: i64, options: CTexts) -> u64 {
    start(|table| {
        let HandleTarget::Source(source) = table.target(source)? else {
            return Err(wrong_handle("a source"));
        };
        let mut records = Vec::new();
        for (place, record) in given.positions(count)?.into_iter().zip(given.read(count)?) {
            records.push(SourceRecord::new(position_of(place.offset)?, place.topic, record));
        }
        let expected = options::of_append(options)?;
        Ok(async move {
            let mut source = source.lock().await;
            let receipt = match expected {
                None => source.append(&records).await?,
                Some(NO_POSITION) => source.append_if(None, &records).await?,
                Some(number) => source.append_if(Some(&position_of(number)?), &records).await?,
            };
            Ok(CallValue::Report(CallReport {
                appended: receipt.appended,
                discarded: receipt.skipped,
                position: number_of(receipt.position.as_ref())?,
                notes: Vec::new(),
            }))
        })
    })
}
