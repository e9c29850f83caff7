//! From a gRPC request to the service that answers it.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, future};
use hyper::body::Incoming;
use hyper::{Request, Response};
use ottla_model::Principal;
use ottla_telemetry::Metrics;
use tokio::sync::watch;
use tonic::body::Body;
use tonic::server::{Grpc, StreamingService, UnaryService};
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;

use crate::limits::{ENVELOPE_BYTES_MAX, MESSAGE_BYTES_MAX};
use crate::messages::{Message, NodeMessage};
use crate::method::HELLO_PATH;
use crate::node_tls::NodeProof;
use crate::peers::outcome;
use crate::relay::relayed_operator;
use crate::services::{MessageStream, ReplyStream, Services};
use crate::{COMMAND_NODE_ID, LocalNode, Method, Operator, PeerNode, RpcError, StreamMethod};

/// An accepted connection.
#[derive(Debug)]
pub(crate) struct AcceptedConnection {
    pub local: LocalNode,
    pub services: Services,
    pub metrics: Arc<Metrics>,
    /// The address of the caller.
    pub address: IpAddr,
    /// The certificate of a caller with TLS.
    pub proof: Option<NodeProof>,
    /// The caller, once it said who it is.
    pub peer: watch::Sender<Option<Arc<PeerNode>>>,
    /// True when the server stops.
    pub is_draining: watch::Receiver<bool>,
}

type Handled<T> = BoxFuture<'static, Result<tonic::Response<T>, Status>>;

/// Answers a request.
pub(crate) async fn answer(
    connection: Arc<AcceptedConnection>,
    request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    let max = MESSAGE_BYTES_MAX + ENVELOPE_BYTES_MAX;
    let mut grpc =
        Grpc::new(ProstCodec::<Message, Message>::default()).max_decoding_message_size(max);
    let path = request.uri().path();
    Ok(if path == HELLO_PATH {
        let mut grpc = Grpc::new(ProstCodec::<NodeMessage, NodeMessage>::default());
        let relayed = relayed_operator(request.headers());
        grpc.unary(HelloHandler(connection, relayed), request).await
    } else if let Some(method) = Method::at(path) {
        grpc.unary(CallHandler(connection, method), request).await
    } else if let Some(method) = StreamMethod::at(path) {
        grpc.streaming(StreamHandler(connection, method), request).await
    } else {
        Status::from(RpcError::Refused(format!("unknown method {path}"))).into_http()
    })
}

struct HelloHandler(Arc<AcceptedConnection>, Option<Operator>);

impl UnaryService<NodeMessage> for HelloHandler {
    type Response = NodeMessage;
    type Future = Handled<NodeMessage>;

    fn call(&mut self, request: tonic::Request<NodeMessage>) -> Self::Future {
        let result = self.0.hello(request.into_inner(), self.1.take());
        Box::pin(future::ready(result.map(tonic::Response::new).map_err(Status::from)))
    }
}

struct CallHandler(Arc<AcceptedConnection>, Method);

impl UnaryService<Message> for CallHandler {
    type Response = Message;
    type Future = Handled<Message>;

    fn call(&mut self, request: tonic::Request<Message>) -> Self::Future {
        let (connection, method) = (self.0.clone(), self.1);
        Box::pin(async move {
            let result = connection.call(method, request.into_inner().value).await;
            let result = result.and_then(|value| {
                RpcError::check_length(value.len())?;
                Ok(tonic::Response::new(Message { value }))
            });
            connection.metrics.rpc.calls.with(["in", method.name(), outcome(&result)]).inc();
            result.map_err(Status::from)
        })
    }
}

struct StreamHandler(Arc<AcceptedConnection>, StreamMethod);

impl StreamingService<Message> for StreamHandler {
    type Response = Message;
    type ResponseStream = BoxStream<'static, Result<Message, Status>>;
    type Future = Handled<Self::ResponseStream>;

    fn call(&mut self, request: tonic::Request<Streaming<Message>>) -> Self::Future {
        let (connection, method) = (self.0.clone(), self.1);
        Box::pin(async move {
            let result = connection.open(method, request.into_inner()).await;
            connection.metrics.rpc.calls.with(["in", method.name(), outcome(&result)]).inc();
            let replies = result?.map(|reply| match reply {
                Ok(value) => Ok(Message { value }),
                Err(error) => Err(Status::from(error)),
            });
            Ok(tonic::Response::new(replies.boxed()))
        })
    }
}

