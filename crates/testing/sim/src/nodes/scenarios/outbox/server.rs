//! PostgreSQL's protocol, as far as a relay uses it. A statement is known by a part of its text, and an unknown one panics.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use ottla_env::delay;
use ottla_env::net::{self, Socket};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::database::{COMMIT_BYTES, Database, SharedDatabase, WalCommit};
use crate::nodes::lock;

const TABLE_OID: u32 = 16_384;
const TEXT_OID: u32 = 25;
const STANDBY_NAMES: &str = "standby";

/// A server process looks at the database this often.
const POLL: Duration = Duration::from_millis(10);

/// One server process.
struct Backend {
    socket: Socket,
    input: BytesMut,
    output: Vec<u8>,
    pid: u32,
    /// Its server is the primary of this timeline, and a standby before.
    timeline: u32,
    database: SharedDatabase,
}

/// Serves as the primary of a timeline.
pub(super) async fn listen(address: SocketAddr, timeline: u32, database: SharedDatabase) {
    let listener = net::listen(address).expect("the port is free");
    let mut backends = FuturesUnordered::new();
    let mut pid = 1_000 * timeline;
    loop {
        tokio::select! {
            biased;
            Some(_) = backends.next() => {}
            Ok((socket, _)) = listener.accept() => {
                pid += 1;
                let database = database.clone();
                let input = BytesMut::new();
                let backend = Backend { socket, input, output: Vec::new(), pid, timeline, database };
                backends.push(backend.serve());
            }
        }
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        lock(&self.database).reader.take_if(|reader| *reader == self.pid);
    }
}

impl Backend {
    async fn serve(mut self) -> io::Result<()> {
        let length = self.socket.read_u32().await?;
        self.socket.read_exact(&mut vec![0; length as usize - 4]).await?;
        self.put(b'R', &[0; 4]);
        self.put(b'Z', b"I");
        loop {
            let sql = match self.exchange().await? {
                Some((b'Q', body)) => String::from_utf8_lossy(&body).into_owned(),
                Some(_) => return Ok(()),
                None => continue,
            };
            if sql.starts_with("START_REPLICATION") {
                return self.stream().await;
            }
            let row = if sql.contains("SAVEPOINT hidden") {
                self.commit().await?
            } else {
                reply(&mut lock(&self.database), self.timeline, &sql)
            };
            self.put_row(&row);
            self.put(b'Z', b"I");
        }
    }

    /// The empty transaction with which the relay waits for the standby.
    async fn commit(&mut self) -> io::Result<Vec<String>> {
        let end = lock(&self.database).wal_end;
        let must_wait = |database: &Database| database.awaits_standby && database.replicated < end;
        while must_wait(&lock(&self.database)) {
            delay(POLL).await;
            self.check_alive()?;
        }
        Ok(vec![lsn_text(end), STANDBY_NAMES.to_owned()])
    }

    /// Sends each commit from the slot's position on, as soon as the primary has it.
    async fn stream(&mut self) -> io::Result<()> {
        let mut sent = lock(&self.database).slot.expect("the relay has checked its slot");
        if *lock(&self.database).reader.get_or_insert(self.pid) != self.pid {
            return Ok(());
        }
        self.put(b'W', &[0; 3]);
        self.put_output(&relation());
        while lock(&self.database).reader == Some(self.pid) {
            let commits: Vec<WalCommit> = {
                let database = lock(&self.database);
                let first = database.commits.partition_point(|commit| commit.lsn < sent);
                sent = database.wal_end;
                database.commits[first..].to_vec()
            };
            commits.iter().for_each(|commit| self.put_commit(commit));
            match self.exchange().await? {
                Some((b'd', status)) => self.note_status(&status, sent),
                Some(_) => break,
                None => {}
            }
        }
        Ok(())
    }

    fn note_status(&mut self, status: &[u8], sent: u64) {
        let flushed = (&status[9..]).get_u64();
        let mut database = lock(&self.database);
        if database.reader == Some(self.pid) {
            database.slot = database.slot.max(Some(flushed));
        }
        drop(database);
        if status.last() == Some(&1) {
            self.put(b'd', &[b"k", &sent.to_be_bytes()[..], &[0; 9]].concat());
        }
    }

    /// Sends the output, and waits a moment for the next message.
    async fn exchange(&mut self) -> io::Result<Option<(u8, Bytes)>> {
        self.check_alive()?;
        self.socket.write_all(&std::mem::take(&mut self.output)).await?;
        loop {
            if let Some(mut head) = self.input.get(1..5)
                && let length = head.get_u32() as usize
                && self.input.len() > length
            {
                let frame = self.input.split_to(1 + length).freeze();
                return Ok(Some((frame[0], frame.slice(5..))));
            }
            let Ok(read) = timeout(POLL, self.socket.read_buf(&mut self.input)).await else {
                return Ok(None);
            };
            if read? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.check_alive()?;
        }
    }

    fn check_alive(&self) -> io::Result<()> {
        match lock(&self.database).timeline > self.timeline {
            true => Err(io::Error::other("the former primary is gone")),
            false => Ok(()),
        }
    }

    fn put(&mut self, tag: u8, body: &[u8]) {
        self.output.put_u8(tag);
        self.output.put_u32(4 + body.len() as u32);
        self.output.put_slice(body);
    }

    /// No values are no row.
    fn put_row(&mut self, values: &[String]) {
        if values.is_empty() {
            return;
        }
        let mut body = Vec::new();
        body.put_u16(values.len() as u16);
        for value in values {
            body.put_u32(value.len() as u32);
            body.put_slice(value.as_bytes());
        }
        self.put(b'D', &body);
    }

