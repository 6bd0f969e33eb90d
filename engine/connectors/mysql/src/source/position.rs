//! The position of the source's one split. Checkpoints store it.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::format::Format;
use rainstorm_core::connector::upstream::RemoteName;
use serde::{Deserialize, Serialize};

use crate::log::LogPosition;
use crate::stored::Stored;
use crate::table::Definition;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TableAtPosition {
    pub(super) name: RemoteName,
    pub(super) definition: Definition,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SplitPosition {
    /// It is `None` until the snapshot is complete.
    pub(super) log: Option<LogPosition>,
    /// The tables, by their [ids](super::declared::DeclaredTable::id).
    pub(super) tables: Arc<BTreeMap<String, TableAtPosition>>,
}

impl Stored for SplitPosition {
    const FORMAT: Format = Format::new("position of MySQL tables", 1);
    const WHAT: &str = "the position in MySQL's log";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read() {
        let stored = r#"{"version":1,"log":{"gtids":"a:1-9","witness":null},"tables":{"t":{
            "name":{"schema":"s","table":"t"},"definition":{"columns":[],"primary_key":[]}}}}"#;
        let position = SplitPosition::decode(stored).unwrap();
        assert_eq!(position.tables["t"].name.to_string(), "s.t");
        assert_eq!(SplitPosition::decode(&position.encode()).unwrap(), position);
    }
}
