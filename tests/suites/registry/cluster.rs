//! Three brokers register at the same time, through kills and a restore.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_tests::Scratch;
use ottla_tests::api_client::ApiClient;
use ottla_tests::cluster::Cluster;
use ottla_tests::wait::{SOON, Wait};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::register;

/// Each acknowledged registration.
type Registered = Arc<Mutex<Vec<Value>>>;

/// All are compatible with each other.
fn schema(doc: &str) -> Value {
    json!({"schema": json!({"type": "record", "name": "R", "doc": doc, "fields": []}).to_string()})
}

async fn keep_registering(registry: ApiClient, name: String, registered: Registered) {
    for number in 0.. {
        match register(&registry, &format!("s{}", number % 2), &schema(&format!("{name}-{number}")))
            .await
        {
            Ok(version) => registered.lock().expect("no holder panics").push(version),
            Err(_) => delay(Duration::from_millis(50)).await,
        }
    }
}

async fn until_more(registered: &Registered) -> Result<()> {
    let wanted = registered.lock().expect("no holder panics").len() + 20;
    let wait = Wait::new("further registrations", 2 * SOON);
    while registered.lock().expect("no holder panics").len() < wanted {
        wait.pause().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_id_is_given_to_two_schemas() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("registry-cluster")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a", "b", "c"], None)?.with_http()?;
    cluster.start().await?;
    let registries: Vec<_> = cluster.brokers.iter().map(|broker| broker.registry()).collect();
    for (at, registry) in registries.iter().enumerate() {
        let path = format!(
            "/schemas/ids/{}",
            register(registry, "fresh", &schema(&at.to_string())).await?["id"]
        );
        let other = &registries[(at + 1) % 3];
        other.get(&path).await?.json(200)?;
        registry.delete("/subjects/fresh").await?.json(200)?;
        registry.delete("/subjects/fresh?permanent=true").await?.json(200)?;
        other.get(&path).await?.error(40403)?;
    }

    let registered = Registered::default();
    let mut clients = JoinSet::new();
    for (at, registry) in registries.iter().cycle().take(6).enumerate() {
        clients.spawn(keep_registering(registry.clone(), at.to_string(), Arc::clone(&registered)));
    }
    until_more(&registered).await?;
    cluster.kill_leader().await?;
    cluster.brokers[0].kill().await?;
    until_more(&registered).await?;
    for node in cluster.nodes().filter(|node| node.is_running()) {
        node.kill().await?;
    }
    for (at, controller) in cluster.controllers.iter_mut().enumerate() {
        fs::remove_dir_all(controller.data())?;
        if at > 0 {
            controller.spawn()?;
        }
    }
    cluster.controllers[0].succeed("controller prepare --restore").await?;
    cluster.start().await?;
    until_more(&registered).await?;
    clients.shutdown().await;

    let registered = registered.lock().expect("no holder panics").clone();
    let mut ids = BTreeMap::new();
    for (version, registry) in registered.iter().zip(registries.iter().cycle()) {
        let earlier = ids.insert(version["id"].to_string(), version);
        ensure!(earlier.is_none(), "{earlier:?} and {version}");
        let subject = version["subject"].as_str().unwrap();
        let stored =
            registry.get(&format!("/subjects/{subject}/versions/{}", version["version"])).await?;
        ensure!(stored.json(200)? == *version, "{version} is now {}", stored.text());
    }
    scratch.done();
    Ok(())
}
