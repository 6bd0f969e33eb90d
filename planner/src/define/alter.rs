//! Applies ALTER TABLE.
//!
//! The new definition is built as by CREATE TABLE … LIKE, so it passes the same checks.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_catalog::{Column, ColumnKind, TableDefinition};
use rainstorm_core::connector::{Connector, DIALECT};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unplanned, unsupported};
use rainstorm_parser::syntax::{
    Alteration, ColumnClause, ColumnClauseKind, CreateTable, TableOption,
};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::log::check_reads_log;
use super::{Definer, layer};

/// The formats that find columns by their names.
const BY_NAME: [&str; 4] = ["parquet", "json", "avro-confluent", "protobuf"];

fn invalid(span: Span, message: String) -> SqlError {
    SqlError::at(SqlErrorCode::InvalidStatement, span, message)
}

impl Definer<'_> {
    /// Changes a table of the session, and returns its new definition. `span` is the position of
    /// its name. An inherited table stays as it is, and the new definition hides it.
    pub(crate) fn alter_table(
        &self,
        session: &mut Session,
        table: &TableDefinition,
        alteration: &Alteration,
        span: Span,
    ) -> Result<Arc<TableDefinition>, SqlErrors> {
        let altered = Arc::new(self.redefined(session, table, alteration, span)?);

        let mut defaults = table.constraints.defaults.clone();
        defaults.retain(|name, _| altered.columns.iter().any(|column| column.name == *name));
        if (altered.enforced_feature(), altered.constraints.defaults.clone())
            != (table.enforced_feature(), defaults)
        {
            let message =
                format!("table '{}' would lose its constraints or its defaults", table.name);
            return Err(invalid(span, message).with_help("they need the files that it has").into());
        }
        self.replace_table(session, &altered, span).map(|()| altered)
    }

    /// Gives a table another definition, unless that breaks a plain view.
    pub(crate) fn replace_table(
        &self,
        session: &mut Session,
        table: &Arc<TableDefinition>,
        span: Span,
    ) -> Result<(), SqlErrors> {
        let mut after = session.clone();
        layer(&mut after, table.temporary).put_table(Arc::clone(table));
        self.check_views([session, &after], &[&table.name], span)?;
        self.check_names_in_views([session, &after], &table.name, span)?;
        *session = after;
        Ok(())
    }

    /// Returns the session in which the expressions of a table are read.
    pub(super) fn session_for(&self, session: &Session, table: &TableDefinition) -> Session {
        self.session_of(session, Pin { dialect: Some(table.dialect()), zone: None })
    }

    pub(super) fn redefined(
        &self,
        session: &Session,
        table: &TableDefinition,
        alteration: &Alteration,
        span: Span,
    ) -> Result<TableDefinition, SqlErrors> {
        let (mut base, mut create) = (table.clone(), CreateTable::like(table, span));
        match alteration {
            Alteration::Add(_, Some((time, _))) if table.watermark.is_some() => {
                let message = format!("table '{}' already has a watermark", table.name);
                return Err(invalid(time.span, message).with_help("use MODIFY WATERMARK").into());
            }
            Alteration::ModifyWatermark(..) | Alteration::DropWatermark
                if table.watermark.is_none() =>
            {
                return Err(
                    invalid(span, format!("table '{}' has no watermark", table.name)).into()
                );
            }
            Alteration::Add(columns, watermark) => {
                columns.iter().try_for_each(|column| note_added(&mut base, column, session))?;
                create.columns.clone_from(columns);
                create.watermark.clone_from(watermark);
            }
            Alteration::ModifyWatermark(time, expr) => {
                create.watermark = Some((time.clone(), expr.clone()));
            }
            Alteration::DropWatermark => base.watermark = None,
            Alteration::Set(options) => {
                let is_change = |key: &str, value: &str| match key {
                    "connector" => value != base.connector,
                    "format" => base.options.get(key).is_none_or(|format| format != value),
                    _ => true,
                };
                for option in options.iter().filter(|it| is_change(&it.key, &it.value)) {
                    check_changeable(table, &option.key, option.key_span)?;
                }
                create.options.clone_from(options);
            }
            Alteration::Reset(keys) => {
                for key in keys {
                    check_changeable(table, &key.value, key.span)?;
                    base.options.remove(&key.value);
                }
            }
            Alteration::DropColumns(names) => {
                names.iter().try_for_each(|it| drop_column(&mut base, it))?;
            }
            Alteration::Rename(_) | Alteration::Actions(_) => {}
            _ => return Err(unplanned().into()),
        }
        let mut own = self.session_for(session, table);
        own.temporary.put_table(base);
        let altered = self.define_table(self.context(&own), &create)?;
        check_reads_log(&altered, table, span)?;
        Ok(altered)
    }
}

