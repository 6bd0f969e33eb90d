//! The rows of the catalog's tables. A table that has no function here describes a feature that Rainstorm
//! lacks, and is empty.
//!
//! - `relations`: tables, views, columns and sequences
//! - `constraints`: constraints and indexes
//! - `types`: types and functions
//! - `server`: roles, schemas, settings and sessions
//! - `standard`: `information_schema`

/// Builds a [`Row`] from `column = value` pairs.
macro_rules! row {
    ($($column:ident = $value:expr),* $(,)?) => {
        $crate::pg_catalog::rows::Row(vec![
            $((stringify!($column), $crate::pg_catalog::value::Value::from($value))),*
        ])
    };
}

mod constraints;
mod relations;
mod server;
mod standard;
pub(super) mod types;

use rainstorm_binder::context::QueryContext;
use rainstorm_catalog::{Relation, TableDefinition, TableKind};
use rainstorm_parser::error::SqlError;

use super::objects::{Class, Object, Objects};
use super::snapshot::Snapshot;
use super::value::Value;
use super::{SequenceFile, dump};

/// The values of a row, by their columns. The others have their defaults.
pub(super) struct Row(Vec<(&'static str, Value)>);

impl Row {
    pub(super) fn get(&self, column: &str) -> Option<&Value> {
        self.0.iter().find(|(name, _)| *name == column).map(|(_, value)| value)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().map(|(name, _)| *name)
    }

    /// Adds the values of the columns that it lacks.
    fn and(mut self, more: Self) -> Self {
        self.0.extend(more.0);
        self
    }
}

/// What a scan needs.
pub(super) struct Request<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) context: QueryContext<'a>,
    pub(super) columns: Vec<&'a str>,
    /// Columns, each with the only values that its rows need to have.
    pub(super) equalities: Vec<(&'a str, &'a [Value])>,
}

impl Request<'_> {
    pub(super) fn wants(&self, column: &str) -> bool {
        self.columns.contains(&column)
    }

    /// Returns whether a row with this value in a column can pass the filter.
    fn allows(&self, column: &str, value: impl Into<Value>) -> bool {
        let mut lists = self.equalities.iter().filter(|(name, _)| *name == column).peekable();
        lists.peek().is_none() || {
            let value = value.into();
            lists.all(|(_, wanted)| wanted.contains(&value))
        }
    }

    fn objects(&self) -> &Objects {
        self.snapshot.objects()
    }

    fn of_class(&self, class: Class) -> impl Iterator<Item = &Object> {
        self.objects().all.iter().filter(move |object| object.class == class)
    }
}

/// Returns the rows of a table of the catalog, or the state of a sequence.
pub(super) fn of_table(
    table: &TableDefinition,
    request: &Request<'_>,
) -> Result<Vec<Row>, SqlError> {
    if table.kind == TableKind::SequenceState
        && let Some(Relation::Sequence(sequence)) =
            request.context.session.own_or_stored(&table.name, table.temporary)
    {
        let (last_value, is_called) =
            request.snapshot.host()?.state(&SequenceFile::of_named(sequence))?;
        return Ok(vec![row![last_value = last_value, log_cnt = 0, is_called = is_called]]);
    }
    let rows = match table.name.split_once('.').unwrap_or_default() {
        (super::INFORMATION_SCHEMA, name) => return Ok(standard::rows(name, request)),
        (_, "pg_am") => server::access_methods,
        (_, "pg_attrdef") => relations::defaults,
        (_, "pg_attribute") => relations::attributes,
        (_, "pg_auth_members") => server::members,
        (_, "pg_class") => relations::classes,
        (_, "pg_collation") => server::collations,
        (_, "pg_constraint") => constraints::constraints,
        (_, "pg_database") => server::databases,
        (_, "pg_depend") => relations::dependencies,
        (_, "pg_description") => relations::descriptions,
        (_, "pg_enum") => types::labels,
        (_, "pg_index") => constraints::indexes,
        (_, "pg_indexes") => constraints::index_definitions,
        (_, "pg_language") => types::languages,
        (_, "pg_matviews") => relations::materialized_views,
        (_, "pg_namespace") => server::schemas,
        (_, "pg_opclass") => constraints::operator_classes,
        (_, "pg_proc") => types::functions,
        (_, "pg_rewrite") => relations::rules,
        (_, "pg_roles") => server::roles,
        (_, "pg_sequence") => relations::sequences,
        (_, "pg_sequences") => return relations::sequence_states(request),
        (_, "pg_settings") => server::settings,
        (_, "pg_stat_activity") => return server::activity(request),
        (_, "pg_stat_statements") => return server::statements(request),
        (
            _,
            "pg_stat_all_tables"
            | "pg_stat_user_tables"
            | "pg_statio_all_tables"
            | "pg_statio_user_tables",
        ) => relations::statistics,
        (_, "pg_stat_user_indexes") => constraints::statistics,
        (_, "pg_tables") => relations::tables,
        (_, "pg_tablespace") => server::tablespaces,
        (_, "pg_type") => types::types,
        (_, "pg_user") => server::users,
        (_, "pg_views") => relations::views,
        (_, dump::QUERIED_ONCE) if request.snapshot.is_dump() => {
            let host = request.snapshot.host()?;
            request.snapshot.dump_warnings().into_iter().for_each(|warning| host.warn(warning));
            return Ok(Vec::new());
        }
        _ => return Ok(Vec::new()),
    };
    Ok(rows(request))
}
