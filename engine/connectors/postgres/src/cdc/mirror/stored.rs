//! The position of a source and the state of a subscription, which the leader stores.

use std::collections::BTreeMap;

use rainstorm_base::format::Format;
use rainstorm_core::{Error, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::cdc::fingerprint::Fingerprint;
use crate::cdc::pgoutput::Relation;
use crate::cdc::position::Witness;
use crate::cdc::slot::Bookmark;
use crate::connection::replication::Lsn;
use crate::error::permanent;
use crate::types::Form;

/// The hidden column that tells the rows of a table from those of its heirs. No table can have such a column.
pub(super) const TABLE_OID: &str = "tableoid";

const POSITION: Format = Format::new("PostgreSQL source position", 1);
const STATE: Format = Format::new("PostgreSQL subscription", 1);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SourcePosition {
    pub(super) slot: String,
    /// The identifier of the server's data directory.
    pub(super) system: String,
    /// All transactions that were committed before it have been read.
    pub(super) lsn: u64,
    pub(super) witness: Witness,
}

/// What a subscription relies on, beside its shape.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) oid: u32,
    /// The name with its schema, quoted where SQL needs that.
    pub(super) name: String,
    /// `pg_class.relkind`.
    pub(super) kind: String,
    /// `pg_class.relreplident`.
    pub(super) identity: String,
    /// The oid of the primary key.
    pub(super) constraint: Option<u32>,
    /// Transactions that were committed before this position are skipped. Every copy has them.
    pub(super) from: u64,
    /// Whether the log has been read for this subscription, so that the witness vouches for it.
    pub(super) is_followed: bool,
    /// The oid and the modifier of the type of each column of the shape, when it was first read.
    pub(super) types: Vec<(u32, i32)>,
    /// The columns whose text is not read as it is.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) forms: BTreeMap<String, Form>,
    /// The columns that are left out of the shape.
    #[serde(rename = "generated")]
    pub(super) left_out: Vec<String>,
    /// The columns that were added later, each with its text in the earlier rows.
    pub(super) added: BTreeMap<String, Option<String>>,
    /// The former names of columns, each with the present name unless the column was dropped. The log may
    /// still have them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) former_names: BTreeMap<String, Option<String>>,
    /// The highest column number when the shape was read. It is missing once the values of a column
    /// that the shape lacks have been ignored.
    pub(super) last_number: Option<i16>,
    /// The digest of the catalog at the last check that left nothing open.
    pub(super) digest: Option<i64>,
    pub(super) fingerprint: Fingerprint,
    /// The oids of the tables that inherit from it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) descendants: Vec<u32>,
    /// The states of those tables, if it is the subscribed one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) heirs: Vec<Self>,
}

fn encode(format: Format, value: &impl Serialize) -> String {
    let mut value = json!(value);
    value["version"] = format.version().into();
    value.to_string()
}

fn decode<T: DeserializeOwned>(format: Format, what: &str, text: &str) -> Result<T> {
    let value = format.parse(text).map_err(|newer| Error::restore(what, newer))?;
    serde_json::from_value(value).map_err(|_| Error::restore(what, "it is malformed"))
}

impl SourcePosition {
    pub(super) fn encode(&self) -> String {
        encode(POSITION, self)
    }

    pub(super) fn decode(text: &str) -> Result<Self> {
        decode(POSITION, "the position in PostgreSQL's log", text)
    }
}

impl Bookmark for SourcePosition {
    const READER: &str = "source";

    fn slot(&self) -> &str {
        &self.slot
    }

    fn system(&self) -> &str {
        &self.system
    }

    fn lsn(&self) -> Option<Lsn> {
        Some(Lsn(self.lsn))
    }

    fn refusal(&self, cause: &str) -> Error {
        permanent(format!("cannot read PostgreSQL's log from position {}: {cause}", Lsn(self.lsn)))
    }
}

impl State {
    /// Returns the states of the subscribed table and then of its heirs.
    pub(super) fn into_members(mut self) -> Vec<Self> {
        let heirs = std::mem::take(&mut self.heirs);
        [self].into_iter().chain(heirs).collect()
    }

    /// Gives the columns in a description of the log their present names.
    pub(super) fn update_names(&self, relation: &mut Relation) {
        for (former, present) in &self.former_names {
            let has = |name: &&String| relation.columns.iter().any(|column| column.name == **name);
            if let Some(present) = present.as_ref().filter(|name| !has(name))
                && let Some(column) =
                    relation.columns.iter_mut().find(|column| column.name == *former)
            {
                column.name.clone_from(present);
            }
        }
    }

    /// Returns whether the log's column of this name is known not to be mirrored.
    pub(super) fn ignores(&self, column: &String) -> bool {
        self.left_out.contains(column) || self.former_names.get(column) == Some(&None)
    }

    pub(super) fn encode(&self) -> String {
        encode(STATE, self)
    }

    pub(super) fn decode(text: &str) -> Result<Self> {
        decode(STATE, "the subscription to a table of PostgreSQL", text)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The state of `t (id int PRIMARY KEY, note text, price numeric)`, whose `price` was added.
    pub(in crate::cdc::mirror) const STORED_STATE: &str = r#"{"version":1,"oid":16384,
        "name":"public.t","kind":"r","identity":"d","constraint":16390,"from":100,"is_followed":true,
        "types":[[23,-1],[25,-1],[1700,-1]],"generated":["twice"],"added":{"price":"1.5"},
        "last_number":4,"digest":-7,
        "fingerprint":{"horizon":7,"columns":{},"publications":{},
            "parts":{"16384":{"name":"t","attached":0,"file":16384}}}}"#;

    #[test]
    fn version_1_is_read() {
        let state = State::decode(STORED_STATE).unwrap();
        assert_eq!((state.from, state.last_number, state.digest), (100, Some(4), Some(-7)));
        assert_eq!(State::decode(&state.encode()).unwrap(), state);
        let stored = r#"{"version":1,"slot":"s","system":"7","lsn":160,
            "witness":{"lsn":9,"commit":[1000,16384]}}"#;
        let position = SourcePosition::decode(stored).unwrap();
        assert_eq!((position.lsn, position.witness.commit), (160, Some((1000, 16384))));
        assert_eq!(SourcePosition::decode(&position.encode()).unwrap(), position);
    }

    #[test]
    fn a_damaged_or_newer_state_is_refused() {
        for (from, to, reason) in [("from", "x", "malformed"), (":1,", ":2,", "it has version 2")] {
            let error = State::decode(&STORED_STATE.replace(from, to)).unwrap_err();
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}