/// Checks a new column, and records a physical one as missing from the table's present files.
fn note_added(
    table: &mut TableDefinition,
    column: &ColumnClause,
    session: &Session,
) -> Result<(), SqlError> {
    let Ident { value: name, span, .. } = &column.name;
    let has_ids = rainstorm_optimizer::query::is_writable(table);
    let is_exact = has_ids && session.settings.is_postgres();
    let is_same = |known: &&Column| {
        if is_exact { known.name == *name } else { known.name.eq_ignore_ascii_case(name) }
    };
    if let Some(known) = table.columns.iter().find(is_same) {
        let message = format!("table '{}' already has a column '{}'", table.name, known.name);
        return Err(SqlError::at(SqlErrorCode::ColumnExists, *span, message));
    }
    let name = &if has_ids { table.unused_id(name) } else { name.clone() };
    table.set_id(&column.name.value, name);
    let ColumnClauseKind::Physical { nullable, .. } = column.kind else { return Ok(()) };
    if table.attributes.dropped_columns.iter().any(|dropped| dropped.eq_ignore_ascii_case(name)) {
        let message =
            format!("the files of '{}' may still have the dropped column '{name}'", table.name);
        return Err(invalid(*span, message).with_help("choose another name"));
    }
    let Some(option) = table.implementation().and_then(Connector::added_columns_option) else {
        return Ok(());
    };
    if !nullable {
        let message = format!("column '{name}' cannot be NOT NULL: older files read it as NULL");
        return Err(invalid(*span, message));
    }
    if name.contains(';') {
        return Err(unsupported(*span, "adding a column with ';' in its name is not supported"));
    }
    let added = table.options.entry(option.to_owned()).or_default();
    if !added.is_empty() {
        added.push(';');
    }
    added.push_str(name);
    Ok(())
}

/// Removes a column that nothing else in its table refers to.
fn drop_column(
    table: &mut TableDefinition,
    Ident { value, span, .. }: &Ident,
) -> Result<(), SqlError> {
    let exact = table.columns.iter().position(|it| it.name == *value);
    let Some(index) =
        exact.or_else(|| table.columns.iter().position(|it| it.name.eq_ignore_ascii_case(value)))
    else {
        let message = format!("table '{}' has no column '{value}'", table.name);
        return Err(SqlError::at(SqlErrorCode::UnknownColumn, *span, message));
    };
    let Column { name, kind, .. } = table.columns.remove(index);
    let is_in = |sql: &str| {
        sql.split(|it: char| !it.is_alphanumeric() && it != '_')
            .any(|word| word.eq_ignore_ascii_case(&name))
    };
    let formats = table.options.iter().filter(|(key, _)| key.ends_with("format"));
    let is_positional =
        formats.into_iter().any(|(_, format)| !BY_NAME.iter().any(|it| format.contains(it)));
    let uses = [
        (table.primary_key.contains(&name), "it belongs to the primary key"),
        (table.partitioned_by.contains(&name), "the table is partitioned by it"),
        (
            table
                .attributes
                .indexes
                .iter()
                .any(|index| index.columns.contains(&name) || index.included.contains(&name)),
            "an index has it",
        ),
        (table.constraints.identities.contains_key(&name), "it is an identity column"),
        (
            table.constraints.checks.values().any(|sql| super::migration::check_uses(sql, &name)),
            "a CHECK constraint uses it",
        ),
        (table.event_time_path().first() == Some(&name.as_str()), "the watermark uses it"),
        (
            table.expressions().any(|it| is_in(&it.to_string())),
            "a computed column or the watermark uses it",
        ),
        (
            is_positional && kind == ColumnKind::Physical,
            "the table's format finds columns by their position",
        ),
    ];
    if let Some((_, reason)) = uses.into_iter().find(|(is_used, _)| *is_used) {
        return Err(invalid(*span, format!("cannot drop column '{name}': {reason}")));
    }
    table.set_default(&name, None);
    let id = table.id_of(&name).to_owned();
    table.attributes.stored.remove(&name);
    if let Some(option) = table.implementation().and_then(Connector::added_columns_option)
        && let Some(added) = table.options.remove(option)
    {
        let rest: Vec<_> = added.split(';').filter(|added| *added != id).collect();
        table.options.extend((!rest.is_empty()).then(|| (option.to_owned(), rest.join(";"))));
    }
    if kind == ColumnKind::Physical && table.managed().is_some() {
        table.attributes.dropped_columns.push(id);
    }
    Ok(())
}

fn check_changeable(table: &TableDefinition, key: &str, span: Span) -> Result<(), SqlError> {
    let option =
        TableOption { key: key.to_owned(), value: String::new(), key_span: span, value_span: span };
    // Its files would have two formats.
    let is_stored = key == "format" && table.managed().is_some_and(|relation| !relation.is_log);
    // Other files would not know the ids of its columns.
    let has_ids = key == "path" && table.has_renamed_columns();
    if !is_stored
        && !has_ids
        && !["connector", DIALECT].contains(&key)
        && !option.is_constraint()
        && !rainstorm_binder::hidden_options::is_hidden(key)
    {
        return Ok(());
    }
    let message = format!("ALTER TABLE cannot change the option '{key}'");
    let error = SqlError::at(SqlErrorCode::InvalidOption, span, message);
    Err(error.with_help("use CREATE TABLE … LIKE to define a table with other options"))
}
