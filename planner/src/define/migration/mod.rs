//! Applies the actions of an ALTER TABLE to a definition, and finds what its rows then need.
//!
//! Files know their columns by id. So a column is added, renamed, widened or dropped in place. Any other new
//! type, or a change of the key, needs a *rewrite*: a copy of all rows in a new directory.
//!
//! - `columns`: ALTER, RENAME and DROP of a column
//! - `constraints`: DROP and RENAME of a constraint
//! - `views`: makes the texts of views follow a new name

mod columns;
mod constraints;
mod views;

use std::collections::BTreeMap;

use crate::define::from_query::UPSERTS;
use rainstorm_binder::context::Session;
use rainstorm_binder::resolve::NewName;
use rainstorm_catalog::{Identity, Index, TableDefinition, Uniqueness};
use rainstorm_core::connector::Connector;
use rainstorm_core::connector::stored_columns::fill_text;
use rainstorm_core::wording::identifier_sql;
use rainstorm_optimizer::query::{constant_default, is_writable};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::syntax::{
    Action, Alteration, ColumnClauseKind, CreateTable, Elements, IndexClause, TableOption,
};
use sqlparser::ast::{Expr, Ident};
use sqlparser::tokenizer::Span;

use super::declarations::{self, foreign_key_warnings};
use super::indexes::new_index;
use super::{Definer, from_query, sequences};

pub(super) use self::columns::check_uses;

/// Where the existing rows get the value of a column.
#[derive(Debug, Clone)]
pub(crate) enum Origin {
    /// From the column that had this name.
    Column(String),
    /// From an expression over the old row.
    Using(Box<Expr>),
    /// The column is new. It gets its DEFAULT, the next value of its identity, or NULL.
    Added,
}

/// An ALTER TABLE in progress.
pub(crate) struct Migration<'a> {
    definer: &'a Definer<'a>,
    session: &'a Session,
    span: Span,
    pub(crate) table: TableDefinition,
    /// The origin of each physical column.
    pub(crate) origins: BTreeMap<String, Origin>,
    /// The action that needs a rewrite, if any does.
    pub(crate) rewrite: Option<String>,
    /// Conditions in the default dialect that no existing row may meet.
    pub(crate) violations: Vec<String>,
    pub(crate) warnings: Vec<String>,
    /// Whether an action adds a primary key.
    pub(crate) adds_key: bool,
    /// The names that columns get, in their order.
    pub(crate) new_names: Vec<NewName>,
}

fn is_null(column: &str) -> String {
    format!("{} IS NULL", identifier_sql(column))
}

impl<'a> Migration<'a> {
    /// `span` is the position of the table's name.
    pub(crate) fn new(
        definer: &'a Definer<'a>,
        session: &'a Session,
        table: &TableDefinition,
        span: Span,
    ) -> Self {
        let mut table = table.clone();
        if is_writable(&table) {
            table.pin_defaults();
        }
        let origins = table
            .physical_columns()
            .map(|column| (column.name.clone(), Origin::Column(column.name.clone())));
        let origins = origins.collect();
        Self {
            definer,
            session,
            span,
            table,
            origins,
            rewrite: None,
            violations: Vec::new(),
            warnings: Vec::new(),
            adds_key: false,
            new_names: Vec::new(),
        }
    }

    pub(crate) fn apply(&mut self, action: &Action) -> Result<(), SqlErrors> {
        match action {
            Action::Add { elements, if_not_exists } => self.add(elements, *if_not_exists)?,
            Action::DropColumn { name, if_exists: true, .. }
                if self.exact_column(name).is_err() => {}
            Action::DropColumn { name, cascades, .. } => self.drop_column(name, *cascades)?,
            Action::RenameColumn { name, to } => self.rename_column(name, to)?,
            Action::AlterColumn(name, action) => self.alter_column(name, action)?,
            Action::DropConstraint { name, if_exists: true }
                if self.exact_constraint(name).is_err() => {}
            Action::DropConstraint { name, .. } => {
                self.drop_constraint(&self.exact_constraint(name)?)?;
            }
            Action::RenameConstraint { name, to } => self.rename_constraint(name, to)?,
            Action::ValidateConstraint(name) => self.validate_constraint(name)?,
        }
        declarations::forget_unused(&mut self.table);
        Ok(())
    }

