//! The choice of the primary among the hosts of an address.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};

use super::{ConnectionPurpose, DatabaseAddress, DatabaseConnection, connect, text_of};
use crate::error::{OutboxError, OutboxErrorKind, OutboxResult};
use crate::limits::OTHER_HOSTS_GRACE;

/// The timeline, or 0 on a standby, and whether transactions are read-only. The name of a WAL file begins with its timeline.
const ROLE: &str = "
SELECT CASE WHEN pg_is_in_recovery() THEN 0
    ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint END,
  current_setting('default_transaction_read_only')::bool::int";

/// The server to which all connections of a session go.
pub(crate) struct ChosenServer {
    /// It has one host.
    pub address: DatabaseAddress,
    pub queries: DatabaseConnection,
    /// 0 on a standby.
    pub timeline: u32,
}

/// Connects to the only host, or to the primary with the latest timeline: a former primary may not know of its successor.
pub(crate) async fn connect_to_primary(address: &DatabaseAddress) -> OutboxResult<ChosenServer> {
    if !address.has_several_hosts() {
        return Ok(ask_role(address.clone()).await?.0);
    }
    let attempt = async |(place, host)| (place, Box::pin(connect_if_primary(host)).await);
    let mut attempts: FuturesUnordered<_> = address.hosts().enumerate().map(attempt).collect();
    let mut primaries = Vec::new();
    let mut errors = Vec::new();
    // Each attempt has its own time-out.
    let mut deadline: Option<Instant> = None;
    loop {
        let next = match deadline {
            Some(deadline) => timeout_at(deadline, attempts.next()).await.unwrap_or(None),
            None => attempts.next().await,
        };
        match next {
            Some((place, Ok(server))) => {
                primaries.push((place, server));
                deadline.get_or_insert_with(|| Instant::now() + OTHER_HOSTS_GRACE);
            }
            Some((place, Err(error))) => errors.push((place, error)),
            None => break,
        }
    }
    primaries.sort_by_key(|(place, server)| (std::cmp::Reverse(server.timeline), *place));
    if let Some((_, server)) = primaries.into_iter().next() {
        return Ok(server);
    }
    // The first error decides the kind. A host that is down, or is a standby, may become the primary.
    errors.sort_by_key(|(place, error)| (error.kind() != OutboxErrorKind::Transient, *place));
    let errors = errors.into_iter().map(|(_, error)| error);
    Err(errors.reduce(|all, error| all.followed_by(&error)).expect("an address has a host"))
}

async fn connect_if_primary(host: DatabaseAddress) -> OutboxResult<ChosenServer> {
    let (server, is_read_only) = ask_role(host).await?;
    let flaw = match server.timeline {
        0 => "is a standby",
        _ if is_read_only && server.address.needs_writable => "is read-only",
        _ => return Ok(server),
    };
    Err(OutboxError::transient(format!("{} {flaw}", server.address)))
}

async fn ask_role(address: DatabaseAddress) -> OutboxResult<(ChosenServer, bool)> {
    let mut queries = connect(&address, ConnectionPurpose::Queries).await?;
    let role = queries.query(ROLE).await?;
    let server = ChosenServer { address, queries, timeline: text_of(&role, 0)? };
    Ok((server, text_of::<u8>(&role, 1)? > 0))
}
