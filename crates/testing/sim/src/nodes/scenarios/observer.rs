//! M1: the series of the cluster come from one controller, which has a majority.
//! H1: a client is reported while it fails, whichever controller leads, and no other client is.

use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_service::client_errors::ErrorPersistence;

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::client::topic_name;
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// An interval of the observer, and the time for one observation.
const HAND_OVER_MS_MAX: u64 = 10_000 + 15_000;

/// The time in which an error becomes a finding, or ceases to be one.
const FINDING_SECONDS_MAX: u64 = 60;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "observer_cut_off",
        layout: || small_cluster(3, ClientSet::Producers),
        run: World::cut_observer_off,
        defect: Some((RuleDefect::SeriesKept, "M1")),
    },
    Scenario {
        name: "failing_client",
        layout: || small_cluster(3, ClientSet::Producers),
        run: World::follow_failing_client,
        defect: Some((RuleDefect::EndedErrorKept, "H1")),
    },
];

impl World {
    fn follow_failing_client(&mut self) -> Result<(), Violation> {
        self.begin()?;
        self.until_failing_clients(1, Self::ask_for_missing_topic)?;
        self.kill_leader();
        self.until_failing_clients(1, Self::ask_for_missing_topic)?;
        self.until_failing_clients(0, Self::keep_ended_errors)?;
        self.end()
    }

    /// Runs a step every second, until the leader reports so many failing clients. The producers must not be among them.
    fn until_failing_clients(
        &mut self,
        expected: u64,
        step: fn(&mut Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        for _ in 0..FINDING_SECONDS_MAX {
            step(self)?;
            self.pass(1_000)?;
            match self.reported("client_failing")[..] {
                [(_, count)] if count == expected => return Ok(()),
                [(_, count)] if count > 1 => break,
                _ => {}
            }
        }
        let reports = self.reported("client_failing");
        Err(format!("H1: {expected} clients fail, and the reports are {reports:?}"))
    }

    fn ask_for_missing_topic(&mut self) -> Result<(), Violation> {
        let broker = self.layout.servers[self.layout.first_broker()].kafka_address();
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name("misspelt")));
        let request = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(false);
        // The request may fail during an election.
        drop(self.ask(|client| async move { client.open(broker).await?.call(12, &request).await }));
        Ok(())
    }

    /// The defect: a broker counts its errors again, although their client has stopped.
    fn keep_ended_errors(&mut self) -> Result<(), Violation> {
        let broker = &self.servers[self.layout.first_broker()];
        if let Some(node) = broker.node().filter(|_| self.has(RuleDefect::EndedErrorKept)) {
            broker.spawn(async move {
                let errors = node.service().expect("it is a broker").client_errors();
                for error in errors.lasting() {
                    errors.note(&error.key, ErrorPersistence::Refusal, "");
                }
            });
        }
        Ok(())
    }

    fn cut_observer_off(&mut self) -> Result<(), Violation> {
        self.begin()?;
        let old = self.until_one_reports()?;
        let (own, others): (Vec<_>, Vec<_>) = self
            .servers
            .iter()
            .map(|one| one.address())
            .partition(|at| *at == self.servers[old].address());
        self.shared.network.cut(&own, &others);
        self.shared.network.cut(&others, &own);
        self.pass(HAND_OVER_MS_MAX)?;
        if let Some(node) = self.servers[old].node().filter(|_| self.has(RuleDefect::SeriesKept)) {
            node.metrics().monitor().findings.with(["controller_silent", "warning"]).set(0);
        }
        match self.reported("controller_silent")[..] {
            [(new, 1)] if new != old => {}
            ref reports => {
                return Err(format!("M1: with server {old} cut off, the reports are {reports:?}"));
            }
        }
        self.shared.network.heal();
        self.until_one_reports()?;
        self.end()
    }

    /// Runs until exactly one server reports, and misses no controller. Returns it.
    fn until_one_reports(&mut self) -> Result<usize, Violation> {
        for _ in 0..2 * HAND_OVER_MS_MAX / 1_000 {
            match self.reported("controller_silent")[..] {
                [(at, 0)] => return Ok(at),
                _ => self.pass(1_000)?,
            }
        }
        Err(format!("M1: the reports are {:?}", self.reported("controller_silent")))
    }

    /// Each server whose scrape counts the findings with this id, with that count.
    fn reported(&self, finding: &str) -> Vec<(usize, u64)> {
        let series = format!("ottla_findings{{id=\"{finding}\"");
        let reports = self.servers.iter().enumerate().filter_map(|(at, server)| {
            let scrape = server.node()?.metrics().render();
            let line = scrape.lines().find(|line| line.starts_with(&series))?;
            Some((at, line.rsplit(' ').next()?.parse().ok()?))
        });
        reports.collect()
    }
}
