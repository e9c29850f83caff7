//! A client's connection: Kafka frames out, Kafka frames in.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, Request, StrBytes};
use ottla_env::net::{self, Socket};
use ottla_wire::apis::ApiKey;
use ottla_wire::codec::MessageCodec;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

/// The timeout of a request, as in the Java client.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// That of an impatient client: shorter than a session, and than most freezes.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// See the module. It cannot be used after an error.
#[derive(Debug)]
pub struct Connection {
    /// The broker at the other end.
    pub server: SocketAddr,
    client_id: StrBytes,
    socket: Socket,
    /// The longest wait for a response.
    pub timeout: Duration,
    last_id: i32,
    /// Correlation ids of the requests without a response.
    in_flight: VecDeque<i32>,
}

fn broken(error: impl ToString) -> io::Error {
    io::Error::other(error.to_string())
}

impl Connection {
    pub async fn open(server: SocketAddr, client_id: &'static str) -> io::Result<Self> {
        let socket = timeout(REQUEST_TIMEOUT, net::connect(server)).await??;
        Ok(Self {
            server,
            client_id: StrBytes::from_static_str(client_id),
            socket,
            timeout: REQUEST_TIMEOUT,
            last_id: 0,
            in_flight: VecDeque::new(),
        })
    }

    /// Sets the client id, and the correlation id before that of the next request.
    pub fn with_ids(self, client_id: String, last_id: i32) -> Self {
        Self { client_id: StrBytes::from_string(client_id), last_id, ..self }
    }

    /// Sends a request.
    pub async fn send<Q: Request>(&mut self, version: i16, request: &Q) -> io::Result<()> {
        self.last_id = self.last_id.wrapping_add(1);
        let header = RequestHeader::default()
            .with_request_api_key(Q::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.last_id)
            .with_client_id(Some(self.client_id.clone()));
        let mut frame = BytesMut::new();
        frame.put_i32(0);
        header.encode(&mut frame, Q::header_version(version)).map_err(broken)?;
        let key = ApiKey::try_from(Q::KEY).map_err(|()| broken("unknown API"))?;
        frame.put(MessageCodec::request(key, version).encode(request).map_err(broken)?);
        let length = frame.len() as i32 - 4;
        frame[..4].copy_from_slice(&length.to_be_bytes());
        self.in_flight.push_back(self.last_id);
        timeout(REQUEST_TIMEOUT, self.socket.write_all(&frame)).await?
    }

    /// Receives the response to the oldest request without one.
    pub async fn receive<Q: Request>(&mut self, version: i16) -> io::Result<Q::Response> {
        let frame = async {
            let length = self.socket.read_u32().await?;
            let mut frame = BytesMut::zeroed(length as usize);
            self.socket.read_exact(&mut frame).await?;
            io::Result::Ok(frame.freeze())
        };
        let mut frame = timeout(self.timeout, frame).await??;
        let key = ApiKey::try_from(Q::KEY).map_err(|()| broken("unknown API"))?;
        let header = ResponseHeader::decode(&mut frame, key.response_header_version(version));
        let id = header.map_err(broken)?.correlation_id;
        assert_eq!(Some(id), self.in_flight.pop_front(), "responses come in order");
        let response = MessageCodec::response(key, version).decode(&mut frame).map_err(broken)?;
        assert!(!frame.has_remaining(), "{key:?}: {} bytes behind the response", frame.remaining());
        Ok(response)
    }

    /// Sends a request and waits for its response.
    pub async fn call<Q: Request>(&mut self, version: i16, request: &Q) -> io::Result<Q::Response> {
        self.send(version, request).await?;
        self.receive::<Q>(version).await
    }
}
