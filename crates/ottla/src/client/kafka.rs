//! A small Kafka client for the command line: one connection, one request at a time.
//!
//! It follows no leaders, because every broker answers for every partition.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    ApiKey, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, Request, StrBytes};
use ottla_env::net::{self, Socket};
use ottla_model::HostPort;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::client::topics::METADATA_VERSION;
use crate::exit::{Failure, TIMED_OUT};

/// The time for a connection. A machine that is gone refuses none, and the next broker is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The time for a response: a request may wait for the election of a controller.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest response: the metadata of a hundred thousand partitions has a few megabytes.
const RESPONSE_BYTES_MAX: u32 = 256 << 20;

/// A connection to a broker.
pub struct KafkaClient {
    broker: HostPort,
    socket: Socket,
    /// The correlation id of the last request.
    last: i32,
}

impl KafkaClient {
    /// Connects to the first of the brokers that accepts.
    ///
    /// # Errors
    /// One line with the reason of the last one.
    pub async fn connect(brokers: &[HostPort]) -> Result<Self, Failure> {
        let mut reason = "the cluster has no broker to connect to".to_owned();
        for broker in brokers {
            match timeout(CONNECT_TIMEOUT, net::connect_host(&broker.host, broker.port)).await {
                Ok(Ok(socket)) => return Ok(Self { broker: broker.clone(), socket, last: 0 }),
                Ok(Err(error)) => reason = format!("cannot connect to {broker}: {error}"),
                Err(_) => {
                    reason =
                        format!("cannot connect to {broker}: timed out after {CONNECT_TIMEOUT:?}")
                }
            }
        }
        Err(Failure::new(reason))
    }

    /// The address of the broker.
    pub fn address(&self) -> &HostPort {
        &self.broker
    }

    /// Asks for the cluster's id and its brokers.
    ///
    /// # Errors
    /// As for [`Self::call`].
    pub async fn brokers(&mut self) -> Result<MetadataResponse, Failure> {
        self.call(METADATA_VERSION, &MetadataRequest::default().with_topics(Some(Vec::new()))).await
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// One line with the broker and the reason.
    pub async fn call<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Failure> {
        let exchange = timeout(RESPONSE_TIMEOUT, self.exchange(version, request)).await;
        let broker = &self.broker;
        match exchange {
            Ok(response) => response.map_err(|error| Failure::new(format!("{broker}: {error:#}"))),
            Err(_) => {
                let reason = format!("{broker}: request timed out after {RESPONSE_TIMEOUT:?}");
                Err(Failure::new(reason).with_code(TIMED_OUT))
            }
        }
    }

    async fn exchange<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> anyhow::Result<R::Response> {
        self.last += 1;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.last)
            .with_client_id(Some(StrBytes::from_static_str("ottla-cli")));
        let mut body = BytesMut::new();
        header.encode(&mut body, R::header_version(version))?;
        request.encode(&mut body, version)?;
        let mut frame = BytesMut::with_capacity(body.len() + 4);
        frame.put_u32(u32::try_from(body.len())?);
        frame.put(body);
        self.socket.write_all(&frame).await?;

        let length = self.socket.read_u32().await?;
        anyhow::ensure!(
            length <= RESPONSE_BYTES_MAX,
            "response of {length} bytes is too large (is this a Kafka listener?)"
        );
        let mut frame = Vec::new();
        (&mut self.socket).take(length.into()).read_to_end(&mut frame).await?;
        let mut frame = Bytes::from(frame);
        let api = ApiKey::try_from(R::KEY).map_err(|()| anyhow::anyhow!("unknown API key"))?;
        ResponseHeader::decode(&mut frame, api.response_header_version(version))?;
        let response = R::Response::decode(&mut frame, version)?;
        anyhow::ensure!(
            !frame.has_remaining(),
            "{} unexpected bytes after the response",
            frame.remaining()
        );
        Ok(response)
    }
}

/// The meaning of an error code, with the broker's message if there is one; `None` for 0.
pub fn error_text(code: i16, message: Option<&str>) -> Option<String> {
    if code == 0 {
        return None;
    }
    let known = ResponseError::try_from_code(code).map(|error| error.to_string());
    let known = known.unwrap_or_else(|| format!("error {code}"));
    Some(message.filter(|message| !message.is_empty()).map_or(known, str::to_owned))
}

/// The address of a broker, as a response has it.
///
/// # Errors
/// When the number is no port.
pub fn host_port(host: &str, port: i32) -> Result<HostPort, Failure> {
    let port = u16::try_from(port)
        .map_err(|_| Failure::new(format!("broker {host} advertises the invalid port {port}")))?;
    Ok(HostPort::new(host, port))
}

/// A topic name as messages hold it.
pub fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}
