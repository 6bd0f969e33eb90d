//! Compares indexes. An ordinary table keeps its old ones until the new ones exist, so that a failure never leaves
//! it open to duplicates.

use rainstorm_catalog::{Index, Namespace, TableDefinition};
use rainstorm_core::wording::identifier_sql;
use rainstorm_parser::syntax::{IndexCommand, Statement, ViewCommand};
use rainstorm_sql_service::dialects::DIALECT;
use sqlparser::ast::Ident;

use super::comparison::Comparison;
use super::{Action, Change, Step};
use crate::declaration::Declaration;
use crate::object::{Kind, Object, index_named};
use crate::problem::Result;

impl Comparison<'_> {
    /// Drops the changed and `removed` indexes of views and mirrored tables, whose new versions may not fit them.
    pub(super) fn drop_early_indexes(&mut self, removed: &[&Object]) -> Result<()> {
        let outdated =
            self.project.of_kind(Kind::Index).filter(|index| self.is_outdated_index(index));
        let outdated: Vec<_> = outdated.map(|index| &index.object).collect();
        for index in removed.iter().chain(&outdated).filter(|object| object.kind == Kind::Index) {
            let table = index_named(self.initial, &index.name).map(|(table, _)| table);
            if table.is_some_and(|it| it.is_materialized_view() || it.generation().is_some()) {
                self.run_before(index, self.drop_statement(index))?;
            }
        }
        Ok(())
    }

    /// Creates and replaces indexes after the switch, and then drops the rest of the `removed` ones.
    pub(super) fn compare_indexes(&mut self, removed: &[&Object]) -> Result<()> {
        self.project.of_kind(Kind::Index).try_for_each(|index| self.compare_index(index))?;
        for index in removed {
            if index.kind == Kind::Index && index.is_in(&self.actual) {
                self.run_after(index, self.drop_statement(index))?;
            }
        }
        Ok(())
    }

    /// Fails if the steps so far have dropped the relation of a declared index.
    pub(super) fn check_indexes(&self) -> Result<()> {
        let indexes = self.project.of_kind(Kind::Index);
        indexes.filter(|index| !index.object.is_in(&self.actual)).try_for_each(|index| {
            index.place.sql().planned_on(&self.actual, self.planner).map(drop)
        })
    }

    fn compare_index(&mut self, declaration: &Declaration) -> Result<()> {
        let Declaration { object, place, .. } = declaration;
        if !object.is_in(&self.actual) {
            self.run_after(object, place.sql())?;
        } else if self.is_outdated_index(declaration) {
            self.replace_index(declaration)?;
        } else {
            self.plan.changes.insert(object.clone(), Change::default());
            return Ok(());
        }
        let mut change = Change::new(Action::Created);
        if object.is_in(self.initial) {
            change.action = Action::Rebuilt;
            change.reasons.push("its definition changes".to_owned());
        }
        self.plan.changes.insert(object.clone(), change);
        Ok(())
    }

    /// Drops and creates an index in one transaction.
    fn replace_index(&mut self, Declaration { object, place, .. }: &Declaration) -> Result<()> {
        self.assume(object, &self.drop_statement(object))?;
        self.assume(object, &place.sql())?;
        let (table, index) = index_named(&self.actual, &object.name)
            .ok_or_else(|| place.problem(format!("this statement does not create {object}")))?;
        // Only this dialect has transactions. It would read the declaration's names in lower case.
        let name = identifier_sql(&object.name);
        let text = format!("BEGIN; DROP INDEX {name}; {}; COMMIT", index_sql(table, index));
        let sql = place.derived(text).with_setting(DIALECT, "postgres")?;
        self.plan.after.push(Step { object: object.clone(), sql });
        Ok(())
    }

    /// Returns whether a declared index exists with another definition.
    fn is_outdated_index(&self, declaration: &Declaration) -> bool {
        let Statement::Materialized(command) = &declaration.statement else { return false };
        let ViewCommand::Index(IndexCommand::Create { relation, index }) = &**command else {
            return false;
        };
        let Some((table, present)) = index_named(self.initial, &declaration.object.name) else {
            return false;
        };
        let are_same = |declared: &[Ident], stored: &[String]| {
            declared.len() == stored.len()
                && declared
                    .iter()
                    .zip(stored)
                    .all(|(one, other)| one.value.eq_ignore_ascii_case(other))
        };
        self.initial.declared(Namespace::Relation, &relation.value) != Some(&table.name)
            || index.unique != present.unique
            || !are_same(&index.columns, &present.columns)
            || !are_same(&index.included, &present.included)
    }
}

fn index_sql(table: &TableDefinition, index: &Index) -> String {
    let list = |columns: &[String]| {
        columns.iter().map(|column| identifier_sql(column)).collect::<Vec<_>>().join(", ")
    };
    let unique = if index.unique.is_some() { "UNIQUE " } else { "" };
    let included = match index.included.as_slice() {
        [] => String::new(),
        columns => format!(" INCLUDE ({})", list(columns)),
    };
    let (name, table) = (identifier_sql(&index.name), identifier_sql(&table.name));
    format!("CREATE {unique}INDEX {name} ON {table} ({}){included}", list(&index.columns))
}
