//! The front of a cloud's store, before a local S3 server: it has that store's latency, keeps connections open, and can
//! speak HTTPS.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use ottla_env::net::{self, Listener, Socket, SocketReader, SocketWriter};
use ottla_env::{Random, delay};
use ottla_tls::testing::TestAuthority;
use ottla_tls::{AcceptOptions, Acceptor};
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::task::{JoinHandle, JoinSet};

use crate::Scratch;
use crate::fault_proxy::draw_latency;
use crate::ottla::Ottla;
use crate::versitygw::Versitygw;

/// The bytes that each direction of a connection moves at once.
const BUFFER_BYTES: usize = 256 << 10;

/// The protocol between nodes and the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreScheme {
    /// Plaintext.
    Http,
    /// TLS 1.3 with AES-128-GCM.
    Https,
}

/// A running front. It ends when it is dropped.
#[derive(Debug)]
pub struct StoreFront {
    address: SocketAddr,
    /// The PEM file of its authority, with HTTPS.
    authority: Option<PathBuf>,
    accepting: JoinHandle<()>,
}

/// The forwarding of all connections.
#[derive(Clone)]
struct Forwarding {
    store: SocketAddr,
    acceptor: Option<Acceptor>,
    latency: Duration,
    random: Random,
}

impl StoreFront {
    /// Starts a front that delays each request by `latency` at the median.
    pub fn start(
        scratch: &Scratch,
        s3: &Versitygw,
        scheme: StoreScheme,
        latency: Duration,
    ) -> Result<Self> {
        let listener = net::listen((Ipv4Addr::LOCALHOST, 0).into())?;
        let address = listener.local_addr()?;
        let mut forwarding =
            Forwarding { store: s3.address(), acceptor: None, latency, random: Random::seeded(1) };
        let mut authority = None;
        if scheme == StoreScheme::Https {
            let issuer = TestAuthority::new("store");
            let file = authority.insert(scratch.path().join("store-ca.pem"));
            fs::write(file, issuer.pem())?;
            let certificates = issuer.with(&issuer.server(&["127.0.0.1"]));
            let metrics = ottla_telemetry::Metrics::new();
            forwarding.acceptor =
                Some(Acceptor::new(certificates, AcceptOptions::new("store"), metrics));
        }
        Ok(Self { address, authority, accepting: tokio::spawn(forwarding.accept(listener)) })
    }

    /// Makes a node keep its records behind this front, and trust it.
    pub fn serve(&self, node: Ottla) -> Ottla {
        match &self.authority {
            Some(file) => node
                .on_s3_at(&format!("https://{}", self.address))
                .env("AWS_CA_BUNDLE", &file.display().to_string()),
            None => node.on_s3_at(&format!("http://{}", self.address)),
        }
    }
}

impl Drop for StoreFront {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl Forwarding {
    async fn accept(self, listener: Listener) {
        let mut connections = JoinSet::new();
        while let Ok((socket, _)) = listener.accept().await {
            while connections.try_join_next().is_some() {}
            connections.spawn(self.clone().forward(socket));
        }
    }

    /// Forwards a connection until either side ends it.
    async fn forward(self, mut client: Socket) -> Result<()> {
        client.set_nodelay(true)?;
        if let Some(acceptor) = &self.acceptor {
            client = acceptor.accept(client, Ipv4Addr::LOCALHOST.into()).await?.socket;
        }
        let store = net::connect(self.store).await?;
        store.set_nodelay(true)?;
        let (requests, mut to_client) = client.into_split();
        let (responses, to_store) = store.into_split();
        tokio::select! {
            biased;
            ended = self.forward_requests(requests, to_store) => ended,
            ended = copy(BufReader::with_capacity(BUFFER_BYTES, responses), &mut to_client) => ended,
        }
    }

    async fn forward_requests(
        &self,
        requests: SocketReader,
        mut store: SocketWriter,
    ) -> Result<()> {
        let mut requests = BufReader::with_capacity(BUFFER_BYTES, requests);
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                if requests.read_line(&mut head).await? == 0 {
                    return Ok(());
                }
            }
            let fields = head.lines().filter_map(|line| line.split_once(':'));
            let mut lengths =
                fields.filter(|(name, _)| name.eq_ignore_ascii_case("content-length"));
            let length = lengths.next().map_or(Ok(0), |(_, value)| value.trim().parse());
            delay(draw_latency(&self.random, self.latency)).await;
            store.write_all(head.as_bytes()).await?;
            copy((&mut requests).take(length.context("content-length")?), &mut store).await?;
        }
    }
}

async fn copy(mut from: impl AsyncBufRead + Unpin, to: &mut SocketWriter) -> Result<()> {
    while let bytes @ [_, ..] = from.fill_buf().await? {
        let length = bytes.len();
        to.write_all(bytes).await?;
        to.flush().await?;
        from.consume(length);
    }
    Ok(())
}
