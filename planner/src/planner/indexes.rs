//! Plans CREATE INDEX, DROP INDEX and SHOW INDEXES.
//!
//! An index is an attribute of its table or view, so it follows that through ALTER and DROP.

use std::sync::Arc;

use rainstorm_binder::privileges::is_visible;
use rainstorm_catalog::{Catalog, Column, IndexOrder, Sequence};
use rainstorm_catalog::{Index, Namespace, Relation, TableDefinition, Uniqueness};
use rainstorm_core::sql_type::SqlType;
use rainstorm_optimizer::query::is_writable;
use rainstorm_optimizer::steps::{Step, TimedStep};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest, unsupported};
use rainstorm_parser::syntax::TableName;
use rainstorm_parser::syntax::{IndexClause, IndexCommand};
use sqlparser::ast::Ident;

use super::ScriptPlanner;
use super::letter_case::differs_only_in_case;
use crate::define::indexes::rename_index;
use crate::define::indexes::{indexes_of, new_index};
use crate::{define, show};

impl ScriptPlanner<'_> {
    pub(super) fn index_command(&mut self, command: &IndexCommand) -> Result<(), SqlErrors> {
        let message = match command {
            IndexCommand::Create { relation, index } => self.create_index(relation, index)?,

            IndexCommand::Drop { name, if_exists } => self.drop_index(name, *if_exists)?,
            IndexCommand::Show(relation) => return self.show_indexes(relation.as_ref()),
        };
        self.push(Step::Done { message });
        Ok(())
    }

    fn create_index(
        &mut self,
        relation: &Ident,
        clause: &IndexClause,
    ) -> Result<String, SqlErrors> {
        let table = self.indexable(relation)?;
        let index = match new_index(&self.session, &table, clause) {
            Err(error) if clause.if_not_exists && error.code == SqlErrorCode::Exists => {
                self.check_same_case(clause.name.as_ref())?;
                return Ok(error.message);
            }
            index => index?,
        };
        let mut indexes = table.attributes.indexes.clone();
        let is_same =
            |other: &&Index| other.columns == index.columns && other.unique == index.unique;
        if let Some(same) =
            indexes.iter().find(is_same).filter(|_| clause.if_not_exists && clause.name.is_none())
        {
            return Ok(format!("index '{}' already exists", same.name));
        }
        if index.unique.is_some() {
            self.check_can_be_unique(&table, relation)?;
        }
        let (message, mut table) =
            (format!("index {} created", index.name), Arc::unwrap_or_clone(table));
        if clause.declaration.is_hash
            || clause.declaration.columns.iter().any(|order| *order != IndexOrder::default())
        {
            table
                .attributes
                .declarations
                .indexes
                .insert(index.name.clone(), clause.declaration.clone());
        }
        let compares_texts = |column: &&Column| {
            index.columns.contains(&column.name)
                && column.sql_type == SqlType::Jsonb
                && !table.is_trimmed(column)
        };
        for column in table.columns.iter().filter(compares_texts).filter(|_| index.unique.is_some())
        {
            let message = format!(
                "the index takes 1.0 and 1 in column '{}' for different values; a constraint in CREATE TABLE does not",
                column.name
            );
            self.push(Step::Warning { message });
        }
        indexes.push(index);
        self.put_table(with_indexes(&table, indexes));
        Ok(message)
    }

    /// Refuses a new unique index whose table or script cannot have one.
    pub(super) fn check_can_be_unique(
        &self,
        table: &TableDefinition,
        name: &Ident,
    ) -> Result<(), SqlErrors> {
        self.indexable(name)?;
        if !is_writable(table) && !table.is_materialized_view() {
            let message = format!("a unique index on '{}' is not supported", table.name);
            return Err(unsupported(name.span, message)
                .with_help("only an ordinary table or a materialized view can refuse rows")
                .into());
        }
        // The rows are checked before any step of the script runs.
        let writes = |timed: &TimedStep| matches!(timed.step, Step::Write(_) | Step::Job(_));
        if !self.pending.is_empty() || self.steps.iter().any(writes) {
            let message = "this script cannot add a unique index after it has written rows";
            let error = SqlError::at(SqlErrorCode::InvalidStatement, name.span, message);
            return Err(error.with_help("add the index first, or use `rainstorm sql`").into());
        }
        Ok(())
    }

    /// Runs ALTER INDEX … RENAME.
    pub(super) fn rename_index(
        &mut self,
        index: &TableName,
        to: &Ident,
    ) -> Result<String, SqlErrors> {
        match self.rename_part(&index.name, to)? {
            Some(message) => Ok(message),
            None if index.if_exists => Ok(format!("index {} does not exist", index.name.value)),
            None => Err(SqlError::at(
                SqlErrorCode::UnknownTable,
                index.name.span,
                format!("there is no index '{}'", index.name.value),
            )
            .into()),
        }
    }

    /// Renames an index or the sequence of an identity. Returns `None` if none has that name.
    pub(super) fn rename_part(
        &mut self,
        name: &Ident,
        to: &Ident,
    ) -> Result<Option<String>, SqlErrors> {
        let ((named, short), new) =
            (self.session.catalog.split(&name.value), self.session.catalog.split(&to.value).1);
        let schemas =
            if short == name.value { self.search_path().schemas().to_vec() } else { vec![named] };
        let tables =
            [&self.session.temporary, &self.session.catalog].into_iter().flat_map(Catalog::tables);
        let tables: Vec<_> = tables
            .filter(|table| table.temporary || schemas.contains(&self.schema_of(table)))
            .collect();
        let with_index = |name: &str| {
            let has_it = |table: &&Arc<TableDefinition>| {
                table.attributes.indexes.iter().any(|index| index.name == name)
                    || !table.primary_key.is_empty() && table.key_name() == name
            };
            tables.iter().copied().find(has_it).map(|table| TableDefinition::clone(table))
        };
        let table = if let Some(mut table) = with_index(short) {
            rename_index(&mut table, short, new);
            table
        } else if let Some((table, column)) = self.session.identity_with_sequence(&name.value) {
            let (sequence, mut table) = (table.sequence_of(&column), Arc::unwrap_or_clone(table));
            table.declare(&column, |declared| {
                declared.sequence = sequence.map(|own| Sequence { name: new.to_owned(), ..own });
            });
            table
        } else {
            return Ok(None);
        };
        if with_index(new).is_some() {
            return Err(SqlError::at(
                SqlErrorCode::Exists,
                to.span,
                format!("index '{new}' already exists"),
            )
            .into());
        }
        if let Some(user) = self
            .holder()
            .filter(|user| !table.temporary && !user.owns(Namespace::Relation, &table.name))
        {
            return Err(user.lacking(&format!("does not own the table of '{short}'")).into());
        }
        let message = format!("{short} renamed to {new}");
        self.put_table(table);
        Ok(Some(message))
    }

    /// Finds a table or view that can get an index.
    fn indexable(&self, name: &Ident) -> Result<Arc<TableDefinition>, SqlErrors> {
        let relation = self.relation(name)?;
        let what = match relation {
            Relation::Table(table) if table.managed().is_some_and(|it| !it.is_log) => {
                if define::is_own(&self.session, &table.name) {
                    return Ok(Arc::clone(table));
                }
                let message = format!("'{}' belongs to the catalog", name.value);
                let help = "a script changes only its own definitions: use `rainstorm sql`";
                let error = SqlError::at(SqlErrorCode::InvalidStatement, name.span, message);
                return Err(error.with_help(help).into());
            }
            Relation::Table(table) => format!("a table with connector '{}'", table.connector),
            Relation::View(_) => "a view that is not materialized".to_owned(),
            other => format!("a {}", other.kind().name()),
        };
        let message = format!("an index on '{}', {what}, is not supported", relation.name());
        let help = "only tables without a connector and materialized views have indexes";
        Err(unsupported(name.span, message).with_help(help).into())
    }

    /// Refuses a new index whose name is taken only in another case, in the dialect `postgres`.
    fn check_same_case(&self, name: Option<&Ident>) -> Result<(), SqlError> {
        let Some(name) = name.filter(|_| self.session.settings.is_postgres()) else {
            return Ok(());
        };
        let short = self.session.catalog.split(&name.value).1;
        let known = self.own_indexes().map(|(_, index)| index.name);
        let similar: Vec<_> = known.filter(|known| known.eq_ignore_ascii_case(short)).collect();
        match similar.first() {
            Some(known) if similar.iter().all(|known| known != short) => {
                Err(differs_only_in_case(name, known))
            }
            _ => Ok(()),
        }
    }

    fn drop_index(&mut self, name: &Ident, if_exists: bool) -> Result<String, SqlErrors> {
        let all: Vec<_> = self.own_indexes().collect();
        let (named, short) = self.session.catalog.split(&name.value);
        let schemas =
            if short == name.value { self.search_path().schemas().to_vec() } else { vec![named] };
        let ignores_case = !self.session.settings.is_postgres();
        let is_named =
            |known: &str| known == short || ignores_case && known.eq_ignore_ascii_case(short);
        let found = schemas.iter().find_map(|schema| {
            let is_there =
                |table: &TableDefinition| table.temporary || self.schema_of(table) == *schema;
            all.iter().find(|(table, index)| is_named(&index.name) && is_there(table))
        });
        let Some((table, dropped)) = found else {
            if if_exists {
                return Ok(format!("index {} does not exist", name.value));
            }
            let message = format!("there is no index '{}'", name.value);
            let known = all
                .iter()
                .filter(|it| is_visible(Namespace::Relation, &it.0.name))
                .map(|(_, index)| index.name.as_str());
            let code = if self.session.settings.is_postgres() {
                SqlErrorCode::UnknownObject
            } else {
                SqlErrorCode::UnknownTable
            };
            let error = SqlError::at(code, name.span, message);
            return Err(error.with_suggestion(suggest(&name.value, known)).into());
        };
        let mut indexes = table.attributes.indexes.clone();
        indexes.retain(|index| index != dropped);
        let new = with_indexes(table, indexes);
        if dropped.unique == Some(Uniqueness::PrimaryKey) {
            self.install(table, new, name.span)?;
        } else {
            self.put_table(new);
        }
        Ok(format!("index {} dropped", name.value))
    }

    fn schema_of<'t>(&self, table: &'t TableDefinition) -> &'t str {
        self.session.catalog.split(&table.name).0
    }

    /// Returns the indexes that the script can change, temporary ones first.
    fn own_indexes(&self) -> impl Iterator<Item = (Arc<TableDefinition>, Index)> {
        indexes_of(&self.session.temporary).chain(indexes_of(&self.session.catalog))
    }

    fn show_indexes(&mut self, relation: Option<&Ident>) -> Result<(), SqlErrors> {
        let wanted = relation.map(|name| self.relation(name)).transpose()?.map(Relation::name);
        let all = self.session.layers().flat_map(indexes_of);
        let rows = all
            .filter(|(table, _)| wanted.is_none_or(|name| name == table.name))
            .filter(|(table, _)| is_visible(Namespace::Relation, &table.name))
            .map(|(table, index)| {
                [index.name.clone(), table.name.clone(), described_columns(&index)]
            });
        let mut rows: Vec<_> = rows.collect();
        rows.sort();
        self.push(Step::Rows(show::text_rows(["name", "relation", "columns"], rows)));
        Ok(())
    }
}

fn with_indexes(table: &TableDefinition, indexes: Vec<Index>) -> TableDefinition {
    let mut table = table.clone();
    let declared = &mut table.attributes.declarations.indexes;
    declared.retain(|name, _| indexes.iter().any(|index| index.name == *name));
    table.attributes.indexes = indexes;
    table
}

/// Returns the columns of an index, and its clauses.
fn described_columns(index: &Index) -> String {
    let included =
        (!index.included.is_empty()).then(|| format!("INCLUDE ({})", index.included.join(", ")));
    let unique = index.unique.map(|_| "UNIQUE".to_owned());
    [Some(index.columns.join(", ")), included, unique]
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join(" ")
}
