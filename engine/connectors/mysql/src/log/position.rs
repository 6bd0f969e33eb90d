//! A position in the log, and the check that a server can continue from it.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_base::format::Format;
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::RemoteName;
use serde::{Deserialize, Serialize};

use crate::connection::Connection;
use crate::error::permanent;
use crate::gtid::GtidSet;
use crate::stored::Stored;

/// What to do once the log cannot be continued.
pub(super) const START_AGAIN: &str = "the tables must be read again from the beginning";

/// A transaction that shows whether a server has the history that was read. A server that was restored
/// from a backup gives the same GTIDs to other transactions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Witness {
    pub(super) gtid: String,
    /// When its first server committed it, in microseconds. Replicas keep that time.
    pub(super) committed: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPosition {
    /// The transactions that have been read.
    pub(crate) gtids: GtidSet,
    /// The last of them.
    pub(super) witness: Option<Witness>,
    /// The tables that each prepared XA transaction has written.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) prepared: BTreeMap<String, BTreeSet<RemoteName>>,
}

impl Stored for LogPosition {
    const FORMAT: Format = Format::new("position in MySQL's log", 1);
    const WHAT: &str = "the position in MySQL's log";
}

impl LogPosition {
    pub(crate) fn after(gtids: GtidSet) -> Self {
        Self { gtids, witness: None, prepared: BTreeMap::new() }
    }

    /// Checks that the server has all transactions before the position, and the log of all others.
    /// Returns the transactions that it need not send, which do not include the witness.
    pub(crate) async fn check(&self, connection: &mut Connection) -> Result<GtidSet> {
        let mut executed = connection.executed().await?;
        if !executed.covers(&self.gtids) {
            executed = connection.settled().await?;
        }
        if !executed.covers(&self.gtids) {
            return Err(permanent(format!(
                "the server lacks the transactions {}, which have been read: it is another server, \
                 a replica that is behind, or restored from a backup; connect to a server that has \
                 them, or else {START_AGAIN}",
                self.gtids.without(&executed)
            )));
        }
        let purged =
            GtidSet::parse(&connection.row::<String>("SELECT @@GLOBAL.gtid_purged").await?)?;
        if !self.gtids.covers(&purged) {
            return Err(permanent(format!(
                "the server has purged the binary log of the transactions {}, which have not been \
                 read; {START_AGAIN}, and binlog_expire_logs_seconds should be longer than any outage",
                purged.without(&self.gtids)
            )));
        }
        let witness = self.witness.as_ref().filter(|witness| !purged.contains(&witness.gtid));
        Ok(self.gtids.without(&GtidSet::parse(witness.map_or("", |witness| &witness.gtid))?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"gtids":"a:1-9","prepared":{"X'31',X'',1":[{"schema":"s","table":"t"}]},
        "version":1,"witness":{"committed":5,"gtid":"a:9"}}"#;

    #[test]
    fn version_1_is_read() {
        let position = LogPosition::decode(STORED).unwrap();
        assert!(position.gtids.contains("a:9") && position.prepared.len() == 1);
        assert_eq!(LogPosition::decode(&position.encode()).unwrap(), position);
    }

    #[test]
    fn a_damaged_or_newer_position_is_refused() {
        for (from, to) in [("1-9", "9-1"), (r#""version":1"#, r#""version":2"#)] {
            assert!(LogPosition::decode(&STORED.replace(from, to)).is_err(), "{to}");
        }
    }
}
