//! Twelve faults in a loaded cluster. `doctor` names each first, its alert fires, and its runbook cures it.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::Clock;
use ottla_model::TimestampMs;
use ottla_tests::fault_proxy::ProxyFaults;
use ottla_tests::killed::files_below;
use ottla_tests::ottla::binary;
use ottla_tests::process::{Process, run};
use ottla_tests::security::SecurityFiles;
use ottla_tests::wait::SOON;
use ottla_tests::{Scratch, isolation, topic};
use ottla_tls::testing::TestSubject;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};

use super::site::Site;
use super::workload::{Workload, client_config};
use super::{shell, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn faults_of_the_store_are_cured_and_every_dashboard_has_data() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw", "prometheus");
    let scratch = Scratch::new("drills-store")?;
    // No merge may take the object that is deleted.
    let mut site =
        Site::start(&scratch, |cluster| Ok(cluster.env("OTTLA__MERGE__AGE", "1h"))).await?;
    let none = ProxyFaults::default();
    for (faults, cause, alerts) in [
        (
            ProxyFaults { unreachable: true, ..none },
            "store_unreachable",
            &["OttlaStoreUnreachable"][..],
        ),
        (
            ProxyFaults { denied: 1.0, ..none },
            "store_denied",
            &["OttlaStoreDenied", "OttlaCanaryFailing"],
        ),
        (
            ProxyFaults { latency: Duration::from_secs(2), ..none },
            "store_slow",
            &["OttlaStoreSlow"],
        ),
    ] {
        site.proxy.set(faults);
        site.expect(cause, alerts).await?;
        site.cure(cause, async |site, _| {
            site.proxy.set(none);
            Ok(())
        })
        .await?;
    }
    delete_object(&mut site, &scratch).await?;
    until("data in every panel", async || site.prometheus.empty_panels().await, Vec::is_empty)
        .await?;
    drop(site);
    scratch.done();
    Ok(())
}

