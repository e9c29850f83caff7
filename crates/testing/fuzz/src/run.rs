//! Runs a target on damaged inputs and measures each.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ottla_env::Random;
use rustix::time::{ClockId, clock_gettime};
use tikv_jemalloc_ctl::thread;
use tokio::time::Instant;

use crate::damage::{damage, pick};
use crate::stored::corpus;
use crate::target::{Target, Verdict};

/// The most bytes that one input may request from the allocator in total. Inputs have at most 16 KiB;
/// most of the allocation is a decoder's, capped at
/// [`ottla_wire::limits::DECOMPRESSED_BYTES_SMALL`].
pub const ALLOCATED_BYTES_MAX: u64 = 32 << 20;

/// The most processor time that one input may use.
pub const TIME_MAX: Duration = Duration::from_secs(1);

/// One in this many inputs keeps its wrong checksums; the others get new ones.
const CHECKSUM_LEFT_ONE_IN: u64 = 4;

/// Damaged inputs between two readings of the clock.
pub const ROUND_INPUTS: u64 = 16;

/// The inputs of a run, and their highest costs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Report {
    /// Inputs, undamaged ones included.
    pub inputs: u64,
    /// Damaged inputs that were read to their end without error.
    pub accepted: u64,
    /// The most bytes that an input requested from the allocator.
    pub allocated_max: u64,
    /// The most processor time that an input used.
    pub time_max: Duration,
}

/// Runs `target` for `time`, but at least on its examples, everything in its corpus, and
/// [`ROUND_INPUTS`] damaged ones. The error is an input that broke a rule, or an example that could
/// not be read.
pub fn run(target: &Target, seed: u64, time: Duration) -> Result<Report> {
    let end = Instant::now() + time;
    let random = Random::seeded(seed);
    let mut report = Report::default();
    let mut inputs = (target.examples)(&random)?;
    ensure!(!inputs.is_empty(), "{}: no examples", target.name);
    for example in &inputs {
        if let Err(error) = report.measure(target, example)? {
            bail!("{}: an example is not read to its end: {error}", target.name);
        }
    }
    for input in corpus(target.name)? {
        // A corpus input may be rejected; only a broken rule is an error.
        let _ = report.measure(target, &input)?;
        inputs.push(input);
    }
    loop {
        // Reading the clock for each input would cost more than most inputs do.
        for _ in 0..ROUND_INPUTS {
            let (Some(input), Some(other)) = (pick(&random, &inputs), pick(&random, &inputs))
            else {
                break;
            };
            let mut input = input.clone();
            damage(&random, &mut input, other);
            if let Some(reseal) = target.reseal
                && random.below(CHECKSUM_LEFT_ONE_IN) > 0
            {
                reseal(&mut input);
            }
            let read = report.measure(target, &input);
            let read = read.with_context(|| format!("seed {seed}, input {}", report.inputs))?;
            report.accepted += u64::from(read.is_ok());
        }
        if Instant::now() >= end {
            return Ok(report);
        }
    }
}

/// The bytes that this thread has ever requested from the allocator.
fn allocated_by_thread() -> Result<u64> {
    let counter = thread::allocatedp::read().map_err(|error| anyhow!("jemalloc: {error}"))?;
    // SAFETY: jemalloc's data of this thread are live, because no destructor of a thread-local value calls this.
    Ok(unsafe { counter.get() })
}

impl Report {
    /// Returns the target's verdict on `input`, or an error when the input broke a rule.
    fn measure(&mut self, target: &Target, input: &[u8]) -> Result<Verdict> {
        let bytes_before = allocated_by_thread()?;
        let time_before = processor_time();
        let read = catch_unwind(AssertUnwindSafe(|| (target.read)(input)));
        let bytes = allocated_by_thread()? - bytes_before;
        let time = processor_time().saturating_sub(time_before);
        self.inputs += 1;
        self.allocated_max = self.allocated_max.max(bytes);
        self.time_max = self.time_max.max(time);
        let broken = match read {
            Err(_) => "panics".to_owned(),
            Ok(_) if bytes > ALLOCATED_BYTES_MAX => format!("asks for {bytes} bytes"),
            Ok(_) if time > TIME_MAX => format!("takes {time:?}"),
            Ok(read) => return Ok(read),
        };
        let hex: String = input.iter().map(|byte| format!("{byte:02x}")).collect();
        let (name, length) = (target.name, input.len());
        bail!(
            "{name} {broken} on these {length} bytes. To make them an input of every run:\n\
             echo {hex} | xxd -r -p > crates/testing/fuzz/corpus/{name}/WHAT-IT-IS"
        )
    }
}

/// The processor time that this thread has used since its start.
pub fn processor_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
