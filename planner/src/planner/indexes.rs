//! Plans CREATE INDEX, DROP INDEX and SHOW INDEXES.
//!
//! An index is an attribute of its table or view, so it follows that through ALTER and DROP.

use std::sync::Arc;

use rainstorm_catalog::{Catalog, Index, Namespace, Relation, TableDefinition};
use rainstorm_functions::holds_floats;
use sqlparser::ast::Ident;

use super::ScriptPlanner;
use crate::error::{SqlError, SqlErrorCode, SqlErrors, suggest, unsupported};
use crate::parse::INTERVAL;
use crate::privileges::is_visible;
use crate::steps::Step;
use crate::syntax::IndexCommand;
use crate::{define, show};

impl ScriptPlanner<'_> {
    pub(super) fn index_command(&mut self, command: &IndexCommand) -> Result<(), SqlErrors> {
        let message = match command {
            IndexCommand::Create { name, if_not_exists, relation, columns } => {
                self.create_index(name.as_ref(), *if_not_exists, relation, columns)?
            }
            IndexCommand::Drop { name, if_exists } => self.drop_index(name, *if_exists)?,
            IndexCommand::Show(relation) => return self.show_indexes(relation.as_ref()),
        };
        self.push(Step::Done { message });
        Ok(())
    }

    fn create_index(
        &mut self,
        name: Option<&Ident>,
        if_not_exists: bool,
        relation: &Ident,
        columns: &[Ident],
    ) -> Result<String, SqlErrors> {
        let table = self.indexable(relation)?;
        let columns = indexed_columns(&table, columns)?;
        let mut indexes = table.attributes.indexes.clone();
        let schema = self.schema_of(&table);
        let beside = self.own_indexes().filter(|(other, _)| self.schema_of(other) == schema);
        let taken: Vec<_> = beside.map(|(_, index)| index.name).collect();
        let name =
            name.map(|name| Ident::with_span(name.span, self.session.catalog.split(&name.value).1));
        let is_taken = |name: &str| taken.iter().any(|it| it.eq_ignore_ascii_case(name));
        let name = match name {
            Some(name) if is_taken(&name.value) => {
                let message = format!("index '{}' already exists", name.value);
                if if_not_exists {
                    return Ok(message);
                }
                return Err(SqlError::at(SqlErrorCode::Exists, name.span, message).into());
            }
            Some(name) => name.value.clone(),
            None => {
                let same = indexes.iter().find(|index| if_not_exists && index.columns == columns);
                if let Some(index) = same {
                    return Ok(format!("index '{}' already exists", index.name));
                }
                default_name(self.session.catalog.split(&table.name).1, &columns, is_taken)
            }
        };
        let message = format!("index {name} created");
        indexes.push(Index { name, columns });
        self.replace_indexes(&table, &indexes);
        Ok(message)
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
            .map(|(table, index)| [index.name, table.name.clone(), index.columns.join(", ")]);
        let mut rows: Vec<_> = rows.collect();
        rows.sort();
        self.push(Step::Rows(show::text_rows(["name", "relation", "columns"], rows)));
        Ok(())
    }
}

fn indexes_of(catalog: &Catalog) -> impl Iterator<Item = (Arc<TableDefinition>, Index)> {
    let tables = catalog.relations().filter_map(|relation| match relation {
        Relation::Table(table) => Some(table),
        Relation::View(_) => None,
    });
    tables.flat_map(|table| {
        table.attributes.indexes.clone().into_iter().map(|index| (Arc::clone(table), index))
    })
}

/// Returns the declared names of the columns of a new index.
fn indexed_columns(table: &TableDefinition, names: &[Ident]) -> Result<Vec<String>, SqlError> {
    let mut found = Vec::with_capacity(names.len());
    for Ident { value: name, span, .. } in names {
        let exact = table.columns.iter().find(|column| column.name == *name);
        let folded = || table.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        let Some(column) = exact.or_else(folded) else {
            let message = format!("'{}' has no column '{name}'", table.name);
            let known = table.columns.iter().map(|column| column.name.as_str());
            let error = SqlError::at(SqlErrorCode::UnknownColumn, *span, message);
            return Err(error.with_suggestion(suggest(name, known)));
        };
        let refused = |what: &str| {
            unsupported(*span, format!("an index on column '{name}', {what}, is not supported"))
        };
        if table.physical_columns().all(|stored| stored.name != column.name) {
            return Err(refused("which is not stored"));
        }
        let data_type = &column.data_type;
        if data_type.is_nested() || holds_floats(data_type) || *data_type == INTERVAL {
            return Err(refused(&format!("which has type {}", column.declared)));
        }
        if found.contains(&column.name) {
            let message = format!("the index names column '{name}' twice");
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, *span, message));
        }
        found.push(column.name.clone());
    }
    Ok(found)
}

/// Chooses a name as PostgreSQL does: `orders_customer_idx`, with a number if that is taken.
fn default_name(table: &str, columns: &[String], is_taken: impl Fn(&str) -> bool) -> String {
    let plain = format!("{table}_{}_idx", columns.join("_"));
    let (mut name, mut number) = (plain.clone(), 0);
    while is_taken(&name) {
        number += 1;
        name = format!("{plain}{number}");
    }
    name
}
