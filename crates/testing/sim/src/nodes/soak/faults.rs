//! The fault of each hour.
//!
//! On *calm* days no fault touches the survivors, and the surviving controller leads. A term and the workers of jobs then
//! last for two weeks, so their leaks show. On *stormy* days the survivors are frozen and cut off like all others.

use std::net::IpAddr;

use ottla_control_plane::raft::messages::quorum::QuorumRequest;
use ottla_env::Random;

use super::cluster::{SOURCE, SURVIVORS, SoakCluster};
use crate::nodes::server::Server;

/// The longest fault, in monotonic time: more than a session.
const FAULT_MS_MAX: u64 = 14_000;

/// The first week is stormy, and then the day before each second further week.
pub fn is_stormy(hour: u64) -> bool {
    let day = hour / 24;
    day < 7 || day % 14 == 6
}

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SoakFault {
    Kill,
    PowerLoss,
    Stop,
    Freeze,
    Cut,
    /// The store refuses one machine.
    StoreLoss,
    /// The store refuses all machines.
    StoreOutage,
}

impl SoakFault {
    /// The last one reaches the survivors.
    const ALL: [Self; 7] = [
        Self::Kill,
        Self::PowerLoss,
        Self::Stop,
        Self::Freeze,
        Self::Cut,
        Self::StoreLoss,
        Self::StoreOutage,
    ];

    pub fn draw(random: &Random, hour: u64) -> Self {
        let kinds = Self::ALL.len() - usize::from(!is_stormy(hour));
        Self::ALL[random.below(kinds as u64) as usize]
    }

    fn ends_the_process(self) -> bool {
        matches!(self, Self::Kill | Self::PowerLoss | Self::Stop)
    }
}

impl SoakCluster {
    /// Begins a fault, runs while it lasts, and ends it.
    pub fn suffer(&mut self, fault: SoakFault, random: &Random, hour: u64) {
        let spares_survivors = fault.ends_the_process() || !is_stormy(hour);
        let victims: Vec<usize> =
            (0..=SOURCE).filter(|at| !spares_survivors || !SURVIVORS.contains(at)).collect();
        let victim = victims[random.below(victims.len() as u64) as usize];
        let end_ms = self.now_ms + 1 + random.below(FAULT_MS_MAX);
        tracing::info!(?fault, victim = %self.servers[victim].address(), "a fault begins");
        self.held_down = Some(victim);
        match fault {
            SoakFault::Kill => self.servers[victim].kill(false),
            SoakFault::PowerLoss => self.servers[victim].kill(true),
            SoakFault::Stop => _ = self.servers[victim].stop(),
            SoakFault::Freeze => self.servers[victim].frozen_until_ms = end_ms,
            SoakFault::Cut => self.cut_off(self.servers[victim].address()),
            SoakFault::StoreLoss => self.servers[victim].store.set_outage(true),
            SoakFault::StoreOutage => self.set_store_outage(true),
        }
        self.run_to(end_ms);
        self.held_down = None;
        self.network.heal();
        self.set_store_outage(false);
    }

    fn cut_off(&self, machine: IpAddr) {
        let others: Vec<_> =
            self.servers.iter().map(Server::address).filter(|other| *other != machine).collect();
        self.network.cut(&[machine], &others);
        self.network.cut(&others, &[machine]);
    }

    fn set_store_outage(&self, is_out: bool) {
        self.servers.iter().for_each(|server| server.store.set_outage(is_out));
    }

    /// Asks another leader to hand over to the surviving controller.
    pub fn return_leadership(&self) {
        let Some(leader) = self.leader().filter(|leader| *leader != SURVIVORS[0]) else { return };
        let from = self.servers[leader].controller();
        let Some((from, to)) = from.zip(self.servers[SURVIVORS[0]].controller()) else { return };
        let quorum = from.controller().quorum().clone();
        let order = QuorumRequest::TransferLeadership(to.controller().progress().node);
        // The next hour repeats an order that has failed.
        self.servers[leader].spawn(async move { _ = quorum.answer(order).await });
    }
}