    /// A message of `pgoutput`.
    fn put_output(&mut self, message: &[u8]) {
        self.put(b'd', &[b"w", &[0; 24][..], message].concat());
    }

    fn put_commit(&mut self, commit: &WalCommit) {
        self.put_output(&[b"B", &identity(commit)[..]].concat());
        for id in commit.rows.clone().map(|id| id.to_string()) {
            let mut insert = vec![b'I'];
            insert.put_u32(TABLE_OID);
            insert.put_slice(b"N\0\x01t");
            insert.put_u32(id.len() as u32);
            insert.put_slice(id.as_bytes());
            self.put_output(&insert);
        }
        let mut end = vec![b'C', 0];
        [commit.lsn, commit.lsn + COMMIT_BYTES, 0].into_iter().for_each(|field| end.put_u64(field));
        self.put_output(&end);
    }
}

/// The table has the one column `id`.
fn relation() -> Vec<u8> {
    let mut message = vec![b'R'];
    message.put_u32(TABLE_OID);
    message.put_slice(b"public\0outbox\0d\0\x01\x01id\0");
    message.put_u32(TEXT_OID);
    message.put_i32(-1);
    message
}

/// The LSN, the time and the id of a transaction.
fn identity(commit: &WalCommit) -> Vec<u8> {
    let mut bytes = Vec::new();
    bytes.put_u64(commit.lsn);
    bytes.put_u64(commit.rows.start);
    bytes.put_u32(1_000 + commit.rows.start as u32);
    bytes
}

fn lsn_text(lsn: u64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn as u32)
}

/// The only row of a statement that does not wait.
fn reply(database: &mut Database, timeline: u32, sql: &str) -> Vec<String> {
    let wal_end = lsn_text(database.wal_end);
    let begins = |words: &str| sql.trim_start().starts_with(words);
    if begins("WITH given") {
        vec![setup(database).to_string()]
    } else if begins("WITH RECURSIVE given") {
        vec![json!({"horizon": 1, "members": [], "detached": []}).to_string()]
    } else if sql.contains("getdatabaseencoding") {
        vec![String::new()]
    } else if sql.contains("pg_walfile_name") {
        let own = if database.timeline == timeline { timeline } else { 0 };
        vec![own.to_string(), "0".to_owned()]
    } else if begins("IDENTIFY_SYSTEM") {
        vec!["7".to_owned(), timeline.to_string(), wal_end]
    } else if begins("TIMELINE_HISTORY") {
        vec!["history".to_owned(), format!("1\t{}\tpromoted\n", lsn_text(database.forked_at))]
    } else if begins("SELECT pg_current_wal_flush_lsn") {
        vec![wal_end, STANDBY_NAMES.to_owned()]
    } else if begins("SELECT pg_current_snapshot") {
        vec!["9:9:".to_owned()]
    } else if begins("CREATE_REPLICATION_SLOT") {
        database.slot = Some(database.wal_end);
        vec!["ottla_outbox".to_owned(), wal_end]
    } else if begins("SELECT pg_terminate_backend") {
        database.reader.take_if(|reader| sql.contains(&format!("({reader},")));
        Vec::new()
    } else if let Some((_, bound)) = sql.split_once("WHERE head < '") {
        let bound = u64::from_str_radix(&bound[..16], 16).expect("it is an LSN");
        vec![last_commit_before(database, bound)]
    } else if begins("BEGIN") || begins("COMMIT") || begins("SELECT FROM pg_stat_activity") {
        Vec::new()
    } else {
        panic!("the simulated database does not know this statement: {sql}")
    }
}

/// The identity of the last transaction that the slot replays before an LSN, as the text of a `bytea`.
fn last_commit_before(database: &Database, bound: u64) -> String {
    let replayed = database.slot.unwrap_or(0)..bound;
    let last = database.commits.iter().rfind(|commit| replayed.contains(&commit.lsn));
    let bytes = last.map_or(vec![0; 20], identity);
    bytes.iter().fold("\\x".to_owned(), |text, byte| format!("{text}{byte:02x}"))
}

fn setup(database: &Database) -> Value {
    let replicas = json!({
        "has_standby": true, "synchronous_names": STANDBY_NAMES, "may_emit": true,
        "has_synchronized_slots": false, "absent_slots": [],
    });
    let server = json!({
        "version": 180_000, "wal_level": "logical", "wal_senders_max": 10, "free_slots": 9,
        "is_standby": false, "wal_end": database.wal_end, "is_read_only": false,
        "sender_timeout_ms": 60_000, "database": 5, "user": "relay", "slots": {}, "replicas": replicas,
    });
    let table = json!({
        "oid": TABLE_OID, "name": "public.outbox", "is_table": true, "is_logged": true,
        "has_heirs": false, "has_row_security": false, "may_select": true, "may_delete": true,
        "may_publish": true,
        "columns": [{"name": "id", "type_oid": TEXT_OID, "type_name": "text", "is_key": true}],
    });
    let publication = json!({
        "has_inserts": true, "has_deletions": false, "versions": "1", "rewritten": 0, "entry": {},
    });
    let slot = database.slot.map(|confirmed| {
        json!({
            "is_suitable": true, "is_invalid": false, "is_failover": true, "confirmed": confirmed,
            "restart": confirmed, "reader": database.reader, "is_read_by_relay": true,
        })
    });
    json!({"server": server, "table": table, "publication": publication, "slot": slot})
}
