//! Parses the messages of the `pgoutput` plugin, in version 1 of its protocol.

use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;

use crate::connection::fields::{Fields, malformed};
use crate::connection::replication::{Incoming, Lsn};
use crate::error::transient;

/// PostgreSQL counts time from the year 2000.
const EPOCH_MS: TimestampMs = 946_684_800_000;

/// A message of the log.
pub(super) enum Message<'a> {
    /// The server has sent all transactions that were committed before this position.
    Sent(Lsn),
    Begin(Begin),
    /// The transaction ends at this position.
    Commit(Lsn),
    Relation(Relation),
    /// A row of a table changes. `values` has `old_count` values of the old row, and then the new.
    Change {
        table: u32,
        values: Vec<Value<'a>>,
        old_count: usize,
        is_insertion: bool,
    },
    Truncate(Vec<u32>),
    Other,
}

/// The transaction whose changes follow.
#[derive(Clone, Copy)]
pub(super) struct Begin {
    /// Where its commit record begins.
    pub(super) lsn: Lsn,
    /// When it was committed.
    pub(super) time: TimestampMs,
    pub(super) id: u32,
}

/// The columns of the changes that follow.
#[derive(Clone)]
pub(super) struct Relation {
    pub(super) oid: u32,
    /// The name with its schema.
    pub(super) name: String,
    /// `pg_class.relreplident`.
    pub(super) identity: u8,
    pub(super) columns: Vec<Column>,
}

#[derive(Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) is_key: bool,
    pub(super) type_id: (u32, i32),
}

#[derive(PartialEq, Eq)]
pub(super) enum Value<'a> {
    Null,
    /// A large value that an update has not changed.
    Unchanged,
    Text(&'a [u8]),
}

impl<'a> Value<'a> {
    pub(super) fn text(&self) -> Option<&'a [u8]> {
        match self {
            Self::Text(text) => Some(text),
            Self::Null | Self::Unchanged => None,
        }
    }
}

/// Waits for the server's next message, and returns it if it belongs to the log. It is cancel safe.
pub(super) async fn next(incoming: &mut Incoming) -> Result<Option<Message<'_>>> {
    match incoming.next().await? {
        (b'd', body) => parse(body).map(Some),
        (b'c' | b'C', _) => Err(transient("the server is shutting down")),
        _ => Ok(None),
    }
}

/// Parses the body of a `CopyData` message.
fn parse(mut fields: Fields<'_>) -> Result<Message<'_>> {
    if fields.byte()? == b'k' {
        return Ok(Message::Sent(Lsn(fields.u64()?)));
    }
    // Two positions and the time of sending.
    fields.bytes(24)?;
    Ok(match fields.byte()? {
        b'B' => {
            let lsn = Lsn(fields.u64()?);
            let time = fields.u64()?.cast_signed().div_euclid(1000) + EPOCH_MS;
            Message::Begin(Begin { lsn, time, id: fields.u32()? })
        }
        b'C' => {
            fields.bytes(9)?;
            Message::Commit(Lsn(fields.u64()?))
        }
        b'R' => Message::Relation(relation(fields)?),
        tag @ (b'I' | b'U' | b'D') => change(fields, tag == b'I')?,
        b'T' => {
            let (count, _options) = (fields.u32()?, fields.byte()?);
            Message::Truncate((0..count).map(|_| fields.u32()).collect::<Result<_>>()?)
        }
        // An origin, a type, or a message of an application.
        b'O' | b'Y' | b'M' => Message::Other,
        _ => return Err(malformed()),
    })
}

fn relation(mut fields: Fields<'_>) -> Result<Relation> {
    let (oid, schema, name) = (fields.u32()?, fields.string()?, fields.string()?);
    let (identity, mut columns) = (fields.byte()?, Vec::new());
    for _ in 0..fields.u16()? {
        let (is_key, name) = (fields.byte()? & 1 == 1, fields.string()?);
        columns.push(Column {
            name,
            is_key,
            type_id: (fields.u32()?, fields.u32()?.cast_signed()),
        });
    }
    Ok(Relation { oid, name: format!("{schema}.{name}"), identity, columns })
}

fn change(mut fields: Fields<'_>, is_insertion: bool) -> Result<Message<'_>> {
    let (table, mut values, mut old_count) = (fields.u32()?, Vec::new(), 0);
    while !fields.0.is_empty() {
        let (is_new, count) = (fields.byte()? == b'N', fields.u16()?);
        values.reserve(count.into());
        for _ in 0..count {
            values.push(match fields.byte()? {
                b'n' => Value::Null,
                b'u' => Value::Unchanged,
                b't' => Value::Text(fields.counted()?),
                _ => return Err(malformed()),
            });
        }
        if !is_new {
            old_count = values.len();
        }
    }
    Ok(Message::Change { table, values, old_count, is_insertion })
}
