//! Compares indexes. If a declared table is new, changes or loses an index, all its indexes follow at once.

use std::collections::BTreeSet;

use rainstorm_catalog::{Catalog, Namespace};
use rainstorm_parser::syntax::{IndexCommand, Statement, ViewCommand};
use sqlparser::ast::Ident;

use super::comparison::Comparison;
use super::{Action, Change, Step};
use crate::declaration::Declaration;
use crate::object::{Kind, Object, index_named};
use crate::problem::Result;

impl Comparison<'_> {
    /// Lists the project's indexes that go or change and have not been dropped, each with the name of its relation.
    fn obsolete_indexes(&self) -> Vec<(Object, String)> {
        let indexes = self.owners.own.iter().chain(&self.plan.objects);
        let indexes: BTreeSet<_> = indexes.filter(|object| object.kind == Kind::Index).collect();
        let obsolete = |object: &Object| {
            let (table, _) = index_named(&self.actual, &object.name)?;
            let declaration = self.project.declaration(object);
            declaration
                .is_none_or(|declaration| is_outdated(declaration, &self.actual))
                .then(|| (object.clone(), table.name.clone()))
        };
        indexes.into_iter().filter_map(obsolete).collect()
    }

    /// Drops the obsolete indexes of views and mirrored tables, whose new versions may not fit them.
    pub(super) fn drop_indexes_of_derived(&mut self) -> Result<()> {
        for (index, relation) in self.obsolete_indexes() {
            let table = self.actual.exact_table(&relation);
            if table.is_some_and(|it| it.is_materialized_view() || it.generation().is_some()) {
                self.run_before(&index, self.drop_statement(&index))?;
            }
        }
        Ok(())
    }

    /// Drops the obsolete indexes of a table, as steps of that table.
    pub(super) fn drop_indexes_of(&mut self, table: &Object) -> Result<()> {
        for (index, _) in self.obsolete_indexes().iter().filter(|(_, own)| *own == table.name) {
            self.run_before(table, self.drop_statement(index))?;
        }
        Ok(())
    }

    /// Creates the missing indexes of a table, as steps of that table.
    pub(super) fn create_indexes_of(&mut self, table: &Object) -> Result<()> {
        for index in self.project.of_kind(Kind::Index) {
            if relation_of(index, &self.actual) == Some(&table.name)
                && !index.object.is_in(&self.actual)
            {
                self.run_before(table, index.place.sql())?;
            }
        }
        Ok(())
    }

    /// Creates and replaces the remaining indexes after the switch, and then drops the obsolete ones.
    pub(super) fn compare_indexes(&mut self) -> Result<()> {
        for declaration in self.project.of_kind(Kind::Index) {
            let Declaration { object, place, .. } = declaration;
            if is_outdated(declaration, &self.actual) {
                let statements = [self.drop_statement(object), place.sql()];
                statements.iter().try_for_each(|sql| self.assume(object, sql))?;
                let sql = place.transaction(&statements)?;
                self.plan.after.push(Step { object: object.clone(), sql });
            } else if !object.is_in(&self.actual) {
                self.run_after(object, place.sql())?;
            }
            let change = if !object.is_in(self.initial) {
                Change::new(Action::Created)
            } else if is_outdated(declaration, self.initial)
                || self.plan.after.last().is_some_and(|step| step.object == *object)
            {
                let reasons = vec!["its definition changes".to_owned()];
                Change { reasons, ..Change::new(Action::Rebuilt) }
            } else {
                Change::default()
            };
            self.plan.changes.insert(object.clone(), change);
        }
        for (index, _) in self.obsolete_indexes() {
            self.run_after(&index, self.drop_statement(&index))?;
        }
        Ok(())
    }
}

fn command_of(declaration: &Declaration) -> Option<&IndexCommand> {
    let Statement::Materialized(command) = &declaration.statement else { return None };
    let ViewCommand::Index(command) = &**command else { return None };
    Some(command)
}

/// Returns the exact name of the relation that a declared index is on.
fn relation_of<'a>(declaration: &Declaration, catalog: &'a Catalog) -> Option<&'a str> {
    let IndexCommand::Create { relation, .. } = command_of(declaration)? else { return None };
    catalog.declared(Namespace::Relation, &relation.value)
}

/// Returns whether a declared index exists with another definition.
fn is_outdated(declaration: &Declaration, catalog: &Catalog) -> bool {
    let Some(IndexCommand::Create { index, .. }) = command_of(declaration) else { return false };
    let Some((table, present)) = index_named(catalog, &declaration.object.name) else {
        return false;
    };
    let are_same = |declared: &[Ident], stored: &[String]| {
        declared.len() == stored.len()
            && declared.iter().zip(stored).all(|(one, other)| one.value.eq_ignore_ascii_case(other))
    };
    relation_of(declaration, catalog) != Some(&table.name)
        || index.unique != present.unique
        || !are_same(&index.columns, &present.columns)
        || !are_same(&index.included, &present.included)
}