async fn delete_object(site: &mut Site, scratch: &Scratch) -> Result<()> {
    let (writer, mut files) = (site.asked().bootstrap(), Vec::new());
    topic::create_with(&writer, "ledger", 1, &[("ottla.write.class", "bulk")]).await?;
    let batch = topic::batch(&["precious".repeat(50_000)], Clock::system().now().0, None)?;
    ensure!(topic::produce_one(&writer, &topic::produce_request("ledger", 0, batch)).await?.0 == 0);
    files_below(&scratch.path().join("s3"), &mut files)?;
    // A hedged upload has two.
    files.retain(|file| {
        fs::read(file).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains("precious"))
    });
    let aside = |at: usize| scratch.path().join(format!("aside-{at}"));
    files.iter().enumerate().try_for_each(|(at, file)| fs::rename(file, aside(at)))?;
    // The other zone has not cached it.
    let far = &site.cluster.brokers[2];
    let consume = format!(
        "until ottla topic consume ledger --count 1 -b {} > /dev/null; do sleep 1; done",
        far.bootstrap()
    );
    let mut reader = Process::start(
        "reader",
        shell(far.admin_port(), &consume)?,
        &scratch.path().join("reader.log"),
    )?;
    site.expect("missing_objects", &["OttlaObjectsMissing"]).await?;
    let put_back = async |_: &mut Site, _: &str| {
        Ok(files.iter().enumerate().try_for_each(|(at, file)| fs::rename(aside(at), file))?)
    };
    site.cure("missing_objects", put_back).await?;
    ensure!(reader.wait(SOON).await?.success());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn faults_of_controllers_and_certificates_are_cured() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw", "prometheus");
    const PRIVATE_MOUNTS: &str = "unshare --mount $([ $(id -u) = 0 ] || echo --map-root-user)";
    if run(shell(0, &format!("{PRIVATE_MOUNTS} true"))?, SOON).await.is_err() {
        return isolation::skip(
            "a small disk needs a mount namespace. To get one: allow user namespaces.",
        );
    }
    let scratch = Scratch::new("drills-controllers")?;
    let (files, wrapper) = (SecurityFiles::new(&scratch)?, scratch.path().join("on-small-disk"));
    let mut site = Site::start(&scratch, |mut cluster| {
        let third = &mut cluster.controllers[2];
        fs::create_dir_all(third.data())?;
        let mount = r#"sh -c 'mount -t tmpfs -o size=600m disk "$SMALL_DISK" && exec "$@"' -"#;
        fs::write(
            &wrapper,
            format!("#!/bin/sh\nexec {PRIVATE_MOUNTS} {mount} {:?} \"$@\"\n", binary()?),
        )?;
        fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o700))?;
        third.set_env("SMALL_DISK", &third.data().display().to_string());
        third.set_binary(Some(wrapper));
        Ok(cluster
            .env("OTTLA__RPC__CERTIFICATE_FILE", &files.path("tls.crt"))
            .env("OTTLA__RPC__KEY_FILE", &files.path("tls.key"))
            .env("OTTLA__RPC__CA_FILE", &files.path("ca.crt"))
            .env("OTTLA__ADMIN__AUTHENTICATION", "false"))
    })
    .await?;
    // The observer is the first to fail.
    site.cluster.lead_with(1).await?;
    for (count, cause, alert) in
        [(1, "controller_silent", "OttlaControllerDown"), (2, "no_quorum", "OttlaNoLeader")]
    {
        for controller in &mut site.cluster.controllers[..count] {
            controller.kill().await?;
        }
        site.expect(cause, &[alert]).await?;
        site.cure(cause, async |site, _| site.cluster.start().await.map(drop)).await?;
    }

    let third = &mut site.cluster.controllers[2];
    let ballast =
        format!("/proc/{}/root{}/ballast", third.process()?.id()?, third.data().display());
    let free = third.scrape().await?.sum("ottla_raft_disk_bytes", &[("kind", "available")]) as u64;
    run(shell(0, &format!("fallocate -l {} {ballast:?}", free - (90 << 20)))?, SOON).await?;
    ensure!(site.expect("disk_nearly_full", &["OttlaDiskNearlyFull"]).await?["node"] == 3);
    site.cure("disk_nearly_full", async |_, _| Ok(fs::remove_file(&ballast)?)).await?;

    let [not_before, not_after] =
        [-87, 3].map(|days| Some(TimestampMs(Clock::system().now().0 + days * 86_400_000)));
    let (name, hosts) = (&[("CN", "localhost")], &["localhost", "127.0.0.1"]);
    let old = files.authority.issue(&TestSubject {
        name,
        hosts,
        not_before,
        not_after,
        ..Default::default()
    });
    files.replace("tls.crt", &old.certificate)?;
    files.replace("tls.key", &old.key)?;
    site.expect("certificate_expires", &["OttlaCertificateExpires"]).await?;
    site.cure("certificate_expires", async |_, _| files.renew(&files.authority)).await?;
    drop(site);
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn faults_of_clients_zones_and_merges_are_cured() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw", "prometheus");
    let scratch = Scratch::new("drills-clients")?;
    let mut site = Site::start(&scratch, Ok).await?;
    let bootstrap = site.cluster.bootstrap();

    run(site.shell("echo poison | ottla topic produce orders --partition 1")?, SOON).await?;
    let found = site.expect("group_stalled", &["OttlaGroupStalled"]).await?;
    let evidence = found["evidence"].to_string();
    let offset = evidence
        .split("topic orders, partition 1: at offset ")
        .nth(1)
        .and_then(|rest| rest.split(' ').next());
    let names = [
        ("GROUP", "billing"),
        ("TOPIC", "orders"),
        ("PARTITION", "1"),
        ("OFFSET", offset.context(evidence.clone())?),
        ("ID", "payments"),
    ];
    site.names = names.map(|(name, value)| (name, value.to_owned())).into();
    run(site.shell(found["command"].as_str().context("no command")?)?, SOON).await?;
    until(
        "lag in seconds",
        async || site.prometheus.query("ottla_group_lag_seconds{topic='orders'} >= 4").await,
        |all| all.len() == 1,
    )
    .await?;
    site.cure("group_stalled", async |site, step| {
        match step.starts_with("Stop") {
            true => site.consumer.stop(),
            false => site.consumer = Workload::consumer(&bootstrap)?,
        }
        Ok(())
    })
    .await?;

    let mut config = client_config(&bootstrap, "a");
    let stuck: BaseProducer = config
        .set("transactional.id", "payments")
        .set("transaction.timeout.ms", "900000")
        .create()?;
    stuck.init_transactions(SOON)?;
    stuck.begin_transaction()?;
    stuck
        .send(BaseRecord::<(), _>::to("orders").partition(0).payload("open"))
        .map_err(|(error, _)| error)?;
    stuck.flush(SOON)?;
    ensure!(
        site.expect("transaction_stuck", &["OttlaTransactionStuck"]).await?["command"]
            == "ottla txn abort payments"
    );
    site.cure("transaction_stuck", async |_, _| Ok(())).await?;

    move_last_broker(&mut site, "bb").await?;
    let found = site.expect("zone_without_broker", &["OttlaZoneWithoutBroker"]).await?;
    ensure!(found["dollarsPerMonth"].is_number(), "{found}");
    site.cure("zone_without_broker", async |site, _| move_last_broker(site, "b").await).await?;

    run(site.shell("ottla merge pause")?, SOON).await?;
    site.expect("job_paused", &["OttlaMergesBehind"]).await?;
    site.cure("merges_behind", async |_, _| Ok(())).await?;
    drop(site);
    scratch.done();
    Ok(())
}

async fn move_last_broker(site: &mut Site, zone: &str) -> Result<()> {
    let mut broker = site.cluster.brokers.pop().context("no broker")?;
    broker.stop().await?;
    site.cluster.brokers.push(broker.flag("--zone", zone));
    site.cluster.start().await.map(drop)
}
