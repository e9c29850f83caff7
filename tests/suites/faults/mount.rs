//! F60: the mount of a directory of objects hangs. Requests that need no object are served, the
//! number of blocked threads is bounded, and a signal still ends the process.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::disk_faults::{DiskFault, DiskFaults};
use ottla_tests::member::{self, Member};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Route, Scratch, http, short_or, topic};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::seconds;

/// Topic that is read from the directory, because it is larger than the cache.
const OLD: &str = "old";
const OLD_BATCHES: usize = 40;
const OLD_BATCH_BYTES: usize = 256 << 10;
const CACHE: (&str, &str) = ("OTTLA__CACHE__BYTES", "2MiB");
/// Topic that is written while the mount hangs.
const NEW: &str = "new";
/// Topic that is read from the cache.
const RECENT: &str = "recent";
const GROUP: &str = "mount";
/// This many uploads, with their retries, would block all threads of the runtime.
const UPLOADS: (&str, &str) = ("OTTLA__PRODUCE__UPLOADS_MAX", "256");
/// Clients that write, and others that read old data. Each one hangs, times out and connects again.
const WRITERS: usize = 100;
const READERS: usize = 40;
/// Time-out of these clients.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Blocked threads, at most: the sum of the gates in `object-io`, which is 104, and a few
/// short-lived ones.
const HUNG_THREADS_MAX: f64 = 120.0;
/// Fewer would show nothing.
const HANGING_MIN: f64 = 20.0;

async fn write(client: &mut RawClient, topic: &str, value: String) -> Result<()> {
    let request = topic::produce_request(topic, 0, topic::batch(&[value], 1, None)?);
    let response = client.call(version::PRODUCE, &request).await?;
    ensure!(response.responses[0].partition_responses[0].error_code == 0, "{response:?}");
    Ok(())
}

/// Reads from the mount and writes to it with many clients until `ended` is set.
fn load_mount(bootstrap: &str, ended: &Arc<AtomicBool>) -> JoinSet<()> {
    let mut clients = JoinSet::new();
    for number in 0..WRITERS + READERS {
        let (bootstrap, ended) = (bootstrap.to_owned(), Arc::clone(ended));
        clients.spawn(async move {
            while !ended.load(Ordering::Relaxed) {
                let once = async {
                    let mut client = RawClient::connect(&bootstrap).await?;
                    if number < WRITERS {
                        // Every other batch is too large for the inline route, so uploads hang on both.
                        let repeats = if number.is_multiple_of(2) { 1 } else { 20_000 };
                        return write(&mut client, NEW, "new".repeat(repeats)).await;
                    }
                    let offset = (number * 7 % OLD_BATCHES) as i64;
                    client.call(version::FETCH, &topic::fetch_request(OLD, 0, offset)).await?;
                    Ok(())
                };
                // The client tries again after any outcome.
                let _ = timeout(RESPONSE_TIMEOUT, once).await;
            }
        });
    }
    clients
}

