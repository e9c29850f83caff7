//! The frames of a connection: requests are written and responses are read in the same order.

use std::io;

use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, Request};
use ottla_model::admin_port::NAMESPACE_TAG;
use ottla_wire::codec::MessageCodec;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{KafkaClient, api_key, text};

/// The longest response: the metadata of a hundred thousand partitions has a few megabytes.
const RESPONSE_BYTES_MAX: u32 = 256 << 20;

/// The memory that the length of a response reserves before its bytes arrive.
const RESPONSE_BYTES_RESERVED: usize = 8 << 20;

const CLIENT_ID: &str = "ottla-cli";

impl KafkaClient {
    /// Returns the body of the response.
    pub(super) async fn exchange_encoded(
        &mut self,
        request: EncodedRequest,
    ) -> anyhow::Result<Bytes> {
        let sent = self.write_request(request).await?;
        self.read_response(sent).await
    }

    pub(super) async fn write_request(
        &mut self,
        request: EncodedRequest,
    ) -> anyhow::Result<SentRequest> {
        let EncodedRequest { key, version, header_version, body } = request;
        self.last = self.last % i32::MAX + 1;
        let client_id = self.context.security.client_id.as_deref().unwrap_or(CLIENT_ID);
        let client_id = match &self.namespace {
            // A broker keeps only the beginning of a long client id.
            Some(namespace) => format!("{NAMESPACE_TAG}{namespace},{client_id}").into(),
            None => text(client_id),
        };
        let header = RequestHeader::default()
            .with_request_api_key(key)
            .with_request_api_version(version)
            .with_correlation_id(self.last)
            .with_client_id(Some(client_id));
        let mut start = BytesMut::new();
        header.encode(&mut start, header_version)?;
        let length = u32::try_from(start.len() + body.len())?.to_be_bytes();
        self.socket.write_all_buf(&mut Buf::chain(&length[..], start).chain(body)).await?;
        self.socket.flush().await?;
        Ok(SentRequest { key, version, correlation: self.last })
    }

    pub(super) async fn read_response(&mut self, sent: SentRequest) -> anyhow::Result<Bytes> {
        let SentRequest { key, version, .. } = sent;
        let mut head = [0; 8];
        self.head.clear();
        (&mut self.socket).take(8).read_to_end(&mut self.head).await?;
        io::Read::read_exact(&mut self.head.as_slice(), &mut head)?;
        let length = (&head[..4]).get_u32();
        let correlation = (&head[4..]).get_i32();
        anyhow::ensure!(
            (4..=RESPONSE_BYTES_MAX).contains(&length) && correlation == sent.correlation,
            "the answer is not a Kafka response"
        );
        let mut frame = Vec::with_capacity((length as usize).min(RESPONSE_BYTES_RESERVED));
        frame.extend_from_slice(&head[4..]);
        (&mut self.socket).take(u64::from(length) - 4).read_to_end(&mut frame).await?;
        if frame.len() < length as usize {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let mut frame = Bytes::from(frame);
        ResponseHeader::decode(&mut frame, api_key(key).response_header_version(version))?;
        Ok(frame)
    }
}

/// A request whose response has not been read.
pub(super) struct SentRequest {
    key: i16,
    version: i16,
    correlation: i32,
}

/// A request without its header.
pub(super) struct EncodedRequest {
    key: i16,
    version: i16,
    header_version: i16,
    body: Bytes,
}

impl EncodedRequest {
    pub(super) fn new<R: Request>(version: i16, request: &R) -> anyhow::Result<Self> {
        let body = MessageCodec::request(api_key(R::KEY), version).encode(request)?;
        Ok(Self { key: R::KEY, version, header_version: R::header_version(version), body })
    }
}

pub(super) fn decode_response<R: Request>(
    version: i16,
    mut body: Bytes,
) -> anyhow::Result<R::Response> {
    let response = MessageCodec::response(api_key(R::KEY), version).decode(&mut body)?;
    anyhow::ensure!(
        !body.has_remaining(),
        "{} unexpected bytes after the response",
        body.remaining()
    );
    Ok(response)
}
