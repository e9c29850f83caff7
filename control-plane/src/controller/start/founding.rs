//! The first start of several controllers: how they become one cluster.
//!
//! # Contract
//!
//! The settings of all of them have the same list of node ids and addresses. One cluster id is minted, whatever
//! crashes and restarts there are, and no controller joins two clusters. An address at which another node answers
//! counts as one without an answer: its name may be stale.
//!
//! # Order
//!
//! 1. A controller with an empty directory draws its Raft id and keeps it in a *draft*. Then it introduces
//!    itself to whoever asks, and asks all others of the list.
//! 2. One that finds a cluster adopts it: it writes its identity, with the Raft id of the draft.
//! 3. The controller with the lowest listed node id mints a cluster id once *all* others have answered and none
//!    belongs to a cluster.
//! 4. The same controller makes the Raft group once all others belong to this cluster and have no log: their
//!    Raft ids and addresses are the first entry of its own log. From then on Raft does the rest.
//! 5. The draft stays until the entry that makes the controller a member is committed. A controller that joins
//!    later announces itself to the leader until its own log shows that, or the leader says so.
//!
//! # Crash
//!
//! Each step writes one file and can be repeated. A Raft id that others know is on disk: the member that the
//! first entry names comes back as itself. When the founder loses its disk between the steps, the others still
//! have no log, and the next founder finds their cluster and makes the group again. No command can be lost by
//! it: a majority would have had it in a log.
//!
//! A leader may be replaced before the admission of a new member is committed. The next leader does not know the
//! member, which still has its draft and announces itself again. A controller without a draft announces only a new
//! address: one that the operator removed stays away after a restart.
//!
//! A controller that finds a log makes no group. With a wiped disk it is a new Raft node of the old cluster: the
//! leader adds it as a learner, and the operator decides about its vote.
//!
//! # Decided against
//!
//! A command for the operator (`bootstrap` once, on one node): a second use of it makes a second cluster. A
//! marker in the object store: it needs a conditional write, and a control plane has no object store.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::impls::BasicNode;
use ottla_env::{Random, spawn_blocking};
use ottla_format::node_identity::NodeIdentity;
use ottla_model::{BrokerId, ClusterId, HostPort};
use ottla_rpc::{Method, Peers, RpcError};
use tokio::time::Instant;

use crate::controller::data_dir::DataDirectory;
use crate::controller::error::{ListedMember, StartError};
use crate::controller::options::ControllerOptions;
use crate::limits::{INTRODUCTION_DEADLINE, INTRODUCTION_PAUSE, JOIN_PAUSE, WAITING_REPORTED};
use crate::raft::messages::introduction::{Introduction, IntroductionRequest};
use crate::raft::messages::quorum::{QuorumReply, QuorumRequest};
use crate::raft::messages::{decode_reply, encode_request};
use crate::raft::{MemberAddress, Raft, ask_leader, member_addresses};

/// The identity of a directory, which becomes that of a node when it is empty.
pub(crate) async fn find_or_make_identity(
    directory: DataDirectory,
    options: &ControllerOptions,
    random: &Random,
) -> Result<(DataDirectory, NodeIdentity), StartError> {
    let node = options.node_id;
    let (directory, found) = on_disk(directory, move |files| files.identity(node)).await?;
    if let Some(identity) = found {
        check_others(options, &identity).await?;
        return Ok((directory, identity));
    }
    let draws = random.clone();
    let (directory, identity) = if is_alone(options) {
        let raft_id = random.u64().max(1);
        (directory, NodeIdentity { cluster: ClusterId(random.u128()), node, raft_id })
    } else {
        let (directory, draft) = on_disk(directory, move |files| files.draft(node, &draws)).await?;
        let raft_id = draft.raft_id;
        let introduction = Introduction { node, raft_id, cluster: None, has_log: false };
        options.raft_server.introduce(introduction);
        (directory, NodeIdentity { cluster: find_cluster(options, random).await?, ..draft })
    };
    let (directory, ()) = on_disk(directory, move |files| files.write_identity(&identity)).await?;
    Ok((directory, identity))
}

