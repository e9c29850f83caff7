//! The schedule of probes, and their latest result.
//!
//! The first write starts the first probe, so a process that only reads sends none. Later writes repeat it in the
//! background: at intervals, and when a response contradicts the result. Without a result, uploads are read back.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::checksum::UploadChecksum;
use super::probe::{ProbeFindings, UploadVerification, probe};
use super::requests::BucketRequests;
use crate::limits::{
    FIRST_PROBE_WAIT_MAX, UPLOAD_PROBE_EVERY, UPLOAD_PROBE_PAUSE_MIN, UPLOAD_PROBES_UNANSWERED_MAX,
};
use crate::{StoreError, keys};

/// See the module. Dropping it cancels a running probe.
pub(super) struct UploadVerifier {
    requests: Arc<BucketRequests>,
    checksums: &'static [UploadChecksum],
    state: watch::Sender<ProbeState>,
    /// At most one.
    running: Mutex<JoinSet<()>>,
}

#[derive(Default)]
struct ProbeState {
    /// The result of the last probe that had one, or else the last error.
    found: Option<Result<UploadVerification, StoreError>>,
    first_began: Option<Instant>,
    last_ended: Option<Instant>,
    is_running: bool,
    /// The last probe failed in whole or in part, or a response has contradicted it.
    is_doubted: bool,
    /// The probes in a row that had no answer about a checksum.
    unanswered_probes: u32,
}

impl ProbeState {
    fn is_due(&self) -> bool {
        let interval = if self.is_doubted { UPLOAD_PROBE_PAUSE_MIN } else { UPLOAD_PROBE_EVERY };
        !self.is_running && self.last_ended.is_none_or(|ended| ended.elapsed() >= interval)
    }

    fn verification(&self) -> Option<UploadVerification> {
        self.found.as_ref()?.as_ref().ok().copied()
    }

    /// The verification after a probe. A checksum without an answer stays in use while the errors may pass.
    fn weigh(
        &mut self,
        ProbeFindings { verification, unanswered }: ProbeFindings,
    ) -> UploadVerification {
        self.unanswered_probes =
            if unanswered.is_empty() { 0 } else { self.unanswered_probes.saturating_add(1) };
        self.is_doubted = (1..=UPLOAD_PROBES_UNANSWERED_MAX).contains(&self.unanswered_probes);
        let stays = |earlier: &UploadVerification| {
            self.is_doubted && earlier.checksum.is_some_and(|used| unanswered.contains(&used))
        };
        self.verification().filter(stays).unwrap_or(verification)
    }

    fn end(&mut self, found: Result<ProbeFindings, StoreError>) {
        (self.is_running, self.is_doubted) = (false, found.is_err());
        let found = found.map(|findings| self.weigh(findings));
        self.last_ended = Some(Instant::now());
        match &found {
            Ok(found) if self.verification() != Some(*found) => log(found),
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "probe the checksums of the object store"),
        }
        if found.is_ok() || self.verification().is_none() {
            self.found = Some(found);
        }
    }
}

fn log(found: &UploadVerification) {
    if found.reads_back() {
        tracing::warn!(method = found.method(), "{found}");
    } else {
        tracing::info!(method = found.method(), "{found}");
    }
    if found.ignores_encryption {
        tracing::warn!("{}", crate::Encryption::IGNORED);
    }
}

impl UploadVerifier {
    pub(super) fn new(requests: Arc<BucketRequests>, checksums: &'static [UploadChecksum]) -> Self {
        Self { requests, checksums, state: watch::Sender::default(), running: Mutex::default() }
    }

    /// The means for the next upload. Only the first uploads wait for a probe, and briefly.
    pub(super) async fn for_upload(&self) -> UploadVerification {
        let deadline = self.start_if_due() + FIRST_PROBE_WAIT_MAX;
        if self.state.borrow().found.is_none() {
            let mut state = self.state.subscribe();
            drop(timeout_at(deadline, state.wait_for(|state| state.found.is_some())).await);
        }
        self.state.borrow().verification().unwrap_or_default()
    }

    /// The result once no probe runs, or after `patience`.
    pub(super) async fn settled(
        &self,
        patience: Duration,
    ) -> Result<UploadVerification, StoreError> {
        self.start_if_due();
        self.until_idle(patience).await;
        let found = self.state.borrow().found.clone();
        found.unwrap_or_else(|| Err(StoreError::no_response(keys::CHECK_FOLDER, patience)))
    }

    pub(super) async fn until_idle(&self, patience: Duration) {
        let mut state = self.state.subscribe();
        drop(timeout(patience, state.wait_for(|state| !state.is_running)).await);
    }

    /// Notes that the store has refused an upload with its checksum, or that a response lacks it.
    pub(super) fn doubt(&self) {
        self.state.send_modify(|state| state.is_doubted = true);
    }

    /// Returns the start of the first probe.
    fn start_if_due(&self) -> Instant {
        let mut running = self.running.lock();
        if let Some(Err(error)) = running.try_join_next() {
            match error.try_into_panic() {
                Ok(panic) => std::panic::resume_unwind(panic),
                // The task has ended with its runtime.
                Err(_) => self.state.send_modify(|state| state.is_running = false),
            }
        }
        if self.state.borrow().is_due() {
            self.state.send_modify(|state| {
                state.is_running = true;
                state.first_began.get_or_insert_with(Instant::now);
            });
            let (requests, checksums) = (Arc::clone(&self.requests), self.checksums);
            let state = self.state.clone();
            running.spawn(async move {
                let found = probe(&requests, checksums).await;
                state.send_modify(|state| state.end(found));
            });
        }
        self.state.borrow().first_began.unwrap_or_else(Instant::now)
    }
}
