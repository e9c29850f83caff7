//! The id with which a broker or a compactor registers.
//!
//! # A fixed id
//!
//! A registration fences the earlier process of its id. That makes a restart fast, and would let two processes with
//! one id end each other for ever. So a node first asks the address that is registered for its id. It refuses to
//! start only if another process answers there with that id. A killed process refuses the connection, and a frozen
//! or unreachable one costs [`HOLDER_ANSWER`]. A process that has answered once is only busy when it misses an answer:
//! its silence has to last [`HOLDER_WAIT`].
//!
//! Two processes that start at the same moment both register, and the later one ends the other. That one is refused
//! at its next start.
//!
//! # An automatic id
//!
//! A node takes the automatic id that was last registered with its own address: it is that process's restart.
//! Otherwise it draws one of 900 million that no node has. Equal draws at the same moment end as two processes
//! with a fixed id do, and the next start draws again.
//!
//! We decided against a command that assigns ids. A draw needs no feature level, and no reply can be lost.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_config::Role;
use ottla_control_api::{BrokerInfo, ControlPlane, retry};
use ottla_env::{Random, delay};
use ottla_model::{BrokerAuthor, BrokerId, BrokerProfile, HostPort};
use tokio::time::Instant;

use crate::limits::{DRAIN_MAX, HOLDER_ANSWER, HOLDER_PAUSE, HOLDER_WAIT};
use crate::node_rpc::NodeRpc;
use crate::start_context::StartContext;
use crate::start_error::NodeStartError;

/// The name by which `log.filter` selects these lines.
const LOG_TARGET: &str = "ottla::server::node_id";

/// The newest registration of an id, fenced or not.
type KnownNode = (BrokerAuthor, Arc<BrokerProfile>);

/// Makes sure that this node has an id that no other living process has.
pub async fn claim_node_id(
    context: &StartContext<'_>,
    rpc: &NodeRpc,
    control: &dyn ControlPlane,
) -> Result<(), NodeStartError> {
    let cluster = &context.options.cluster;
    let registers = cluster.roles.has(Role::Broker) || cluster.roles.has(Role::Compactor);
    // The lock of the data directory keeps a single node unique.
    if !registers || cluster.is_alone() {
        return Ok(());
    }
    let claim = IdClaim { rpc, control, random: &context.random };
    if cluster.node_id != BrokerId::UNASSIGNED {
        return claim.until_free(cluster.node_id).await;
    }
    let id = claim.choose(&cluster.controllers).await?;
    tracing::info!(target: LOG_TARGET, node_id = id.0, "chose a node id");
    rpc.local.assign(id);
    Ok(())
}

struct IdClaim<'a> {
    rpc: &'a NodeRpc,
    control: &'a dyn ControlPlane,
    random: &'a Random,
}

impl IdClaim<'_> {
    /// Waits briefly for a process that has the id and is about to stop.
    async fn until_free(&self, id: BrokerId) -> Result<(), NodeStartError> {
        let mut answers = HolderAnswers::default();
        loop {
            let registered = self.registered().await?;
            let Some(holder) = registered.iter().find(|one| one.author.broker == id) else {
                return Ok(());
            };
            let address = &holder.profile.internal;
            let is_holder = self.ask(id, address).await;
            if is_holder == Some(true) && answers.first.is_none() {
                tracing::info!(
                    target: LOG_TARGET, node_id = id.0, %address,
                    "another process has this node id; waiting briefly for it to stop"
                );
            }
            let wait_max = if holder.draining { DRAIN_MAX } else { HOLDER_WAIT };
            match answers.judge(is_holder, wait_max, Instant::now()) {
                IdVerdict::Free => return Ok(()),
                IdVerdict::InUse => {
                    return Err(NodeStartError::NodeIdInUse { id, address: address.clone() });
                }
                IdVerdict::Undecided => {}
            }
            delay(HOLDER_PAUSE).await;
        }
    }

    async fn choose(&self, listed: &[(BrokerId, HostPort)]) -> Result<BrokerId, NodeStartError> {
        let living = self.registered().await?.into_iter().map(|one| (one.author, one.profile));
        let absent = retry(self.random, None, || self.control.absent_brokers()).await?;
        let known: Vec<KnownNode> =
            living.chain(absent.into_iter().map(|one| (one.author, one.profile))).collect();
        // Nodes that advertise one address by mistake must not take each other's id.
        if let Some(id) = predecessor(&known, &self.rpc.address)
            && self.ask(id, &self.rpc.address).await != Some(true)
        {
            return Ok(id);
        }
        let ids = known.iter().map(|(author, _)| author.broker);
        Ok(draw(self.random, &ids.chain(listed.iter().map(|(node, _)| *node)).collect()))
    }

    async fn registered(&self) -> Result<Vec<BrokerInfo>, NodeStartError> {
        let is_logged = AtomicBool::new(false);
        let asked = retry(self.random, None, || async {
            let registered = self.control.registered_brokers().await;
            if let Err(error) = &registered
                && !is_logged.swap(true, Ordering::Relaxed)
            {
                tracing::info!(
                    target: LOG_TARGET, %error,
                    "waiting for the control plane to register this broker"
                );
            }
            registered
        });
        Ok(asked.await?)
    }

    /// Whether another process answers with this id at an address. `None`: nothing answers.
    async fn ask(&self, id: BrokerId, address: &HostPort) -> Option<bool> {
        let found = self.rpc.peers.identify(address, HOLDER_ANSWER).await;
        found.ok().map(|peer| self.rpc.local.is_rival(&peer, id))
    }
}

