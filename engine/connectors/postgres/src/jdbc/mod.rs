//! The connector `jdbc`, for PostgreSQL.
//!
//! The `scan` and the `lookup` both run a `selection`, whose filters become a `predicate`. The `sink`
//! writes with COPY. All of them work in transactions of the `database` that the `url` names.

mod database;
mod lookup;
mod options;
mod predicate;
mod scan;
mod selection;
mod sink;
mod url;
mod verification;

use std::sync::Arc;

use datafusion::logical_expr::Expr;
use rainstorm_core::connector::capability::Extensions;
use rainstorm_core::connector::lookup::LookupSource;
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, SinkMode, SinkRef, SourceMode, SourceRef,
    TableOptions, enumerated,
};
use rainstorm_core::graph::{SinkSpec, SourceSpec};
use rainstorm_core::option::{OptionResult, OptionSpec, Options};

use self::options::JdbcTable;
use crate::Values;
use crate::types::check_columns;

/// Reads, looks up and writes a PostgreSQL table.
#[derive(Debug)]
pub struct Jdbc;

impl Connector for Jdbc {
    fn name(&self) -> &'static str {
        "jdbc"
    }

    fn options(&self) -> &'static [OptionSpec] {
        options::ALL
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        let options = Options::new(&table.options);
        options::ALL.iter().try_for_each(|option| options.check(option))?;
        JdbcTable::parse(&table.table, &table.options, &ConnectorContext::for_planning())?;
        scan::Partitions::parse(&options)?;
        lookup::Cache::parse(&options)?;
        check_columns(&table.table_schema)?;
        let sink = if table.primary_key.is_empty() { SinkMode::Insert } else { SinkMode::Upsert };
        Ok(Capabilities { source: Some(SourceMode::Insert), sink: Some(sink), bounded: true })
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        Ok(enumerated(Arc::new(scan::Scan::new(spec, context)?)))
    }

    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
        sink::create(spec, context)
    }

    fn answers_lookups(&self, _options: &Values) -> bool {
        true
    }

    fn lookup(
        &self,
        spec: &SourceSpec,
        keys: &[usize],
        context: &ConnectorContext,
    ) -> OptionResult<Box<dyn LookupSource>> {
        lookup::create(spec, keys, context)
    }

    fn identifies_data(&self, key: &str) -> bool {
        key == options::TABLE.key
    }

    fn warnings(&self, options: &Values) -> Vec<String> {
        url::warnings(options)
    }

    fn enforces(&self, _table: &TableOptions, filter: &Expr) -> bool {
        predicate::is_simple(filter)
    }

    fn overlap(&self, one: &Values, other: &Values) -> bool {
        [options::URL.key, options::TABLE.key].iter().all(|key| one.get(*key) == other.get(*key))
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { verification: Some(self), ..Extensions::default() }
    }
}
