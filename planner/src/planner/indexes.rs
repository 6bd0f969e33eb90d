//! Plans CREATE INDEX, DROP INDEX and SHOW INDEXES.
//!
//! An index is an attribute of its table or view, so it follows that through ALTER and DROP.

use std::sync::Arc;

use rainstorm_catalog::{Index, Namespace, Relation, TableDefinition, Uniqueness, short_name};
use sqlparser::ast::Ident;

use super::ScriptPlanner;
use crate::define::indexes::{indexes_of, new_index};
use crate::error::{SqlError, SqlErrorCode, SqlErrors, suggest, unsupported};
use crate::privileges::is_visible;
use crate::query::is_writable;
use crate::steps::{Step, TimedStep};
use crate::syntax::{IndexClause, IndexCommand};
use crate::{define, show};

impl ScriptPlanner<'_> {
    pub(super) fn index_command(&mut self, command: &IndexCommand) -> Result<(), SqlErrors> {
        let message = match command {
            IndexCommand::Create { relation, index } => self.create_index(relation, index)?,
            IndexCommand::DropConstraint { relation, name, if_exists } => {
                self.drop_constraint(relation, name, *if_exists)?
            }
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
        if let Some(unique) = index.unique {
            self.check_can_be_unique(&table, unique, relation)?;
        }
        let message = match index.unique {
            None | Some(Uniqueness::Index) => format!("index {} created", index.name),
            Some(_) => format!("table {} altered", table.name),
        };
        indexes.push(index);
        self.replace_indexes(&table, &indexes);
        Ok(message)
    }

    fn check_can_be_unique(
        &self,
        table: &TableDefinition,
        unique: Uniqueness,
        name: &Ident,
    ) -> Result<(), SqlError> {
        let invalid =
            |message: String| SqlError::at(SqlErrorCode::InvalidStatement, name.span, message);
        if !is_writable(table) {
            let message = format!("a unique index on '{}' is not supported", table.name);
            return Err(unsupported(name.span, message)
                .with_help("only a table that statements write can refuse rows"));
        }
        if unique == Uniqueness::PrimaryKey
            && !(table.primary_key.is_empty() && table.added_key().is_empty())
        {
            return Err(invalid(format!("table '{}' already has a PRIMARY KEY", table.name)));
        }
        // The rows are checked before any step of the script runs.
        let writes = |timed: &TimedStep| matches!(timed.step, Step::Write(_) | Step::Job(_));
        if !self.pending.is_empty() || self.steps.iter().any(writes) {
            let error = invalid(
                "this script cannot add a unique index after it has written rows".to_owned(),
            );
            return Err(error.with_help("add the index first, or use `rainstorm sql`"));
        }
        Ok(())
    }

    fn drop_constraint(
        &mut self,
        relation: &Ident,
        name: &Ident,
        if_exists: bool,
    ) -> Result<String, SqlErrors> {
        let table = self.indexable(relation)?;
        let is_named = |known: &str| known.eq_ignore_ascii_case(&name.value);
        let mut indexes = table.attributes.indexes.clone();
        indexes.retain(|index| index.unique.is_none() || !is_named(&index.name));
        if indexes.len() < table.attributes.indexes.len() {
            self.replace_indexes(&table, &indexes);
            return Ok(format!("table {} altered", table.name));
        }
        let is_key =
            !table.primary_key.is_empty() && is_named(&format!("{}_pkey", short_name(&table.name)));
        if is_key || table.constraints.checks.keys().any(|known| is_named(known)) {
            let message = "ALTER TABLE … DROP of a CHECK, or of the key that a table was \
                           created with, is not supported";
            return Err(unsupported(name.span, message)
                .with_help("create another table and copy the rows")
                .into());
        }
        let message = format!("table '{}' has no constraint '{}'", table.name, name.value);
        if if_exists {
            Ok(message)
        } else {
            Err(SqlError::at(SqlErrorCode::InvalidStatement, name.span, message).into())
        }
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
        };
        let message = format!("an index on '{}', {what}, is not supported", relation.name());
        let help = "only tables without a connector and materialized views have indexes";
        Err(unsupported(name.span, message).with_help(help).into())
    }

    fn drop_index(&mut self, name: &Ident, if_exists: bool) -> Result<String, SqlErrors> {
        let all: Vec<_> = self.own_indexes().collect();
        let (named, short) = self.session.catalog.split(&name.value);
        let schemas =
            if short == name.value { self.search_path().schemas().to_vec() } else { vec![named] };
        let found = schemas.iter().find_map(|schema| {
            let is_there =
                |table: &TableDefinition| table.temporary || self.schema_of(table) == *schema;
            all.iter()
                .find(|(table, index)| index.name.eq_ignore_ascii_case(short) && is_there(table))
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
            let error = SqlError::at(SqlErrorCode::UnknownTable, name.span, message);
            return Err(error.with_suggestion(suggest(&name.value, known)).into());
        };
        let mut indexes = table.attributes.indexes.clone();
        indexes.retain(|index| index != dropped);
        self.replace_indexes(table, &indexes);
        Ok(format!("index {} dropped", name.value))
    }

    fn schema_of<'t>(&self, table: &'t TableDefinition) -> &'t str {
        self.session.catalog.split(&table.name).0
    }

    /// Returns the indexes that the script can change, temporary ones first.
    fn own_indexes(&self) -> impl Iterator<Item = (Arc<TableDefinition>, Index)> {
        indexes_of(&self.session.temporary).chain(indexes_of(&self.session.catalog))
    }

    fn replace_indexes(&mut self, table: &TableDefinition, indexes: &[Index]) {
        let (mut table, session) = (table.clone(), &mut self.session);
        table.attributes.indexes = indexes.to_vec();
        let layer = if table.temporary { &mut session.temporary } else { &mut session.catalog };
        layer.put_relation(Relation::Table(Arc::new(table)));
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
