//! Tables that another system describes, such as a schema registry or a catalog.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;

use super::files::InferredTable;
use super::{ConnectorContext, TableOptions};
use crate::Result;
use crate::option::OptionResult;

type Values = BTreeMap<String, String>;

/// In a request, the name of the table's connector. A request for files has none.
pub const CONNECTOR: &str = "connector";

/// The names of the key's columns, separated by semicolons. A request has those that the statement
/// declares. Otherwise the options of the answer may have them.
pub const PRIMARY_KEY: &str = "primary key";

/// Finds the columns for a CREATE TABLE that declares none. A connector submits it to
/// [`inventory`].
#[derive(Debug)]
pub struct ColumnLookup {
    /// The names of the connectors that it serves.
    pub connectors: &'static [&'static str],
    /// Returns whether the options of a table say where its columns are described.
    pub applies: fn(&Values) -> bool,
    /// Answers a request: the options of a table, with [`CONNECTOR`] and [`PRIMARY_KEY`].
    pub infer: fn(Values, ConnectorContext) -> BoxFuture<'static, Result<InferredTable>>,
}

inventory::collect!(ColumnLookup);

/// Returns the lookup that applies to a request.
#[must_use]
pub fn column_lookup(request: &Values) -> Option<&'static ColumnLookup> {
    let connector = request.get(CONNECTOR)?.as_str();
    inventory::iter::<ColumnLookup>()
        .find(|lookup| lookup.connectors.contains(&connector) && (lookup.applies)(request))
}

/// A state of a table that a query names.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableVersion {
    /// The state at this time, in milliseconds since 1970.
    Time(i64),
    /// The snapshot with this id.
    Id(String),
    /// The snapshot with this name.
    Tag(String),
}

/// A catalog of another system, which lists tables that consist of snapshots.
///
/// A table has the options of its catalog, `catalog-database` and `catalog-table`. A [`ColumnLookup`]
/// finds its columns. Its sink adds the columns that it lacks, and suspends its job if a commit is
/// refused. Its metadata can name any file, so only admins may define it.
#[doc(hidden)]
#[async_trait]
pub trait TableCatalog: Send + Sync {
    /// Validates the options of CREATE CATALOG.
    ///
    /// # Errors
    /// If an option is unknown, missing or invalid.
    fn check(&self, options: &Values) -> OptionResult<()>;

    /// Returns whether the options of a table say where its catalog is.
    fn has_address(&self, options: &Values) -> bool;

    /// Returns the key and the value of the option that selects a version.
    fn version_option(&self, version: TableVersion) -> (&'static str, String);

    /// Makes a source follow its table at this interval, unless its options say otherwise.
    fn follow(&self, options: &mut Values, interval: Duration);

    /// Makes the first commit of a sink replace all rows of its table.
    fn replace_rows(&self, options: &mut Values);

    /// Lists the tables of a database, or else the databases.
    async fn list(
        &self,
        options: &Values,
        database: Option<&str>,
        context: &ConnectorContext,
    ) -> Result<Vec<String>>;

    /// Creates an empty table, and its database if necessary. Returns `false` if the table exists.
    async fn create(&self, table: &TableOptions, context: &ConnectorContext) -> Result<bool>;
}
