//! A Kafka client without any logic of its own, for requests of chosen versions, pipelined, half
//! written or malformed.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{MetadataRequest, RequestHeader, ResponseHeader, TopicName};
use kafka_protocol::protocol::{Decodable, Encodable, Request, StrBytes};
use ottla_wire::apis::{Api, ApiKey};
use ottla_wire::codec::MessageCodec;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use crate::wait::{SOON, within};

/// A server without memory stops reading. This exceeds the longest outage of a store in the tests.
const WRITE_WITHIN: Duration = Duration::from_secs(180);
/// Time for a response, unless a test sets another one.
pub const RESPONSE_WITHIN: Duration = SOON;
/// The client id of clients without a zone.
const CLIENT_ID: &str = "ottla-tests";

/// Versions of requests in tests that are not about versions.
pub mod version {
    /// By topic name, flexible encoding.
    pub const PRODUCE: i16 = 9;
    /// By topic name, flexible encoding.
    pub const FETCH: i16 = 12;
    /// With topic ids.
    pub const METADATA: i16 = 12;
    /// With topic ids in the response.
    pub const CREATE_TOPICS: i16 = 7;
    /// Flexible encoding.
    pub const INIT_PRODUCER_ID: i16 = 4;
    /// One group per request.
    pub const FIND_COORDINATOR: i16 = 3;
    /// Flexible encoding.
    pub const LIST_OFFSETS: i16 = 7;
    /// Flexible encoding.
    pub const OFFSET_COMMIT: i16 = 8;
    /// One group per request.
    pub const OFFSET_FETCH: i16 = 7;
    /// Flexible encoding.
    pub const JOIN_GROUP: i16 = 7;
    /// Flexible encoding.
    pub const SYNC_GROUP: i16 = 5;
    /// Flexible encoding.
    pub const HEARTBEAT: i16 = 4;
    /// Several members per request.
    pub const LEAVE_GROUP: i16 = 4;
    /// Flexible encoding.
    pub const DESCRIBE_CONFIGS: i16 = 4;
    /// Flexible encoding.
    pub const INCREMENTAL_ALTER_CONFIGS: i16 = 1;
    /// By topic name.
    pub const DELETE_TOPICS: i16 = 5;
    /// Flexible encoding.
    pub const DELETE_RECORDS: i16 = 2;
}

/// One connection.
#[derive(Debug)]
pub struct RawClient {
    stream: TcpStream,
    frames: Frames,
    /// Correlation id, API key and version of the requests not answered yet.
    waiting: VecDeque<(i32, i16, i16)>,
    response_timeout: Duration,
}

impl RawClient {
    /// Connects to the first of these brokers, separated by commas, that accepts.
    pub async fn connect(bootstrap: &str) -> Result<Self> {
        let mut connected = Err(std::io::ErrorKind::AddrNotAvailable.into());
        for broker in bootstrap.split(',') {
            connected = TcpStream::connect(broker).await;
            if connected.is_ok() {
                break;
            }
        }
        let stream = connected?;
        stream.set_nodelay(true)?;
        let frames = Frames::default();
        Ok(Self { stream, frames, waiting: VecDeque::new(), response_timeout: RESPONSE_WITHIN })
    }

