//! The bodies of messages: rows, errors, and version 1 of `pgoutput` inside the replication protocol.

use bytes::{Buf, BufMut, Bytes};
use ottla_model::TimestampMs;

use super::charset::DatabaseCharset;
use crate::error::{OutboxError, OutboxResult};
use crate::position::{CommitIdentity, Lsn};

/// PostgreSQL's times begin with the year 2000.
const EPOCH_MS: i64 = 946_684_800_000;

/// The type `bytea`. Its domains count as it.
pub(crate) const BINARY_TYPE: u32 = 17;

/// The values of a row as text; `None` is NULL. They share one allocation, and none with other rows.
pub(crate) type ColumnValues = Vec<Option<Bytes>>;

/// A column of the rows that follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SentColumn {
    pub name: String,
    pub type_oid: u32,
}

/// A message of a slot's stream.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SlotMessage {
    /// The server has read the WAL up to `end`.
    Keepalive {
        end: Lsn,
        wants_reply: bool,
    },
    /// The rows of a committed transaction follow.
    Begin {
        commit: CommitIdentity,
    },
    /// Its commit record ends at `end`.
    Commit {
        end: Lsn,
    },
    /// A domain over `bytea`, which the next `Relation` uses.
    BinaryDomain {
        type_oid: u32,
    },
    /// The columns of a table, before its first row and after each change.
    Relation {
        table: u32,
        columns: Vec<SentColumn>,
    },
    Insert {
        table: u32,
        values: ColumnValues,
    },
    /// Only the columns of the replica identity have values.
    Delete {
        table: u32,
        values: ColumnValues,
    },
    /// An update, a truncation, another type or an origin.
    Other,
}

impl SlotMessage {
    pub fn parse(body: &[u8], charset: Option<&DatabaseCharset>) -> OutboxResult<Self> {
        Self::read(body, charset)
            .ok_or_else(|| OutboxError::malformed("message of logical replication"))
    }

    fn read(mut bytes: &[u8], charset: Option<&DatabaseCharset>) -> Option<Self> {
        match bytes.try_get_u8().ok()? {
            b'k' => {
                let end = Lsn(bytes.try_get_u64().ok()?);
                // The time lies between.
                Some(Self::Keepalive { end, wants_reply: *bytes.get(8)? != 0 })
            }
            // Two LSNs and the time precede the output.
            b'w' => Self::of_output(bytes.get(24..)?, charset),
            _ => None,
        }
    }

    /// A message of `pgoutput` alone.
    pub fn of_output(mut bytes: &[u8], charset: Option<&DatabaseCharset>) -> Option<Self> {
        match bytes.try_get_u8().ok()? {
            b'B' => Some(Self::Begin { commit: CommitIdentity::read(&mut bytes).ok()? }),
            // Flags and the record's beginning precede its end.
            b'C' => Some(Self::Commit { end: Lsn(bytes.get(9..)?.try_get_u64().ok()?) }),
            b'R' => relation(bytes, charset),
            b'I' => {
                let table = bytes.try_get_u32().ok()?;
                Some(Self::Insert { table, values: tuple(bytes.strip_prefix(b"N")?, charset)? })
            }
            b'D' => {
                let table = bytes.try_get_u32().ok()?;
                // The kind of the replica identity precedes the values.
                let values = tuple(bytes.get(1..)?, charset);
                // A deletion that cannot be read, as with a value that is left in its TOAST table, matches no insert.
                Some(Self::Delete { table, values: values.unwrap_or_default() })
            }
            b'Y' => {
                let type_oid = bytes.try_get_u32().ok()?;
                // The schema and the name are those of the base type. `pg_catalog` is empty.
                Some(if bytes == b"\0bytea\0" {
                    Self::BinaryDomain { type_oid }
                } else {
                    Self::Other
                })
            }
            b'U' | b'T' | b'O' | b'M' => Some(Self::Other),
            _ => None,
        }
    }
}

fn relation(mut bytes: &[u8], charset: Option<&DatabaseCharset>) -> Option<SlotMessage> {
    let table = bytes.try_get_u32().ok()?;
    let _schema = terminated(&mut bytes)?;
    let _name = terminated(&mut bytes)?;
    let _replica_identity = bytes.try_get_u8().ok()?;
    let mut columns = Vec::new();
    for _ in 0..bytes.try_get_u16().ok()? {
        let _flags = bytes.try_get_u8().ok()?;
        let name = text_in(terminated(&mut bytes)?, charset);
        columns.push(SentColumn { name, type_oid: bytes.try_get_u32().ok()? });
        let _type_modifier = bytes.try_get_u32().ok()?;
    }
    Some(SlotMessage::Relation { table, columns })
}

