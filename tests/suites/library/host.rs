//! The library as a guest in a process, whose allocator here is the system's.

use std::fs;

use anyhow::{Context, Result};
use ottla::Options;
use ottla_tests::raw::{RawClient, request_frame};
use ottla_wire::apis::APIS;

use super::{read, send};

/// The threads, the open files, the signals and the limits of this process.
fn footprint() -> Result<(usize, usize, Vec<String>, String)> {
    let status = fs::read_to_string("/proc/self/status")?;
    let signals =
        status.lines().filter(|line| line.starts_with("SigIgn") || line.starts_with("SigCgt"));
    Ok((
        fs::read_dir("/proc/self/task")?.count(),
        fs::read_dir("/proc/self/fd")?.count(),
        signals.map(str::to_owned).collect(),
        fs::read_to_string("/proc/self/limits")?,
    ))
}

fn sockets() -> Result<Vec<String>> {
    let table = fs::read_to_string("/proc/self/net/tcp")?;
    let inodes = table.lines().filter_map(|line| line.split_whitespace().nth(9));
    let known: Vec<String> = inodes.map(|inode| format!("socket:[{inode}]")).collect();
    let links =
        fs::read_dir("/proc/self/fd")?.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
    Ok(links.map(|link| link.display().to_string()).filter(|link| known.contains(link)).collect())
}

#[tokio::test]
async fn many_instances_open_no_port_and_leave_nothing_behind() -> Result<()> {
    ottla_tests::isolate!(Light);
    let before = footprint()?;
    let mut instances = Vec::new();
    for number in 0..10 {
        let instance = ottla::open("memory:").await?;
        send(&instance, "t", &[&number.to_string()]).await?;
        instances.push(instance);
    }
    assert_eq!(sockets()?, [""; 0]);
    for (number, instance) in instances.into_iter().enumerate() {
        assert_eq!(read(&instance, "t", 1).await?, [number.to_string()]);
        instance.close().await?;
    }
    // The kernel removes a thread a moment after its join.
    let wait = ottla_tests::wait::Wait::new("the end of all threads", super::POLL * 10);
    while footprint()? != before {
        wait.pause().await.with_context(|| format!("{before:?} → {:?}", footprint()))?;
    }
    Ok(())
}

#[tokio::test]
async fn forged_lengths_of_arrays_do_not_abort_the_host() -> Result<()> {
    ottla_tests::isolate!(Light);
    let instance = Options::new().serve_kafka().open("memory:").await?;
    let bootstrap = instance.bootstrap_servers().context("no port")?;
    // Zeroes are empty fields of old versions, and ones those of flexible versions.
    let forgeries: [(u8, &[u8]); 2] =
        [(0, &[0x7f, 0xff, 0xff, 0xff]), (1, &[0xff, 0xff, 0xff, 0xff, 7])];
    for api in APIS {
        for (version, (filler, length)) in
            [api.served.min, api.served.max].into_iter().zip(forgeries)
        {
            for place in 0..24 {
                let body = [&vec![filler; place][..], length, &[filler; 16]].concat();
                let mut client = RawClient::connect(bootstrap).await?;
                client.send_bytes(&request_frame(api, version, &body)).await?;
                client.close_sending().await?;
                drop(client.receive_frame().await);
            }
        }
    }
    send(&instance, "t", &["alive"]).await?;
    Ok(instance.close().await?)
}