/// Refuses to start among controllers of another cluster. Those that do not answer are no reason to wait.
async fn check_others(
    options: &ControllerOptions,
    identity: &NodeIdentity,
) -> Result<(), StartError> {
    if is_alone(options) {
        return Ok(());
    }
    let NodeIdentity { cluster, node, raft_id } = *identity;
    // Whether it has a log is known later. Until then it is no reason to make a group.
    let own = Introduction { node, raft_id, cluster: Some(cluster), has_log: true };
    // Before the question: of two that start at once, one at least hears of the other.
    options.raft_server.introduce(own);
    let Ok(mut survey) = Survey::of_others(options).await else { return Ok(()) };
    let address = options.voters.get(&node).or(options.address.as_ref()).cloned();
    survey.found.insert(0, (node, address.unwrap_or_default(), own));
    survey.cluster().map(|_| ())
}

/// Whether this controller is a cluster of its own, unless its log knows other members.
pub(crate) fn is_alone(options: &ControllerOptions) -> bool {
    options.voters.keys().all(|node| *node == options.node_id)
}

fn is_founder(options: &ControllerOptions) -> bool {
    options.voters.keys().next() == Some(&options.node_id)
}

async fn on_disk<T: Send + 'static>(
    directory: DataDirectory,
    work: impl FnOnce(&DataDirectory) -> Result<T, StartError> + Send + 'static,
) -> Result<(DataDirectory, T), StartError> {
    let done = spawn_blocking(move || work(&directory).map(|result| (directory, result))).await;
    done.map_err(|error| StartError::Raft(error.to_string()))?
}

/// Waits until a listed controller belongs to a cluster, or until this one may found it.
async fn find_cluster(
    options: &ControllerOptions,
    random: &Random,
) -> Result<ClusterId, StartError> {
    let mut waiting = WaitingReport::default();
    loop {
        let survey = Survey::of_others(options).await?;
        if let Some(cluster) = survey.cluster()? {
            tracing::info!(%cluster, "joining an existing cluster");
            return Ok(cluster);
        }
        if is_founder(options) && survey.missing.is_empty() {
            let cluster = ClusterId(random.u128());
            tracing::info!(%cluster, "bootstrapping a new cluster");
            return Ok(cluster);
        }
        waiting.report(options, &survey);
        ottla_env::delay(INTRODUCTION_PAUSE).await;
    }
}

/// Makes the Raft group of the listed controllers, or waits until another one has made it. Ends when the others know
/// this controller as it is.
pub(crate) async fn form_group(
    raft: Raft,
    options: ControllerOptions,
    (own, directory): (Introduction, DataDirectory),
) {
    if is_alone(&options) {
        return;
    }
    // Usually it takes less than a second.
    let mut waiting = WaitingReport { last: Some(Instant::now()) };
    while !raft.is_initialized().await.unwrap_or(true) {
        let survey = match Survey::of_others(&options).await {
            Ok(survey) => survey,
            Err(error) => {
                tracing::error!(%error, "the controllers cannot form a cluster");
                ottla_env::delay(WAITING_REPORTED).await;
                continue;
            }
        };
        let is_new = survey.found.iter().all(|(_, _, found)| !found.has_log);
        let is_complete = survey.missing.is_empty()
            && survey.found.iter().all(|(_, _, found)| found.cluster == own.cluster);
        if is_founder(&options) && is_new && is_complete {
            let mut members = survey.members();
            let address = options.voters.get(&own.node).or(options.address.as_ref());
            members.extend(address.map(|address| member(&own, address)));
            tracing::info!(members = members.len(), "initializing the Raft group");
            let formed = async {
                raft.initialize(members).await.map_err(|error| error.to_string())?;
                raft.trigger().elect(false).await.map_err(|error| error.to_string())
            };
            if let Err(error) = formed.await {
                tracing::warn!(error, "cannot initialize the Raft group");
            }
        } else if is_new {
            waiting.report(&options, &survey);
        } else {
            // The group exists. Its leader contacts a member by itself, and within this time.
            ottla_env::delay(JOIN_PAUSE).await;
            if !raft.is_initialized().await.unwrap_or(true)
                && let Err(reason) = announce(&raft, &options).await
            {
                tracing::info!(reason, "this controller is not a member of its cluster yet");
            }
        }
        ottla_env::delay(INTRODUCTION_PAUSE).await;
    }
    if let Err(error) = confirm_membership(&raft, &options, directory).await {
        tracing::warn!(
            %error,
            "cannot record this controller's membership; the next start announces it again"
        );
    }
}

