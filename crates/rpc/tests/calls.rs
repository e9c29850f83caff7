//! Calls between nodes in one thread: with tokio's paused clock, timeouts take no time.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::future::poll_fn;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::Poll;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use ottla_env::{Random, VitalTasks, net};
use ottla_model::{BrokerId, ClusterId, HostPort};
use ottla_rpc::{
    ControlService, LocalNode, MESSAGE_BYTES_MAX, MessageStream, Method, PeerNode, Peers,
    RaftService, ReplyStream, RpcError, RpcServer, Services, StreamMethod,
};
use ottla_telemetry::{FaultKind, Metrics};
use ottla_test_kit::TestNetwork;
use tokio::io::copy_bidirectional;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout};

const WITHIN: Duration = Duration::from_secs(1);
const OURS: Option<ClusterId> = Some(ClusterId(1));

/// Answers with the request and the caller; the request `slow` an hour later.
#[derive(Default)]
struct Echo {
    calls: AtomicU32,
}

impl Echo {
    async fn echo(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        match &request[..] {
            b"slow" => ottla_env::delay(Duration::from_secs(3600)).await,
            b"soon" => ottla_env::delay(Duration::from_millis(500)).await,
            b"busy" => return Err(RpcError::Unreachable("busy".to_owned())),
            b"long" => return Ok(vec![0; MESSAGE_BYTES_MAX + 1].into()),
            _ => {}
        }
        Ok(format!("{} of node {}", String::from_utf8_lossy(&request), peer.id).into())
    }
}

#[async_trait]
impl RaftService for Echo {
    async fn bootstrap(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.echo(peer, request).await
    }

    async fn append_entries(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.echo(peer, request).await
    }

    async fn appends(
        &self,
        _: &PeerNode,
        _: Bytes,
        appends: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        Ok(appends.map(Ok).boxed())
    }

    async fn vote(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.echo(peer, request).await
    }

    async fn snapshot_chunk(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.echo(peer, request).await
    }

    async fn transfer_leader(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.echo(peer, request).await
    }

    async fn hand_over(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.echo(peer, request).await
    }

    async fn quorum(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.echo(peer, request).await
    }
}

#[async_trait]
impl ControlService for Echo {
    async fn stage(&self, batches: MessageStream) -> Result<ReplyStream, RpcError> {
        Ok(batches.map(Ok).boxed())
    }

    async fn query(&self, peer: &PeerNode, request: Bytes) -> Result<Bytes, RpcError> {
        self.echo(peer, request).await
    }

    async fn propose(
        &self,
        _: &PeerNode,
        opening: Bytes,
        commands: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        if opening == "refused" {
            return Err(RpcError::Refused("as the test wants it".to_owned()));
        }
        let slowly = commands.then(|command| async {
            ottla_env::delay(Duration::from_millis(100)).await;
            Ok(command)
        });
        Ok(slowly.boxed())
    }

    async fn watch(
        &self,
        _: &PeerNode,
        request: Bytes,
        mut until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        let end = async move { while until_end.next().await.is_some() {} };
        Ok(stream::repeat(Ok(request)).take_until(Box::pin(end)).boxed())
    }

    async fn early_replies(
        &self,
        peer: &PeerNode,
        request: Bytes,
        until_end: MessageStream,
    ) -> Result<ReplyStream, RpcError> {
        self.watch(peer, request, until_end).await
    }
}

struct TestServer {
    address: SocketAddr,
    local: LocalNode,
    echo: Arc<Echo>,
    metrics: Arc<Metrics>,
    stop: Option<oneshot::Sender<()>>,
    serving: tokio::task::JoinHandle<()>,
}

impl TestServer {
    fn start(id: i32, cluster: Option<ClusterId>) -> Self {
        let listener = net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let address = listener.local_addr().unwrap();
        let (echo, services) = (Arc::new(Echo::default()), Services::default());
        services.offer_raft(echo.clone());
        services.offer_control(echo.clone());
        let (local, metrics) = (LocalNode::new(BrokerId(id), cluster), Metrics::new());
        let (stop, stopped) = oneshot::channel::<()>();
        let server = RpcServer {
            local: local.clone(),
            services,
            metrics: metrics.clone(),
            tasks: VitalTasks::default(),
        };
        let serving = tokio::spawn(server.serve(listener, async { drop(stopped.await) }));
        Self { address, local, echo, metrics, stop: Some(stop), serving }
    }

