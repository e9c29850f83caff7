//! A cluster of processes: controllers, and brokers in zones, over one object store.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::time::Instant;

use crate::ottla::Ottla;
use crate::versitygw::Versitygw;
use crate::wait::{SOON, Wait};
use crate::{Route, Scratch};

/// The bound of the wait for all nodes. On a busy machine, starting their processes alone can take ten seconds.
const READY_WITHIN: Duration = Duration::from_secs(60);
const EXIT_NOTICED_WITHIN: Duration = Duration::from_secs(1);
/// The node id of the first broker.
pub const FIRST_BROKER: usize = 11;
/// The node id of the first node that only is a compactor.
const FIRST_COMPACTOR: usize = 31;

/// The nodes of a cluster. The fields give access to single ones, to kill, freeze and restart them.
#[derive(Debug)]
pub struct Cluster {
    /// The controllers; node ids from 1.
    pub controllers: Vec<Ottla>,
    /// The brokers, which also are compactors unless there are others; node ids from 11.
    pub brokers: Vec<Ottla>,
    /// Nodes that only are compactors; node ids from 31.
    pub compactors: Vec<Ottla>,
}

impl Cluster {
    /// A cluster that is not started yet, with a broker in each of the `zones`. Its objects are in
    /// the S3 server, or else in a folder.
    pub fn new(
        scratch: &Scratch,
        controllers: usize,
        zones: &[&str],
        s3: Option<&Versitygw>,
    ) -> Result<Self> {
        Self::with_nodes(scratch, controllers, zones, |_, node| {
            Ok(match s3 {
                Some(s3) => node.on_s3(s3),
                None => over_folder(scratch, node),
            })
        })
    }

    /// The same with nodes that `prepare` gives their object store, and other settings. It gets the place of
    /// each node's zone in the list; there is a controller in each of the first zones.
    pub fn with_nodes(
        scratch: &Scratch,
        controllers: usize,
        zones: &[&str],
        mut prepare: impl FnMut(usize, Ottla) -> Result<Ottla>,
    ) -> Result<Self> {
        let mut members = Vec::new();
        for id in 1..=controllers {
            let node = prepare(id - 1, Ottla::new(scratch, &format!("controller-{id}"))?)?;
            let zone = zones.get(id - 1).unwrap_or(&"");
            members.push((id, node.flag("--roles", "controller").flag("--zone", zone)));
        }
        let list: Vec<String> =
            members.iter().map(|(id, node)| format!("{id}@{}", node.rpc_address())).collect();
        let join = |(id, node): (usize, Ottla)| {
            node.flag("--node-id", &id.to_string()).flag("--controllers", &list.join(","))
        };
        let mut brokers = Vec::new();
        for (at, zone) in zones.iter().enumerate() {
            let id = FIRST_BROKER + at;
            let node = prepare(at, Ottla::new(scratch, &format!("broker-{id}"))?)?;
            let node = node.flag("--roles", "broker,compactor").flag("--zone", zone);
            brokers.push(join((id, node)));
        }
        let controllers = members.into_iter().map(join).collect();
        Ok(Self { controllers, brokers, compactors: Vec::new() })
    }

    /// Adds a node that only is a compactor, in a cluster that is not started yet. Its brokers then only serve
    /// clients.
    pub fn with_compactor(
        mut self,
        scratch: &Scratch,
        prepare: impl FnOnce(Ottla) -> Result<Ottla>,
    ) -> Result<Self> {
        let id = (FIRST_COMPACTOR + self.compactors.len()).to_string();
        let members = (1..).zip(&self.controllers);
        let list: Vec<String> =
            members.map(|(id, node)| format!("{id}@{}", node.rpc_address())).collect();
        let node = prepare(Ottla::new(scratch, &format!("compactor-{id}"))?)?
            .flag("--roles", "compactor")
            .flag("--node-id", &id)
            .flag("--controllers", &list.join(","));
        self.compactors.push(node);
        let only_serves = |broker: Ottla| broker.flag("--roles", "broker");
        self.brokers = self.brokers.into_iter().map(only_serves).collect();
        Ok(self)
    }

    /// Three controllers and a broker in each zone, ready, over a folder.
    pub async fn start_new(scratch: &Scratch, zones: &[&str]) -> Result<Self> {
        let mut cluster = Self::new(scratch, 3, zones, None)?;
        cluster.start().await?;
        Ok(cluster)
    }

    /// Adds an environment variable to all nodes.
    pub fn env(self, name: &str, value: &str) -> Self {
        self.map(|node| node.env(name, value))
    }

    /// See [`Ottla::on_route`].
    pub fn on_route(self, route: Route) -> Self {
        self.map(|node| node.on_route(route))
    }

    /// See [`Ottla::objects_only`].
    pub fn objects_only(self, reason: &'static str) -> Self {
        self.map(|node| node.objects_only(reason))
    }

    fn map(self, change: impl Fn(Ottla) -> Ottla) -> Self {
        let with = |nodes: Vec<Ottla>| nodes.into_iter().map(&change).collect();
        Self {
            controllers: with(self.controllers),
            brokers: with(self.brokers),
            compactors: with(self.compactors),
        }
    }

