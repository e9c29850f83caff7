//! Any broker serves any instance and any queue.

use anyhow::{Result, ensure};
use ottla_tests::api_client::ApiClient;
use ottla_tests::cluster::Cluster;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, share, topic};
use serde_json::{Value, json};

use super::{acknowledge, create_instance, fetch, numbers, poll, produce_numbers, subscribe};

/// Three brokers with the numbers 0 to 59 in the topic `t`, and an instance of the first that has subscribed to it.
async fn start(scratch: &Scratch) -> Result<(Cluster, Vec<ApiClient>, String)> {
    let mut cluster = Cluster::new(scratch, 1, &["a", "b", "c"], None)?.with_http()?;
    cluster.start().await?;
    let brokers: Vec<_> = cluster.brokers.iter().map(|broker| broker.rest()).collect();
    topic::create(&cluster.brokers[0].bootstrap(), "t", 3).await?;
    produce_numbers(&brokers[2], "t", 0..60, 3).await?;
    let instance = create_instance(&brokers[0], "g", "worker", json!({})).await?;
    subscribe(&brokers[1], &instance, "t").await?;
    Ok((cluster, brokers, instance))
}

/// Creates the instance again at the second broker. It must read all that the client lacks.
async fn succeed(
    brokers: &[ApiClient],
    instance: &str,
    mut read: Vec<i64>,
    end: i64,
) -> Result<()> {
    create_instance(&brokers[1], "g", "worker", json!({})).await?;
    subscribe(&brokers[2], instance, "t").await?;
    while !(0..end).all(|number| read.contains(&number)) {
        read.extend(numbers(&poll(&brokers[2], instance, 1).await?));
    }
    // Only the records of the last poll were not committed.
    ensure!(read.len() as i64 <= end + 10, "{read:?}");
    Ok(())
}