    fn host(&self) -> HostPort {
        HostPort::new(self.address.ip().to_string(), self.address.port())
    }
}

fn peers(id: i32, cluster: Option<ClusterId>) -> Peers {
    let local = LocalNode::new(BrokerId(id), cluster);
    Peers::new(local, Metrics::new(), VitalTasks::default(), Random::seeded(1))
}

async fn call(peers: &Peers, to: &HostPort, request: &'static str) -> Result<Bytes, RpcError> {
    peers.call(to, Method::Query, request.into(), WITHIN).await
}

/// Over real sockets, too: everything else runs in a simulated network.
#[tokio::test]
async fn calls_and_streams_work_over_tcp() {
    let server = TestServer::start(2, OURS);
    let (peers, host) = (peers(1, OURS), HostPort::new("localhost", server.address.port()));
    let within = Duration::from_secs(60);
    let reply = peers.call(&host, Method::Query, "a question".into(), within).await;
    assert_eq!(reply.unwrap(), "a question of node 1");
    let mut stream = peers.open(&host, StreamMethod::Watch, "tick".into(), within).await.unwrap();
    assert_eq!(stream.replies.next().await, Some(Ok("tick".into())));
    assert!(server.metrics.rpc.received_bytes.get() > 100);
    assert_eq!(server.metrics.rpc.calls.with(["in", "query", "ok"]).get(), 1);
}

#[tokio::test(start_paused = true)]
async fn errors_say_what_is_known() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let (server, peers) = (TestServer::start(2, OURS), peers(1, OURS));
    let host = server.host();
    let nobody = HostPort::new("127.0.0.1", 9999);
    let refused = call(&peers, &nobody, "a").await;
    assert!(matches!(&refused, Err(RpcError::Unreachable(why)) if why.contains("127.0.0.1:9999")));
    let busy = call(&peers, &host, "busy").await;
    assert_eq!(busy, Err(RpcError::Unreachable(format!("{host}: busy"))));
    let slow = call(&peers, &host, "slow").await;
    assert!(matches!(slow, Err(RpcError::OutcomeUnknown(_))), "{slow:?}");
    let long =
        peers.call(&host, Method::Query, vec![0; MESSAGE_BYTES_MAX + 1].into(), WITHIN).await;
    assert!(matches!(long, Err(RpcError::Refused(_))), "{long:?}");
    let long_answer = call(&peers, &host, "long").await;
    assert!(matches!(long_answer, Err(RpcError::Refused(_))), "{long_answer:?}");
    let blocks = peers.open(&host, StreamMethod::ReadBlocks, Bytes::new(), WITHIN).await;
    assert!(matches!(blocks.err(), Some(RpcError::Unreachable(_))), "nobody offers them");
}

#[tokio::test(start_paused = true)]
async fn nodes_of_two_clusters_refuse_each_other_and_name_both() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let server = TestServer::start(2, Some(ClusterId(7)));
    let refused = call(&peers(1, OURS), &server.host(), "a").await.unwrap_err();
    let (text, server_calls) = (refused.to_string(), server.echo.calls.load(Ordering::Relaxed));
    assert!(matches!(refused, RpcError::Refused(_)), "{text}");
    assert!(text.contains(&ClusterId(1).to_string()), "{text}");
    assert!(text.contains(&ClusterId(7).to_string()), "{text}");
    assert_eq!(server_calls, 0);
}

#[tokio::test(start_paused = true)]
async fn nodes_without_a_cluster_ask_only_the_bootstrap_question_until_they_join_one() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let server = TestServer::start(2, None);
    let (host, local) = (server.host(), LocalNode::new(BrokerId(1), None));
    let tasks = VitalTasks::default();
    let peers = Peers::new(local.clone(), Metrics::new(), tasks, Random::seeded(1));
    let ask = |method| peers.call(&host, method, "who?".into(), WITHIN);
    assert_eq!(ask(Method::Bootstrap).await.unwrap(), "who? of node 1");
    assert_eq!(peers.identify(&host, WITHIN).await.unwrap().cluster, None);

    for joining in [&server.local, &local] {
        let early = ask(Method::Vote).await;
        assert!(matches!(early, Err(RpcError::Unreachable(_))), "{early:?}");
        joining.join(ClusterId(1)).unwrap();
    }
    assert_eq!(ask(Method::Vote).await.unwrap(), "who? of node 1");
    assert_eq!(peers.identify(&host, WITHIN).await.unwrap().cluster, OURS);
    assert_eq!(local.join(ClusterId(2)), Err(ClusterId(1)));
}

