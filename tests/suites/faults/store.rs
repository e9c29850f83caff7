//! F06 to F12 but F09: an object store that fails, lies, or is slow.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_object_io::faults::{FaultRates, Latency};
use ottla_tests::clients::Clients;
use ottla_tests::fault_proxy::{FaultProxy, ProxyFaults};
use ottla_tests::ottla::Ottla;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch};

use super::node::{FaultyNode, objects_only};
use super::round::Round;
use super::{FAULTY, log, seconds};

/// A cache so small that reads come from the store.
const COLD: (&str, &str) = ("OTTLA__CACHE__BYTES", "1MiB");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f06_uploads_whose_answer_is_lost_are_made_again_and_swept() -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::of_uploads("f06").await?;
    round.node.store().set_rates(FaultRates {
        write_failed_after: 0.3,
        answer_lost: 0.02,
        ..FaultRates::default()
    });
    round.node.until_counted("ottla_upload_extra_attempts_total", "retry", 10).await?;
    let ended = round.finish().await?;
    ended.node.until_counted("ottla_sweep_objects_total", "orphan", 1).await?;
    ended.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f07_uploads_that_were_cut_short_are_not_committed() -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::of_uploads("f07").await?;
    round.node.store().set_rates(FaultRates {
        write_truncated: 0.2,
        write_empty: 0.2,
        ..FaultRates::default()
    });
    round.node.until_counted("ottla_objectstore_requests_total", "corrupt", 10).await?;
    round.finish().await?.close().await
}

/// The exact figures are those of the writer's own test under paused time
/// (`an_overloaded_store_gets_few_surplus_requests`).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f08_a_store_that_says_slow_down_is_not_driven_further() -> Result<()> {
    ottla_tests::isolate!(Light);
    const SERVED: u32 = 20;
    const STORED: usize = 120;
    let round = Round::of_uploads("f08").await?;
    let latency = Latency { usual: Duration::from_millis(20), ..Latency::default() };
    round.node.store().set_rates(FaultRates { latency, ..FaultRates::default() });
    round.node.store().set_write_capacity(Some(SERVED));
    let uploads = || round.node.store().puts().iter().filter(|key| key.contains("/wal/")).count();
    let uploads_before = uploads();
    let objects_before = round.node.objects()?;
    let wait = Wait::new("objects in the overloaded store", 2 * SOON);
    while round.node.objects()? < objects_before + STORED {
        wait.pause().await?;
    }
    let asked = (uploads() - uploads_before) as f64;
    let stored = (round.node.objects()? - objects_before) as f64;
    ensure!(asked <= 2.5 * stored, "{asked} requests for {stored} objects");
    round.finish().await?.close().await
}

/// The writer's test `a_slow_attempt_gets_a_hedge_under_its_own_key` bounds the delay.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f10_slow_uploads_are_hedged() -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::start_with("f10", true, &[COLD, objects_only("uploads are hedged")]).await?;
    let latency = Latency { usual: Duration::from_millis(40), slow: seconds(10), slow_share: 0.1 };
    round.node.store().set_rates(FaultRates { latency, ..FaultRates::default() });
    round.node.until_counted("ottla_upload_extra_attempts_total", "hedge", 1).await?;
    round.clients.until_caught_up().await?;
    round.finish().await?.close().await
}

async fn f11_refused_credentials_are_waited_out(route: Route) -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::on_route("f11", route).await?;
    round.node.store().set_rates(FaultRates { denied: 1.0, ..FaultRates::default() });
    delay(FAULTY).await;
    // A move uploads the inline records.
    let cause = if route == Route::Inline { "merged" } else { "wal" };
    let denied_uploads = format!(r#"cause="{cause}",outcome="denied""#);
    round.node.until_counted("ottla_objectstore_requests_total", &denied_uploads, 1).await?;
    ensure!(round.node.is_whole().await, "a part of the node has ended");
    round.finish().await?.close().await
}
ottla_tests::on_both_routes!(
    f11_refused_credentials_are_waited_out,
    flavor = "multi_thread",
    worker_threads = 2
);

/// Runs the binary, because of its log: the line for the operator names the credentials and the
/// object.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f11_refused_credentials_are_logged() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("f11-s3")?;
    let gateway = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(gateway.address(), 11).await?;
    let mut server = Ottla::new(&scratch, "ottla")?.on_s3_at(&proxy.endpoint());
    server.start().await?;
    let clients = Clients::start(&server.bootstrap()).await?;
    proxy.set(ProxyFaults { denied: 1.0, ..ProxyFaults::default() });
    let parts = [
        "WARN",
        "upload attempt failed",
        "denies access to",
        "wal/",
        "check the credentials",
        "AccessDenied",
    ];
    server.until_logged(&parts).await?;
    server.process()?.check_running()?;
    proxy.set(ProxyFaults::default());
    clients.finish(&scratch).await?;
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// Each kind of damage alone until it is noticed, and all at once; every time with an empty cache.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f12_damaged_reads_are_found_and_never_served() -> Result<()> {
    ottla_tests::isolate!(Light);
    /// A flipped bit is noticed only when it is in what is then served, a tenth of an object.
    const TRIES_MAX: usize = 30;
    let mut round =
        Round::start_with("f12", true, &[COLD, objects_only("reads must reach the store")]).await?;
    let none = FaultRates::default();
    let mixed = FaultRates {
        refused: 0.05,
        read_short: 0.1,
        read_corrupt: 0.1,
        read_missing: 0.1,
        answer_lost: 0.01,
        ..none
    };
    for (damage, rates) in [
        (Damage::Short, FaultRates { read_short: 0.3, ..none }),
        (Damage::Changed, FaultRates { read_corrupt: 0.8, ..none }),
        (Damage::Missing, FaultRates { read_missing: 0.1, ..none }),
        (Damage::Any, mixed),
    ] {
        let mut noticed = 0.0;
        for _ in 0..TRIES_MAX {
            round.clients.until_caught_up().await?;
            // A start is refused when the store hides the bucket's marker.
            round.node.kill().await?;
            round.node.start_again().await?;
            let before = damage.noticed(&round.node)?;
            round.node.store().set_rates(rates);
            // Compares each value with the one that was read of the same offset before.
            round.clients.read_again().await?;
            round.node.store().set_rates(none);
            noticed = damage.noticed(&round.node)? - before;
            if noticed > 0.0 {
                break;
            }
        }
        println!("f12: {damage:?}: noticed {noticed} times");
        ensure!(noticed > 0.0, "{damage:?}: no damage was noticed");
    }
    // And everything with what was written.
    round.finish().await?.close().await
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    Short,
    Changed,
    Missing,
    Any,
}

impl Damage {
    /// How often the node has reported this damage. Its counters start again with the node, the log
    /// does not.
    fn noticed(self, node: &FaultyNode) -> Result<f64> {
        let requests = |labels| node.metric("ottla_objectstore_requests_total", labels);
        let warning = ["damaged bytes in an object", " partition=", " object=", " position="];
        let changed = log::lines_with(&warning)? as f64;
        match self {
            Self::Short => requests(r#"outcome="retry""#),
            Self::Changed => Ok(changed),
            Self::Missing => requests(r#"outcome="not_found""#),
            Self::Any => {
                Ok(changed + requests(r#"outcome="retry""#)? + requests(r#"outcome="not_found""#)?)
            }
        }
    }
}