#[tokio::test]
async fn an_instance_is_used_through_three_brokers_and_after_its_owners_kill() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("rest-cluster")?;
    let (mut cluster, brokers, instance) = start(&scratch).await?;
    brokers[2].post("/consumers/g", &json!({"name": "worker"})).await?.error(40902)?;
    let twin = json!({"name": "twin"});
    let create = async |broker: &ApiClient| {
        broker.post("/consumers/h", &twin).await.map(|reply| reply.status)
    };
    let mut statuses = <[u16; 3]>::from(tokio::try_join!(
        create(&brokers[0]),
        create(&brokers[1]),
        create(&brokers[2])
    )?);
    statuses.sort_unstable();
    ensure!(statuses == [200, 409, 409], "{statuses:?}");
    brokers[1].delete("/consumers/h/instances/twin").await?.json(204)?;
    brokers[2].delete("/consumers/h/instances/twin").await?.error(40403)?;

    let mut read = Vec::new();
    for broker in brokers.iter().cycle().take(6) {
        let page =
            numbers(&broker.get(&format!("{instance}/records?max_bytes=8")).await?.json(200)?);
        ensure!(
            !page.is_empty() && !page.iter().any(|number| read.contains(number)),
            "{page:?} after {read:?}"
        );
        read.extend(page);
    }

    share::configure(&cluster.brokers[0].bootstrap(), "q", &[]).await?;
    let accepted = fetch(&brokers[0], "q", "t", 5, 60_000).await?;
    let verdicts: Vec<(&Value, &str)> =
        accepted.as_array().into_iter().flatten().map(|record| (record, "accept")).collect();
    acknowledge(&brokers[1], "q", &verdicts).await?.json(200)?;
    ensure!(!numbers(&fetch(&brokers[0], "q", "t", 5, 60_000).await?).is_empty());

    cluster.brokers[0].kill().await?;
    brokers[1].get(&format!("{instance}/records")).await?.error(40403)?;
    succeed(&brokers, &instance, read, 60).await?;
    let mut delivered = numbers(&accepted);
    while delivered.len() < 60 {
        let records = numbers(&fetch(&brokers[2], "q", "t", 100, 50_000).await?);
        ensure!(!records.is_empty(), "the locks of the killed broker stay: {delivered:?}");
        delivered.extend(records);
    }
    delivered.sort_unstable();
    ensure!(delivered == (0..60).collect::<Vec<_>>(), "{delivered:?}");
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn frozen_brokers_skip_no_record() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("rest-frozen")?;
    let (mut cluster, brokers, instance) = start(&scratch).await?;
    let read = numbers(&poll(&brokers[1], &instance, 60).await?);

    // The owner answers a broker that passes nothing on.
    let mut waiting = brokers[1].connect().await?;
    waiting.send_head("GET", &format!("{instance}/records?timeout=60000"), Some(0)).await?;
    produce_numbers(&brokers[0], "unrelated", 0..1, 1).await?;
    cluster.brokers[1].process()?.signal("STOP").await?;
    produce_numbers(&brokers[0], "t", 60..61, 3).await?;
    ensure!(numbers(&poll(&brokers[0], &instance, 1).await?) == [60]);
    drop(waiting);
    cluster.brokers[1].process()?.signal("CONT").await?;
    cluster.brokers[1].until_ready(SOON).await?;

    // The owner wakes with a poll that its client has given up.
    brokers[2].get(&format!("{instance}/assignments")).await?.json(200)?;
    produce_numbers(&brokers[2], "t", 61..64, 3).await?;
    cluster.brokers[0].process()?.signal("STOP").await?;
    brokers[2].get(&format!("{instance}/records")).await?.error(40403)?;
    cluster.brokers[0].process()?.signal("CONT").await?;
    let wait = Wait::new("the end of the woken instance", SOON);
    while brokers[0].get(&format!("{instance}/assignments")).await?.status != 404 {
        wait.pause().await?;
    }
    succeed(&brokers, &instance, read.into_iter().chain([60]).collect(), 64).await?;
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn an_instance_outlasts_a_join_and_hands_over_at_a_stop() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("rest-join")?;
    let (mut cluster, brokers, instance) = start(&scratch).await?;
    cluster.brokers[2].stop().await?;
    ensure!(numbers(&poll(&brokers[1], &instance, 60).await?) == (0..60).collect::<Vec<_>>());
    // A broker without the API has no instances, and says so.
    cluster.brokers[2].remove_env("OTTLA__REST__LISTEN");
    cluster.brokers[2].start().await?;
    let successor = create_instance(&brokers[1], "g", "successor", json!({})).await?;
    produce_numbers(&brokers[0], "t", 60..63, 3).await?;
    ensure!(numbers(&poll(&brokers[1], &instance, 3).await?) == [60, 61, 62]);

    cluster.brokers[0].stop().await?;
    brokers[1].get(&format!("{instance}/records")).await?.error(40403)?;
    produce_numbers(&brokers[1], "t", 63..66, 3).await?;
    subscribe(&brokers[1], &successor, "t").await?;
    // The last poll was not confirmed.
    ensure!(numbers(&poll(&brokers[1], &successor, 6).await?) == (60..66).collect::<Vec<_>>());
    scratch.done();
    Ok(())
}

#[tokio::test]
#[ignore = "make test-long"]
async fn the_requests_in_a_frozen_owner_leave_its_successor_alone() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("rest-late")?;
    let (mut cluster, brokers, instance) = start(&scratch).await?;
    cluster.brokers[0].process()?.signal("STOP").await?;
    let mut waiting = Vec::new();
    for (method, path) in [("POST", "/offsets"), ("GET", "/records"), ("DELETE", "")] {
        let mut connection = brokers[0].connect().await?;
        connection.send_head(method, &format!("{instance}{path}"), Some(0)).await?;
        waiting.push(connection);
    }
    brokers[1].get(&format!("{instance}/records")).await?.error(40403)?;
    create_instance(&brokers[1], "g", "worker", json!({})).await?;
    subscribe(&brokers[1], &instance, "t").await?;
    cluster.brokers[0].process()?.signal("CONT").await?;
    for mut connection in waiting {
        ensure!(connection.reply().await?.json(503)?["error_code"] == 50003);
    }
    ensure!(numbers(&poll(&brokers[1], &instance, 60).await?) == (0..60).collect::<Vec<_>>());
    scratch.done();
    Ok(())
}