/// Checks the requests that must be served although the mount hangs.
async fn check_unaffected(
    server: &Ottla,
    member: &Member,
    client: &mut RawClient,
    at: i64,
) -> Result<()> {
    member.heartbeat(client).await.context("a heartbeat")?;
    member.commit(client, NEW, at).await.context("a commit of offsets")?;
    ensure!(client.brokers().await? == 1, "no broker in the metadata");
    let read = topic::read(&server.bootstrap(), RECENT, 0).await.context("a cached fetch")?;
    ensure!(read.records == [(0, 1, RECENT.to_owned())], "{read:?}");
    ensure!(http::get(server.admin_port(), "/livez").await?.0 == 200, "not alive");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn f60_a_mount_that_hangs_takes_nothing_else_along() -> Result<()> {
    ottla_tests::isolate!(Light);
    hang_mount(Route::Inline).await?;
    hang_mount(Route::Object).await
}

async fn hang_mount(route: Route) -> Result<()> {
    let scratch = Scratch::new("f60")?;
    let server = Ottla::new(&scratch, "ottla")?
        .on_route(route)
        .env(CACHE.0, CACHE.1)
        .env(UPLOADS.0, UPLOADS.1);
    let (disk, mut server) = DiskFaults::below_objects(&scratch, server).await?;
    server.start().await?;
    let bootstrap = server.bootstrap();
    for name in [OLD, NEW, RECENT] {
        topic::create(&bootstrap, name, 1).await?;
    }
    let mut client = RawClient::connect(&bootstrap).await?;
    for _ in 0..OLD_BATCHES {
        write(&mut client, OLD, "x".repeat(OLD_BATCH_BYTES)).await?;
    }
    write(&mut client, RECENT, RECENT.to_owned()).await?;
    member::coordinator(&mut client, GROUP).await?;
    let member = Member::join(&mut client, GROUP).await?;
    check_unaffected(&server, &member, &mut client, 0).await.context("before")?;

    let before = server.scrape().await?.sum("process_threads", &[]);
    disk.begin(DiskFault::Freeze)?;
    let ended = Arc::new(AtomicBool::new(false));
    let clients = load_mount(&bootstrap, &ended);
    let (begin, mut most) = (Instant::now(), before);
    let hangs = short_or(seconds(25), seconds(600));
    let mut at = 1;
    while begin.elapsed() < hangs || most - before < HANGING_MIN {
        let since = begin.elapsed();
        ensure!(since < hangs + SOON, "only {most} threads, {before} before: nothing hangs");
        let wait = Wait::new("the member's coordinator", SOON);
        while let Err(error) = check_unaffected(&server, &member, &mut client, at).await {
            // A broker abandons its expired inline batches by a new epoch, and then loads its groups again.
            ensure!(route == Route::Inline, "after {since:?}: {error:#}");
            server.until_logged(&["registering again"]).await.context(format!("{error:#}"))?;
            wait.pause().await.context(error)?;
        }
        most = most.max(server.scrape().await?.sum("process_threads", &[]));
        ensure!(most - before <= HUNG_THREADS_MAX, "{most} threads, {before} before");
        at += 1;
        delay(Duration::from_millis(500)).await;
    }
    println!("f60: the mount hung for {hangs:?}, {before} threads before and {most} at most");

    disk.mend()?;
    let back = Instant::now();
    while write(&mut client, NEW, "after".to_owned()).await.is_err() {
        ensure!(back.elapsed() < SOON, "no write after {SOON:?}");
        client = RawClient::connect(&bootstrap).await?;
    }
    println!("f60: written {:?} after it came back", back.elapsed());
    ended.store(true, Ordering::Relaxed);
    clients.join_all().await;
    server.stop().await?;
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f60_a_signal_ends_a_node_whose_mount_hangs() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("f60-signal")?;
    let (disk, mut server) =
        DiskFaults::below_objects(&scratch, Ottla::new(&scratch, "ottla")?).await?;
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, NEW, 1).await?;
    disk.begin(DiskFault::Freeze)?;
    let mut client = RawClient::connect(&bootstrap).await?.with_response_timeout(RESPONSE_TIMEOUT);
    // Too large for the inline route.
    let value = "x".repeat(OLD_BATCH_BYTES);
    ensure!(write(&mut client, NEW, value).await.is_err(), "it was written");
    server.terminate(SOON).await.context("while it serves")?;

    // The node waits for the mount and has not begun to serve.
    server.spawn()?;
    let opened = |server: &Ottla| server.output().matches("read the control plane's files").count();
    let wait = Wait::new("the second start", SOON);
    while opened(&server) < 2 {
        server.process()?.check_running()?;
        wait.pause().await?;
    }
    server.terminate(SOON).await.context("during a start")?;
    disk.mend()?;
    server.start().await.context("on a mount that is well again")?;
    server.stop().await?;
    scratch.done();
    Ok(())
}
