//! The library in a C program, and Spring's embedded Kafka in a JVM: `benches/embedded`. Each prints a line of figures.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use ottla_tests::{Scratch, process, root, tool};
use tokio::process::Command;

use crate::Bench;
use crate::side::Side;
use crate::targets::embedded::{ADDED_MEMORY, FIRST_RECORD, PRODUCE, READ};

const TIME_MAX: Duration = Duration::from_secs(300);

pub async fn run(bench: &mut Bench) -> Result<()> {
    let scratch = Scratch::new("bench-embedded")?;
    let host = compile_host(scratch.path()).await?;
    for run in 1..=bench.runs {
        println!("embedded, run {run} of {}", bench.runs);
        for side in bench.sides.clone() {
            let command = match side {
                Side::Kafka => spring()?,
                Side::Ottla => Command::new(&host),
                Side::Baseline => continue,
            };
            let [milliseconds, mebibytes] = figures(command).await?;
            bench.report.add(FIRST_RECORD, side, milliseconds);
            bench.report.add(ADDED_MEMORY, side, mebibytes);
        }
        let mut speeds = Vec::new();
        for way in ["process", "port"] {
            let mut command = Command::new(&host);
            command.arg(way);
            speeds.push(figures(command).await?);
        }
        for (at, measures) in [PRODUCE, READ].into_iter().enumerate() {
            let found = [speeds[0][at], speeds[1][at], speeds[0][at] / speeds[1][at]];
            for (measure, figure) in measures.into_iter().zip(found) {
                bench.report.add(measure, Side::Ottla, figure);
            }
        }
    }
    scratch.done();
    Ok(())
}

/// Links the host against the library beside the binary under test.
async fn compile_host(folder: &Path) -> Result<PathBuf> {
    let library = ottla_tests::ottla::binary()?.with_file_name("libottla_c.so");
    let host = folder.join("host");
    let mut compile = Command::new("cc");
    compile.current_dir(root()).args(["-O2", "-Icrates/c/include", "benches/embedded/host.c"]);
    compile.arg(library).arg("-o").arg(&host);
    process::run(compile, TIME_MAX).await?;
    Ok(host)
}

fn spring() -> Result<Command> {
    let folder = tool("spring")?;
    let mut command = Command::new("java");
    command.arg("-cp").arg(format!("{0}/classes:{0}/jars/*", folder.display())).arg("SpringHost");
    Ok(command)
}

async fn figures(command: Command) -> Result<[f64; 2]> {
    let output = process::run(command, TIME_MAX).await?;
    let line = output.lines().last().unwrap_or_default();
    let (first, second) = line.split_once(' ').with_context(|| format!("no figures: {output}"))?;
    Ok([first.parse()?, second.parse()?])
}
