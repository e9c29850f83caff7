//! The commands that a leader writes before anybody else may propose: this node's present address, the first
//! feature level and the inline route of a new cluster, and what the settings of this start ask for.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::impls::BasicNode;
use ottla_control_api::{CallError, InlineConfigs};
use ottla_format::command::{
    ChangeEntityConfigs, CommandBody, CommandReply, EntityKind, LevelRefusal, StepTime, replies,
};
use ottla_format::feature_level::{FeatureLevel, INLINE_FROM, LONG_INLINE_FROM};
use ottla_model::BrokerId;
use ottla_rpc::{PeerNode, Peers};

use super::leader_term::LeaderTerm;
use crate::controller::error::StartCommandError;
use crate::controller::options::FirstTermOptions;
use crate::controller::parts::ControllerParts;
use crate::controller::replicated_clock::is_step_accepted;
use crate::limits::{INTRODUCTION_DEADLINE, TERM_RETRY};
use crate::raft::{MemberAddress, Raft, member_addresses};
use crate::state::State;

/// See the module. The wishes of the settings are fulfilled once, by the first term that this node leads.
#[derive(Clone, Debug)]
pub(crate) struct StartCommands {
    /// This node's address; `None` for tests and a look at the files.
    pub address: Option<MemberAddress>,
    /// The way to the other controllers.
    pub peers: Option<Peers>,
    /// The level of a new cluster.
    pub first_level: FeatureLevel,
    /// The day of an accepted clock step may be over when this node leads for the first time.
    pub wanted: FirstTermOptions,
    /// The memory for the state, which the inline budget of a new cluster follows.
    pub state_bytes_max: u64,
}

impl StartCommands {
    /// Writes them. After an error it can be repeated.
    pub async fn write(
        &mut self,
        parts: &ControllerParts,
        term: &LeaderTerm,
    ) -> Result<(), StartCommandError> {
        if let Some(address) = &self.address {
            update_address(&parts.raft, address).await.map_err(StartCommandError::Address)?;
        }
        if parts.machine.with(|state| state.feature_level()) == FeatureLevel::NONE {
            let raised = term.raise_feature_level(self.first_level).await;
            raised.map_err(StartCommandError::FeatureLevel)?;
        }
        if self.wanted.inline_in_new_cluster && parts.machine.with(awaits_inline_route) {
            let level = parts.machine.with(State::feature_level);
            let rate =
                (level >= LONG_INLINE_FROM).then(|| InlineConfigs::new_rate(self.state_bytes_max));
            term.turn_inline_on(rate).await.map_err(StartCommandError::InlineRoute)?;
        }
        if let Some(level) = self.wanted.raise_feature_level_to {
            match self.controller_below(&parts.raft, level).await {
                Some(peer) => report_unknown_level(level, peer.id, peer.feature_level),
                None => {
                    let raised = term.raise_feature_level(level).await;
                    raised.map_err(StartCommandError::FeatureLevel)?;
                }
            }
            self.wanted.raise_feature_level_to = None;
        }
        if is_step_accepted(self.wanted.accept_clock_step_at, parts.clock.now()) {
            term.accept_clock_step(parts).await.map_err(StartCommandError::ClockStep)?;
        }
        self.wanted.accept_clock_step_at = None;
        Ok(())
    }

    /// A controller that says that it does not know a feature level. The raise would end it. The state knows the
    /// levels of brokers only: they register.
    async fn controller_below(&self, raft: &Raft, level: FeatureLevel) -> Option<PeerNode> {
        let peers = self.peers.as_ref()?;
        let members = member_addresses(raft);
        let asked = members.iter().map(|member| peers.identify(member, INTRODUCTION_DEADLINE));
        let mut answers = join_all(asked).await.into_iter().flatten();
        answers.find(|peer| peer.feature_level != FeatureLevel::NONE && peer.feature_level < level)
    }
}

/// Whether a cluster is new, and lacks the route. Its first leader may have crashed between its two commands.
fn awaits_inline_route(state: &State) -> bool {
    state.feature_level() >= INLINE_FROM && state.is_unused()
}

fn report_unknown_level(asked: FeatureLevel, node: BrokerId, knows: FeatureLevel) {
    tracing::warn!(
        asked = asked.0,
        node = node.0,
        knows = knows.0,
        "the feature level stays unchanged: the named node runs a version that does not support \
         the new level"
    );
}

/// Writes this node's present address into the membership, when it has changed.
async fn update_address(raft: &Raft, address: &MemberAddress) -> Result<(), String> {
    let own = *raft.node_id();
    let membership = raft.metrics().borrow_watched().membership_config.membership().clone();
    let node = BasicNode { addr: address.to_string() };
    if membership.get_node(&own).is_none_or(|known| *known == node) {
        return Ok(());
    }
    let change = ChangeMembers::SetNodes(BTreeMap::from([(own, node)]));
    loop {
        match raft.change_membership(change.clone(), true).await {
            // Another controller joins, as after a restore. An error would end this node's start.
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_),
            ))) => ottla_env::delay(TERM_RETRY).await,
            changed => return changed.map(drop).map_err(|error| error.to_string()),
        }
    }
}

impl LeaderTerm {
    /// Raises the feature level. A lower one than the present changes nothing.
    async fn raise_feature_level(&self, to: FeatureLevel) -> Result<(), CallError> {
        match self
            .proposer
            .propose(CommandBody::RaiseFeatureLevel { to })
            .await?
            .typed::<replies::FeatureLevel>()?
            .reply
        {
            Ok(()) => {
                tracing::info!(feature_level = to.0, "the cluster has a new feature level");
                Ok(())
            }
            Err(LevelRefusal::Lower { current }) => {
                tracing::warn!(
                    asked = to.0,
                    current = current.0,
                    "ignoring controller.raise_feature_level_to: the feature level cannot be \
                     lowered"
                );
                Ok(())
            }
            Err(LevelRefusal::Unknown { broker, knows }) => {
                report_unknown_level(to, broker, knows);
                Ok(())
            }
        }
    }

    /// A rate is stored, so that it stays when the controllers change.
    async fn turn_inline_on(&self, rate: Option<u64>) -> Result<(), CallError> {
        let mut changes =
            BTreeMap::from([(InlineConfigs::ENABLE.to_owned(), Some(true.to_string()))]);
        if let Some(rate) = rate {
            let names = [InlineConfigs::BROKER_RATE, InlineConfigs::CLUSTER_RATE];
            changes.extend(names.map(|name| (name.to_owned(), Some(rate.to_string()))));
        }
        let change = ChangeEntityConfigs::new([(EntityKind::Broker, None)].into(), changes);
        self.proposer.propose(CommandBody::ChangeEntityConfigs(change)).await.map(drop)
    }

    /// Stamps records with the machine's time from now on, when that is not so already.
    async fn accept_clock_step(&self, parts: &ControllerParts) -> Result<(), CallError> {
        let Some(wall) = self.clock().wall_when_off() else { return Ok(()) };
        let step = StepTime { wall, is_accepted: true };
        match self.proposer.propose(CommandBody::StepTime(step)).await?.reply {
            CommandReply::TimeStepped(true) => {}
            other => return Err(CallError::unexpected(&other)),
        }
        let offset_ms = parts.machine.with(|state| state.wall_offset_ms());
        self.clock().set_wall_offset(offset_ms);
        tracing::warn!(
            offset_ms,
            "replicated time was stepped to the wall clock, as controller.accept_clock_step_at \
             allows"
        );
        Ok(())
    }
}
