//! Torture with TLS on all ports, SASL and ACLs.
//!
//! The librdkafka of the torture has no TLS. So the forwarder before each broker encrypts and logs in for every client.

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::{BufMut as _, BytesMut};
use kafka_protocol::messages::{ApiKey, RequestHeader, SaslHandshakeRequest};
use kafka_protocol::protocol::{Encodable as _, StrBytes};
use ottla_env::delay;
use ottla_env::net::{self, Socket};
use ottla_model::SaslMechanism;
use ottla_sasl::{ClientCredentials, ClientExchange};
use ottla_tls::{Connector, ServerCheck};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::plan::Intensity;
use crate::Scratch;
use crate::api_client::ApiClient;
use crate::driver::Client;
use crate::ottla::Ottla;
use crate::security::{ADMIN, PASSWORD, SecurityFiles};

const MECHANISM: SaslMechanism = SaslMechanism::ScramSha256;

/// The user of all clients. Its rights are ACLs.
const TENANT: &str = "tenant";

/// The pause before a login at light intensity. It paces the clients that connect for each request or retry.
const LOGIN_PAUSE: Duration = Duration::from_millis(250);

/// The files of the nodes, and the login of the clients.
pub(super) struct ClusterSecurity {
    files: SecurityFiles,
    /// Set when the tenant exists. Until then, connections are the bootstrap user's.
    tenant: OnceLock<&'static str>,
    intensity: Intensity,
}

impl ClusterSecurity {
    pub(super) fn new(scratch: &Scratch, intensity: Intensity) -> Result<Self> {
        Ok(Self { files: SecurityFiles::new(scratch)?, tenant: OnceLock::new(), intensity })
    }

    /// Gives a node its settings, and the commands about it their login.
    pub(super) fn secure(&self, node: Ottla) -> Ottla {
        let node = self.files.secure(node).env("OTTLA_TLS_CA", &self.files.path("ca.crt"));
        node.env("OTTLA_USER", ADMIN).env("OTTLA_PASSWORD", PASSWORD)
    }

    pub(super) async fn create_tenant(&self, broker: &Ottla) -> Result<()> {
        let password = self.files.path("password");
        let resources = "--topic * --group * --transactional-id * --cluster";
        for command in [
            format!("user create {TENANT} --new-password-file {password}"),
            format!("acl create --allow-principal {TENANT} --operation all {resources}"),
        ] {
            broker.ask_as_client(&command).await?;
        }
        self.tenant.get_or_init(|| TENANT);
        Ok(())
    }

    /// A client of HTTPS with the tenant's login.
    pub(super) fn as_tenant(&self, client: &ApiClient) -> ApiClient {
        self.as_user(client, TENANT)
    }

    /// The same for another user.
    pub(super) fn as_user(&self, client: &ApiClient, user: &str) -> ApiClient {
        client.over_tls(self.files.authority.trusted()).basic(user, PASSWORD)
    }

    /// Writes the `client.properties` of the bootstrap user, and returns its path.
    pub(super) fn admin_properties(&self) -> Result<String> {
        self.files.login(ADMIN, MECHANISM).file(Client::Rdkafka)
    }

    /// A connection that is ready for requests.
    pub(super) async fn log_in(&self, broker: SocketAddr) -> Result<Socket> {
        if self.intensity == Intensity::Light {
            delay(LOGIN_PAUSE).await;
        }
        let connector = Connector::new(self.files.authority.trusted(), ServerCheck::Name, &[]);
        let socket = net::connect(broker).await?;
        let mut socket = Box::pin(connector.connect(socket, "localhost")).await?.socket;
        // After version 0 of the handshake, the messages have no header.
        let mut handshake = BytesMut::new();
        let header = RequestHeader::default().with_request_api_key(ApiKey::SaslHandshake as i16);
        header.encode(&mut handshake, 1)?;
        let mechanism = StrBytes::from_static_str(MECHANISM.name());
        SaslHandshakeRequest::default().with_mechanism(mechanism).encode(&mut handshake, 0)?;
        let response = call(&mut socket, &handshake).await?;
        ensure!(response.get(4..6) == Some(&[0, 0]), "the handshake is refused");

        let user = self.tenant.get().unwrap_or(&ADMIN).to_string();
        let credentials = ClientCredentials::Password { user, password: PASSWORD.to_owned() };
        let (mut exchange, first) = ClientExchange::start(MECHANISM, &credentials)?;
        let mut next = Some(first);
        while let Some(message) = next {
            next = exchange.step(&call(&mut socket, &message).await?)?;
        }
        Ok(socket)
    }
}

async fn call(socket: &mut Socket, request: &[u8]) -> Result<Vec<u8>> {
    let mut frame = Vec::new();
    frame.put_u32(request.len().try_into()?);
    frame.put_slice(request);
    socket.write_all(&frame).await?;
    socket.flush().await?;
    let mut response = vec![0; socket.read_u32().await? as usize];
    socket.read_exact(&mut response).await?;
    Ok(response)
}