impl AcceptedConnection {
    fn hello(&self, node: NodeMessage, relayed: Option<Operator>) -> Result<NodeMessage, RpcError> {
        let mut peer = PeerNode::from_message(node)?;
        let direct = (peer.id == COMMAND_NODE_ID).then(|| Operator {
            principal: self.proof.as_ref().map_or_else(Principal::anonymous, NodeProof::principal),
            address: self.address,
        });
        peer.operator = relayed.or(direct);
        if let Some(proof) = &self.proof {
            proof.check_id(peer.id).map_err(RpcError::Refused)?;
        }
        self.local.check(&peer)?;
        self.peer.send_replace(Some(Arc::new(peer)));
        Ok(self.local.to_message())
    }

    /// The caller, when it may call methods. `is_alone`: also when a node belongs to no cluster.
    fn caller(&self, is_alone: bool) -> Result<Arc<PeerNode>, RpcError> {
        let peer = self.peer.borrow().clone();
        let peer =
            peer.ok_or_else(|| RpcError::Refused("the caller skipped the handshake".to_owned()))?;
        if !self.local.check(&peer)? && !is_alone {
            let reason = "one of the two nodes belongs to no cluster yet";
            return Err(RpcError::Unreachable(reason.to_owned()));
        }
        Ok(peer)
    }

    async fn call(&self, method: Method, request: Bytes) -> Result<Bytes, RpcError> {
        let peer = self.caller(method == Method::Bootstrap)?;
        match method {
            Method::Bootstrap => self.services.raft()?.bootstrap(&peer, request).await,
            Method::AppendEntries => self.services.raft()?.append_entries(&peer, request).await,
            Method::Vote => self.services.raft()?.vote(&peer, request).await,
            Method::SnapshotChunk => self.services.raft()?.snapshot_chunk(&peer, request).await,
            Method::TransferLeader => self.services.raft()?.transfer_leader(&peer, request).await,
            Method::HandOver => self.services.raft()?.hand_over(&peer, request).await,
            Method::Quorum => self.services.raft()?.quorum(&peer, request).await,
            Method::Report => self.services.health()?.report(request).await,
            Method::Inspect => self.services.health()?.inspect(request).await,
            Method::Forward => self.services.groups()?.forward(request).await,
            Method::Instance => match self.services.consumers() {
                Some(consumers) => consumers.answer(request).await,
                None => Ok(Bytes::new()),
            },
            Method::Query => self.services.control()?.query(&peer, request).await,
            Method::Witness => self.services.witness()?.witness(&peer, request).await,
        }
    }

    async fn open(
        &self,
        method: StreamMethod,
        mut messages: Streaming<Message>,
    ) -> Result<ReplyStream, RpcError> {
        let peer = self.caller(false)?;
        let opening = messages.message().await?.map(|message| message.value);
        let opening = opening.ok_or_else(|| RpcError::Refused("the stream is empty".to_owned()))?;
        let messages = self.until_drain(messages);
        match method {
            StreamMethod::Appends => self.services.raft()?.appends(&peer, opening, messages).await,
            StreamMethod::EarlyReplies => {
                self.services.control()?.early_replies(&peer, opening, messages).await
            }
            StreamMethod::Propose => {
                self.services.control()?.propose(&peer, opening, messages).await
            }
            StreamMethod::Stage => self.services.control()?.stage(messages).await,
            StreamMethod::Watch => self.services.control()?.watch(&peer, opening, messages).await,
            StreamMethod::ReadBlocks => self.services.blocks()?.read_blocks(&peer, opening).await,
        }
    }

    /// The messages up to an error, which is an end too, or the stop of the server.
    fn until_drain(&self, messages: Streaming<Message>) -> MessageStream {
        let mut is_draining = self.is_draining.clone();
        let drain = async move {
            // An error: the server is gone.
            let _ = is_draining.wait_for(|is_draining| *is_draining).await;
        };
        let intact = messages.take_while(|message| future::ready(message.is_ok()));
        let values = intact.filter_map(|message| future::ready(message.ok().map(|m| m.value)));
        values.take_until(Box::pin(drain)).boxed()
    }
}
