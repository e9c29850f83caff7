//! Tunnels to the controllers, for the commands of super users.
//!
//! Commands such as `ottla fsck` call the control plane on the RPC port, which admits only nodes. With a tunnel, an
//! operator needs no node's key: this node connects to the controller with its own, and passes the calls on
//! in the operator's name. A tunnel ends with the credential that opened it.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use ottla_env::VitalTasks;
use ottla_model::HostPort;
use ottla_monitor::in_time;
use ottla_rpc::{NodeStream, Operator, relay};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::connections::AdminClient;
use super::gate::AdminGate;
use super::handlers::reporter;
use super::user::AdminUser;
use super::{HttpRefusal, LOG_TARGET, Shared, TUNNEL_PROTOCOL};
use crate::limits::{TUNNEL_TIME_MAX, TUNNELS_MAX};

/// The open tunnels. They do not count as connections, so a flood of those closes none.
#[derive(Clone)]
pub(super) struct Tunnels {
    room: Arc<Semaphore>,
    opened: mpsc::Sender<OpenTunnel>,
}

struct OpenTunnel {
    command: OnUpgrade,
    controller: Box<dyn NodeStream>,
    gate: Arc<AdminGate>,
    client: AdminClient,
    user: AdminUser,
    room: OwnedSemaphorePermit,
}

impl Tunnels {
    /// The future carries the bytes of all tunnels. Dropping it closes them.
    pub fn new(vital: VitalTasks) -> (Self, impl Future<Output = ()> + Send) {
        let (opened, mut queue) = mpsc::channel::<OpenTunnel>(TUNNELS_MAX);
        let carrying = async move {
            let mut tasks = JoinSet::new();
            while let Some(tunnel) = queue.recv().await {
                while tasks.try_join_next().is_some() {}
                tasks.spawn(timeout(TUNNEL_TIME_MAX, tunnel.carry(vital.clone())));
            }
        };
        (Self { room: Arc::new(Semaphore::new(TUNNELS_MAX)), opened }, carrying)
    }
}

impl OpenTunnel {
    /// Passes calls until a connection or the credential ends.
    async fn carry(self, vital: VitalTasks) {
        let Self { command, controller, gate, client, user, room: _room } = self;
        let Ok(command) = command.await else { return };
        let operator = Operator { principal: user.principal.clone(), address: client.peer.address };
        let ended = tokio::select! {
            biased;
            () = gate.until_ended(&user, client.peer.certificate.as_deref()) => Err("its credential has ended".to_owned()),
            ended = Box::pin(relay(TokioIo::new(command), controller, &operator, vital)) => ended,
        };
        tracing::debug!(target: LOG_TARGET, ?ended, "a tunnel has closed");
    }
}

pub(super) async fn open(
    State(shared): State<Shared>,
    Path(address): Path<String>,
    Extension(client): Extension<AdminClient>,
    Extension(user): Extension<AdminUser>,
    mut request: Request,
) -> Result<impl IntoResponse, HttpRefusal> {
    let is_upgrade = request.headers().get(header::UPGRADE).is_some_and(|to| to == TUNNEL_PROTOCOL);
    let command = request.extensions_mut().remove::<OnUpgrade>().filter(|_| is_upgrade);
    let command = command.ok_or_else(|| {
        let reason = format!("a tunnel needs HTTP/1.1 and the header upgrade: {TUNNEL_PROTOCOL}\n");
        (StatusCode::BAD_REQUEST, reason)
    })?;
    let address = controller_at(&shared, &address).await?;
    let busy = || {
        let reason = format!("this node has {TUNNELS_MAX} tunnels; retry, or ask another node\n");
        (StatusCode::SERVICE_UNAVAILABLE, reason)
    };
    let room = Arc::clone(&shared.tunnels.room).try_acquire_owned().map_err(|_| busy())?;
    let transport = reporter(&shared).await?.roll.peers.local().transport();
    let controller = transport.open(&address).await;
    let controller = controller.map_err(|error| (StatusCode::BAD_GATEWAY, format!("{error}\n")))?;
    let tunnel =
        OpenTunnel { command, controller, gate: Arc::clone(&shared.gate), client, user, room };
    shared.tunnels.opened.try_send(tunnel).map_err(|_| busy())?;
    let headers = [(header::CONNECTION, "upgrade"), (header::UPGRADE, TUNNEL_PROTOCOL)];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers))
}

/// The address, if it is that of a controller. A tunnel leads to no other host.
async fn controller_at(shared: &Shared, address: &str) -> Result<HostPort, HttpRefusal> {
    let reporter = reporter(shared).await?;
    let is_it = |known: &HostPort| known.to_string() == address;
    if let Some(known) = reporter.roll.controllers.all().into_iter().find(is_it) {
        return Ok(known);
    }
    let quorum = in_time(reporter.control.quorum()).await;
    let quorum = quorum.map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")))?;
    quorum.members.into_iter().map(|member| member.address).find(is_it).ok_or_else(|| {
        let reason =
            format!("no controller has the address {address:?}; see `ottla quorum status`\n");
        (StatusCode::CONFLICT, reason)
    })
}
