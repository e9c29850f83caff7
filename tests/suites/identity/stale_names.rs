//! Pods swap their addresses, and DNS lags behind.

use std::net::SocketAddr;

use anyhow::Result;
use ottla_tests::cluster::Cluster;
use ottla_tests::{Scratch, ports, topic};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{TOPIC, until_written};

/// Stands for a name: a new connection leads to its present target, and stays there.
async fn resolve(listener: TcpListener, target: watch::Receiver<SocketAddr>) {
    let mut connections = JoinSet::new();
    while let Ok((mut client, _)) = listener.accept().await {
        let target = *target.borrow();
        connections.spawn(async move {
            let mut server = TcpStream::connect(target).await?;
            client.set_nodelay(true)?;
            server.set_nodelay(true)?;
            copy_bidirectional(&mut client, &mut server).await
        });
        while connections.try_join_next().is_some() {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_recovers_from_names_that_led_to_other_controllers() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("stale-names")?;
    let store = format!("file://{}", scratch.path().join("objects").display());
    let (mut names, mut tasks) = (Vec::new(), JoinSet::new());
    let mut cluster = Cluster::with_nodes(&scratch, 3, &["a"], |_, node| {
        let listener = std::net::TcpListener::bind(("127.0.0.1", ports::free()?))?;
        listener.set_nonblocking(true)?;
        let (own, name) = (node.rpc_address().parse()?, listener.local_addr()?);
        let (target, present) = watch::channel(own);
        tasks.spawn(resolve(TcpListener::from_std(listener)?, present));
        names.push((target, own));
        Ok(node.flag("--object-store", &store).reached_at(name))
    })?;
    cluster.start().await?;
    topic::create(&cluster.bootstrap(), TOPIC, 1).await?;
    until_written(&cluster.bootstrap()).await?;

    for controller in &mut cluster.controllers {
        controller.kill().await?;
    }
    for (at, controller) in cluster.controllers.iter_mut().enumerate() {
        names[at].0.send_replace(names[(at + 1) % 3].1);
        controller.spawn()?;
    }
    for node in cluster.nodes() {
        node.until_logged(&["another node answers"]).await?;
    }
    for (target, own) in &names {
        target.send_replace(*own);
    }
    until_written(&cluster.bootstrap()).await?;
    drop(cluster);
    scratch.done();
    Ok(())
}
