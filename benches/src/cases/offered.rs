//! Throughput, latency and cost against the offered load, in [three zones](crate::three_zones).
//!
//! One [Java producer](crate::java_load) writes to six partitions, with its defaults and with the settings that
//! `docs/clients.md` recommends.

use anyhow::Result;
use ottla_tests::advice::PRODUCERS;

use crate::Bench;
use crate::java_load::{JavaFigures, JavaLoad};
use crate::side::Side;
use crate::targets::zones::{
    JAVA_CPU, JAVA_CROSSINGS, JAVA_DOLLARS, JAVA_FULL_SPEED, JAVA_IN_LOG, JAVA_LATENCY, JAVA_RATE,
    JAVA_READ_CROSSINGS, JAVA_STEADY_LATENCY, JAVA_TAILS,
};
use crate::three_zones::{MONTH_SECONDS, Rivals};

/// In MB/s. The last one saturates the machine.
pub const RATES: [f64; 6] = [0.1, 1.0, 5.0, 20.0, 50.0, 200.0];

/// The rate that has rows of its own.
const COMPARED: f64 = 20.0;

/// A rate that both servers sustain. It has the rows about cost, and a load with a consumer.
const STEADY: f64 = 5.0;

/// The name and the settings of each producer.
pub const TUNINGS: [(&str, &str); 2] = [("default", ""), ("tuned", PRODUCERS[0].settings)];

/// The name and the unit of each figure.
pub const FIGURES: [(&str, &str); 4] =
    [("Throughput", "MB/s"), ("Cost", "$ a month"), ("Latency, p50", "ms"), ("Latency, p99", "ms")];

/// The name of a point of a curve in the report.
pub fn point(tuning: &str, rate: f64, figure: &str) -> String {
    format!("{figure} at {rate} MB/s, {tuning}")
}

pub async fn run(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    let mut java = JavaLoad::start()?;
    // The producer's own warm-up.
    for side in bench.sides.clone() {
        for _ in 0..2 {
            java.offer(rivals.of(side)?, COMPARED, "").await?;
        }
    }
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("offered, run {run} of {}", bench.runs);
            // The baseline has rows, and no curves.
            let tunings = if side == Side::Baseline { &TUNINGS[..1] } else { &TUNINGS[..] };
            for &(tuning, settings) in tunings {
                for rate in RATES {
                    let figures = java.offer(rivals.of(side)?, rate, settings).await?;
                    add_point(bench, side, (tuning, rate), &figures);
                    if settings.is_empty() {
                        add_rows(bench, side, rate, &figures);
                    }
                }
            }
            let read = java.offer_to_consumer(rivals.of(side)?, STEADY).await?;
            bench.report.add(JAVA_READ_CROSSINGS, side, read.usage.crossings);
        }
    }
    Ok(())
}

fn add_point(bench: &mut Bench, side: Side, (tuning, rate): (&str, f64), figures: &JavaFigures) {
    let JavaFigures { megabytes_per_second, p50_ms, p99_ms, usage, .. } = figures;
    let dollars = usage.dollars * MONTH_SECONDS / usage.seconds;
    for ((name, unit), figure) in
        FIGURES.into_iter().zip([*megabytes_per_second, dollars, *p50_ms, *p99_ms])
    {
        bench.report.add_named(&point(tuning, rate, name), unit, side, figure);
    }
}

fn add_rows(bench: &mut Bench, side: Side, rate: f64, figures: &JavaFigures) {
    let JavaFigures { megabytes_per_second, p50_ms, p99_ms, percent_in_log, usage } = figures;
    if let Some((_, measure)) = JAVA_TAILS.iter().find(|(offered, _)| *offered == rate) {
        bench.report.add(*measure, side, *p99_ms);
    }
    if rate == COMPARED {
        bench.report.add(JAVA_RATE, side, *megabytes_per_second);
        bench.report.add(JAVA_CPU, side, megabytes_per_second * usage.seconds / usage.cpu_seconds);
        bench.report.add(JAVA_LATENCY, side, *p50_ms);
        bench.report.add(JAVA_CROSSINGS, side, usage.crossings);
        if side != Side::Kafka {
            bench.report.add(JAVA_IN_LOG, side, *percent_in_log);
        }
    } else if rate == STEADY {
        bench.report.add(JAVA_DOLLARS, side, usage.dollars * MONTH_SECONDS / usage.seconds);
        bench.report.add(JAVA_STEADY_LATENCY, side, *p50_ms);
    } else if RATES.last() == Some(&rate) {
        bench.report.add(JAVA_FULL_SPEED, side, *megabytes_per_second);
    }
}
