//! The opening of a connection: TLS, and a login by SCRAM, MD5, a plain password or a certificate.

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use ottla_env::net::connect_host;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{
    ChannelBinding, SCRAM_SHA_256, SCRAM_SHA_256_PLUS, ScramSha256,
};
use postgres_protocol::message::frontend;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::charset::DatabaseCharset;
use super::tls::{BindingMode, SslMode, end_point_hash};
use super::{DatabaseAddress, DatabaseConnection, escape_identifier, escape_literal, text_of};
use crate::error::{OutboxError, OutboxErrorKind, OutboxResult};

/// The `application_name` of all connections.
pub(crate) const RELAY_APPLICATION: &str = "ottla outbox";

/// The settings of a session. The text of a value must not depend on the defaults of a role.
const SETTINGS: [(&str, &str); 11] = [
    ("application_name", RELAY_APPLICATION),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"),
    ("TimeZone", "UTC"),
    ("bytea_output", "hex"),
    ("extra_float_digits", "3"),
    ("statement_timeout", "0"),
    ("idle_in_transaction_session_timeout", "0"),
    // A policy that hides rows is then an error.
    ("row_security", "off"),
    // Two warnings count as errors.
    ("client_min_messages", "warning"),
    // Only the barrier waits for a standby.
    ("synchronous_commit", "local"),
];

/// A database without an encoding may hold any bytes, which must pass unchecked. Not every version has the two time-outs.
///
/// The first row has the encoding, if the relay converts from it. Without PL/pgSQL, the server has to convert.
const LATER_SETTINGS: &str = "
SELECT CASE WHEN getdatabaseencoding() NOT IN ('UTF8', 'SQL_ASCII')
  AND EXISTS (SELECT FROM pg_language WHERE lanname = 'plpgsql' AND has_language_privilege(oid, 'USAGE'))
  THEN getdatabaseencoding() ELSE '' END;
SELECT set_config('client_encoding', 'SQL_ASCII', false) WHERE current_setting('server_encoding') = 'SQL_ASCII';
SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('idle_session_timeout', 'transaction_timeout')";

// The requests of the server during a login.
const ACCEPTED: u32 = 0;
const PLAIN_PASSWORD: u32 = 3;
const MD5_PASSWORD: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

/// The use of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionPurpose {
    Queries,
    /// It also takes the commands of logical replication.
    Replication,
}

/// Connects and logs in. The modes `allow` and `prefer` try the other transport after a refusal.
pub(crate) async fn connect(
    address: &DatabaseAddress,
    purpose: ConnectionPurpose,
) -> OutboxResult<DatabaseConnection> {
    let mode = address.tls.mode;
    let is_refusal = |error: &OutboxError| {
        error.kind() == OutboxErrorKind::Denied && !["28P01", "42501"].contains(&error.sql_state())
    };
    let attempts = async {
        match attempt(address, purpose, mode >= SslMode::Prefer).await {
            Err(first)
                if matches!(mode, SslMode::Allow | SslMode::Prefer) && is_refusal(&first) =>
            {
                let second = attempt(address, purpose, mode == SslMode::Allow).await;
                second.map_err(|second| if is_refusal(&second) { first } else { second })
            }
            connected => connected,
        }
    };
    let late = |_| OutboxError::transient(format!("{address}: the server does not answer"));
    let connected = timeout(address.timeout, Box::pin(attempts)).await.map_err(late)?;
    connected.map_err(|error| advised(error, address, purpose))
}

fn advised(
    error: OutboxError,
    address: &DatabaseAddress,
    purpose: ConnectionPurpose,
) -> OutboxError {
    let is_replication = purpose == ConnectionPurpose::Replication;
    let advice = match error.sql_state() {
        "28P01" => {
            "check the user, and the password in --database, PGPASSWORD or PGPASSFILE".into()
        }
        "28000" => "check the user, sslmode, and the line of pg_hba.conf for this database; \
                    its keyword `replication` does not cover logical replication"
            .into(),
        "42501" if is_replication => {
            format!("run: ALTER ROLE {} REPLICATION", escape_identifier(&address.user))
        }
        "53300" if is_replication => "raise max_wal_senders, and restart PostgreSQL".into(),
        "3D000" => "check its name in --database".into(),
        _ => return error,
    };
    error.with_advice(&advice)
}

async fn attempt(
    address: &DatabaseAddress,
    purpose: ConnectionPurpose,
    wants_tls: bool,
) -> OutboxResult<DatabaseConnection> {
    let lost = |error| OutboxError::transient(format!("cannot connect to {address}: {error}"));
    let connector = wants_tls.then(|| address.tls.connector()).transpose()?;
    let mut socket = connect_host(&address.host, address.port).await.map_err(lost)?;
    socket.set_nodelay(true).map_err(lost)?;
    let mut certificate_hash = None;
    if let Some(connector) = connector {
        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        socket.write_all(&request).await.map_err(lost)?;
        // One byte only: no plaintext may pass for a part of the encrypted stream.
        match socket.read_u8().await.map_err(lost)? {
            b'S' => {
                let secured = address.tls.secure(&connector, socket, &address.host).await?;
                certificate_hash = secured.peer.as_deref().and_then(end_point_hash);
                socket = secured.socket;
            }
            b'N' if address.tls.mode < SslMode::Require => {}
            b'N' => {
                return Err(OutboxError::denied(format!(
                    "{address} offers no TLS, which sslmode demands; set ssl = on in postgresql.conf"
                )));
            }
            b'E' => return Err(lost(std::io::Error::other("the server cannot start a process"))),
            _ => return Err(OutboxError::malformed("greeting").with_advice("check the port")),
        }
    }
    let mut connection = DatabaseConnection::new(socket, address.to_string());
    let own = [
        ("user", address.user.as_str()),
        ("database", address.database.as_str()),
        ("options", address.options.as_str()),
    ];
    let of_purpose = match purpose {
        ConnectionPurpose::Queries => [("replication", "false"), ("lock_timeout", "30s")],
        ConnectionPurpose::Replication => [("replication", "database"), ("lock_timeout", "0")],
    };
    let parameters = own.into_iter().chain(of_purpose).chain(SETTINGS);
    connection.send_with(|bytes| frontend::startup_message(parameters, bytes)).await?;
    log_in(&mut connection, address, certificate_hash).await?;
    connection.until_ready().await?;
    let encoding: String = text_of(&connection.query(LATER_SETTINGS).await?, 0)?;
    if !encoding.is_empty() {
        convert_locally(&mut connection, address, &encoding).await?;
    }
    Ok(connection)
}

