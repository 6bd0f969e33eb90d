//! Catalogs, which find the current metadata of a table and replace it atomically.

mod client;
mod directory;
mod rest;
mod table;
mod vended;

use std::fmt;
use std::sync::Arc;

use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::{Error, ErrorKind, Result};

use self::directory::Directory;
use self::rest::Rest;
pub(crate) use self::table::{Catalog, Patience, Table, TableName};
use crate::options::{self, DATABASE, TABLE, Values};
use crate::spec::update::Update;

/// Creates the client of a catalog, without I/O.
pub(crate) fn connect(
    values: &Values,
    context: &ConnectorContext,
) -> OptionResult<Arc<dyn Catalog>> {
    let options = Options::new(values);
    Ok(match options::directory(&options)? {
        Some(root) => {
            Arc::new(Directory::new(root, context.for_table(&options::for_storage(values))))
        }
        None => Arc::new(Rest::new(options, context)?),
    })
}

/// The place of one table in a catalog. Cheap to clone.
#[derive(Clone)]
pub(crate) struct TableHandle {
    pub(crate) catalog: Arc<dyn Catalog>,
    pub(crate) name: TableName,
}

impl TableHandle {
    /// `table` is the table's name in SQL.
    pub(crate) fn new(
        table: &str,
        values: &Values,
        context: &ConnectorContext,
    ) -> OptionResult<Self> {
        let options = Options::new(values);
        let namespace = options::database(&options).to_owned();
        let table = options.string(&TABLE).unwrap_or(table).to_owned();
        let is_name = |name: &str| !["", ".", ".."].contains(&name) && !name.contains('/');
        for (option, is_valid) in
            [(DATABASE, namespace.split('.').all(is_name)), (TABLE, is_name(&table))]
        {
            if !is_valid {
                return Err(options.invalid(&option, "a name without a slash"));
            }
        }
        Ok(Self { catalog: connect(values, context)?, name: TableName { namespace, table } })
    }

    /// Loads a table that must exist.
    pub(crate) async fn load(&self) -> Result<Table> {
        self.load_with(Patience::Long).await
    }

    pub(crate) async fn load_with(&self, patience: Patience) -> Result<Table> {
        let table = self.catalog.load(&self.name, patience).await?;
        table.ok_or_else(|| Error::Invalid("it does not exist".to_owned()))
    }

    /// See [`Catalog::commit`].
    pub(crate) async fn commit(&self, base: &Table, updates: Vec<Update>) -> Result<Option<Table>> {
        self.catalog.commit(&self.name, base, updates).await
    }

    /// Names the table in an error. Each error passes here once, when it leaves the connector.
    pub(crate) fn named(&self, error: &Error) -> Error {
        let parts = [vec![self.name.to_string(), error.to_string()], error.causes()];
        let is_transient = matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable);
        Error::External { message: parts.concat().join(": "), is_transient }
    }
}

impl fmt::Debug for TableHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.name)
    }
}