/// Announces this controller until the others know it: a new one as a member, any other one at its present address.
async fn confirm_membership(
    raft: &Raft,
    options: &ControllerOptions,
    directory: DataDirectory,
) -> Result<(), StartError> {
    let Some(address) = options.member_address().map(|address| address.to_string()) else {
        return Ok(());
    };
    let (directory, is_new) = on_disk(directory, DataDirectory::has_draft).await?;
    // Usually the entry that admits a new member is committed within this time.
    ottla_env::delay(JOIN_PAUSE).await;
    while !is_known(raft, &address, is_new) {
        match announce(raft, options).await {
            // The leader has it committed, and this controller's log may lag.
            Ok(()) => break,
            Err(reason) => {
                tracing::info!(
                    reason,
                    "the other controllers have not recorded this controller's id and address yet; \
                     retrying"
                );
            }
        }
        ottla_env::delay(JOIN_PAUSE).await;
    }
    if is_new {
        on_disk(directory, DataDirectory::delete_draft).await?;
    }
    Ok(())
}

/// Whether this controller's log shows that the others know it at this address. For a new member only a committed
/// entry does: any other one may be discarded with its leader.
fn is_known(raft: &Raft, address: &str, is_new: bool) -> bool {
    let metrics = raft.server_metrics();
    let server = metrics.borrow_watched();
    let is_here = |node: &BasicNode| node.addr == address;
    let committed = server.committed_membership_config.membership().get_node(&server.id);
    let newest = server.membership_config.membership().get_node(&server.id);
    if is_new {
        committed.is_some_and(is_here)
    } else {
        // One that is no member was removed.
        [committed, newest].into_iter().flatten().all(is_here)
    }
}

/// Has the leader write this controller's address into the membership. One that is no member becomes a learner.
async fn announce(raft: &Raft, options: &ControllerOptions) -> Result<(), String> {
    let (Some(peers), Some(address)) = (&options.peers, options.member_address()) else {
        return Err("this controller has no RPC address".to_owned());
    };
    let others = options.voters.iter().filter(|(node, _)| **node != options.node_id);
    // The listed ones may all have been replaced while this one was down.
    let mut others: BTreeSet<HostPort> = others.map(|(_, address)| address.clone()).collect();
    others.extend(member_addresses(raft));
    let request = QuorumRequest::Join { raft_id: *raft.node_id(), address: address.to_string() };
    match ask_leader(peers, others, &request).await? {
        QuorumReply::Done => Ok(()),
        QuorumReply::Refused(reason) => Err(reason),
        _ => Err("the leader's reply does not fit the request".to_owned()),
    }
}

fn member(introduction: &Introduction, address: &HostPort) -> (u64, BasicNode) {
    let address = MemberAddress { node: Some(introduction.node), address: address.clone() };
    (introduction.raft_id, BasicNode { addr: address.to_string() })
}

