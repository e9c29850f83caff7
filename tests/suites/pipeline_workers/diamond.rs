//! The diamond of the manual in a cluster, through kills.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::committed::client_config;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, pipeline, short_or};
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};
use serde_json::Value;
use tokio::time::Instant;

use super::outcome;
use super::workers::{Worker, shown_file};

const PIPELINE: &str = "orders";
/// These orders pass the stages one by one, before any fault.
const FIRST_ORDERS: u64 = 20;
/// A fault finds instances in every stage at this rate.
const ORDER_PAUSE: Duration = Duration::from_millis(5);
/// Session timeouts, locks and the timeouts of tasks can follow each other.
const COMPLETE_WITHIN: Duration = Duration::from_secs(180);

#[derive(Clone, Copy, Debug)]
enum Kill {
    AllWorkers,
    /// The worker at this place in the list.
    Worker(usize),
    BrokerOfEngine,
    /// The broker after that one, which serves workers and coordinates groups.
    OtherBroker,
    Leader,
}

struct Diamond {
    cluster: Cluster,
    workers: Vec<Worker>,
    producer: ThreadedProducer<DefaultProducerContext>,
    /// The orders so far.
    sent: u64,
}

impl Diamond {
    async fn start(scratch: &Scratch) -> Result<Self> {
        let mut cluster = Cluster::new(scratch, 3, &["a", "b", "c"], None)?.with_http()?;
        cluster.start().await?;
        pipeline::apply(&cluster.brokers[0], scratch, shown_file("orders.yaml")?).await?;
        let producer =
            client_config(&cluster.bootstrap()).set("enable.idempotence", "true").create()?;
        Ok(Self { cluster, workers: Vec::new(), producer, sent: 0 })
    }

    fn add_worker(&mut self, scratch: &Scratch, file: &str, broker: usize) -> Result<()> {
        self.workers.push(Worker::start(scratch, &self.cluster, file, broker)?);
        Ok(())
    }

    async fn send_until(&mut self, orders: u64) -> Result<()> {
        while self.sent < orders {
            let key = self.sent.to_string();
            let value = outcome::order(self.sent).to_string();
            let record = BaseRecord::to("orders").key(&key).payload(&value);
            self.producer.send(record).map_err(|(error, _)| error)?;
            self.sent += 1;
            delay(ORDER_PAUSE).await;
        }
        Ok(())
    }

    /// Waits until the number at this JSON pointer of the pipeline's status reaches `least`. Returns that status.
    async fn until(&mut self, pointer: &str, least: u64) -> Result<Value> {
        let wait = Wait::new("the progress of the pipeline", COMPLETE_WITHIN);
        loop {
            self.workers.iter_mut().try_for_each(Worker::check_running)?;
            let broker = self.cluster.brokers.iter().find(|broker| broker.is_running());
            let described = pipeline::describe(broker.context("no broker runs")?, PIPELINE).await;
            if let Ok(status) = &described {
                ensure!(status["counts"]["failed"] == 0, "an instance has failed: {status}");
                if status.pointer(pointer).and_then(Value::as_u64) >= Some(least) {
                    return described;
                }
            }
            wait.pause().await.with_context(|| format!("{pointer} < {least}: {described:?}"))?;
        }
    }

    /// Starts the workers one after the other. A stage has no task while a stage before it has no worker.
    async fn start_workers(&mut self, scratch: &Scratch) -> Result<()> {
        self.add_worker(scratch, "Tax.java", 0)?;
        self.add_worker(scratch, "bill.py", 0)?;
        self.send_until(FIRST_ORDERS).await?;
        self.until("/counts/running", FIRST_ORDERS).await?;
        self.check_no_tasks(&["tax", "pack", "bill"]).await?;
        self.add_worker(scratch, "price.py", 0)?;
        self.until("/stages/1/completed", FIRST_ORDERS).await?;
        self.check_no_tasks(&["bill"]).await?;
        self.add_worker(scratch, "pack.mjs", 0)?;
        self.add_worker(scratch, "pack.mjs", 1)?;
        self.until("/counts/completed", FIRST_ORDERS).await.map(drop)
    }

    async fn check_no_tasks(&self, stages: &[&str]) -> Result<()> {
        for stage in stages {
            let tasks = outcome::tasks(&self.cluster.bootstrap(), stage).await?;
            ensure!(tasks.is_empty(), "{stage} has early tasks: {tasks:?}");
        }
        Ok(())
    }

    /// Sends the orders below `orders`, with a kill after half of them. Returns when instances complete again.
    /// A killed node starts at once, or with `stays_down` only then.
    async fn send_through(&mut self, kill: Kill, stays_down: bool, orders: u64) -> Result<()> {
        let status = self.until("/broker", FIRST_BROKER as u64).await?;
        let engine = status["broker"].as_u64().context("no broker")? as usize - FIRST_BROKER;
        let before_kill = self.sent.midpoint(orders);
        self.send_until(before_kill).await?;
        match kill {
            Kill::AllWorkers => {
                for worker in &mut self.workers {
                    worker.replace().await?;
                }
            }
            Kill::Worker(index) => self.workers[index].replace().await?,
            Kill::BrokerOfEngine => self.cluster.brokers[engine].kill().await?,
            Kill::OtherBroker => self.cluster.brokers[(engine + 1) % 3].kill().await?,
            Kill::Leader => self.cluster.kill_leader().await.map(drop)?,
        }
        self.send_until(orders).await?;
        if !stays_down {
            self.cluster.start().await?;
        }
        // Instances that wait for a timeout may be left for the next kill.
        self.until("/counts/completed", before_kill + 1).await?;
        self.cluster.start().await.map(drop)
    }
}

fn long_plan() -> Vec<Kill> {
    let round = |worker| {
        let nodes = [Kill::BrokerOfEngine, Kill::OtherBroker, Kill::Leader];
        [Kill::Worker(worker)].into_iter().chain(nodes).chain([Kill::AllWorkers])
    };
    (0..5).flat_map(round).collect()
}

#[tokio::test]
#[ignore = "make test-long"]
async fn every_instance_of_a_diamond_completes_once_through_kills_of_workers_brokers_and_the_leader()
-> Result<()> {
    ottla_tests::isolate!(Heavy, "python", "java", "node");
    let orders = short_or(500, 10_000);
    let kills = short_or(vec![Kill::BrokerOfEngine, Kill::Leader, Kill::AllWorkers], long_plan());
    let scratch = Scratch::new("pipeline-diamond")?;
    let begin = Instant::now();
    let mut diamond = Diamond::start(&scratch).await?;
    diamond.start_workers(&scratch).await?;
    println!("{:.1?}: all workers serve", begin.elapsed());
    for (number, kill) in (1..).zip(&kills) {
        let until = orders * number / kills.len() as u64;
        let stays_down = short_or(false, number % 2 == 0);
        let sent = diamond.send_through(*kill, stays_down, until).await;
        sent.with_context(|| format!("kill {number}: {kill:?}"))?;
        println!("{:.1?}: continues after {kill:?}", begin.elapsed());
    }
    diamond.producer.flush(SOON)?;
    let status = diamond.until("/counts/completed", orders).await?;
    ensure!(status["counts"]["completed"] == orders, "{status}");
    ensure!(status["counts"]["running"] == 0 && status["counts"]["lost"] == 0, "{status}");
    diamond.workers.clear();
    let surplus = outcome::check(&diamond.cluster.bootstrap(), orders).await?;
    println!("{:.1?}: {orders} instances, {surplus} repeated tasks and results", begin.elapsed());
    drop(diamond);
    scratch.done();
    Ok(())
}