    /// Connects from one of the machine's loopback addresses (127.0.0.2, …): the server counts it
    /// as another client.
    pub async fn connect_from(from: std::net::Ipv4Addr, bootstrap: &str) -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((from, 0).into())?;
        let stream = socket.connect(bootstrap.parse()?).await?;
        stream.set_nodelay(true)?;
        let frames = Frames::default();
        Ok(Self { stream, frames, waiting: VecDeque::new(), response_timeout: RESPONSE_WITHIN })
    }

    /// Ends the connection with a reset, which leaves nothing behind in the system.
    pub fn reset(self) -> Result<()> {
        Ok(self.stream.set_zero_linger()?)
    }

    /// Closes the sending side; responses can still be read.
    pub async fn close_sending(&mut self) -> Result<()> {
        self.stream.shutdown().await.context("close the sending side")
    }

    /// Names the client's zone in the client id of all further requests.
    pub fn in_zone(mut self, zone: &str) -> Self {
        let client_id = format!("{CLIENT_ID},zone={zone}");
        self.frames.client_id = Some(StrBytes::from_string(client_id));
        self
    }

    /// Enters a namespace as an operator, by the client id of all further requests.
    pub fn in_namespace(mut self, namespace: &str) -> Self {
        let client_id = format!("{CLIENT_ID},ottla_namespace={namespace}");
        self.frames.client_id = Some(StrBytes::from_string(client_id));
        self
    }

    /// Sets the time for each response.
    pub fn with_response_timeout(self, response_timeout: Duration) -> Self {
        Self { response_timeout, ..self }
    }

    /// Writes a request; does not wait for its response.
    pub async fn send<R: Request>(&mut self, version: i16, request: &R) -> Result<()> {
        let frame = self.awaited_frame(version, request)?;
        self.send_bytes(&frame).await
    }

    /// Encodes a request that the caller writes itself, and whose response it then receives.
    pub fn awaited_frame<R: Request>(&mut self, version: i16, request: &R) -> Result<Bytes> {
        let frame = self.frame(version, request)?;
        self.waiting.push_back((self.frames.last, R::KEY, version));
        Ok(frame)
    }

    /// Writes a request that is never answered (produce with acks=0).
    pub async fn send_unanswered<R: Request>(&mut self, version: i16, request: &R) -> Result<()> {
        let frame = self.frame(version, request)?;
        self.send_bytes(&frame).await
    }

    /// Encodes a request with its length, header and a fresh correlation id.
    pub fn frame<R: Request>(&mut self, version: i16, request: &R) -> Result<Bytes> {
        self.frames.frame(version, request)
    }

    /// Writes bytes as they are.
    pub async fn send_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        let written = within("the server to read", WRITE_WITHIN, self.stream.write_all(bytes));
        written.await?.context("write a request")
    }

    /// The response of the oldest request that has none yet.
    pub async fn receive<R: Request>(&mut self) -> Result<R::Response> {
        let (correlation, key, version) = self.waiting.pop_front().context("nothing is awaited")?;
        ensure!(key == R::KEY, "the next answer is for API key {key}, not {}", R::KEY);
        let mut frame = self.receive_frame().await?;
        let api = ApiKey::try_from(key).ok().context("unknown API key")?;
        let header = ResponseHeader::decode(&mut frame, api.response_header_version(version))?;
        ensure!(
            header.correlation_id == correlation,
            "answer {} where {correlation} was due",
            header.correlation_id
        );
        let response = MessageCodec::response(api, version).decode(&mut frame)?;
        ensure!(!frame.has_remaining(), "{} bytes after the response", frame.remaining());
        Ok(response)
    }

    /// The next frame, without its length.
    pub async fn receive_frame(&mut self) -> Result<Bytes> {
        timeout(self.response_timeout, async {
            let length = self.stream.read_u32().await.context("read an answer's length")?;
            let mut frame = BytesMut::zeroed(length as usize);
            self.stream.read_exact(&mut frame).await.context("read an answer")?;
            Ok(frame.freeze())
        })
        .await
        .context("no answer")?
    }

    /// Sends a request and waits for its response.
    pub async fn call<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        self.send(version, request).await?;
        self.receive::<R>().await
    }

    /// Succeeds when the server closes the connection without another byte.
    pub async fn expect_close(&mut self) -> Result<()> {
        let mut byte = [0; 1];
        match timeout(RESPONSE_WITHIN, self.stream.read(&mut byte)).await.context("not closed")? {
            Ok(0) => Ok(()),
            Ok(_) => bail!("the server answered"),
            // A reset: the server closed while bytes of ours were unread.
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The number of brokers in the cluster.
    pub async fn brokers(&mut self) -> Result<usize> {
        let request = MetadataRequest::default().with_topics(Some(Vec::new()));
        Ok(self.call(version::METADATA, &request).await?.brokers.len())
    }
}

/// Moves the first of these brokers, separated by commas, to the end. Returns whether there is another one.
pub fn next_broker(bootstrap: &mut String) -> bool {
    let Some((first, others)) = bootstrap.split_once(',') else { return false };
    *bootstrap = format!("{others},{first}");
    true
}

/// Encodes requests, each with a correlation id of its own.
#[derive(Debug, Default)]
pub struct Frames {
    /// The correlation id of the last one.
    last: i32,
    /// `None`: [`CLIENT_ID`].
    client_id: Option<StrBytes>,
}

impl Frames {
    /// A request with its length and header.
    pub fn frame<R: Request>(&mut self, version: i16, request: &R) -> Result<Bytes> {
        let api = ApiKey::try_from(R::KEY).ok().context("unknown API key")?;
        self.frame_of(R::KEY, version, &MessageCodec::request(api, version).encode(request)?)
    }

    /// The same for a body that is encoded already.
    pub fn frame_of(&mut self, key: i16, version: i16, body: &[u8]) -> Result<Bytes> {
        let api = ApiKey::try_from(key).ok().context("unknown API key")?;
        self.last += 1;
        let client_id = self.client_id.clone().unwrap_or(StrBytes::from_static_str(CLIENT_ID));
        let header = RequestHeader::default()
            .with_request_api_key(key)
            .with_request_api_version(version)
            .with_correlation_id(self.last)
            .with_client_id(Some(client_id));
        let mut head = BytesMut::new();
        header.encode(&mut head, api.request_header_version(version))?;
        let length = head.len() + body.len();
        let mut frame = BytesMut::with_capacity(length + 4);
        frame.put_u32(u32::try_from(length)?);
        frame.put(head);
        frame.put(body);
        Ok(frame.freeze())
    }
}

/// The frame of a request without a client id: header, then `body`.
pub fn request_frame(api: &Api, version: i16, body: &[u8]) -> Vec<u8> {
    let mut frame = vec![0; 4];
    frame.extend((api.key as i16).to_be_bytes());
    frame.extend(version.to_be_bytes());
    frame.extend([0, 0, 0, 7, 0xff, 0xff]);
    if api.request_is_flexible(version) {
        frame.push(0);
    }
    frame.extend(body);
    let length = (frame.len() - 4) as u32;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    frame
}

/// A topic name as messages hold it.
pub fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}