/// Turns the server's conversion off. A host with another encoding than the first has another database, and keeps it.
async fn convert_locally(
    connection: &mut DatabaseConnection,
    address: &DatabaseAddress,
    encoding: &str,
) -> OutboxResult<()> {
    let charset = match address.charset.get() {
        Some(known) => known,
        None => {
            let read = DatabaseCharset::read(connection, encoding).await?;
            address.charset.get_or_init(|| Arc::new(read))
        }
    };
    if charset.name == encoding {
        connection.query(&format!("SET client_encoding = {}", escape_literal(encoding))).await?;
        connection.charset = Some(Arc::clone(charset));
    }
    Ok(())
}

async fn log_in(
    connection: &mut DatabaseConnection,
    address: &DatabaseAddress,
    certificate_hash: Option<Vec<u8>>,
) -> OutboxResult<()> {
    let password = || {
        address.password().ok_or_else(|| {
            OutboxError::denied(format!("{address} asks for a password"))
                .with_advice("set PGPASSWORD or PGPASSFILE, or put it into --database")
        })
    };
    let (request, body) = next_request(connection).await?;
    let offers = |name: &str| body.split(|byte| *byte == 0).any(|offer| offer == name.as_bytes());
    let hash = certificate_hash.filter(|_| address.tls.binding != BindingMode::Disable);
    let is_bound = request == SASL && hash.is_some() && offers(SCRAM_SHA_256_PLUS);
    if address.tls.binding == BindingMode::Require && !is_bound {
        return Err(OutboxError::denied(format!(
            "{address} offers no channel binding, which needs TLS and scram-sha-256"
        )));
    }
    match request {
        ACCEPTED => return Ok(()),
        PLAIN_PASSWORD => send_password(connection, &password()?).await?,
        MD5_PASSWORD => {
            let salt = body[..].try_into().map_err(|_| OutboxError::malformed("salt"))?;
            let hashed = md5_hash(address.user.as_bytes(), password()?.as_bytes(), salt);
            send_password(connection, &hashed).await?;
        }
        SASL if is_bound || offers(SCRAM_SHA_256) => {
            let (mechanism, binding) = match hash {
                Some(hash) if is_bound => {
                    (SCRAM_SHA_256_PLUS, ChannelBinding::tls_server_end_point(hash))
                }
                Some(_) => (SCRAM_SHA_256, ChannelBinding::unrequested()),
                None => (SCRAM_SHA_256, ChannelBinding::unsupported()),
            };
            let exchange = ScramSha256::new(password()?.as_bytes(), binding);
            scram(connection, mechanism, exchange).await?;
        }
        _ => {
            return Err(OutboxError::denied(format!("{address} asks for an unsupported login"))
                .with_advice("use scram-sha-256, md5, password or cert in pg_hba.conf"));
        }
    }
    expect(connection, ACCEPTED).await.map(drop)
}

async fn send_password(connection: &mut DatabaseConnection, password: &str) -> OutboxResult<()> {
    connection.send_with(|bytes| frontend::password_message(password.as_bytes(), bytes)).await
}

async fn scram(
    connection: &mut DatabaseConnection,
    mechanism: &str,
    mut exchange: ScramSha256,
) -> OutboxResult<()> {
    let refused = |error| OutboxError::denied(format!("the database fails SCRAM: {error}"));
    let first = exchange.message();
    connection.send_with(|bytes| frontend::sasl_initial_response(mechanism, first, bytes)).await?;
    exchange.update(&expect(connection, SASL_CONTINUE).await?).map_err(refused)?;
    connection.send_with(|bytes| frontend::sasl_response(exchange.message(), bytes)).await?;
    exchange.finish(&expect(connection, SASL_FINAL).await?).map_err(refused)
}

async fn expect(connection: &mut DatabaseConnection, expected: u32) -> OutboxResult<Bytes> {
    let (request, body) = next_request(connection).await?;
    if request == expected { Ok(body) } else { Err(OutboxError::malformed("step of the login")) }
}

async fn next_request(connection: &mut DatabaseConnection) -> OutboxResult<(u32, Bytes)> {
    let mut frame = connection.receive().await?;
    let request = frame.body.try_get_u32().ok().filter(|_| frame.tag == b'R');
    Ok((request.ok_or_else(|| OutboxError::malformed("step of the login"))?, frame.body))
}
