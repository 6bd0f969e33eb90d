//! Plans the statements about shared sources.

mod table_options;

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::ids::unique_id;
use rainstorm_binder::infer;
use rainstorm_binder::table_options::check_unmasked;
use rainstorm_catalog::{
    GenerationId, Mirror, Relation, SharedSource, SourceDefinition, TableDefinition,
};
use rainstorm_core::connector::upstream::{Listed, RemoteName};
use rainstorm_core::connector::{ConnectorContext, named};
use rainstorm_core::option::OptionSubject;
use rainstorm_optimizer::steps::{PipelineStep, Step};
use rainstorm_optimizer::verify::{Method, Verify};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::syntax::{RemoteTable, SourceCommand, TableName, TableOption};
use rainstorm_parser::types::{identifier_sql, text_sql};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

pub use self::table_options::configure_mirror;
use super::ScriptPlanner;
use super::materialized::has_dependent;
use crate::define::Dependency;
use crate::show;

/// A source that a statement names.
struct Source {
    name: String,
    span: Span,
    record: SharedSource,
}

impl Source {
    /// Describes these tables of its database, or else all.
    fn list(&self, mirrors: Option<&[Mirror]>) -> Result<Vec<Listed>, SqlError> {
        let requested = |mirror: &Mirror| (mirror.remote.clone(), mirror.selection.clone());
        let names: Option<Vec<_>> = mirrors.map(|mirrors| mirrors.iter().map(requested).collect());
        infer::remote_tables(&self.record, names.as_deref()).map_err(|error| error.or_at(self.span))
    }
}

/// Refuses the tables whose foreign keys act on behalf of a parent that is not mirrored.
fn refuse_orphans(listed: &mut [Listed], known: &[RemoteName]) {
    loop {
        let is_mirrored = |name: &RemoteName| {
            known.contains(name)
                || listed.iter().any(|table| table.name == *name && table.shape.is_ok())
        };
        let orphan = listed.iter().enumerate().find_map(|(index, table)| {
            let key = table.shape.as_ref().ok()?.foreign_keys.iter().find(|key| !is_mirrored(&key.parent))?;
            let reason = format!(
                "its foreign key '{}' has CASCADE or SET NULL, whose changes the log omits; mirror its parent {} too",
                key.name, key.parent
            );
            Some((index, reason))
        });
        let Some((index, reason)) = orphan else { return };
        listed[index].shape = Err(reason);
    }
}

fn invalid(span: Span, message: String) -> SqlError {
    SqlError::at(SqlErrorCode::InvalidStatement, span, message)
}

/// Creates the table of one generation of a mirrored table.
///
/// # Errors
/// If the name or the type of a column is not supported.
#[doc(hidden)]
pub fn table_of_generation(
    name: &str,
    id: &GenerationId,
    shape: &rainstorm_core::connector::upstream::Shape,
) -> Result<TableDefinition, String> {
    TableDefinition::of_generation(name, id, shape, table_options::column_type)
}

