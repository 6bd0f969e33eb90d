//! The position of the source's one split, which checkpoints store.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::format::Format;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::fingerprint::Fingerprints;
use super::pgoutput::Begin;
use super::published::Shape;
use super::slot::Bookmark;
use crate::connection::replication::Lsn;

const FORMAT: Format = Format::new("CDC position", 1);

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Position {
    pub(super) slot: String,
    /// Whether the slot did not exist when the job started.
    pub(super) is_own: bool,
    /// The identifier of the server's data directory.
    pub(super) system: String,
    /// The tables as they were when the job started, by their declared names.
    pub(super) tables: BTreeMap<String, Shape>,
    /// All transactions that were committed before it have been read. It is missing until the
    /// snapshot is complete.
    pub(super) lsn: Option<Lsn>,
    pub(super) evidence: Evidence,
}

/// What a session needs to verify that it can resume at a position.
///
/// Release 0.2.0 ignores it, and stores positions without it. Both releases therefore read each
/// other's positions, and the format keeps its version.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Evidence {
    pub(super) witness: Option<Witness>,
    pub(super) fingerprints: Arc<Fingerprints>,
}

/// The last transaction before a position that has changed one of the job's tables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Witness {
    /// Where its commit record begins. If no transaction is known, where the job began to read.
    pub(super) lsn: u64,
    /// Its commit time, and the oid of a table that it has changed.
    pub(super) commit: Option<(TimestampMs, u32)>,
}

impl Witness {
    /// Returns the witness of a position before which no transaction is known.
    pub(super) fn none_before(lsn: Lsn) -> Self {
        Self { lsn: lsn.0, commit: None }
    }

    pub(super) fn of(transaction: Begin, table: u32) -> Self {
        Self { lsn: transaction.lsn.0, commit: Some((transaction.time, table)) }
    }

    pub(super) fn is(self, transaction: Begin) -> bool {
        self.lsn == transaction.lsn.0
            && self.commit.is_some_and(|(time, _)| time == transaction.time)
    }
}

impl Bookmark for Position {
    const READER: &str = "job";

    fn slot(&self) -> &str {
        &self.slot
    }

    fn system(&self) -> &str {
        &self.system
    }

    fn lsn(&self) -> Option<Lsn> {
        self.lsn
    }

    fn refusal(&self, cause: &str) -> Error {
        let tables = self.tables.keys().cloned().collect::<Vec<_>>().join(", ");
        Error::Restore {
            what: format!("the changes of {tables} from position {}", self.lsn.unwrap_or_default()),
            reason: format!(
                "{cause}; REFRESH the view, or start the job without a checkpoint, so that it takes a \
                 new snapshot"
            ),
        }
    }
}

impl Position {
    pub(super) fn encode(&self) -> String {
        let shape = |it: &Shape| json!({ "oid": it.oid, "key": it.key, "types": it.types });
        let tables: BTreeMap<_, _> =
            self.tables.iter().map(|(name, it)| (name, shape(it))).collect();
        let position = json!({
            "version": FORMAT.version(),
            "slot": self.slot,
            "own": self.is_own,
            "system": self.system,
            "tables": tables,
            "lsn": self.lsn.map(|lsn| lsn.to_string()),
            "evidence": self.evidence,
        });
        position.to_string()
    }

    pub(super) fn decode(text: &str) -> Result<Self> {
        const WHAT: &str = "the position in PostgreSQL's log";
        let value = FORMAT.parse(text).map_err(|newer| Error::restore(WHAT, newer))?;
        Self::of(&value).ok_or_else(|| Error::restore(WHAT, "it is malformed"))
    }

    fn of(value: &Value) -> Option<Self> {
        let table = |(name, shape): (&String, &Value)| {
            let shape = Shape {
                oid: shape["oid"].as_u64()?.try_into().ok()?,
                key: serde_json::from_value(shape["key"].clone()).ok()?,
                types: serde_json::from_value(shape["types"].clone()).ok()?,
            };
            Some((name.clone(), shape))
        };
        Some(Self {
            slot: value["slot"].as_str()?.to_owned(),
            is_own: value["own"].as_bool()?,
            system: value["system"].as_str()?.to_owned(),
            tables: value["tables"].as_object()?.iter().map(table).collect::<Option<_>>()?,
            lsn: match value.get("lsn")? {
                Value::Null => None,
                lsn => Some(Lsn::parse(lsn.as_str()?)?),
            },
            evidence: match value.get("evidence") {
                None => Evidence::default(),
                Some(evidence) => Evidence::deserialize(evidence).ok()?,
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"version":1,"slot":"s","own":true,"system":"7","lsn":"1/A0",
        "tables":{"\"public\".\"t\"":{"oid":16384,"key":["id"],"types":{"id":[23,-1]}}}}"#;

    #[test]
    fn version_1_is_read() {
        let position = Position::decode(STORED).unwrap();
        assert_eq!(position.lsn, Some(Lsn((1 << 32) + 0xA0)));
        assert_eq!(position.tables[r#""public"."t""#].types["id"], (23, -1));
        assert_eq!(Position::decode(&position.encode()).unwrap(), position);
    }

    #[test]
    fn the_evidence_is_kept_and_is_not_ignored_if_damaged() {
        let evidence = r#"{"evidence":{"witness":{"lsn":9,"commit":[1000,16384]},"fingerprints":
            {"16384":{"horizon":7,"columns":{},"parts":{},"publications":{}}}},"#;
        let stored = STORED.replacen('{', evidence, 1);
        let position = Position::decode(&stored).unwrap();
        assert_eq!(
            position.evidence.witness,
            Some(Witness { lsn: 9, commit: Some((1000, 16384)) })
        );
        assert!(position.evidence.fingerprints.contains_key(&16384));
        assert_eq!(Position::decode(&position.encode()).unwrap(), position);
        assert!(Position::decode(&stored.replace("horizon", "x")).is_err());
    }

    #[test]
    fn a_damaged_or_newer_position_is_not_taken_for_a_start() {
        for (from, to, reason) in [("1/A0", "x", "malformed"), (":1,", ":2,", "it has version 2")] {
            let error = Position::decode(&STORED.replace(from, to)).unwrap_err();
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}