fn tuple(bytes: &[u8], charset: Option<&DatabaseCharset>) -> Option<ColumnValues> {
    let mut values = values(bytes, |rest| match rest.try_get_u8().ok()? {
        b'n' => Some(None),
        b't' => Some(Some(rest.try_get_u32().ok()?)),
        _ => None,
    })?;
    if let Some(charset) = charset {
        charset.decode_values(&mut values);
    }
    Some(values)
}

pub(super) fn data_row(body: &[u8]) -> OutboxResult<ColumnValues> {
    let length = |rest: &mut Bytes| Some(rest.try_get_i32().ok()?.try_into().ok());
    values(body, length).ok_or_else(|| OutboxError::malformed("row"))
}

/// `read_length` reads the head of a value, and has `Some(None)` for NULL.
fn values(
    bytes: &[u8],
    read_length: impl Fn(&mut Bytes) -> Option<Option<u32>>,
) -> Option<ColumnValues> {
    let mut rest = Bytes::copy_from_slice(bytes);
    let count = usize::from(rest.try_get_u16().ok()?);
    let mut values = Vec::with_capacity(count.min(rest.len()));
    for _ in 0..count {
        values.push(match read_length(&mut rest)? {
            Some(length) if length as usize > rest.len() => return None,
            Some(length) => Some(rest.split_to(length as usize)),
            None => None,
        });
    }
    Some(values)
}

fn terminated<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (text, rest) = bytes.split_at(bytes.iter().position(|byte| *byte == 0)?);
    *bytes = &rest[1..];
    Some(text)
}

fn text_in(bytes: &[u8], charset: Option<&DatabaseCharset>) -> String {
    charset.map_or_else(|| String::from_utf8_lossy(bytes).into_owned(), |known| known.decode(bytes))
}

/// A field of an error or a notice.
fn field_of<'a>(body: &'a [u8], tag: &[u8]) -> Option<&'a [u8]> {
    body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(tag))
}

pub(super) fn server_error(
    place: &str,
    body: &[u8],
    charset: Option<&DatabaseCharset>,
) -> OutboxError {
    let field = |tag: &[u8]| field_of(body, tag).map(|text| text_in(text, charset));
    let detail = field(b"D").map(|detail| format!(" ({detail})")).unwrap_or_default();
    let message = format!("{place}: {}{detail}", field(b"M").unwrap_or_default());
    OutboxError::of_server(&field(b"C").unwrap_or_default(), message)
}

/// The error for a notice that the relay must not pass over. The server's function identifies it in any language.
pub(super) fn grave_warning(
    place: &str,
    body: &[u8],
    charset: Option<&DatabaseCharset>,
) -> Option<OutboxError> {
    let text = || server_error(place, body, charset).to_string();
    match field_of(body, b"R")? {
        // A cancelled wait for the standbys ends like a successful one.
        b"SyncRepWaitForLSN" => Some(OutboxError::transient(text())),
        // From version 18, a slot skips the rows that are older than its publication. Earlier versions fail.
        b"LoadPublications" => Some(
            OutboxError::fault(text()).with_advice("pass the --publication that the slot has had"),
        ),
        _ => None,
    }
}

/// The whole message that reports the client's progress. The slot moves to `flushed`, unless that is 0.
pub(crate) fn standby_status(
    [written, flushed, applied]: [Lsn; 3],
    now: TimestampMs,
    wants_reply: bool,
) -> Vec<u8> {
    let mut bytes = vec![b'd', 0, 0, 0, 38, b'r'];
    for lsn in [written, flushed, applied] {
        bytes.put_u64(lsn.0);
    }
    bytes.put_i64(now.0.saturating_sub(EPOCH_MS).saturating_mul(1_000));
    bytes.put_u8(wants_reply.into());
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_or_damaged_message_is_an_error_and_no_panic() {
        let output = |body: &[u8]| [b"w", &[0; 24][..], body].concat();
        let insert = output(b"I\0\0\0\x07N\0\x02nt\0\0\0\x02hi");
        let relation = output(b"R\0\0\0\x07s\0t\0d\0\x01\x01id\0\0\0\0\x11\0\0\0\0");
        let values = vec![None, Some(Bytes::from("hi"))];
        let columns = vec![SentColumn { name: "id".to_owned(), type_oid: 17 }];
        for (bytes, expected) in [
            (insert, SlotMessage::Insert { table: 7, values }),
            (relation, SlotMessage::Relation { table: 7, columns }),
        ] {
            assert_eq!(SlotMessage::parse(&bytes, None).unwrap(), expected);
            for at in 0..bytes.len() {
                assert!(SlotMessage::parse(&bytes[..at], None).is_err(), "cut at {at}");
                let mut damaged = bytes.clone();
                damaged[at] ^= 0xff;
                drop(SlotMessage::parse(&damaged, None));
            }
        }
    }
}