    /// Records the constant default of each new column as its fill, so that no existing row is written.
    pub(crate) fn record_fills(&mut self) {
        let is_parquet = self.table.options.get("format").is_some_and(|format| format == "parquet");
        for name in
            self.filled_columns().into_iter().filter(|_| is_parquet).cloned().collect::<Vec<_>>()
        {
            let value = constant_default(self.definer.context(self.session), &self.table, &name);
            let Some(text) = value.as_ref().and_then(fill_text) else { continue };
            self.table.set_fill(&name, Some(text));
            self.violations.retain(|violation| *violation != is_null(&name));
        }
    }

    /// Returns the new columns whose DEFAULT must be written to the existing rows.
    pub(crate) fn filled_columns(&self) -> Vec<&String> {
        let added = self.origins.iter().filter(|(_, origin)| matches!(origin, Origin::Added));
        added
            .map(|(name, _)| name)
            .filter(|name| {
                self.table.constraints.defaults.contains_key(*name)
                    && self.table.fill_of(name).is_none()
            })
            .collect()
    }

    /// Moves the table to a new directory, in which no file lacks a column or has one too many.
    pub(crate) fn relocate(&mut self, run_id: Option<&str>) -> Result<(), SqlErrors> {
        let (table, name) = (&mut self.table, Ident::with_span(self.span, ""));
        let name = Ident { value: table.name.clone(), ..name };
        table.options.insert("path".to_owned(), from_query::new_directory(&name, run_id));
        if let Some(option) = table.implementation().and_then(Connector::added_columns_option) {
            table.options.remove(option);
        }
        for index in 0..table.columns.len() {
            let (name, mut is_required) = (table.columns[index].name.clone(), false);
            table
                .declare(&name, |declared| is_required = std::mem::take(&mut declared.is_required));
            table.columns[index].nullable &= !is_required;
        }
        table.attributes.dropped_columns.clear();
        table.attributes.stored.clear();
        table.attributes.pins.clear();
        table.attributes.is_mutable = false;
        self.redefine(&Alteration::Add(Vec::new(), None))
    }

    fn redefine(&mut self, alteration: &Alteration) -> Result<(), SqlErrors> {
        self.table = self.definer.redefined(self.session, &self.table, alteration, self.span)?;
        Ok(())
    }

    fn column(&self, name: &Ident) -> Result<String, SqlError> {
        declarations::column_name(&self.table, name)
    }

    /// Finds a column that an action drops, or whose existence skips an action.
    fn exact_column(&self, name: &Ident) -> Result<String, SqlError> {
        self.in_same_case(self.column(name)?, name, "column", SqlErrorCode::UnknownColumn)
    }

    fn exact_constraint(&self, name: &Ident) -> Result<String, SqlError> {
        self.in_same_case(self.constraint(name)?, name, "constraint", SqlErrorCode::UnknownObject)
    }

    /// Returns the name that was found, unless its case differs in the dialect `postgres`.
    fn in_same_case(
        &self,
        found: String,
        name: &Ident,
        kind: &str,
        code: SqlErrorCode,
    ) -> Result<String, SqlError> {
        if found == name.value || !self.session.settings.is_postgres() {
            return Ok(found);
        }
        let message = format!("table '{}' has no {kind} '{}'", self.table.name, name.value);
        let hint = format!("did you mean '{found}'? Quote it to keep its case");
        Err(SqlError::at(code, name.span, message).with_help(hint))
    }

    /// Refuses an action unless the leader writes the table's rows.
    fn check_writable(&self, action: &str) -> Result<(), SqlError> {
        if is_writable(&self.table) {
            return Ok(());
        }
        let error = unsupported(
            self.span,
            format!("{action} is not supported on a table with a connector"),
        );
        Err(error.with_help("CREATE OR REPLACE TABLE keeps its rows"))
    }

    fn needs_rewrite(&mut self, action: &str) -> Result<(), SqlError> {
        self.check_writable(action)?;
        self.rewrite.get_or_insert_with(|| action.to_owned());
        Ok(())
    }

    fn require(&mut self, column: &str) {
        self.table.declare(column, |declared| declared.is_required = true);
        self.violations.push(is_null(column));
    }