    /// Starts all nodes that do not run, and waits until they are ready; returns how long that took.
    pub async fn start(&mut self) -> Result<Duration> {
        let begin = Instant::now();
        // The controllers become ready together.
        for node in self.nodes().filter(|node| !node.is_running()) {
            node.spawn()?;
        }
        for at in 0..self.nodes().count() {
            loop {
                let node = self.nodes().nth(at).expect("there are so many nodes");
                let Err(error) = node.until_ready(EXIT_NOTICED_WITHIN).await else { break };
                if !node.is_running() || begin.elapsed() >= READY_WITHIN {
                    return Err(error.context(format!("{:?} after the start", begin.elapsed())));
                }
                // This node may be waiting for one that has exited.
                self.nodes().try_for_each(Ottla::check_running)?;
            }
        }
        Ok(begin.elapsed())
    }

    /// Starts one more controller, to which `prepare` gives the cluster's object store. It does not vote yet.
    pub async fn add_controller(
        &mut self,
        scratch: &Scratch,
        prepare: impl FnOnce(Ottla) -> Ottla,
    ) -> Result<()> {
        let id = self.controllers.len() + 1;
        let node = prepare(Ottla::new(scratch, &format!("controller-{id}"))?);
        let addresses = self.controllers.iter().chain([&node]).map(Ottla::rpc_address);
        let list: Vec<String> =
            (1..).zip(addresses).map(|(id, address)| format!("{id}@{address}")).collect();
        let mut node = node
            .flag("--roles", "controller")
            .flag("--node-id", &id.to_string())
            .flag("--controllers", &list.join(","));
        node.start().await?;
        self.ask(&format!("quorum add-learner {id}@{}", node.rpc_address())).await?;
        self.controllers.push(node);
        Ok(())
    }

    /// The Raft id of a node's controller, as `ottla quorum status` shows it. After the loss of a disk
    /// there are two: a voter, and a learner.
    pub async fn raft_id(&self, node: usize, is_learner: bool) -> Result<String> {
        let status = self.ask("quorum status -o json").await?;
        let status: Value = serde_json::from_str(&status)?;
        let members = status["items"].as_array().context("no items")?;
        let mut of_node = members.iter().filter(|member| member["node"] == node);
        let wanted = of_node.find(|member| (member["role"] == "learner") == is_learner);
        let id = wanted.and_then(|member| member["raft_id"].as_str());
        Ok(id.with_context(|| format!("no such controller {node}: {status}"))?.to_owned())
    }

    /// Lets the controller of a node vote that is a learner now.
    pub async fn promote(&self, node: usize) -> Result<()> {
        let id = self.raft_id(node, true).await?;
        self.ask(&format!("quorum promote {id}")).await.map(drop)
    }

    /// Makes the controller of a node the leader. A transfer fails when that one is slow for two seconds.
    pub async fn lead_with(&self, node: usize) -> Result<()> {
        let transfer = format!("quorum transfer-leader {}", self.raft_id(node, false).await?);
        let wait = Wait::new("a transfer of leadership", SOON);
        while let Err(error) = self.ask(&transfer).await {
            wait.pause().await.context(error)?;
        }
        Ok(())
    }

    /// Removes the controller of a node, and stops the node.
    pub async fn remove_controller(&mut self, node: usize) -> Result<()> {
        let id = self.raft_id(node, false).await?;
        self.ask(&format!("quorum remove {id} --yes")).await?;
        self.controllers[node - 1].stop().await.map(drop)
    }

    /// Runs a command about the cluster.
    pub async fn ask(&self, command: &str) -> Result<String> {
        let running = self.brokers.iter().chain(&self.controllers).find(|node| node.is_running());
        running.context("no node runs")?.ask(command).await
    }

    /// All nodes: controllers, brokers, compactors.
    pub fn nodes(&mut self) -> impl Iterator<Item = &mut Ottla> {
        self.controllers.iter_mut().chain(&mut self.brokers).chain(&mut self.compactors)
    }

    /// The addresses of all brokers, for clients.
    pub fn bootstrap(&self) -> String {
        let brokers: Vec<String> = self.brokers.iter().map(Ottla::bootstrap).collect();
        brokers.join(",")
    }

    /// Waits for a leader among the running controllers; returns its place in the list.
    pub async fn leader(&self) -> Result<usize> {
        let wait = Wait::new("a leading controller", SOON);
        loop {
            for (place, node) in self.controllers.iter().enumerate() {
                let leads = node.is_running()
                    && matches!(node.metric("ottla_raft_is_leader").await, Ok(Some(1.0)));
                if leads {
                    return Ok(place);
                }
            }
            wait.pause().await?;
        }
    }

    /// `kill -9` of the leader; returns its place in the list.
    pub async fn kill_leader(&mut self) -> Result<usize> {
        let leader = self.leader().await?;
        self.controllers[leader].kill().await.context("the leader")?;
        Ok(leader)
    }
}

fn over_folder(scratch: &Scratch, node: Ottla) -> Ottla {
    let folder = scratch.path().join("objects");
    node.flag("--object-store", &format!("file://{}", folder.display()))
}
