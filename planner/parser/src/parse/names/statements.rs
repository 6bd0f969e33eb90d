//! Finds the names of tables and views in a statement. The matches have no wildcards, so that a new
//! statement does not compile until it is listed here.

use rainstorm_catalog::syntax::tables::{
    Place, Visit, each_table, each_table_after, each_table_in,
};
use sqlparser::ast::{Ident, With};

use crate::syntax::{
    CatalogCommand, CreateTable, CreateView, Drop, ExternalCommand, Granted, IndexCommand, Insert,
    Object, ObjectKind, PipelineCommand, PipelineName, Replacement, Statement, Subscribe,
    TableCommand, TableName, Verb, ViewCommand, Write, WritingWith,
};
use crate::transaction::TransactionCommand;

/// Visits the names in a statement, as [`each_table`] does in a query.
pub fn each_name(statement: &mut Statement, visit: Visit<'_>) {
    match statement {
        Statement::Query(query) => each_table(&mut **query, visit),
        Statement::CreateTable(create) => of_table(create, visit),
        Statement::CreateView(create) => of_view(create, visit),
        Statement::CreateFunction(create) => each_table(&mut create.body, visit),
        Statement::Drop(drop) => of_drop(drop, visit),
        Statement::Insert(inserts) => inserts.iter_mut().for_each(|it| of_insert(it, visit)),
        Statement::ShowCreate(name) | Statement::Describe(name) => visit(name, Place::Existing),
        Statement::Explain(inner) | Statement::Analyze(inner) | Statement::Filtered(inner, _) => {
            each_name(inner, visit);
        }
        Statement::Table(command) => of_table_command(command, visit),
        Statement::Materialized(command) => of_view_command(command, visit),
        Statement::Catalog(command) => of_catalog_command(command, visit),
        Statement::Transaction(TransactionCommand::Lock(lock)) => {
            lock.tables.iter_mut().for_each(|name| visit(name, Place::Existing));
        }
        Statement::Set { .. }
        | Statement::Reset(_)
        | Statement::Show(_)
        | Statement::AlterJob { .. }
        | Statement::StopJob(_)
        | Statement::DropJob { .. }
        | Statement::AnalyzeJob(_)
        | Statement::Use
        | Statement::Secret(_)
        | Statement::User(_)
        | Statement::Transaction(_) => {}
    }
}

fn of_table(create: &mut CreateTable, visit: Visit<'_>) {
    visit(&mut create.name, Place::New { is_temporary: create.mode.temporary });
    create.like.iter_mut().for_each(|like| visit(like, Place::Existing));
}

fn of_view(create: &mut CreateView, visit: Visit<'_>) {
    visit(&mut create.name, Place::New { is_temporary: create.mode.temporary });
    each_table(&mut *create.query, visit);
}

fn of_drop(drop: &mut Drop, visit: Visit<'_>) {
    if drop.kind != ObjectKind::Function {
        visit(&mut drop.name, Place::Existing);
    }
}

fn of_insert(insert: &mut Insert, visit: Visit<'_>) {
    visit(&mut insert.table, Place::Existing);
    each_table(&mut *insert.source, visit);
}

fn of_write(write: &mut Write, visit: Visit<'_>) {
    let Write {
        verb,
        with,
        table,
        alias,
        assignments,
        from,
        filter,
        returning,
        locked,
        overrides_identity: _,
    } = write;
    let written: Ident = table.clone();
    visit(table, Place::Existing);
    if table.value != written.value {
        alias.get_or_insert(written);
    }
    if let Some(with) = with {
        each_table_in(with, visit);
    }
    if let Verb::Insert(insert, _) = verb {
        insert.table.clone_from(table);
        each_table_after(with.as_ref(), &mut *insert.source, visit);
    }
    each_table_after(with.as_ref(), assignments, visit);
    each_table_after(with.as_ref(), from, visit);
    each_table_after(with.as_ref(), filter, visit);
    each_table_after(with.as_ref(), returning, visit);
    each_table(locked, visit);
}

fn of_writing_with(statement: &mut WritingWith, visit: Visit<'_>) {
    for (position, write) in std::mem::take(&mut statement.writes) {
        // The copies of the earlier queries only tell which names are not those of tables.
        let mut scoped = statement.write_after(&statement.with.cte_tables[..position], &write);
        of_write(&mut scoped, visit);
        let own = scoped.with.as_mut().map(|with| with.cte_tables.split_off(position));
        scoped.with = write.with.zip(own).map(|(with, cte_tables)| With { cte_tables, ..with });
        statement.writes.insert(position, scoped);
    }
    each_table_in(&mut statement.with, visit);
    each_table_after(Some(&statement.with), &mut statement.query, visit);
}

