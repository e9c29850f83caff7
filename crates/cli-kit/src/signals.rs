//! SIGTERM and SIGINT: the first starts a drain, the second ends the process at once.

use std::process;

use ottla_telemetry::logs;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Both signals, from the moment of [`Signals::watch`].
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    /// Replaces the default action of both signals, which ends the process.
    pub fn watch() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    /// Waits for one of them and names it.
    pub async fn next(&mut self) -> &'static str {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }

    /// Waits for one of them and ends the process with code 1. Acknowledged records are safe.
    pub async fn exit_on_next(mut self) {
        let name = self.next().await;
        tracing::warn!("{name} again: exiting immediately");
        logs::flush();
        process::exit(1);
    }
}