/// The answers of the process that is registered with an id.
#[derive(Default)]
struct HolderAnswers {
    first: Option<Instant>,
    /// The first missed answer since the last one.
    silent_since: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IdVerdict {
    Free,
    InUse,
    Undecided,
}

impl HolderAnswers {
    /// Adds the result of [`IdClaim::ask`]. A holder has `wait_max` to stop.
    fn judge(&mut self, is_holder: Option<bool>, wait_max: Duration, now: Instant) -> IdVerdict {
        let (since, wait, verdict) = match is_holder {
            Some(true) => {
                self.silent_since = None;
                (*self.first.get_or_insert(now), wait_max, IdVerdict::InUse)
            }
            None if self.first.is_some() => {
                (*self.silent_since.get_or_insert(now), HOLDER_WAIT, IdVerdict::Free)
            }
            Some(false) | None => return IdVerdict::Free,
        };
        if now >= since + wait { verdict } else { IdVerdict::Undecided }
    }
}

/// The automatic id that was registered with an address last.
fn predecessor(known: &[KnownNode], address: &HostPort) -> Option<BrokerId> {
    let here = known.iter().filter(|(_, profile)| profile.internal == *address);
    let automatic = here.map(|(author, _)| author).filter(|author| author.broker.is_automatic());
    automatic.max_by_key(|author| author.epoch).map(|author| author.broker)
}

/// An automatic id that is not taken.
fn draw(random: &Random, taken: &BTreeSet<BrokerId>) -> BrokerId {
    let ids = BrokerId::AUTOMATIC;
    let drawn = ids.start + (random.u64() % ids.len() as u64) as i32;
    let free =
        (drawn..ids.end).chain(ids.start..drawn).map(BrokerId).find(|id| !taken.contains(id));
    free.expect("a cluster has far fewer nodes than there are automatic ids")
}

#[cfg(test)]
mod tests {
    use ottla_model::BrokerEpoch;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_holder_that_has_answered_keeps_its_id_through_a_short_silence() {
        use IdVerdict::{Free, InUse, Undecided};
        const HOLDER: Option<bool> = Some(true);
        // One result per second.
        let check = |results: &[Option<bool>], expected: &[IdVerdict]| {
            let (mut answers, start) = (HolderAnswers::default(), Instant::now());
            let judged = (0..).zip(results).map(|(second, result)| {
                answers.judge(*result, HOLDER_WAIT, start + Duration::from_secs(second))
            });
            assert_eq!(judged.collect::<Vec<_>>(), expected, "{results:?}");
        };
        check(&[None], &[Free]);
        check(&[HOLDER, Some(false)], &[Undecided, Free]);
        check(&[HOLDER, None, None, HOLDER], &[Undecided, Undecided, Undecided, InUse]);
        check(&[HOLDER, None, None, None], &[Undecided, Undecided, Undecided, Free]);
    }

    #[test]
    fn equal_draws_give_different_ids_once_the_first_is_taken() {
        let mut taken = BTreeSet::new();
        for _ in 0..3 {
            let id = draw(&Random::seeded(1), &taken);
            assert!(id.is_automatic() && taken.insert(id), "{id}");
        }
    }

    #[test]
    fn a_restart_takes_the_last_automatic_id_of_its_address() {
        const AUTO: i32 = BrokerId::AUTOMATIC.start;
        let address = |port| HostPort::new("pod", port);
        let known = [(AUTO, 5, 1), (AUTO + 1, 4, 1), (AUTO + 2, 6, 2), (11, 7, 1), (12, 8, 3)];
        let known = known.map(|(id, epoch, port)| {
            let author = BrokerAuthor { broker: BrokerId(id), epoch: BrokerEpoch(epoch) };
            (author, Arc::new(BrokerProfile { internal: address(port), ..Default::default() }))
        });
        let found = [1, 3, 4].map(|port| predecessor(&known, &address(port)));
        assert_eq!(found, [Some(BrokerId(AUTO)), None, None]);
    }
}
