//! The audit of commands that call the control plane directly, such as `ottla sweep pause`.
//!
//! The controller that receives a proposal logs it. Every kind has an entry, unless it is listed as a step of a job.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_authorizer::{AuditEntry, Requester};
use ottla_control_api::remote::ControlPlaneService;
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_format::command::{CommandBody, CommandKind, CommandReply};
use ottla_model::{AclResource, ResourceType};
use ottla_rpc::{ControlService, MessageStream, Operator, PeerNode, ReplyStream, RpcError};

/// The control service of a node with security.
pub(crate) struct AuditedControl(pub ControlPlaneService);

#[async_trait]
impl ControlService for AuditedControl {
    async fn query(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.0.query(peer, request).await
    }

    async fn propose(
        &self,
        peer: &PeerNode,
        opening: Bytes,
        commands: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let Some(operator) = peer.operator.clone() else {
            return self.0.propose(peer, opening, commands).await;
        };
        let plane = OperatorPlane { plane: Arc::clone(&self.0.0), operator };
        ControlPlaneService(Arc::new(plane)).propose(peer, opening, commands).await
    }

    async fn watch(
        &self,
        peer: &PeerNode,
        request: Bytes,
        changes: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        self.0.watch(peer, request, changes).await
    }

    async fn early_replies(
        &self,
        peer: &PeerNode,
        request: Bytes,
        until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        self.0.early_replies(peer, request, until_end).await
    }

    async fn stage(&self, batches: MessageStream) -> Result<ReplyStream, RpcError> {
        self.0.stage(batches).await
    }
}

/// The control plane for one operator.
struct OperatorPlane {
    plane: Arc<dyn ControlPlane>,
    operator: Operator,
}

impl OperatorPlane {
    fn audit(&self, command: &CommandBody) -> AuditEntry {
        if let CommandBody::FromBroker(envelope) = command {
            return self.audit(&envelope.command);
        }
        if is_step_of_a_job(command.kind()) {
            return AuditEntry::disabled();
        }
        let requester = Requester {
            principal: &self.operator.principal,
            groups: &[],
            host: self.operator.address,
            client_id: "",
            listener: "rpc",
            request: "",
        };
        // `Debug` shows no credential.
        AuditEntry::new(requester, &format!("{:?}", command.kind()))
            .resource(ResourceType::Cluster, AclResource::CLUSTER_NAME)
            .with("command", format_args!("{command:?}"))
    }
}

#[async_trait]
impl ControlPlane for OperatorPlane {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        let entry = self.audit(&command);
        let reply = self.plane.propose(command);
        Box::pin(async move {
            let result = reply.await;
            match result.as_ref().map(|applied| &applied.reply) {
                Ok(CommandReply::TextTooLong(refusal)) => entry.finish(&Err::<(), _>(refusal)),
                Ok(reply) => entry.with("reply", format_args!("{reply:?}")).succeed(),
                Err(_) => entry.finish(&result),
            }
            result
        })
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.plane.query(query).await
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.plane.watch(start)
    }
}

/// These repeat while a command merges or sweeps, and some hold records. The job's lease has the entry.
fn is_step_of_a_job(kind: CommandKind) -> bool {
    use CommandKind as Kind;
    matches!(
        kind,
        Kind::CommitMerge
            | Kind::CommitOutput
            | Kind::CommitMove
            | Kind::CommitInline
            | Kind::FinishMerge
            | Kind::CommitIndex
            | Kind::OpenIndex
            | Kind::ForgetObjects
            | Kind::ConfirmCondemned
    )
}
