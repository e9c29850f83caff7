//! The share consumers of Java, confluent-kafka and franz-go.

use ottla_tests::wait::{SOON, Wait};

use super::*;
use crate::cluster::ClusterStore;
use crate::cluster::balanced::balanced_cluster;

const LIBRARIES: [(Client, &str); 3] =
    [(Client::Java, "a"), (Client::Confluent, "b"), (Client::FranzGo, "c")];
const VALUES: [&str; 5] = ["accept", "retry", "reject", "release", "accept"];
/// The deliveries of each of these values.
const DELIVERIES: [usize; 5] = [1, 2, 1, 5, 1];

#[tokio::test]
async fn each_library_gives_every_verdict_in_the_zone_of_its_rack() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "python", "go");
    let scratch = Scratch::new("share-verdicts")?;
    let cluster = start_cluster(&scratch).await?;
    let bootstrap = &cluster.bootstrap();
    topic::create(bootstrap, TOPIC, 3).await?;
    write(bootstrap, 0..3, &VALUES).await?;
    let mut consumers = Vec::new();
    for (at, (library, zone)) in LIBRARIES.into_iter().enumerate() {
        let (name, far) = (library.name(), cluster.brokers[(at + 1) % 3].bootstrap());
        prepare(bootstrap, name).await?;
        consumers.push(library.share(
            &far,
            TOPIC,
            name,
            zone,
            &scratch.path().join(format!("{name}.log")),
        )?);
    }
    for ((library, _), consumer) in LIBRARIES.into_iter().zip(&mut consumers) {
        let name = library.name();
        until(name, async || consumer.check_running().and(has_no_lag(bootstrap, name, 0..3).await))
            .await?;
        let seen = deliveries([&*consumer]);
        let is_exact = seen
            .iter()
            .all(|((_, offset), counts)| counts.iter().copied().eq(1..=DELIVERIES[*offset]));
        ensure!(is_exact && seen.len() == 15, "{name}: {seen:?}");
        assert_eq!(dead_values(bootstrap, name).await?, [["reject"; 3], ["release"; 3]].concat());
    }
    let mut served = Vec::new();
    for broker in &cluster.brokers {
        served.push(broker.scrape().await?.sum("ottla_share_acquired_records_total", &[]) as usize);
    }
    ensure!(
        served == [3 * DELIVERIES.iter().sum::<usize>(); 3],
        "the zones have served {served:?}"
    );

    // Java's consumer leaves its zone with its broker, and returns.
    cluster.ask("node drain 11").await?;
    write(&cluster.brokers[1].bootstrap(), 0..3, &["accept"]).await?;
    until("records from other zones", async || Ok(deliveries([&consumers[0]]).len() == 18)).await?;
    cluster.ask("node undrain 11").await?;
    let acquired = async || {
        anyhow::Ok(
            cluster.brokers[0].scrape().await?.sum("ottla_share_acquired_records_total", &[]),
        )
    };
    let before = acquired().await?;
    let wait = Wait::new("the consumer's return", SOON);
    while acquired().await? == before {
        write(bootstrap, 0..3, &["accept"]).await?;
        wait.pause().await?;
    }
    scratch.done();
    Ok(())
}

#[tokio::test]
async fn three_zones_share_one_partition_while_brokers_and_the_leader_die() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "python", "go");
    let scratch = Scratch::new("share-faults")?;
    let mut cluster = start_cluster(&scratch).await?;
    let bootstrap = &cluster.bootstrap();
    topic::create(bootstrap, TOPIC, 1).await?;
    prepare(bootstrap, "workers").await?;
    let start = |(library, zone): (Client, &str)| {
        library.share(
            bootstrap,
            TOPIC,
            "workers",
            zone,
            &scratch.path().join(format!("{zone}.log")),
        )
    };
    let mut consumers = LIBRARIES.into_iter().map(start).collect::<Result<Vec<_>>>()?;
    for fault in Fault::ALL.map(Some).into_iter().chain([None]) {
        let before: Vec<_> = consumers.iter().map(|one| deliveries([one]).len()).collect();
        until("work for every consumer", async || {
            consumers.iter_mut().try_for_each(Process::check_running)?;
            write(bootstrap, 0..1, &VALUES).await?;
            Ok(consumers
                .iter()
                .zip(&before)
                .all(|(one, before)| deliveries([one]).len() > before + 10))
        })
        .await?;
        if let Some(fault) = fault {
            fault.inject(&mut cluster).await?;
        }
    }
    until("end of the queue", async || has_no_lag(bootstrap, "workers", 0..1).await).await?;
    let (seen, end) =
        (deliveries(&consumers), topic::read(bootstrap, TOPIC, 0).await?.end as usize);
    ensure!(
        seen.len() == end && seen.values().all(|counts| counts.is_sorted_by(|a, b| a < b)),
        "{seen:?}"
    );
    let each = end / VALUES.len();
    assert_eq!(
        dead_values(bootstrap, "workers").await?,
        [vec!["reject"; each], vec!["release"; each]].concat()
    );
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_library_works_behind_a_load_balancer() -> Result<()> {
    ottla_tests::isolate!(Heavy, "java", "python", "go");
    let scratch = Scratch::new("share-balanced")?;
    let (store, mut balancers) =
        (ClusterStore::start(&scratch).await?, tokio::task::JoinSet::new());
    let (mut cluster, [bootstrap, _]) = balanced_cluster(&scratch, &store, &mut balancers).await?;
    cluster.start().await?;
    topic::create(&bootstrap, TOPIC, 3).await?;
    write(&bootstrap, 0..3, &VALUES).await?;
    for (library, _) in LIBRARIES {
        let name = library.name();
        prepare(&bootstrap, name).await?;
        let consumer = library.share(
            &bootstrap,
            TOPIC,
            name,
            "a",
            &scratch.path().join(format!("{name}.log")),
        )?;
        until(name, async || has_no_lag(&bootstrap, name, 0..3).await).await?;
        assert_eq!(
            deliveries([&consumer]).values().map(Vec::len).collect::<Vec<_>>(),
            DELIVERIES.repeat(3),
            "{name}"
        );
    }
    scratch.done();
    Ok(())
}