/// Lets each other task that is ready run once.
async fn other_tasks() {
    let mut is_first = true;
    poll_fn(|context| {
        if std::mem::take(&mut is_first) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_node_may_join_its_cluster_at_any_moment_of_its_first_call() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let server = TestServer::start(2, OURS);
    for steps in 0.. {
        let local = LocalNode::new(BrokerId(1), None);
        let tasks = VitalTasks::default();
        let peers = Peers::new(local.clone(), Metrics::new(), tasks, Random::seeded(1));
        let (first, host) = (peers.clone(), server.host());
        let first = tokio::spawn(async move {
            first.call(&host, Method::Bootstrap, "who?".into(), WITHIN).await
        });
        let joining = tokio::spawn(async move {
            for _ in 0..steps {
                other_tasks().await;
            }
            local.join(ClusterId(1)).unwrap();
        });
        first.await.unwrap().unwrap();
        let is_last = !joining.is_finished();
        joining.await.unwrap();
        let vote = peers.call(&server.host(), Method::Vote, "me!".into(), WITHIN).await;
        assert_eq!(vote, Ok("me! of node 1".into()), "joined after {steps} steps");
        if is_last {
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_hangs_is_noticed_within_seconds_and_delays_nobody() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let (healthy, hung, peers) =
        (TestServer::start(2, OURS), TestServer::start(3, OURS), peers(1, OURS));
    let mut stream =
        peers.open(&hung.host(), StreamMethod::Propose, Bytes::new(), WITHIN).await.unwrap();
    network.hang(hung.address);
    let began = Instant::now();
    let ended = timeout(Duration::from_secs(60), stream.replies.next()).await.unwrap();
    assert!(matches!(ended, Some(Err(RpcError::OutcomeUnknown(_)))), "{ended:?}");
    assert!(began.elapsed() < Duration::from_secs(8), "{:?}", began.elapsed());

    let began = Instant::now();
    let (host, other) = (hung.host(), healthy.host());
    let (lost, answered) = tokio::join!(call(&peers, &host, "a"), async {
        let answer = call(&peers, &other, "a").await;
        assert_eq!(began.elapsed(), Duration::ZERO);
        answer
    });
    assert!(matches!(lost, Err(RpcError::Unreachable(_))), "{lost:?}");
    assert_eq!(answered.unwrap(), "a of node 1");
}

#[tokio::test(start_paused = true)]
async fn a_server_answers_what_is_in_flight_before_it_stops() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let (mut server, peers) = (TestServer::start(2, OURS), peers(1, OURS));
    let host = server.host();
    let open = |method| peers.open(&host, method, "event".into(), WITHIN);
    let mut commands = open(StreamMethod::Propose).await.unwrap();
    let mut events = open(StreamMethod::Watch).await.unwrap();
    for command in ["one", "two"] {
        commands.messages.send(command.into()).await.unwrap();
    }
    assert_eq!(commands.replies.next().await, Some(Ok("one".into())));
    let soon = call(&peers, &host, "soon");
    let stop = async {
        ottla_env::delay(Duration::from_millis(20)).await;
        drop(server.stop.take());
        assert_eq!(commands.replies.next().await, Some(Ok("two".into())));
        assert_eq!(commands.replies.next().await, None);
        while let Some(event) = events.replies.next().await {
            assert_eq!(event, Ok("event".into()));
        }
    };
    let (answer, ()) = tokio::join!(soon, stop);
    assert_eq!(answer.unwrap(), "soon of node 1");
    let began = Instant::now();
    server.serving.await.unwrap();
    assert!(began.elapsed() < Duration::from_millis(100), "{:?}", began.elapsed());
    let late = call(&peers, &host, "late").await;
    assert!(matches!(late, Err(RpcError::Unreachable(_))), "{late:?}");
}

#[tokio::test(start_paused = true)]
async fn connections_close_when_idle_and_open_again() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let (server, peers) = (TestServer::start(2, OURS), peers(1, OURS));
    let connections = server.metrics.rpc.connections.with(["in"]);
    for _ in 0..2 {
        call(&peers, &server.host(), "a").await.unwrap();
        assert_eq!(connections.get(), 1);
        ottla_env::delay(Duration::from_secs(200)).await;
        assert_eq!(connections.get(), 0);
    }
    // A stream is a use, however quiet.
    let stream = peers.open(&server.host(), StreamMethod::Propose, Bytes::new(), WITHIN).await;
    ottla_env::delay(Duration::from_secs(200)).await;
    assert_eq!(connections.get(), 1);
    drop(peers);
    assert_eq!(connections.get(), 1);
    drop(stream);
    ottla_env::delay(Duration::from_millis(10)).await;
    assert_eq!(connections.get(), 0);
}

/// An address whose new connections lead to the server that the test chooses, as those of a name do.
fn name_of(server: &TestServer) -> (HostPort, watch::Sender<SocketAddr>) {
    let listener = net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = listener.local_addr().unwrap();
    let (target, present) = watch::channel(server.address);
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let target = *present.borrow();
            let mut server = net::connect(target).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    (HostPort::new(address.ip().to_string(), address.port()), target)
}

#[tokio::test(start_paused = true)]
async fn another_node_than_the_expected_one_gets_no_call_and_the_name_is_resolved_again() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let (right, wrong) = (TestServer::start(2, OURS), TestServer::start(3, OURS));
    let (name, target) = name_of(&wrong);
    let (local, metrics) = (LocalNode::new(BrokerId(1), OURS), Metrics::new());
    let peers = Peers::new(local, metrics.clone(), VitalTasks::default(), Random::seeded(1));
    let second = peers.expecting(BrokerId(2));
    let reason = format!("{name}: node 3 answers in place of node 2");
    assert_eq!(call(&second, &name, "a").await, Err(RpcError::Unreachable(reason)));
    assert_eq!(wrong.echo.calls.load(Ordering::Relaxed), 0);
    assert!(metrics.faults.is_active(FaultKind::WrongNode));
    call(&peers.expecting(BrokerId(3)), &name, "a").await.unwrap();

    target.send_replace(right.address);
    ottla_env::delay(WITHIN).await;
    call(&second, &name, "a").await.unwrap();
    assert_eq!(right.echo.calls.load(Ordering::Relaxed), 1);
    assert!(!metrics.faults.is_active(FaultKind::WrongNode));

    call(&peers.expecting(BrokerId(4)), &name, "a").await.unwrap_err();
    assert!(metrics.faults.is_active(FaultKind::WrongNode));
    ottla_env::delay(Duration::from_secs(60)).await;
    assert!(!metrics.faults.is_active(FaultKind::WrongNode), "nobody needs node 4 any more");
}

#[tokio::test(start_paused = true)]
async fn a_connection_for_any_controller_is_replaced_only_when_it_is_in_doubt() {
    let network = TestNetwork::default();
    let _network = network.enter();
    for doubt in ["none", "listed", "refused", "reported", "without a cluster"] {
        let cluster = OURS.filter(|_| doubt != "without a cluster");
        let (right, wrong) = (TestServer::start(2, OURS), TestServer::start(3, cluster));
        let ((name, target), peers) = (name_of(&wrong), peers(1, OURS));
        if doubt == "listed" {
            peers.list_controllers(&[(BrokerId(2), name.clone())]);
        }
        let first = call(&peers, &name, if doubt == "refused" { "busy" } else { "a" }).await;
        assert_eq!(first.is_err(), matches!(doubt, "refused" | "without a cluster"), "{doubt}");
        if doubt == "reported" {
            peers.doubt(&name);
        }
        target.send_replace(right.address);
        ottla_env::delay(WITHIN).await;
        call(&peers, &name, "a").await.unwrap();
        assert_eq!(right.echo.calls.load(Ordering::Relaxed), u32::from(doubt != "none"), "{doubt}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_process_tells_itself_from_another_one_with_its_id() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let server = TestServer::start(BrokerId::UNASSIGNED.0, OURS);
    server.local.assign(BrokerId(2));
    let found = peers(1, OURS).identify(&server.host(), WITHIN).await.unwrap();
    let other = |cluster| LocalNode::new(BrokerId(2), cluster).with_process(7);
    assert!(other(OURS).is_rival(&found, BrokerId(2)));
    assert!(!other(OURS).is_rival(&found, BrokerId(3)));
    assert!(!other(Some(ClusterId(2))).is_rival(&found, BrokerId(2)));
    assert!(!server.local.is_rival(&found, BrokerId(2)));
}
