//! Recognizes a query that reads a table or a materialized view by its key or an index, or reads all
//! of its rows.
//!
//! ```text
//! SELECT {* | column [AS name]}, … FROM [schema.]relation [[AS] alias]
//! [WHERE column = value [AND …] [LIMIT count]]
//! ```
//!
//! The tokens are enough for this. It does not replace the planner's checks: the caller plans the first query
//! of each [`Shape`]. This is a released interface; the leader caches the plans of all statements instead.

mod parse;

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::TableOptions;
use rainstorm_core::postgres::uuid::canonical_uuid;

use super::{StatementText, Value};
use crate::compat;

/// A query of the form of a lookup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lookup {
    /// The query without its values.
    pub shape: Shape,
    /// The values of its comparisons. Without any, it reads all rows.
    pub values: Vec<KeyValue>,
    /// The most rows that it returns.
    #[doc(hidden)]
    pub limit: usize,
}

/// A value that a column is compared with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyValue {
    /// An integer of any width.
    Integer(i64),
    /// A string.
    String(String),
    /// A date, as text.
    Date(String),
}

/// What lookups have in common if they differ only in their values.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Shape {
    /// Each column with its alias. `None` is `*`.
    selected: Vec<Option<(String, Option<String>)>>,
    view: String,
    /// The name that qualifies columns, if any does.
    qualifier: Option<String>,
    /// The column of each comparison.
    compared: Vec<String>,
}

/// The view and the columns that a shape reads.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Target {
    /// The view.
    pub view: Arc<compat::catalog::TableDefinition>,
    /// The files of its served build. Their first column is the row kind.
    pub files: TableOptions,
    /// The view's column for each column of the result.
    pub columns: Vec<usize>,
    /// The position in [`Lookup::values`] for each column of the key.
    pub key: Vec<usize>,
}

impl Lookup {
    /// Returns the lookup that a statement is with these parameters, if any.
    #[must_use]
    pub fn of(statement: &StatementText, parameters: &[Value]) -> Option<Self> {
        parse::lookup(&statement.tokens().collect::<Vec<_>>(), parameters).filter(|lookup| {
            // Such a string may mean a UUID that is stored in another spelling.
            !lookup.values.iter().any(|value| matches!(value, KeyValue::String(text) if canonical_uuid(text).is_some_and(|uuid| uuid != *text)))
        })
    }
}

impl Shape {
    /// Resolves its names. Returns `None` unless it compares nothing or exactly the key of an updating
    /// materialized view, and each name can have only one meaning.
    #[must_use]
    pub fn target(&self, session: &compat::session::Session) -> Option<Target> {
        let session = &Session::from(session);
        let view = session.table(session.full_name(&self.view, None)?)?;
        view.materialization()?.served?;
        let files = Some(view.served_files()).filter(|files| !files.primary_key.is_empty())?;
        let (columns, compared) = self.columns_in(view)?;
        let key = view.physical_indices(&view.primary_key);
        let key = if compared.is_empty() { Vec::new() } else { positions(&key, &compared)? };
        Some(Target { view: Arc::new((&**view).into()), files, columns, key })
    }

    /// Returns the columns of a table that it selects, and those that it compares.
    fn columns_in(&self, table: &TableDefinition) -> Option<(Vec<usize>, Vec<usize>)> {
        let all = || table.columns.iter().map(|column| &column.name).enumerate();
        let similar = |name: &str| {
            all().filter(|(_, it)| it.eq_ignore_ascii_case(name)).map(|it| it.0).collect::<Vec<_>>()
        };
        let find = |name: &str| <[usize; 1]>::try_from(similar(name)).ok().map(|[index]| index);
        // It could be a ROW, whose fields are named in the same way.
        if self.qualifier.as_ref().is_some_and(|name| !similar(name).is_empty()) {
            return None;
        }
        let mut columns = Vec::new();
        for item in &self.selected {
            let Some((name, alias)) = item else {
                columns.extend(0..table.columns.len());
                continue;
            };
            let column = find(name)?;
            if alias.iter().flat_map(|alias| similar(alias)).any(|hidden| hidden != column) {
                return None;
            }
            columns.push(column);
        }
        let is_plain = |column: &usize| {
            let column = &table.columns[*column];
            !column.sql_type.is_json() && !table.attributes.details.contains_key(&column.name)
        };
        let compared = self.compared.iter().map(|name| find(name).filter(is_plain));
        Some((columns, compared.collect::<Option<_>>()?))
    }
}

/// Returns the position of each column of an index among the compared ones, if there are no others.
fn positions(index: &[usize], compared: &[usize]) -> Option<Vec<usize>> {
    let position = |column: &usize| compared.iter().position(|it| it == column);
    index.iter().map(position).collect::<Option<Vec<_>>>().filter(|it| it.len() == compared.len())
}
