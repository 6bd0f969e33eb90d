//! Describes the table of a sink to VERIFY.

use arrow::datatypes::DataType;
use async_trait::async_trait;

use super::Values;
use crate::Result;
use crate::connector::{ConnectorContext, TableOptions};

/// A connector whose tables can be read back and repaired.
#[async_trait]
pub trait Verification: Sync {
    /// Returns the system that stores its tables. Connectors of one system can write to the same table.
    fn system(&self) -> &'static str;

    /// Returns the type in which a column is read, compared and repaired. It must hold every digit that the
    /// table can store, even if the declared type does not.
    fn compared_type(&self, declared: &DataType) -> DataType {
        declared.clone()
    }

    /// Returns whether two tables may have the same rows, to judge by their names alone. It decides if a server
    /// does not give the [ids](TargetFacts::ids) of one.
    fn may_share_rows(&self, one: &Values, other: &Values) -> bool;

    /// Returns whether another sink writes the table to which the deletions of a sink cascade, without those waiting for it.
    fn cascades_unordered(&self, _own: &Values, _cascades_to: &str, _other: &Values) -> bool {
        false
    }

    /// Asks the server about a table, without changing it.
    async fn inspect(
        &self,
        table: &TableOptions,
        context: &ConnectorContext,
    ) -> Result<TargetFacts>;
}

/// A server's description of the table of a sink.
#[derive(Debug, Default)]
pub struct TargetFacts {
    /// Identifies each place that stores its rows, however the options spell the address. Two places overlap if
    /// one id begins with the other. It is empty if the server does not tell.
    pub ids: Vec<String>,
    /// Changes if the server may have lost rows although the ids are the same, as after a recovery to an earlier time.
    pub history: Option<String>,
    /// A column that the sink does not write.
    pub other_column: Option<String>,
    /// A table whose rows a foreign key deletes or changes when a row of this table is deleted.
    pub cascades_to: Option<String>,
}

impl TargetFacts {
    /// Returns whether two tables of one system overlap, or `None` if the ids of one are unknown.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> Option<bool> {
        let is_shared = |id: &String| {
            other.ids.iter().any(|other| id.starts_with(other) || other.starts_with(id))
        };
        (!self.ids.is_empty() && !other.ids.is_empty()).then(|| self.ids.iter().any(is_shared))
    }
}
