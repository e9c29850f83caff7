//! A pipeline of three stages, beside the same stages chained by hand with transactions.
//!
//! Both chains run on one node, with librdkafka, a thread for each stage, and the same source and output. The chain by
//! hand runs with each of its [`BATCHINGS`], the pipeline with each of its [`RUNNING_BOUNDS`]. Each figure is the best of these.

mod by_hand;
mod clients;
mod load;
mod shuffled;
mod workers;

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use ottla_tests::ottla::Ottla;
use ottla_tests::{Scratch, pipeline, topic};
use tokio::task::block_in_place;

use crate::Bench;
use crate::side::Side;
use crate::targets::pipeline::{
    Comparison, LOW_RATE_LATENCY, MODERATE_RATE_LATENCY, ORDERED_CPU, RATE, SHUFFLED_CPU,
    SHUFFLED_RATIO,
};
use by_hand::{BATCHINGS, Batching};
use load::ChainEnds;
use shuffled::ResultOrder;
use workers::RUNNING_BOUNDS;

const STAGES: [&str; 3] = ["first", "second", "third"];
/// Those of the source, the output, and the input of each stage.
const PARTITIONS: i32 = 4;
/// The pauses between records at 50 and at 2,000 a second.
const LOW_RATE_PAUSE: Duration = Duration::from_millis(20);
const MODERATE_RATE_PAUSE: Duration = Duration::from_micros(500);
/// The time of a load with a fixed rate. The low rate then has 200 samples.
const PACED_FOR: Duration = Duration::from_secs(4);
/// These records wait for the groups, and open all connections.
const WARM_UP_RECORDS: u64 = 2_000;

#[derive(Clone, Copy, Debug)]
struct Figures {
    records_per_second: f64,
    low_rate_ms: f64,
    moderate_rate_ms: f64,
}

impl Figures {
    const WORST: Self = Self {
        records_per_second: 0.0,
        low_rate_ms: f64::INFINITY,
        moderate_rate_ms: f64::INFINITY,
    };

    fn best_of(self, other: Self) -> Self {
        Self {
            records_per_second: self.records_per_second.max(other.records_per_second),
            low_rate_ms: self.low_rate_ms.min(other.low_rate_ms),
            moderate_rate_ms: self.moderate_rate_ms.min(other.moderate_rate_ms),
        }
    }
}

/// The node of both chains, and the records of a burst.
struct Site {
    node: Ottla,
    scratch: Scratch,
    burst: u64,
}

pub async fn run(bench: &mut Bench) -> Result<()> {
    let scratch = Scratch::new("bench-pipeline")?;
    let node = Ottla::start_new(&scratch).await?;
    let mut site = Site { node, scratch, burst: bench.records / 4 };
    for run in 1..=bench.runs {
        println!("pipeline, run {run} of {}", bench.runs);
        // A chain inherits the merges and deletions of the one before it.
        let by_hand;
        let pipeline;
        if run.is_multiple_of(2) {
            by_hand = site.best_by_hand(run).await?;
            pipeline = site.best_pipeline(run).await?;
        } else {
            pipeline = site.best_pipeline(run).await?;
            by_hand = site.best_by_hand(run).await?;
        }
        compare(bench, RATE, by_hand.records_per_second, pipeline.records_per_second);
        compare(bench, LOW_RATE_LATENCY, by_hand.low_rate_ms, pipeline.low_rate_ms);
        compare(bench, MODERATE_RATE_LATENCY, by_hand.moderate_rate_ms, pipeline.moderate_rate_ms);
    }
    for run in 1..=bench.runs {
        let ordered = site.cpu_for_results(run, ResultOrder::OfTasks).await?;
        let shuffled = site.cpu_for_results(run, ResultOrder::Shuffled).await?;
        bench.report.add(ORDERED_CPU, Side::Ottla, ordered);
        bench.report.add(SHUFFLED_CPU, Side::Ottla, shuffled);
        bench.report.add(SHUFFLED_RATIO, Side::Ottla, shuffled / ordered);
    }
    drop(site.node);
    site.scratch.done();
    Ok(())
}