    fn add(&mut self, elements: &Elements, if_not_exists: bool) -> Result<(), SqlErrors> {
        if if_not_exists
            && elements.columns.iter().any(|column| self.exact_column(&column.name).is_ok())
        {
            return Ok(());
        }
        let (mut columns, mut required) = (elements.columns.clone(), Vec::new());
        let can_enforce = is_writable(&self.table);
        for column in &mut columns {
            let (name, ColumnClauseKind::Physical { nullable, .. }) =
                (&column.name.value, &mut column.kind)
            else {
                continue;
            };
            self.origins.entry(name.clone()).or_insert(Origin::Added);
            required.extend(
                (can_enforce && !std::mem::replace(nullable, can_enforce || *nullable))
                    .then(|| name.clone()),
            );
            self.new_names.push(NewName {
                table: self.table.name.clone(),
                from: None,
                to: name.clone(),
            });
        }
        if !columns.is_empty() || elements.watermark.is_some() {
            self.redefine(&Alteration::Add(columns, elements.watermark.clone()))?;
        }
        for column in &required {
            self.require(column);
        }
        if !elements.primary_key.is_empty() {
            self.add_primary_key(elements)?;
        }
        let options = elements.constraints.iter().filter(|option| !option.is_about_key());
        self.constrain(options.cloned().collect())
    }

    fn add_primary_key(&mut self, elements: &Elements) -> Result<(), SqlError> {
        if !elements.constraints.iter().any(TableOption::is_enforced_key) {
            let error = unsupported(
                self.span,
                "ALTER TABLE … ADD PRIMARY KEY with NOT ENFORCED is not supported",
            );
            return Err(error.with_help("leave it out, or create another table and copy the rows"));
        }
        self.check_writable("ADD PRIMARY KEY")?;
        if !self.table.key().is_empty() {
            let message = format!("table '{}' already has a PRIMARY KEY", self.table.name);
            return Err(SqlError::at(SqlErrorCode::InvalidDefinition, self.span, message));
        }
        let name = elements.constraints.iter().find_map(TableOption::declared_key_name);
        let clause = IndexClause {
            name: name.map(|name| Ident::with_span(self.span, name)),
            columns: elements.primary_key.clone(),
            unique: Some(Uniqueness::PrimaryKey),
            ..IndexClause::default()
        };
        let index = new_index(self.session, &self.table, &clause)?;
        self.table.attributes.indexes.push(index);
        self.adds_key = true;
        Ok(())
    }

    /// Stores the rows by the primary key that the statement adds, unless that would change how they are read.
    /// A unique index otherwise enforces the key.
    pub(crate) fn store_by_key(&mut self) {
        let table = &mut self.table;
        let is_plain = !table.constraints.is_append_only
            && table.partitioned_by.is_empty()
            && table.watermark.is_none()
            && !table.columns.iter().any(|column| {
                column.sql_type.is_json() && table.added_key().contains(&column.name)
            });
        let is_key = |index: &Index| index.unique == Some(Uniqueness::PrimaryKey);
        let Some(position) = table.attributes.indexes.iter().position(is_key).filter(|_| is_plain)
        else {
            return;
        };
        let index = table.attributes.indexes.remove(position);
        table.primary_key = index.columns;
        table.attributes.declarations.key_name = Some(index.name);
        table.constraints.is_key_enforced = true;
        table.options.extend(UPSERTS.map(|(key, value)| (key.to_owned(), value.to_owned())));
        self.rewrite.get_or_insert_with(|| "adding a primary key".to_owned());
    }

    /// Applies constraints as CREATE TABLE does, and notes what the existing rows then need.
    fn constrain(&mut self, options: Vec<TableOption>) -> Result<(), SqlErrors> {
        self.warnings.extend(foreign_key_warnings(&options));
        let before = self.table.constraints.clone();
        let create = CreateTable { options, ..CreateTable::like(&self.table, self.span) };
        let own = self.definer.session_for(self.session, &self.table);
        let session = if self.session.settings.is_postgres() { self.session } else { &own };
        self.definer.set_constraints(self.definer.context(session), &mut self.table, &create)?;
        let checks = self
            .table
            .constraints
            .checks
            .iter()
            .filter(|(name, _)| !before.checks.contains_key(*name));
        self.violations.extend(checks.map(|(_, sql)| format!("NOT ({sql})")));
        let identities: Vec<(String, Identity)> =
            self.table.constraints.identities.clone().into_iter().collect();
        for (column, _) in
            identities.iter().filter(|(name, _)| !before.identities.contains_key(name))
        {
            // Another column may have had the default file.
            let sequence = self
                .table
                .sequence_of(column)
                .map(|own| rainstorm_catalog::Sequence { file: sequences::new_file(), ..own });
            self.table.declare(column, |declared| declared.sequence = sequence);
            if matches!(self.origins.get(column), Some(Origin::Added)) {
                self.needs_rewrite("adding an identity column")?;
            }
        }
        Ok(())
    }
}