impl ScriptPlanner<'_> {
    pub(super) fn source_command(
        &mut self,
        name: &TableName,
        command: &SourceCommand,
    ) -> Result<(), SqlErrors> {
        let (TableName { name, if_exists }, catalog) = (name, &self.session.catalog);
        let found = catalog.source_named(&name.value).map(|source| Source {
            name: source.name().to_owned(),
            span: name.span,
            record: source.record.clone(),
        });
        let message = match (found, command) {
            (Some(source), SourceCommand::Create { if_not_exists: true, .. }) => {
                format!("source {} already exists", source.name)
            }
            (_, SourceCommand::Create { options, tables, .. }) => {
                self.create_source(name, options, tables.as_deref())?
            }
            (None, _) if *if_exists => format!("source {} does not exist", name.value),
            (None, _) => {
                let message = format!("there is no source '{}'", name.value);
                return Err(SqlError::at(SqlErrorCode::UnknownTable, name.span, message).into());
            }
            (Some(source), SourceCommand::ShowCreate) => {
                self.push(Step::Rows(show::text_rows(["statement"], [[self.source_sql(&source)]])));
                return Ok(());
            }
            (Some(source), SourceCommand::Flush) => {
                self.push(Step::Pipeline(PipelineStep::FlushSource(source.record.id)));
                return Ok(());
            }
            (Some(Source { name, record, .. }), &SourceCommand::Verify(repairs)) => {
                let method = Method::Source(record.id);
                let verify = Verify { name, repairs, deletes_extra_rows: false, method };
                self.push(Step::Pipeline(PipelineStep::Verify(Arc::new(verify))));
                return Ok(());
            }
            (Some(source), SourceCommand::SetTable(table, options)) => {
                self.set_table_options(&source, table, options)?
            }
            (Some(source), SourceCommand::Drop(cascades)) => {
                self.drop_source(&source, *cascades)?
            }
            (Some(source), SourceCommand::Add(tables)) => {
                self.add_tables(source, tables.as_deref(), false)?
            }
            (Some(source), SourceCommand::Remove(tables, cascades)) => {
                self.remove_tables(&source, tables, *cascades)?
            }
            (Some(source), SourceCommand::Refresh(tables)) => {
                self.refresh_tables(source, tables)?
            }
            (Some(source), SourceCommand::Set(options)) => {
                self.set_source_options(source, options)?
            }
        };
        self.push(Step::Done { message });
        Ok(())
    }

    fn create_source(
        &mut self,
        name: &Ident,
        options: &[TableOption],
        tables: Option<&[RemoteTable]>,
    ) -> Result<String, SqlErrors> {
        self.check_timeline("CREATE SOURCE", name.span)?;
        let mut values: BTreeMap<_, _> =
            options.iter().map(|it| (it.key.clone(), it.value.clone())).collect();
        let connector = values.remove("connector").unwrap_or_default();
        let id = unique_id().simple().to_string();
        let record = SharedSource {
            id,
            connector,
            options: values,
            last_table: 0,
            restarts: 0,
            skipped: BTreeMap::new(),
            is_detached: false,
        };
        check_source(&record, options, name.span)?;
        self.create_schema(name, false, None)?;
        self.add_tables(Source { name: name.value.clone(), span: name.span, record }, tables, true)
    }

    /// Adds the named tables, or else all that the source lacks and can mirror.
    fn add_tables(
        &mut self,
        mut source: Source,
        named: Option<&[RemoteTable]>,
        is_new: bool,
    ) -> Result<String, SqlErrors> {
        let mut mirrors = Vec::new();
        for table in named.unwrap_or_default() {
            let schema = table.schema.as_ref().map_or_default(|it| it.value.clone());
            let mut mirror = Mirror::new(RemoteName { schema, table: table.name.value.clone() });
            configure_mirror(&mut mirror, &table.options)?;
            mirrors.push(mirror);
        }
        let mut listed = source.list(named.map(|_| &mirrors[..]))?;
        for ((mirror, table), listed) in mirrors.iter().zip(named.unwrap_or_default()).zip(&listed)
        {
            table_options::check_columns(&mirror.selection, &table.options, listed)?;
        }
        let known =
            self.session.catalog.tables_of_source(&source.record.id).filter_map(|it| it.mirror());
        let mut known: Vec<_> = known.map(|mirror| mirror.remote).collect();
        refuse_orphans(&mut listed, &known);
        let mut awaited = Vec::new();
        if named.is_none() {
            source.record.skipped.clear();
        }
        for (index, listed) in listed.into_iter().enumerate() {
            let (written, remote) =
                (named.and_then(|tables| tables.get(index)), listed.name.clone());
            let is_known = known.contains(&remote);
            let table = if is_known {
                Err("the source has it already".to_owned())
            } else {
                self.mirror_of(&source, listed, written.zip(mirrors.get(index)))
            };
            match (table, written) {
                (Ok(table), _) => {
                    source.record.last_table += 1;
                    source.record.skipped.remove(&remote.to_string());
                    awaited.push((source.record.last_table, 1));
                    self.session.catalog.put_table(table);
                    known.push(remote);
                }
                (Err(reason), Some(written)) => {
                    return Err(invalid(
                        written.name.span,
                        format!("cannot mirror table {remote}: {reason}"),
                    )
                    .into());
                }
                (Err(_), None) if is_known => {}
                (Err(reason), None) => {
                    self.push(Step::Warning {
                        message: format!("table {remote} is skipped: {reason}"),
                    });
                    source.record.skipped.insert(remote.to_string(), reason);
                }
            }
        }
        let count = rainstorm_parser::error::counted(awaited.len(), "table");
        self.put_source(&source, awaited, is_new);
        Ok(format!(
            "source {} {} {count}",
            source.name,
            if is_new { "created with" } else { "has gained" }
        ))
    }

    /// Defines the next table of a source. The error says why it cannot be mirrored.
    fn mirror_of(
        &mut self,
        source: &Source,
        listed: Listed,
        written: Option<(&RemoteTable, &Mirror)>,
    ) -> Result<TableDefinition, String> {
        let alias = written.and_then(|(table, _)| table.alias.as_ref());
        let name =
            format!("{}.{}", source.name, alias.map_or(&listed.name.table, |alias| &alias.value));
        if self.session.catalog.relation(&name).is_some() {
            return Err(format!("'{name}' exists already; add the table with AS and another name"));
        }
        let id = GenerationId {
            source: source.record.id.clone(),
            table: source.record.last_table + 1,
            number: 0,
        };
        let shape = listed.shape?;
        let mut table = table_of_generation(&name, &id, &shape)?;
        for (column, reason) in shape.left_out {
            let message =
                format!("column '{column}' of table {} is left out: {reason}", listed.name);
            self.push(Step::Warning { message });
        }
        let options =
            written.map_or_else(|| Mirror::new(listed.name.clone()), |(_, mirror)| mirror.clone());
        table.set_mirror(&Mirror { remote: listed.name, ..options });
        Ok(table)
    }

    /// Changes the options of one table, and copies it again.
    fn set_table_options(
        &mut self,
        source: &Source,
        name: &Ident,
        options: &[TableOption],
    ) -> Result<String, SqlErrors> {
        let (table, id) = self.table_of_source(source, name)?;
        let mut table = Arc::unwrap_or_clone(table);
        let mut mirror = table
            .mirror()
            .ok_or_else(|| invalid(name.span, format!("'{name}' is not mirrored")))?;
        configure_mirror(&mut mirror, options)?;
        for listed in source.list(Some(std::slice::from_ref(&mirror)))? {
            table_options::check_columns(&mirror.selection, options, &listed)?;
            let refused = |reason| {
                invalid(name.span, format!("cannot mirror table {}: {reason}", listed.name))
            };
            table_of_generation(&table.name, &id, &listed.shape.clone().map_err(refused)?)
                .map_err(refused)?;
        }
        mirror.newest += 1;
        table.set_mirror(&mirror);
        self.session.catalog.put_table(table);
        self.put_source(source, vec![(id.table, mirror.newest)], false);
        Ok(format!("source {} altered", source.name))
    }

    fn put_source(&mut self, source: &Source, awaited: Vec<(u64, u64)>, is_new: bool) {
        self.session.catalog.put_source(SourceDefinition::new(&source.name, source.record.clone()));
        self.push(Step::Pipeline(PipelineStep::Source {
            id: source.record.id.clone(),
            awaited,
            is_new,
        }));
    }

    fn table_of_source(
        &self,
        source: &Source,
        name: &Ident,
    ) -> Result<(Arc<TableDefinition>, GenerationId), SqlError> {
        let names = [format!("{}.{}", source.name, name.value), name.value.clone()];
        let tables = names.iter().filter_map(|name| self.session.table(name));
        let mut tables = tables.filter_map(|table| Some((Arc::clone(table), table.generation()?)));
        tables.find(|(_, id)| id.source == source.record.id).ok_or_else(|| {
            let message = format!("source '{}' has no table '{}'", source.name, name.value);
            SqlError::at(SqlErrorCode::UnknownTable, name.span, message)
        })
    }

    fn drop_mirror(
        &mut self,
        table: Arc<TableDefinition>,
        cascades: bool,
        span: Span,
    ) -> Result<(), SqlError> {
        let dependents =
            self.definer(true).dependents(&self.session, Dependency::Relation(&table.name));
        if let Some(dependent) = dependents.first().filter(|_| !cascades) {
            return Err(has_dependent(&table.name, dependent, span));
        }
        self.drop_cascading(&Relation::Table(table));
        Ok(())
    }

    fn remove_tables(
        &mut self,
        source: &Source,
        names: &[Ident],
        cascades: bool,
    ) -> Result<String, SqlErrors> {
        for name in names {
            let (table, _) = self.table_of_source(source, name)?;
            self.drop_mirror(table, cascades, name.span)?;
        }
        Ok(format!("source {} altered", source.name))
    }

    /// Copies the named tables again. Without names, the source begins again with all its tables.
    fn refresh_tables(&mut self, mut source: Source, names: &[Ident]) -> Result<String, SqlErrors> {
        let named = names.iter().map(|name| Ok(self.table_of_source(&source, name)?.0));
        let mut tables = named.collect::<Result<Vec<_>, SqlError>>()?;
        if names.is_empty() {
            source.record.restarts += 1;
            source.record.is_detached = false;
            tables.extend(self.session.catalog.tables_of_source(&source.record.id).cloned());
        }
        let mut awaited = Vec::new();
        for mut table in tables.into_iter().map(Arc::unwrap_or_clone) {
            let Some(id) = table.generation() else { continue };
            let Some(mut mirror) = table.mirror() else { continue };
            mirror.newest += 1;
            table.set_mirror(&mirror);
            awaited.push((id.table, mirror.newest));
            self.session.catalog.put_table(table);
        }
        self.put_source(&source, awaited, false);
        Ok(format!("source {} refreshed", source.name))
    }

    fn set_source_options(
        &mut self,
        mut source: Source,
        options: &[TableOption],
    ) -> Result<String, SqlErrors> {
        let connector = named(&source.record.connector);
        if let Some(fixed) = options
            .iter()
            .find(|option| !connector.is_some_and(|it| it.is_for_connection(&option.key)))
        {
            let message = format!("ALTER SOURCE cannot change the option '{}'", fixed.key);
            let error = SqlError::at(SqlErrorCode::InvalidOption, fixed.key_span, message);
            return Err(error.with_help("it changes only the address, the login and TLS").into());
        }
        source.record.options.extend(options.iter().map(|it| (it.key.clone(), it.value.clone())));
        source.record.is_detached = false;
        check_source(&source.record, options, source.span)?;
        self.put_source(&source, Vec::new(), false);
        Ok(format!("source {} altered", source.name))
    }

    fn drop_source(&mut self, source: &Source, cascades: bool) -> Result<String, SqlErrors> {
        let catalog = self.session.catalog.clone();
        for table in catalog.tables_of_source(&source.record.id) {
            self.drop_mirror(Arc::clone(table), cascades, source.span)?;
            self.steps.pop();
        }
        self.session.catalog.remove_source(&source.record.id);
        if self.session.catalog.schema(&source.name).is_some() {
            self.push(Step::Warning {
                message: format!("schema {} stays, because it has other objects", source.name),
            });
        }
        let id = source.record.id.clone();
        self.push(Step::Pipeline(PipelineStep::Source { id, awaited: Vec::new(), is_new: false }));
        Ok(format!("source {} dropped", source.name))
    }

    fn source_sql(&self, Source { name, record, .. }: &Source) -> String {
        let connector = ("connector".to_owned(), record.connector.clone());
        let options = [connector].into_iter().chain(record.options.clone());
        let options: Vec<_> = options
            .map(|(key, value)| format!("  {} = {}", text_sql(&key), text_sql(&value)))
            .collect();
        let catalog = &self.session.catalog;
        let table = |table: &Arc<TableDefinition>| {
            let mirror = table.mirror()?;
            let options = table_options::clause(&mirror);
            let (RemoteName { schema, table: remote }, own) =
                (mirror.remote, catalog.split(&table.name).1);
            let alias =
                if own == remote { String::new() } else { format!(" AS {}", identifier_sql(own)) };
            Some(format!("{}.{}{alias}{options}", identifier_sql(&schema), identifier_sql(&remote)))
        };
        let tables: Vec<_> = catalog.tables_of_source(&record.id).filter_map(table).collect();
        let (name, options, tables) =
            (identifier_sql(name), options.join(",\n"), tables.join(", "));
        Passwords::find(&format!("CREATE SOURCE {name} WITH (\n{options}\n) FOR TABLES ({tables})"))
            .masked()
    }
}