/// Asks a controller for the cluster in its files. It knows that long before it has loaded them.
///
/// # Errors
/// The reason why it has not said.
pub async fn cluster_of_controller(
    peers: &Peers,
    node: BrokerId,
    address: &HostPort,
) -> Result<Option<ClusterId>, String> {
    let (peers, request) = (peers.expecting(node), encode_request(0, &IntroductionRequest));
    let reply = peers.call(address, Method::Bootstrap, request, INTRODUCTION_DEADLINE).await;
    let reply = decode_reply::<Introduction>(&reply.map_err(|error| error.to_string())?);
    Ok(reply.map_err(|error| error.to_string())?.cluster)
}

async fn ask_for_introduction(
    options: &ControllerOptions,
    node: BrokerId,
    address: HostPort,
) -> (BrokerId, HostPort, Result<Bytes, RpcError>) {
    let request = encode_request(0, &IntroductionRequest);
    let reply = match &options.peers {
        Some(peers) => {
            peers
                .expecting(node)
                .call(&address, Method::Bootstrap, request, INTRODUCTION_DEADLINE)
                .await
        }
        None => Err(RpcError::Unreachable("this node has no RPC client".to_owned())),
    };
    (node, address, reply)
}

/// The answers of the other listed controllers.
#[derive(Debug, Default)]
struct Survey {
    found: Vec<(BrokerId, HostPort, Introduction)>,
    /// Those without an answer, and the reason.
    missing: Vec<(BrokerId, String)>,
}

impl Survey {
    /// Asks all of them at once.
    async fn of_others(options: &ControllerOptions) -> Result<Self, StartError> {
        let mut asked = Vec::new();
        for (node, address) in options.voters.iter().filter(|(node, _)| **node != options.node_id) {
            asked.push(ask_for_introduction(options, *node, address.clone()));
        }
        let mut survey = Self::default();
        for (node, address, reply) in join_all(asked).await {
            let introduction = match reply {
                Ok(reply) => decode_reply::<Introduction>(&reply).map_err(|e| e.to_string()),
                Err(RpcError::Refused(reason)) => {
                    return Err(StartError::Refused { node, address, reason });
                }
                Err(error) => Err(error.to_string()),
            };
            match introduction {
                Ok(found) => survey.found.push((node, address, found)),
                Err(reason) => survey.missing.push((node, reason)),
            }
        }
        Ok(survey)
    }

    /// The cluster that the others belong to, if one does.
    fn cluster(&self) -> Result<Option<ClusterId>, StartError> {
        let mut first: Option<ListedMember> = None;
        for (node, address, found) in &self.found {
            let Some(cluster) = found.cluster else { continue };
            let member = ListedMember { node: *node, address: address.clone(), cluster };
            match &first {
                Some(first) if first.cluster != cluster => {
                    let (first, second) = (Box::new(first.clone()), Box::new(member));
                    return Err(StartError::SeveralClusters(first, second));
                }
                Some(_) => {}
                None => first = Some(member),
            }
        }
        Ok(first.map(|member| member.cluster))
    }

    fn members(&self) -> BTreeMap<u64, BasicNode> {
        self.found.iter().map(|(_, address, found)| member(found, address)).collect()
    }
}

/// Says now and then for whom a first start waits.
#[derive(Debug, Default)]
struct WaitingReport {
    last: Option<Instant>,
}

impl WaitingReport {
    fn report(&mut self, options: &ControllerOptions, survey: &Survey) {
        let now = Instant::now();
        if self.last.is_some_and(|last| now < last + WAITING_REPORTED) {
            return;
        }
        self.last = Some(now);
        match survey.missing.first() {
            Some((node, reason)) => tracing::info!(
                missing = survey.missing.len(),
                first = node.0,
                reason,
                "waiting for the other controllers: all of them must answer at the first start"
            ),
            None => tracing::info!(
                founder = options.voters.keys().next().map(|node| node.0),
                "waiting for the controller with the lowest node id to bootstrap the cluster"
            ),
        }
    }
}
