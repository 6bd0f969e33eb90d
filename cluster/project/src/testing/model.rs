//! The objects of a project as tests create them.
//!
//! An ordinary table stands in for each external table, and for each view to which a test gives rows. Each INSERT
//! of a job runs as a materialized view, which takes a tick when the test needs one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_catalog::{
    Catalog, ColumnKind, Namespace, Relation, RelationKind, TableDefinition, short_name,
};
use rainstorm_core::wording::identifier_sql;
use rainstorm_parser::syntax::{Insert, Statement};
use rainstorm_planner::Planner;
use sqlparser::tokenizer::Token;

use super::syntax::begins_query;
use crate::declaration::{Declaration, Project};
use crate::define::{Attempt, define_all};
use crate::object::{Kind, Object};
use crate::problem::{Problems, Result};
use crate::statement::{Located, Sql, is_word};

pub(super) struct Model {
    pub(super) project: Project,
    planner: Planner,
    /// The objects that could be defined.
    pub(super) catalog: Catalog,
    /// The same, with the external tables as they are declared.
    declared: Catalog,
    /// The statements of those objects, each after those that it needs.
    pub(super) order: Vec<(Object, Sql)>,
    /// The errors of the others.
    pub(super) failures: BTreeMap<Object, Problems>,
}

/// An INSERT of a job.
pub(super) struct JobInsert<'a> {
    pub(super) place: &'a Located,
    pub(super) insert: &'a Insert,
    pub(super) query: String,
}

/// Returns the statement that creates an ordinary table with the columns, the key and the watermark of a table.
fn stand_in(table: &TableDefinition) -> String {
    let mut table = TableDefinition { partitioned_by: Vec::new(), ..table.clone() };
    for column in
        table.columns.iter_mut().filter(|column| matches!(column.kind, ColumnKind::Metadata(_)))
    {
        column.kind = ColumnKind::Physical;
        column.nullable = true;
    }
    table.sql_without_options()
}

impl Model {
    pub(super) fn new(project: Project, planner: Planner) -> Result<Self> {
        let mut catalog = Catalog::default();
        let mut order = Vec::new();
        let mut external = Vec::new();
        let wanted = project.declarations.iter().filter(|declared| {
            !matches!(
                declared.object.kind,
                Kind::Role | Kind::Source | Kind::Sink | Kind::Grant | Kind::Job
            )
        });
        let failed = define_all(wanted, &mut |declaration| {
            Ok(match define(declaration, &catalog, &planner) {
                Ok((defined, sql, replaced)) => {
                    catalog = defined;
                    external.extend(replaced);
                    order.push((declaration.object.clone(), sql));
                    Attempt::Defined
                }
                Err(problems) => Attempt::Invalid(problems),
            })
        })?;
        let undeclared = project
            .of_kind(Kind::Source)
            .filter(|source| catalog.schema(&source.object.name).is_none());
        let undeclared = undeclared.map(|Declaration { object, place, .. }| {
            let problem = place.problem(format!("tests do not know the tables of {object}"));
            (object.clone(), problem.with_help("`rainstorm test --declare` writes them to a file"))
        });
        let failures = failed
            .into_iter()
            .map(|(declaration, problems)| (declaration.object.clone(), problems));
        let failures = failures.chain(undeclared).collect();
        let mut declared = catalog.clone();
        for table in external {
            declared.put_table(table);
        }
        Ok(Self { project, planner, catalog, declared, order, failures })
    }

    /// Returns whether a job would end after the rows that exist at its start.
    pub(super) fn runs_once(&self, job: &Located) -> bool {
        job.sql().runs_once(&self.declared, &self.planner).unwrap_or(false)
    }

    /// Returns the exact name of a declared table or view.
    pub(super) fn relation_named(&self, name: &str) -> Option<&str> {
        let declared = self.project.declarations.iter().map(|declaration| &declaration.object);
        let relations =
            declared.filter(|object| object.kind.namespace() == Some(Namespace::Relation));
        let matches = relations.filter(|object| object.name.eq_ignore_ascii_case(name));
        matches.max_by_key(|object| object.name == name).map(|object| object.name.as_str())
    }

