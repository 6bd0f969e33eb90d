//! Keeps DDL in the dialect `postgres` from dropping or skipping an object because of a name in another
//! letter case. Other statements still accept such a name if it is the only match, and a view keeps that match.

use rainstorm_catalog::{Namespace, is_public};
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::parse::names::{Place, each_name};
use rainstorm_parser::syntax::{
    CatalogCommand, Drop, ObjectCommand, ObjectKind, PipelineCommand, SourceCommand, Statement,
    TableCommand, TableName, ViewCommand,
};
use sqlparser::ast::Ident;

use super::ScriptPlanner;
use crate::define::spell_out_similar;

/// The object that a statement drops.
struct Removed<'a> {
    kind: &'static str,
    namespace: Namespace,
    name: &'a Ident,
    if_exists: bool,
}

impl<'a> Removed<'a> {
    fn by(statement: &'a Statement) -> Option<Self> {
        let relation = |kind, name| Self::named(kind, Namespace::Relation, name);
        match statement {
            Statement::Drop(drop) => Some(Self::of_drop(drop)),
            Statement::Table(command) => match &**command {
                TableCommand::Purge { drop, .. } => Some(Self::of_drop(drop)),
                TableCommand::Object(command)
                    if let ObjectCommand::Drop { kind, object, .. } = &**command =>
                {
                    Some(relation(kind, object))
                }
                _ => None,
            },
            Statement::Materialized(command) => match &**command {
                ViewCommand::DropWithDependents(drop) => Some(Self::of_drop(drop)),
                ViewCommand::Drop { view, .. } => Some(relation("materialized view", view)),
                ViewCommand::Pipeline(command) => match &**command {
                    PipelineCommand::DropSink(sink) => Some(relation("sink", sink)),
                    PipelineCommand::Source(source, SourceCommand::Drop(_)) => {
                        Some(Self::named("source", Namespace::Schema, source))
                    }
                    _ => None,
                },
                _ => None,
            },
            Statement::Catalog(command) => match &**command {
                CatalogCommand::DropSchema { name, if_exists, .. } => Some(Self {
                    kind: "schema",
                    namespace: Namespace::Schema,
                    name,
                    if_exists: *if_exists,
                }),
                _ => None,
            },
            _ => None,
        }
    }

    fn named(kind: &'static str, namespace: Namespace, name: &'a TableName) -> Self {
        Self { kind, namespace, name: &name.name, if_exists: name.if_exists }
    }

    fn of_drop(drop: &'a Drop) -> Self {
        let (kind, namespace) = match drop.kind {
            ObjectKind::Table => ("table", Namespace::Relation),
            ObjectKind::View => ("view", Namespace::Relation),
            ObjectKind::Function => ("function", Namespace::Function),
        };
        Self { kind, namespace, name: &drop.name, if_exists: drop.if_exists }
    }
}

/// Returns the schema or source that a statement creates unless it exists.
fn created_if_missing(statement: &Statement) -> Option<&Ident> {
    match statement {
        Statement::Catalog(command) => match &**command {
            CatalogCommand::CreateSchema { name, if_not_exists: true, .. } => Some(name),
            _ => None,
        },
        Statement::Materialized(command) if let ViewCommand::Pipeline(command) = &**command => {
            match &**command {
                PipelineCommand::Source(
                    source,
                    SourceCommand::Create { if_not_exists: true, .. },
                ) => Some(&source.name),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Returns the error for a new object that cannot exist beside `known`.
pub(super) fn differs_only_in_case(name: &Ident, known: &str) -> SqlError {
    let message =
        format!("'{}' differs only in letter case from the existing '{known}'", name.value);
    SqlError::at(SqlErrorCode::Exists, name.span, message).with_help("choose another name")
}

impl ScriptPlanner<'_> {
    /// Keeps the relations that a statement creates from taking the place of those in another case.
    pub(super) fn prepare_new_names(&mut self, statement: &Statement) -> Result<(), SqlErrors> {
        let mut names = Vec::new();
        each_name(&mut statement.clone(), &mut |name, place| {
            names.extend((place == Place::New { is_temporary: false }).then(|| name.value.clone()));
        });
        names.iter().try_for_each(|name| spell_out_similar(&mut self.session, name))
    }

    /// Treats the object of a statement as missing if only its name in another case exists. Returns
    /// whether that has finished the statement.
    pub(super) fn skips_other_case(&mut self, statement: &Statement) -> Result<bool, SqlErrors> {
        if !self.session.settings.is_postgres() {
            return Ok(false);
        }
        if let Some(name) = created_if_missing(statement)
            && let Some(known) = self.in_other_case(Namespace::Schema, &name.value)
        {
            return Err(differs_only_in_case(name, known).into());
        }
        let Some(Removed { kind, namespace, name, if_exists }) = Removed::by(statement) else {
            return Ok(false);
        };
        let Some(known) = self.in_other_case(namespace, &name.value) else { return Ok(false) };
        if if_exists {
            self.push(Step::Done { message: format!("{kind} {} does not exist", name.value) });
            return Ok(true);
        }
        let code = match namespace {
            Namespace::Function => SqlErrorCode::UnknownFunction,
            Namespace::Schema => SqlErrorCode::UnknownSchema,
            _ => SqlErrorCode::UnknownTable,
        };
        let error = SqlError::at(code, name.span, format!("there is no {kind} '{}'", name.value));
        Err(error.with_help(format!("did you mean '{known}'? Quote it to keep its case")).into())
    }

    /// Returns the name of the object that a name would find although its case differs.
    fn in_other_case(&self, namespace: Namespace, name: &str) -> Option<&str> {
        if namespace == Namespace::Schema && is_public(name) {
            return None;
        }
        let layers = [&self.session.temporary, &self.session.catalog];
        let found = layers.map(|layer| layer.declared(namespace, name));
        found.into_iter().flatten().next().filter(|_| !found.contains(&Some(name)))
    }
}
