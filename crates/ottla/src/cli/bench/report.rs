//! The results of a benchmark.

use std::time::Duration;

use hdrhistogram::Histogram;
use ottla_cli_kit::output::{OutputFormat, human_bytes, print_json, print_rows};
use ottla_client::failure::Failure;
use serde::Serialize;
use tokio::time::Instant;

/// The records of one phase so far.
pub struct BenchTally {
    began: Instant,
    records: u64,
    bytes: u64,
    microseconds: Histogram<u64>,
}

/// One phase. Bytes are those of values.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BenchResult {
    phase: &'static str,
    records: u64,
    seconds: f64,
    records_per_second: f64,
    bytes_per_second: f64,
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    max_ms: Option<f64>,
}

impl BenchTally {
    pub fn start() -> Self {
        let microseconds = Histogram::new_with_max(u64::MAX / 2, 3).expect("the bounds are valid");
        Self { began: Instant::now(), records: 0, bytes: 0, microseconds }
    }

    pub fn records(&self) -> u64 {
        self.records
    }

    pub fn add(&mut self, bytes: usize, latency: Option<Duration>) {
        self.records += 1;
        self.bytes += bytes as u64;
        if let Some(latency) = latency {
            self.microseconds.saturating_record(latency.as_micros() as u64);
        }
    }

    pub fn result(&self, phase: &'static str) -> BenchResult {
        let (all, seconds) = (&self.microseconds, self.began.elapsed().as_secs_f64());
        let [p50_ms, p99_ms, max_ms] = [0.5, 0.99, 1.0]
            .map(|share| (!all.is_empty()).then(|| all.value_at_quantile(share) as f64 / 1e3));
        let [records_per_second, bytes_per_second] =
            [self.records, self.bytes].map(|count| count as f64 / seconds);
        BenchResult {
            phase,
            records: self.records,
            seconds,
            records_per_second,
            bytes_per_second,
            p50_ms,
            p99_ms,
            max_ms,
        }
    }
}

pub fn print_results(results: &[BenchResult], output: OutputFormat) -> Result<(), Failure> {
    if output == OutputFormat::Json {
        return print_json("Benchmark", results);
    }
    let row = |one: &BenchResult| {
        let [p50, p99, max] = [one.p50_ms, one.p99_ms, one.max_ms]
            .map(|ms| ms.map_or("-".to_owned(), |ms| format!("{ms:.1}")));
        let (records, bytes) =
            (format!("{:.0}", one.records_per_second), human_bytes(one.bytes_per_second as u64));
        [one.phase.to_owned(), one.records.to_string(), records, bytes, p50, p99, max]
    };
    print_rows(
        ["PHASE", ">RECORDS", ">RECORDS/S", ">BYTES/S", ">P50-MS", ">P99-MS", ">MAX-MS"],
        results.iter().map(row),
    )
}
