//! M1: the series of the cluster come from one controller, which has a majority.

use super::steps::small_cluster;
use super::{RuleDefect, Scenario};
use crate::nodes::layout::ClientSet;
use crate::nodes::world::World;
use crate::protocol::checker::Violation;

/// An interval of the observer, and the time for one observation.
const HAND_OVER_MS_MAX: u64 = 10_000 + 15_000;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "observer_cut_off",
    layout: || small_cluster(3, ClientSet::Producers),
    run: World::cut_observer_off,
    defect: Some((RuleDefect::SeriesKept, "M1")),
}];

impl World {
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
        match self.reported_silence()[..] {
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
            match self.reported_silence()[..] {
                [(at, 0)] => return Ok(at),
                _ => self.pass(1_000)?,
            }
        }
        Err(format!("M1: the reports are {:?}", self.reported_silence()))
    }

    /// Each server whose scrape counts silent controllers, with that count.
    fn reported_silence(&self) -> Vec<(usize, u64)> {
        let reports = self.servers.iter().enumerate().filter_map(|(at, server)| {
            let scrape = server.node()?.metrics().render();
            let line = scrape
                .lines()
                .find(|line| line.starts_with("ottla_findings{id=\"controller_silent\""))?;
            Some((at, line.rsplit(' ').next()?.parse().ok()?))
        });
        reports.collect()
    }
}
