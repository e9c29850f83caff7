//! Warm-up tasks, standby tasks and static members: each spares an instance the restore of a store.

use anyhow::{Result, ensure};
use ottla_tests::Scratch;
use ottla_tests::ottla::Ottla;

use super::application::{GROUP, Instances, WordCount, are_balanced, restored, stop};
use super::{SHORT_HEARTBEATS, SHORT_SESSIONS, start_node};

const BOTH: [&str; 2] = ["first", "second"];
/// Some 2,000 records in each partition of the changelog.
const WORDS: usize = 8_000;
const LAG: usize = 500;

#[tokio::test]
async fn a_new_instance_warms_up_before_it_takes_a_store() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("streams-groups-warmup")?;
    let node = Ottla::start_new(&scratch).await?;
    let mut count = WordCount::new(&scratch, &node.bootstrap()).await?;
    count.configure(&format!("streams.acceptable.recovery.lag={LAG}")).await?;
    let _first = count.start("first", &[])?;
    count.count_more(WORDS).await?;

    let second = count.start("second", &[])?;
    let warms_up = |instances: &Instances| {
        instances.get("second").is_some_and(|tasks| tasks.warmup.len() == 2)
    };
    let during = count.until_members(warms_up).await?;
    ensure!(during["first"].active.is_superset(&during["second"].warmup), "{during:?}");
    let after = count.until_members(|instances| are_balanced(instances, &BOTH)).await?;
    ensure!(after["second"].active.is_superset(&during["second"].warmup), "{after:?}");
    count.count_more(1_000).await?;
    let restored = restored(&second);
    ensure!(restored.len() == 2 && restored.iter().all(|records| *records <= LAG), "{restored:?}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn an_application_without_records_comes_to_balance() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("streams-groups-idle")?;
    let node = start_node(&scratch).await?;
    let mut count = WordCount::new(&scratch, &node.bootstrap()).await?;
    // Clients do not know the end of an empty changelog, so these tasks move by the ends that the broker reads.
    count.configure(&format!("{SHORT_HEARTBEATS},streams.task.offset.interval.ms=15000")).await?;
    let _first = count.start("first", &["num.stream.threads=2"])?;
    count.watch_members(0, |instances| are_balanced(instances, &["first"])).await?;
    let _second = count.start("second", &["num.stream.threads=2"])?;
    count.watch_members(0, |instances| are_balanced(instances, &BOTH)).await?;
    count.count_more(1_000).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn standby_tasks_take_over_from_a_killed_instance() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("streams-groups-standby")?;
    let node = start_node(&scratch).await?;
    let mut count = WordCount::new(&scratch, &node.bootstrap()).await?;
    let configs = format!("{SHORT_HEARTBEATS},{SHORT_SESSIONS},streams.num.standby.replicas=1");
    count.configure(&configs).await?;
    let mut first = count.start("first", &[])?;
    let second = count.start("second", &[])?;
    let have_standbys = |instances: &Instances| {
        are_balanced(instances, &BOTH) && instances.values().all(|tasks| tasks.standby.len() == 2)
    };
    let before = count.until_members(have_standbys).await?;
    ensure!(before["first"].active.is_superset(&before["second"].standby), "{before:?}");
    count.count_more(WORDS).await?;

    let earlier = restored(&second).len();
    first.kill().await?;
    count.until_members(|instances| are_balanced(instances, &["second"])).await?;
    count.count_more(1_000).await?;
    let restored = restored(&second).split_off(earlier);
    ensure!(restored.len() == 2 && restored.iter().all(|records| *records <= LAG), "{restored:?}");
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn a_static_member_keeps_its_tasks_through_a_restart() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "kafka");
    let scratch = Scratch::new("streams-groups-static")?;
    let node = start_node(&scratch).await?;
    let mut count = WordCount::new(&scratch, &node.bootstrap()).await?;
    count.configure(SHORT_HEARTBEATS).await?;
    let first = count.start("first", &["group.instance.id=first"])?;
    let second = count.start("second", &["group.instance.id=second"])?;
    let before = count.until_members(|instances| are_balanced(instances, &BOTH)).await?;
    count.count_more(1_000).await?;
    let restores = restored(&first).len();
    // It has the epoch of the group.
    let state = format!("--describe --state --verbose --group {GROUP}");
    let stable = count.tools.output("streams-groups", &state).await?;

    stop(second).await?;
    ensure!(count.members().await? == before, "the tasks of a static member wait for it");
    let _second = count.start("second", &["group.instance.id=second"])?;
    count.count_more(1_000).await?;
    ensure!(count.members().await? == before, "a static member gets its tasks back");
    ensure!(restored(&first).len() == restores, "the other instance took a store");
    let after = count.tools.output("streams-groups", &state).await?;
    ensure!(after == stable, "{stable} became {after}");
    scratch.done();
    Ok(())
}
