//! Apache Kafka: the reference for benchmarks and for the tests themselves.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use tokio::process::Command;
use tokio::time::Instant;

use crate::node_network::{ClientListener, NodeNetwork};
use crate::process::{Process, run};
use crate::raw::RawClient;
use crate::{Scratch, jvm, ports, tool};

const READY_WITHIN: Duration = Duration::from_secs(180);
const READY_POLL: Duration = Duration::from_millis(200);

/// The JVM flags of Kafka's own start script.
const JVM: [&str; 9] = [
    "-Xmx1G",
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-XX:MaxInlineLevel=15",
    "-Djava.awt.headless=true",
];

/// The heap of each node of a cluster in a test.
const SMALL_HEAP: &str = "-Xmx320m";
/// The cleaner's default buffer would take much of that heap.
const SMALL_CLEANER: &str = "log.cleaner.dedupe.buffer.size=8000000\n";

/// One node with both roles (KRaft).
#[derive(Debug)]
pub struct Kafka {
    port: u16,
    process: Process,
}

impl Kafka {
    /// Formats a data folder, starts the server and waits until it answers.
    pub async fn start_new(scratch: &Scratch) -> Result<Self> {
        Self::start_short_lived(scratch, &[], "").await
    }

    /// The same with more listeners and settings. Its JVM starts cheaply and runs slowly, so it suits no benchmark.
    pub async fn start_short_lived(
        scratch: &Scratch,
        listeners: &[&str],
        settings: &str,
    ) -> Result<Self> {
        Self::start_one(scratch, listeners, settings, &jvm::SHORT_LIVED).await
    }

    /// A server with the JVM flags of Kafka's start script, and with more settings: lines of a properties file.
    pub async fn start_with(scratch: &Scratch, settings: &str) -> Result<Self> {
        Self::start_with_listeners(scratch, &[], settings).await
    }

    /// The same with more listeners, such as `SASL_PLAINTEXT://127.0.0.1:9095`.
    pub async fn start_with_listeners(
        scratch: &Scratch,
        listeners: &[&str],
        settings: &str,
    ) -> Result<Self> {
        Self::start_one(scratch, listeners, settings, &JVM).await
    }

    /// Starts the nodes of a cluster and waits until each of them knows all. A topic without another
    /// replication factor has a replica on every node, of which a majority acknowledges.
    /// The nodes reach each other through the network. `for_clients` has the further listeners of each node.
    pub async fn start_cluster(
        scratch: &Scratch,
        for_clients: &[Vec<ClientListener>],
        network: &mut NodeNetwork,
        settings: &str,
    ) -> Result<Vec<Self>> {
        let nodes = for_clients.len();
        let ports: Vec<(u16, u16)> =
            (0..nodes).map(|_| Ok((ports::free()?, ports::free()?))).collect::<Result<_>>()?;
        let local = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let mut voters = Vec::new();
        for (id, (_, controller)) in (1..).zip(&ports) {
            voters.push(format!("{id}@{}", network.forward_to(local(*controller))?));
        }
        let mut cluster = Vec::new();
        for ((id, ports), further) in (1..).zip(&ports).zip(for_clients) {
            let bound = local(ports::free()?);
            let advertised = network.forward_to(bound)?;
            let mut listeners = further.clone();
            listeners.push(ClientListener { name: "NODES".to_owned(), bound, advertised });
            let list = |entry: fn(&ClientListener) -> String| {
                listeners.iter().map(entry).collect::<Vec<_>>().join(",")
            };
            let text =
                properties(scratch, id, *ports, &voters, &[&list(ClientListener::bound_entry)]);
            let between = format!(
                "advertised.listeners=PLAINTEXT://{},{}\n\
                 inter.broker.listener.name=NODES\n\
                 listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,{}\n",
                local(ports.0),
                list(ClientListener::advertised_entry),
                list(|listener| format!("{}:PLAINTEXT", listener.name)),
            );
            let process = start(scratch, id, &(text + &between + settings), &JVM).await?;
            cluster.push(Self { port: ports.0, process });
        }
        Self::until_ready(&mut cluster).await?;
        Ok(cluster)
    }

    /// Starts a cluster whose nodes have small heaps, and reach each other directly. Their ids count from 1.
    pub async fn start_small_cluster(
        scratch: &Scratch,
        nodes: usize,
        settings: &str,
    ) -> Result<Vec<Self>> {
        let ports: Vec<(u16, u16)> =
            (0..nodes).map(|_| Ok((ports::free()?, ports::free()?))).collect::<Result<_>>()?;
        let voters: Vec<String> = (1..)
            .zip(&ports)
            .map(|(id, (_, controller))| format!("{id}@127.0.0.1:{controller}"))
            .collect();
        let mut cluster = Vec::new();
        for (id, ports) in (1..).zip(ports) {
            let text = properties(scratch, id, ports, &voters, &[]) + SMALL_CLEANER + settings;
            let process = start(scratch, id, &text, &small_jvm()).await?;
            cluster.push(Self { port: ports.0, process });
        }
        Self::until_ready(&mut cluster).await?;
        Ok(cluster)
    }