/// Checks the options of a source. `written` are those of the statement.
fn check_source(
    source: &SharedSource,
    written: &[TableOption],
    span: Span,
) -> Result<(), SqlErrors> {
    check_unmasked(written)?;
    let at = |key: &str| written.iter().find(|it| it.key == key).map_or(span, |it| it.key_span);
    let refused =
        |key: &str, message: String| SqlError::at(SqlErrorCode::InvalidOption, at(key), message);
    let Some(connector) = named(&source.connector) else {
        let message =
            "a source needs the 'connector' of a database, such as 'postgres-cdc' or 'mysql-cdc'";
        return Err(refused("connector", message.to_owned()).into());
    };
    let declared = connector.options();
    if let Some(key) = source.options.keys().find(|key| !declared.iter().any(|it| it.matches(key)))
    {
        let error = refused(
            key,
            format!("a source with connector '{}' has no option '{key}'", source.connector),
        );
        return Err(error.with_suggestion(suggest(key, declared.iter().map(|it| it.key))).into());
    }
    match connector.upstream(&source.options, &source.id, &ConnectorContext::for_planning()) {
        Ok(_) => Ok(()),
        Err(error) => Err(match &error.subject {
            OptionSubject::UnknownKey(key) | OptionSubject::Value(key) => {
                refused(key, error.to_string())
            }
            _ => refused("connector", error.to_string()),
        }
        .into()),
    }
}
