//! Names, reads and protects the sequences of identity columns, which are not objects of the catalog.

use std::sync::Arc;

use rainstorm_binder::resolve::sequence_name;
use rainstorm_catalog::{
    Catalog, Change, Namespace, Relation, Sequence, TableDefinition, TableKind, full_name,
    short_name,
};
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::snippet;
use rainstorm_parser::syntax::{ParsedStatement, Statement};
use rainstorm_parser::types::text_sql;
use sqlparser::ast::{Ident, ObjectNamePart, SetExpr, TableAlias, TableFactor};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;

impl ScriptPlanner<'_> {
    /// Refuses a statement that has dropped or renamed a sequence together with its table, while a view names it.
    pub(super) fn check_sequences_kept(
        &self,
        before: &Catalog,
        span: Span,
    ) -> Result<(), SqlError> {
        let catalog = &self.session.catalog;
        let changes = catalog.changes_since(before).into_iter();
        let changed = changes.filter_map(|(_, name, _)| before.exact_relation(&name));
        for name in changed.flat_map(|relation| sequence_names(before, relation)) {
            let is_user = |user: &&str| matches!(catalog.exact_relation(user), Some(Relation::View(view)) if view.is_postgres() && view.objects().contains(&name));
            let users = catalog.mentioning(Namespace::Relation, &name);
            if let Some(view) = users.into_iter().find(is_user)
                && catalog.exact_relation(&name).is_none()
                && self.session.identity_with_sequence(&name).is_none()
            {
                let message =
                    format!("cannot drop or rename sequence '{name}': view '{view}' depends on it");
                let error = SqlError::at(SqlErrorCode::HasDependents, span, message);
                return Err(error.with_help("drop that view first"));
            }
        }
        Ok(())
    }

    /// Numbers the names of the key and of the sequences of each new or moved table, if others have them.
    pub(super) fn name_parts_apart(&mut self, before: &Catalog) {
        for (namespace, name, change) in self.session.catalog.changes_since(before) {
            let catalog = &self.session.catalog;
            let is_table = |table: &&Arc<TableDefinition>| {
                namespace == Namespace::Relation
                    && change != Change::Dropped
                    && table.kind == TableKind::Plain
            };
            let Some(old) = catalog.exact_table(&name).filter(is_table) else { continue };
            let known = before.exact_table(&name).map_or_default(|earlier| part_names(earlier));
            let other_name = |wanted: String| {
                (!known.contains(&wanted) && is_taken(catalog, old, &wanted)).then_some(())?;
                (1..=u32::MAX)
                    .map(|number| format!("{wanted}{number}"))
                    .find(|name| !is_taken(catalog, old, name))
            };
            let mut table = TableDefinition::clone(old);
            if !old.primary_key.is_empty()
                && let Some(name) = other_name(old.key_name())
            {
                table.attributes.declarations.key_name = Some(name);
            }
            for column in old.constraints.identities.keys() {
                if let Some(own) = old.sequence_of(column)
                    && let Some(name) = other_name(own.name.clone())
                {
                    table.declare(column, |declared| {
                        declared.sequence = Some(Sequence { name, ..own });
                    });
                }
            }
            if table != **old {
                self.session.catalog.put_table(table);
            }
        }
    }

    /// Returns what a query means whose first table is such a sequence.
    pub(super) fn reading_identity(&self, parsed: &ParsedStatement) -> Option<ParsedStatement> {
        let Statement::Query(query) = &parsed.statement else { return None };
        let TableFactor::Table { name, alias, args: None, .. } =
            &query.body.as_select()?.from.first()?.relation
        else {
            return None;
        };
        let [ObjectNamePart::Identifier(name)] = &name.0[..] else { return None };
        let found = Ident::new(self.search_path().find(&name.value));
        (query.with.is_none() && self.session.relation(&found.value).is_none()).then_some(())?;
        self.session.identity_with_sequence(&found.value)?;
        let sequence = text_sql(&sequence_name(&self.session.catalog, &found.value));
        let state = format!(
            "SELECT pg_sequence_position({sequence}) AS last_value, CAST(0 AS BIGINT) AS log_cnt, \
     pg_sequence_last_value({sequence}) IS NOT NULL AS is_called"
        );
        let name = Ident::with_quote('`', self.session.catalog.split(&found.value).1);
        let alias = alias.clone().or(Some(TableAlias {
            explicit: true,
            name,
            columns: Vec::new(),
            at: None,
        }));
        let mut query = query.clone();
        if let SetExpr::Select(select) = &mut *query.body {
            select.from[0].relation = TableFactor::Derived {
                lateral: false,
                subquery: snippet::query(&state),
                alias,
                sample: None,
            };
        }
        Some(ParsedStatement { statement: Statement::Query(query), ..parsed.clone() })
    }
}

/// Returns the full name of a sequence, or those of the sequences of a table's identities.
fn sequence_names(catalog: &Catalog, relation: &Relation) -> Vec<String> {
    let Some(table) = relation.table() else {
        return Vec::from_iter(relation.as_sequence().map(|own| own.name.clone()));
    };
    let schema = catalog.split(&table.name).0;
    let sequences =
        table.constraints.identities.keys().filter_map(|column| table.sequence_of(column));
    sequences.map(|own| full_name(schema, &own.name)).collect()
}

/// Returns the names of a table's key and of the sequences of its identities.
fn part_names(table: &TableDefinition) -> Vec<String> {
    let sequences =
        table.constraints.identities.keys().filter_map(|column| table.sequence_of(column));
    sequences
        .map(|own| own.name)
        .chain((!table.primary_key.is_empty()).then(|| table.key_name()))
        .collect()
}

/// Returns whether a relation in the schema of a table has a name, or a part of another table there.
fn is_taken(catalog: &Catalog, table: &TableDefinition, name: &str) -> bool {
    let schema = catalog.split(&table.name).0;
    let has_it = |other: &Arc<TableDefinition>| {
        let declarations = &other.attributes.declarations;
        let may_have_it = name.starts_with(short_name(&other.name))
            || declarations.key_name.is_some()
            || declarations
                .columns
                .values()
                .any(|column| column.sequence.as_ref().is_some_and(|own| own.name == name));
        may_have_it
            && other.name != table.name
            && catalog.split(&other.name).0 == schema
            && part_names(other).iter().any(|own| own == name)
    };
    catalog.exact_relation(&full_name(schema, name)).is_some() || catalog.tables().any(has_it)
}