    /// Starts a node of such a cluster again whose process has ended, and waits until each node knows all.
    pub async fn restart_in(cluster: &mut [Self], scratch: &Scratch, id: usize) -> Result<()> {
        cluster[id - 1].process = spawn(scratch, id, &small_jvm())?;
        Self::until_ready(cluster).await
    }

    async fn start_one(
        scratch: &Scratch,
        listeners: &[&str],
        settings: &str,
        jvm_flags: &[&str],
    ) -> Result<Self> {
        let port = ports::free()?;
        let controller = ports::free()?;
        let voters = [format!("1@127.0.0.1:{controller}")];
        let text = properties(scratch, 1, (port, controller), &voters, listeners) + settings;
        let mut node = Self { port, process: start(scratch, 1, &text, jvm_flags).await? };
        Self::until_ready(std::slice::from_mut(&mut node)).await?;
        Ok(node)
    }

    /// Ends a server of [`Self::start_short_lived`] with `kill -9`, starts it again, and waits until it answers.
    pub async fn kill_and_restart(&mut self, scratch: &Scratch) -> Result<()> {
        self.process.kill().await?;
        self.process = spawn(scratch, 1, &jvm::SHORT_LIVED)?;
        Self::until_ready(std::slice::from_mut(self)).await
    }

    async fn until_ready(cluster: &mut [Self]) -> Result<()> {
        let nodes = cluster.len();
        let begin = Instant::now();
        for server in cluster {
            while !server.knows(nodes).await {
                server.process.check_running()?;
                ensure!(
                    begin.elapsed() < READY_WITHIN,
                    "Kafka is not ready after {READY_WITHIN:?}"
                );
                delay(READY_POLL).await;
            }
        }
        Ok(())
    }

    async fn knows(&self, nodes: usize) -> bool {
        let Ok(mut client) = RawClient::connect(&self.bootstrap()).await else { return false };
        client.brokers().await.is_ok_and(|brokers| brokers == nodes)
    }

    /// The address for clients.
    pub fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The running process.
    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }
}

fn small_jvm() -> Vec<&'static str> {
    [&jvm::SHORT_LIVED[..], &[SMALL_HEAP]].concat()
}

/// The settings of a node: defaults, but for what a cluster of this size needs.
fn properties(
    scratch: &Scratch,
    id: usize,
    (port, controller): (u16, u16),
    voters: &[String],
    listeners: &[&str],
) -> String {
    let more = listeners.iter().fold(String::new(), |more, listener| more + "," + listener);
    let replicas = voters.len();
    let majority = replicas / 2 + 1;
    format!(
        "process.roles=broker,controller\n\
         node.id={id}\n\
         controller.quorum.voters={}\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}{more}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{port}{more}\n\
         controller.listener.names=CONTROLLER\n\
         log.dirs={}\n\
         default.replication.factor={replicas}\n\
         min.insync.replicas={majority}\n\
         offsets.topic.replication.factor={replicas}\n\
         transaction.state.log.replication.factor={replicas}\n\
         transaction.state.log.min.isr={majority}\n\
         share.coordinator.state.topic.replication.factor={replicas}\n\
         share.coordinator.state.topic.min.isr={majority}\n",
        voters.join(","),
        scratch.path().join(format!("kafka-data-{id}")).display()
    )
}

/// Formats the data folder of a node and starts its process.
async fn start(
    scratch: &Scratch,
    id: usize,
    properties: &str,
    jvm_flags: &[&str],
) -> Result<Process> {
    let settings = &settings_file(scratch, id);
    fs::write(settings, properties)?;
    let classes = format!("{}/*", tool("kafka")?.display());
    let mut format = Command::new("java");
    format.args(jvm::SHORT_LIVED).args(["-cp", &classes, "kafka.tools.StorageTool", "format"]);
    format.args(["-t", "MkU3OEVBNTcwNTJENDM2Qg", "-c"]).arg(settings);
    run(format, READY_WITHIN).await.context("format Kafka's data folder")?;
    spawn(scratch, id, jvm_flags)
}

fn settings_file(scratch: &Scratch, id: usize) -> PathBuf {
    scratch.path().join(format!("kafka-{id}.properties"))
}

/// Starts the process of a node whose data folder is formatted.
fn spawn(scratch: &Scratch, id: usize, jvm_flags: &[&str]) -> Result<Process> {
    let classes = format!("{}/*", tool("kafka")?.display());
    let mut command = Command::new("java");
    command.args(jvm_flags).args(["-cp", &classes, "kafka.Kafka"]).arg(settings_file(scratch, id));
    Process::start("kafka", command, &scratch.path().join(format!("kafka-{id}.log")))
}