fn compare(bench: &mut Bench, rows: Comparison, by_hand: f64, pipeline: f64) {
    bench.report.add(rows.by_hand, Side::Ottla, by_hand);
    bench.report.add(rows.pipeline, Side::Ottla, pipeline);
    bench.report.add(rows.ratio, Side::Ottla, pipeline / by_hand);
}

impl Site {
    async fn best_by_hand(&self, run: u64) -> Result<Figures> {
        let mut best = Figures::WORST;
        for (index, batching) in BATCHINGS.into_iter().enumerate() {
            let figures = self.by_hand(&format!("by-hand-{run}-{index}"), batching).await?;
            println!("  {batching:?}: {figures:.1?}");
            best = best.best_of(figures);
        }
        Ok(best)
    }

    async fn by_hand(&self, name: &str, batching: Batching) -> Result<Figures> {
        let bootstrap = self.node.bootstrap();
        let topics: Vec<String> = (0..=STAGES.len()).map(|hop| format!("{name}-{hop}")).collect();
        for name in &topics {
            topic::create(&bootstrap, name, PARTITIONS).await?;
        }
        let figures = self.measure(&topics[0], &topics[STAGES.len()], &|stage, stop| {
            by_hand::run_stage(&bootstrap, &topics[stage], &topics[stage + 1], batching, stop)
        })?;
        for name in &topics {
            topic::delete(&bootstrap, name).await?;
        }
        Ok(figures)
    }

    async fn best_pipeline(&self, run: u64) -> Result<Figures> {
        let mut best = Figures::WORST;
        for running_max in RUNNING_BOUNDS {
            let figures = self.pipeline(&format!("run-{run}-{running_max}"), running_max).await?;
            println!("  maxRunning {running_max}: {figures:.1?}");
            best = best.best_of(figures);
        }
        Ok(best)
    }

    async fn pipeline(&self, name: &str, running_max: u32) -> Result<Figures> {
        let bootstrap = self.node.bootstrap();
        let source = format!("{name}-source");
        let output = format!("{name}-output");
        topic::create(&bootstrap, &source, PARTITIONS).await?;
        topic::create(&bootstrap, &output, PARTITIONS).await?;
        let file = workers::declaration(name, &source, &output, running_max);
        pipeline::apply(&self.node, &self.scratch, &file).await?;
        let figures = self.measure(&source, &output, &|stage, stop| {
            workers::run_worker(&bootstrap, name, STAGES[stage], stop)
        })?;
        self.node.ask(&format!("pipeline delete {name} --yes")).await?;
        topic::delete(&bootstrap, &source).await?;
        topic::delete(&bootstrap, &output).await?;
        Ok(figures)
    }

    /// Runs all loads through a chain. `run_stage` gets the index of a stage, and the flag that stops it.
    fn measure(
        &self,
        source: &str,
        output: &str,
        run_stage: &(dyn Fn(usize, &AtomicBool) -> Result<()> + Sync),
    ) -> Result<Figures> {
        let stop = &AtomicBool::new(false);
        let ends = ChainEnds::new(&self.node.bootstrap(), source, output)?;
        block_in_place(|| {
            thread::scope(|scope| {
                let start = |stage| scope.spawn(move || run_stage(stage, stop));
                let stages: Vec<_> = (0..STAGES.len()).map(start).collect();
                let figures = run_loads(ends, self.burst);
                stop.store(true, Ordering::Relaxed);
                for stage in stages {
                    stage.join().map_err(|_| anyhow!("a stage panicked"))??;
                }
                figures
            })
        })
    }
}

fn run_loads(mut ends: ChainEnds, burst: u64) -> Result<Figures> {
    ends.run(WARM_UP_RECORDS, Duration::ZERO)?;
    let mut median_ms = |pause: Duration| {
        let records = PACED_FOR.div_duration_f64(pause) as u64;
        ends.run(records, pause).map(|arrivals| arrivals.latencies.quantile_ms(0.5))
    };
    let low_rate_ms = median_ms(LOW_RATE_PAUSE)?;
    let moderate_rate_ms = median_ms(MODERATE_RATE_PAUSE)?;
    let records_per_second = ends.run(burst, Duration::ZERO)?.records_per_second;
    Ok(Figures { records_per_second, low_rate_ms, moderate_rate_ms })
}