fn of_table_command(command: &mut TableCommand, visit: Visit<'_>) {
    match command {
        TableCommand::CreateAs { table, query, order: _ } => {
            of_table(table, visit);
            each_table(&mut **query, visit);
        }
        TableCommand::Alter(table, _) | TableCommand::Maintain(table, _) => {
            visit(&mut table.name, Place::Existing);
        }
        TableCommand::Purge { drop, cascades: _ } => of_drop(drop, visit),
        TableCommand::Write(write) => of_write(write, visit),
        TableCommand::With(statement) => of_writing_with(statement, visit),
        TableCommand::Comment { relation, .. } => visit(relation, Place::Existing),
        TableCommand::Object(command) => match command.name_mut() {
            Some((name, Some(mode))) => visit(name, Place::New { is_temporary: mode.temporary }),
            Some((name, None)) => visit(name, Place::Existing),
            None => {}
        },
        TableCommand::Copy { query, .. } => each_table(&mut **query, visit),
    }
}

fn of_view_command(command: &mut ViewCommand, visit: Visit<'_>) {
    match command {
        ViewCommand::Create(create, _) | ViewCommand::CreateOnError(create, ..) => {
            of_view(create, visit);
        }
        ViewCommand::Drop { view, .. } | ViewCommand::Alter(view, _) => {
            visit(&mut view.name, Place::Existing);
        }
        ViewCommand::DropWithDependents(drop) => of_drop(drop, visit),
        ViewCommand::Pipeline(command) => of_pipeline_command(command, visit),
        ViewCommand::Subscribe(name)
        | ViewCommand::Index(
            IndexCommand::Create { relation: name, .. } | IndexCommand::Show(Some(name)),
        ) => visit(name, Place::Existing),
        ViewCommand::Index(IndexCommand::Drop { .. } | IndexCommand::Show(None))
        | ViewCommand::Show
        | ViewCommand::Flush => {}
    }
}

fn of_pipeline_command(command: &mut PipelineCommand, visit: Visit<'_>) {
    match command {
        PipelineCommand::Replace(Replacement { create, original: None, .. })
            if !create.mode.or_replace =>
        {
            visit(&mut create.name, Place::Existing);
            each_table(&mut *create.query, visit);
        }
        PipelineCommand::Replace(Replacement { create, original, .. }) => {
            of_view(create, visit);
            if let Some(name) = original {
                visit(name, Place::Existing);
            }
        }
        PipelineCommand::CreateSink(create) => {
            visit(&mut create.name, Place::New { is_temporary: false });
            visit(&mut create.from, Place::Existing);
        }
        PipelineCommand::Apply(TableName { name, .. })
        | PipelineCommand::Configure(TableName { name, .. }, _)
        | PipelineCommand::SuspendSink(TableName { name, .. }, _)
        | PipelineCommand::DropSink(TableName { name, .. })
        | PipelineCommand::SetHistory(TableName { name, .. }, _)
        | PipelineCommand::Subscribe(Subscribe { relation: name, .. })
        | PipelineCommand::ShowHistory(name)
        | PipelineCommand::Status(PipelineName::Any(name))
        | PipelineCommand::ResetWatermark(PipelineName::Any(name))
        | PipelineCommand::Verify { name, .. }
        | PipelineCommand::Diff(name) => visit(name, Place::Existing),
        // The tables of a source are named within it.
        PipelineCommand::Source(..)
        | PipelineCommand::ShowSinks
        | PipelineCommand::Status(_)
        | PipelineCommand::ResetWatermark(_)
        | PipelineCommand::ShowSources
        | PipelineCommand::TerminateSession(_) => {}
    }
}

fn of_catalog_command(command: &mut CatalogCommand, visit: Visit<'_>) {
    match command {
        CatalogCommand::Move { relation, .. }
        | CatalogCommand::SetOwner { object: Object::Relation(relation), .. } => {
            visit(&mut relation.name, Place::Existing);
        }
        CatalogCommand::Grant(grant) => {
            if let Granted::Relations(names) = &mut grant.on {
                for name in names {
                    visit(name, Place::Existing);
                }
            }
        }
        CatalogCommand::External(_, ExternalCommand::CreateTable { query, .. }) => {
            each_table(query, visit);
        }
        CatalogCommand::SetOwner { object: Object::Schema(_), .. }
        | CatalogCommand::External(..)
        | CatalogCommand::CreateSchema { .. }
        | CatalogCommand::DropSchema { .. }
        | CatalogCommand::RenameSchema { .. }
        | CatalogCommand::Named(_)
        | CatalogCommand::Use(_)
        | CatalogCommand::ShowIn(..)
        | CatalogCommand::CreateRole { .. }
        | CatalogCommand::DropRole { .. }
        | CatalogCommand::Show(_) => {}
    }
}
