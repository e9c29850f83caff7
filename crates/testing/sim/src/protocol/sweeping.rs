//! The sweep: the real passes, polled one request at a time.

use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use futures_util::task::noop_waker;
use ottla_env::{Clock, Random};
use ottla_storage::sweep::{SweepOptions, SweepParts, Sweeper};
use ottla_telemetry::Metrics;

use crate::protocol::bucket::{Bucket, SweepStore};
use crate::protocol::checker::Violation;
use crate::protocol::control_plane::{CLUSTER, SimControlPlane, SweepControlPlane};
use crate::protocol::world::{CONDEMNED_DELAY_MS, ORPHAN_AGE, World};

/// A pass has fewer requests than this: 256 listings, and a few per object.
const POLLS_MAX: usize = 10_000;

/// The sweep, with the pass that is running.
pub(crate) struct SimSweep {
    sweeper: Arc<Sweeper>,
    pass: Option<BoxFuture<'static, ()>>,
}

impl SimSweep {
    pub(crate) fn new(
        bucket: &Arc<Mutex<Bucket>>,
        control_plane: &Arc<Mutex<SimControlPlane>>,
        random: &Random,
        clock: &Clock,
        metrics: Arc<Metrics>,
    ) -> Self {
        let (bucket, plane) = (Arc::clone(bucket), Arc::clone(control_plane));
        let parts = SweepParts {
            cluster: CLUSTER,
            store: Arc::new(SweepStore { bucket, random: random.clone() }),
            control: Arc::new(SweepControlPlane { plane, random: random.clone() }),
            clock: clock.clone(),
            metrics,
        };
        let options = SweepOptions { orphan_age: ORPHAN_AGE, ..SweepOptions::default() };
        Self { sweeper: Arc::new(Sweeper::new(parts, options)), pass: None }
    }
}

impl World {
    /// Begins a pass, unless one is running. The next pass makes up for its errors.
    pub(crate) fn start_sweep(&mut self) {
        if self.sweep.pass.is_some() {
            return;
        }
        let sweeper = Arc::clone(&self.sweep.sweeper);
        let condemned = self.random.chance(0.5);
        self.visit(if condemned { "sweep of condemned" } else { "sweep of orphans" });
        self.sweep.pass = Some(if condemned {
            async move {
                let _ = sweeper.sweep_condemned(None).await;
            }
            .boxed()
        } else {
            async move {
                let _ = sweeper.sweep_orphans().await;
            }
            .boxed()
        });
    }

    /// The pass continues to its next request, or crashes.
    pub(crate) fn poll_sweep(&mut self) {
        let crashes = self.random.chance(self.faults.sweep_crash);
        let Some(pass) = &mut self.sweep.pass else { return };
        if crashes {
            self.sweep.pass = None;
            self.visit("sweep crashed");
            return;
        }
        let waker = noop_waker();
        if let Poll::Ready(()) = pass.as_mut().poll(&mut Context::from_waker(&waker)) {
            self.sweep.pass = None;
            self.visit("sweep done");
        }
    }

    /// When everything is at rest: two passes of each kind, after all delays.
    pub(crate) fn sweep_to_the_end(&mut self) -> Result<(), Violation> {
        self.references.clear();
        for _ in 0..2 {
            self.advance(CONDEMNED_DELAY_MS + ORPHAN_AGE.as_millis() as i64);
            self.sweep.pass = None;
            let sweeper = Arc::clone(&self.sweep.sweeper);
            let mut both = async move {
                let condemned = sweeper.sweep_condemned(None).await;
                let orphans = sweeper.sweep_orphans().await;
                condemned.map(|_| ()).and(orphans.map(|_| ())).map_err(|error| error.to_string())
            }
            .boxed();
            let waker = noop_waker();
            let mut polls = 0;
            let done = loop {
                if let Poll::Ready(done) = both.as_mut().poll(&mut Context::from_waker(&waker)) {
                    break done;
                }
                polls += 1;
                if polls > POLLS_MAX {
                    break Err("a pass of the sweep does not end".to_owned());
                }
                self.check()?;
            };
            done?;
        }
        Ok(())
    }
}