    /// Returns the objects that some statements may use, directly or not, but not through the views in `stubs`.
    pub(super) fn needed_by(
        &self,
        places: Vec<&Located>,
        stubs: &BTreeSet<&str>,
    ) -> BTreeSet<&Object> {
        let mut needed = BTreeSet::new();
        let words = |place: &Located| -> Vec<String> {
            let words = place.tokens().into_iter().filter_map(|token| match token {
                Token::Word(word) => Some(word.value.to_lowercase()),
                // The name of a sequence is a string.
                Token::SingleQuotedString(text) => Some(short_name(text).to_lowercase()),
                _ => None,
            });
            words.collect()
        };
        let mut pending: Vec<_> = places.into_iter().map(words).collect();
        while let Some(names) = pending.pop() {
            for Declaration { object, place, .. } in &self.project.declarations {
                let is_named =
                    !matches!(object.kind, Kind::Sink | Kind::Grant | Kind::Job | Kind::Role)
                        && names.contains(&short_name(&object.name).to_lowercase());
                let is_stub = stubs.contains(object.name.as_str()) && object.kind != Kind::Table;
                if (is_named || matches!(object.kind, Kind::Schema | Kind::Type))
                    && needed.insert(object)
                    && !is_stub
                {
                    pending.push(words(place));
                }
            }
        }
        needed
    }

    /// Returns the statement of the table that stands in for a view.
    pub(super) fn stub_of(&self, declaration: &Declaration) -> Result<Sql> {
        const ROWS: &str = "rows of a view";
        let Declaration { object, place, .. } = declaration;
        let mut table = self.catalog.exact_table(&object.name).cloned();
        if table.is_none() {
            let sql = format!(
                "CREATE MATERIALIZED VIEW `{ROWS}` AS SELECT * FROM {}",
                identifier_sql(&object.name)
            );
            table = place
                .derived(sql)
                .planned_on(&self.catalog, &self.planner)?
                .exact_table(ROWS)
                .cloned();
        }
        let table = table.map_or_default(Arc::unwrap_or_clone);
        Ok(place.derived(stand_in(&TableDefinition { name: object.name.clone(), ..table })))
    }

    /// Returns the INSERTs of jobs into a table.
    pub(super) fn inserts_into(&self, table: &str) -> Vec<JobInsert<'_>> {
        let mut found = Vec::new();
        for Declaration { place, statement, .. } in self.project.of_kind(Kind::Job) {
            let Statement::Insert(inserts) = statement else { continue };
            let inserts = inserts.iter().zip(queries_of(place));
            let own = inserts
                .filter(|(insert, _)| self.relation_named(&insert.table.value) == Some(table));
            found.extend(own.map(|(insert, query)| JobInsert { place, insert, query }));
        }
        found
    }
}

/// Adds an object to a catalog. Also returns the statement that a test creates it with, and the table that it
/// stands in for.
fn define(
    declaration: &Declaration,
    catalog: &Catalog,
    planner: &Planner,
) -> Result<(Catalog, Sql, Option<Arc<TableDefinition>>)> {
    let Declaration { object, place, statement } = declaration;
    let mut sql = place.sql();
    let mut defined = sql.planned_on(catalog, planner)?;
    let mut replaced = None;
    if let Statement::CreateTable(create) = statement
        && create.options.iter().any(|option| !option.is_constraint())
        && let Some(table) = defined.exact_table(&object.name)
    {
        sql = place.derived(stand_in(table));
        replaced = Some(Arc::clone(table));
        defined = sql.planned_on(catalog, planner)?;
    }
    if let Some(view) =
        defined.exact_relation(&object.name).map(Relation::kind).and_then(RelationKind::maintained)
    {
        defined.put_table(view.serving(1).table);
    }
    Ok((defined, sql, replaced))
}

/// Returns the text of the query of each INSERT in a statement.
fn queries_of(place: &Located) -> Vec<String> {
    let tokens = place.tokens();
    let is_set = !place.is_word(0, "INSERT");
    let end = tokens.len() - usize::from(is_set);
    let query_after = |insert: usize| {
        let end = (insert..end).find(|index| *tokens[*index] == Token::SemiColon).unwrap_or(end);
        let first = (insert..end).find(|index| begins_query(tokens[*index]))?;
        let parentheses =
            tokens[..first].iter().rev().take_while(|token| ***token == Token::LParen).count();
        Some(place.part(first - parentheses..end))
    };
    (0..end).filter(|index| is_word(tokens[*index], "INSERT")).filter_map(query_after).collect()
}
