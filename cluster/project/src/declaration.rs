//! Reads the files of a project as declarations of objects.

use std::collections::BTreeMap;

use rainstorm_catalog::{PUBLIC, full_name};
use rainstorm_parser::settings::Settings;
use rainstorm_parser::syntax::{
    CatalogCommand, CreateMode, Grant, Granted, IndexCommand, ObjectCommand, PipelineCommand,
    Replacement, SourceCommand, Statement, TableCommand, ViewCommand,
};
use rainstorm_proto::current::projects::{ProjectFile, ProjectRequest};

use crate::object::{Kind, Object};
use crate::problem::{Problems, Result};
use crate::statement::{Located, settings_of, statements_of};

const JOB_NAME: &str = "pipeline.name";

/// A statement that says how an object should be.
pub(crate) struct Declaration {
    /// A GRANT may stand for several objects, and has no name here.
    pub(crate) object: Object,
    pub(crate) place: Located,
    pub(crate) statement: Statement,
}

/// The declarations of a project, sorted by kind, and otherwise in the order of the files.
pub(crate) struct Project {
    pub(crate) request: ProjectRequest,
    pub(crate) settings: Settings,
    pub(crate) declarations: Vec<Declaration>,
}

impl Project {
    /// Reads those files of a request that are wanted.
    pub(crate) fn read(
        request: ProjectRequest,
        is_wanted: fn(&ProjectFile) -> bool,
    ) -> Result<Self> {
        let mut declarations = Vec::new();
        let mut problems = Vec::new();
        for file in request.files.iter().filter(|file| is_wanted(file)) {
            let statements = statements_of(&request, file).map_err(|found| problems.push(found));
            for place in statements.unwrap_or_default() {
                match Declaration::of(place) {
                    Ok(declaration) => declarations.push(declaration),
                    Err(found) => problems.push(found),
                }
            }
        }
        let mut first = BTreeMap::new();
        for Declaration { object, place, .. } in &declarations {
            let kind = object.kind.namespace().ok_or(object.kind);
            let earlier =
                first.insert((kind, &object.name), place).filter(|_| object.kind != Kind::Grant);
            problems.extend(earlier.map(|earlier| {
                let other = format!("{}:{}", earlier.file(), earlier.line());
                place.problem(format!("'{}' is also declared at {other}", object.name))
            }));
        }
        Problems::check(problems)?;
        declarations.sort_by_key(|declaration| declaration.object.kind);
        Ok(Self { settings: settings_of(&request)?, request, declarations })
    }

    pub(crate) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Declaration> {
        self.declarations.iter().filter(move |declaration| declaration.object.kind == kind)
    }

    pub(crate) fn declaration(&self, object: &Object) -> Option<&Declaration> {
        self.declarations.iter().find(|declaration| declaration.object == *object)
    }
}

impl Declaration {
    fn of(mut place: Located) -> Result<Self> {
        let statement = place.parse()?;
        let job = place.settings.job_name().map(str::to_owned);
        let object = match (&statement, job) {
            (Statement::Insert(_), Some(name)) => Object { kind: Kind::Job, name },
            (Statement::Insert(_), None) => {
                let problem = place.problem("the job of a project needs a name");
                return Err(problem.with_help("put SET 'pipeline.name' = '…'; before the INSERT"));
            }
            (other, _) => declared_by(other).map_err(|problems| place.place(problems, false))?,
        };
        // The name would make each statement a script that can be restored.
        let _ = place.settings.reset(JOB_NAME);
        Ok(Self { object, place, statement })
    }
}

fn declared_by(statement: &Statement) -> Result<Object> {
    let stored = |kind, name: &str, mode: CreateMode| {
        if mode.temporary {
            return Err(Problems::new("a project cannot declare a temporary object"));
        }
        Ok(Object::new(kind, name))
    };
    match statement {
        Statement::CreateTable(create) => stored(Kind::Table, &create.name.value, create.mode),
        Statement::CreateView(create) => stored(Kind::View, &create.name.value, create.mode),
        Statement::CreateFunction(create) => {
            stored(Kind::Function, &create.name.value, create.mode)
        }
        Statement::Table(command) if let TableCommand::Object(command) = &**command => {
            match &**command {
                ObjectCommand::CreateSequence { name, mode, .. } => {
                    stored(Kind::Sequence, &name.value, *mode)
                }
                ObjectCommand::CreateEnum { name, .. } => Ok(Object::new(Kind::Type, &name.value)),
                _ => Err(no_declaration()),
            }
        }
        Statement::Catalog(command) => match &**command {
            CatalogCommand::CreateSchema { name, .. } => Ok(Object::new(Kind::Schema, &name.value)),
            CatalogCommand::CreateRole { name, .. } => Ok(Object::new(Kind::Role, &name.value)),
            CatalogCommand::Grant(Grant { is_granted: true, on, .. })
                if !matches!(on, Granted::Future { .. }) =>
            {
                Ok(Object::new(Kind::Grant, ""))
            }
            _ => Err(no_declaration()),
        },
        Statement::Materialized(command) => declared_by_view_command(command),
        _ => Err(no_declaration()),
    }
}

fn declared_by_view_command(command: &ViewCommand) -> Result<Object> {
    match command {
        ViewCommand::Create(create, _) | ViewCommand::CreateOnError(create, ..) => {
            Ok(Object::new(Kind::MaterializedView, &create.name.value))
        }
        ViewCommand::Index(IndexCommand::Create { relation, index }) => {
            let unnamed = || Problems::new("the index of a project needs a name");
            let name = index.name.as_ref().ok_or_else(unnamed)?;
            let schema = relation.value.split_once('.').map_or(PUBLIC, |(schema, _)| schema);
            Ok(Object { kind: Kind::Index, name: full_name(schema, &name.value) })
        }
        ViewCommand::Pipeline(command) => match &**command {
            PipelineCommand::Replace(Replacement { keeps_state: true, .. }) => {
                let problem =
                    Problems::new("KEEP STATE applies to one change, so a file cannot declare it");
                Err(problem.with_help("use --keep-state NAME"))
            }
            PipelineCommand::Replace(Replacement { create, original: None, .. })
                if create.mode.or_replace =>
            {
                Ok(Object::new(Kind::MaterializedView, &create.name.value))
            }
            PipelineCommand::CreateSink(create) => Ok(Object::new(Kind::Sink, &create.name.value)),
            PipelineCommand::Source(source, SourceCommand::Create { .. }) => {
                Ok(Object::new(Kind::Source, &source.name.value))
            }
            _ => Err(no_declaration()),
        },
        _ => Err(no_declaration()),
    }
}

fn no_declaration() -> Problems {
    Problems::new("this statement declares no object of a project").with_help(
        "a project has CREATE of schemas, roles, types, sequences, functions, sources, tables, views, \
         indexes and sinks, GRANT, SET and named INSERTs; run other statements with `rainstorm sql -f`",
    )
}
