//! ALTER, RENAME and DROP of a column.

use arrow::datatypes::DataType;
use rainstorm_binder::resolve::{NewName, parse_constraint};
use rainstorm_catalog::syntax::print::expression_sql;
use rainstorm_catalog::{
    Column, ColumnKind, Identity, NewNames, SequenceOptions, rename_columns_in,
};
use rainstorm_core::sql_type::SqlType;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::pg_schema::types::Type;
use rainstorm_parser::syntax::{Alteration, ColumnAction, SequenceClauses, TableOption};
use sqlparser::ast::{Expr, Ident};

use super::{Migration, Origin};
use crate::define::sequences;

fn uses(expr: &Expr, column: &str) -> bool {
    rename_columns_in(&mut expr.clone(), &NewNames::from([(column.to_owned(), String::new())]), '`')
}

/// Returns whether the stored SQL of a CHECK uses a column.
pub(in crate::define) fn check_uses(sql: &str, column: &str) -> bool {
    parse_constraint(sql, false).is_ok_and(|check| uses(&check, column))
}

impl Migration<'_> {
    fn invalid(&self, message: String) -> SqlError {
        SqlError::at(SqlErrorCode::InvalidDefinition, self.span, message)
    }

    fn physical(&mut self, name: &str) -> Result<&mut Column, SqlError> {
        let error = self.invalid(format!("column '{name}' is not stored"));
        self.table
            .columns
            .iter_mut()
            .find(|column| column.name == name && column.kind == ColumnKind::Physical)
            .ok_or(error)
    }

    /// As in PostgreSQL, the indexes and constraints of the column go with it. The other dialects need CASCADE.
    pub(super) fn drop_column(&mut self, name: &Ident, cascades: bool) -> Result<(), SqlErrors> {
        let column = self.exact_column(name)?;
        if cascades || self.session.settings.is_postgres() {
            if self.table.primary_key.contains(&column) {
                self.drop_constraint(&self.table.key_name())?;
            }
            let table = &mut self.table;
            table.attributes.indexes.retain(|index| {
                !index.columns.contains(&column) && !index.included.contains(&column)
            });
            table.constraints.checks.retain(|_, sql| !check_uses(sql, &column));
            table.constraints.identities.remove(&column);
        }
        self.origins.remove(&column);
        self.redefine(&Alteration::DropColumns(vec![name.clone()]))
    }

    pub(super) fn rename_column(&mut self, name: &Ident, new: &Ident) -> Result<(), SqlErrors> {
        let (from, to) = (self.column(name)?, new.value.as_str());
        if let Some(known) =
            self.exact_column(new).ok().filter(|known| *known != from || from == to)
        {
            let message = format!("table '{}' already has a column '{known}'", self.table.name);
            return Err(SqlError::at(SqlErrorCode::ColumnExists, new.span, message).into());
        }
        self.check_writable("renaming a column")?;
        if self.table.partitioned_by.contains(&from) {
            self.needs_rewrite("renaming a partition column")?;
        }
        let names = NewNames::from([(from.clone(), to.to_owned())]);
        let table = &mut self.table;
        table.rename_columns(&names);
        for sql in table.constraints.checks.values_mut() {
            let mut check = parse_constraint(sql, false)?;
            if rename_columns_in(&mut check, &names, '`') {
                *sql = expression_sql(&check);
            }
        }
        for sql in table.attributes.declarations.checks.values_mut() {
            let mut check = parse_constraint(sql, true)?;
            if rename_columns_in(&mut check, &names, '"') {
                *sql = check.to_string();
            }
        }
        if let Some(origin) = self.origins.remove(&from) {
            self.origins.insert(to.to_owned(), origin);
        }
        self.new_names.push(NewName {
            table: table.name.clone(),
            from: Some(from),
            to: to.to_owned(),
        });
        Ok(())
    }

    pub(super) fn alter_column(
        &mut self,
        name: &Ident,
        action: &ColumnAction,
    ) -> Result<(), SqlErrors> {
        let column = self.column(name)?;
        self.check_writable("ALTER COLUMN")?;
        self.physical(&column)?;
        let is_serial = self.table.sequence_of(&column).map(|sequence| sequence.is_serial);
        let for_column = |option: &TableOption| option.for_column(&name.value, &column);
        match action {
            ColumnAction::SetDefault(_) if is_serial == Some(false) => Err(self
                .invalid(format!("column '{column}' is an identity"))
                .with_help("use DROP IDENTITY")
                .into()),
            ColumnAction::SetDefault(default) => {
                self.keep_filling(&column)?;
                self.table.constraints.identities.remove(&column);
                self.table.set_default(&column, None);
                self.constrain(default.iter().map(for_column).collect())
            }
            ColumnAction::Require(true) => {
                let is_nullable = self.physical(&column)?.nullable;
                if is_nullable
                    && !self.table.declaration(&column).is_some_and(|declared| declared.is_required)
                {
                    self.require(&column);
                }
                Ok(())
            }
            ColumnAction::Require(false) => Ok(self.allow_null(&column, is_serial == Some(false))?),
            ColumnAction::SetType { data_type, declared, written, using } => self.set_type(
                &column,
                (data_type, declared),
                written.as_ref().map(for_column),
                using.as_ref(),
            ),
            ColumnAction::AddIdentity(options) => {
                if is_serial.is_some()
                    || self
                        .table
                        .columns
                        .iter()
                        .any(|own| own.name == column && !self.table.requires(own))
                {
                    return Err(self
                        .invalid(format!(
                            "column '{column}' must be NOT NULL, and have no identity or default"
                        ))
                        .into());
                }
                self.constrain(options.iter().map(for_column).collect())
            }
            ColumnAction::DropIdentity { if_exists: true } if is_serial != Some(false) => Ok(()),
            _ if is_serial != Some(false) => {
                Err(self.invalid(format!("column '{column}' is not an identity")).into())
            }
            ColumnAction::DropIdentity { .. } => {
                self.table.constraints.identities.remove(&column);
                Ok(())
            }
            ColumnAction::SetIdentity(identity, clauses) => {
                Ok(self.set_identity(&column, *identity, clauses)?)
            }
        }
    }

    /// Makes a column that this statement has added keep its present default for the existing rows.
    fn keep_filling(&mut self, column: &str) -> Result<(), SqlErrors> {
        if matches!(self.origins.get(column), Some(Origin::Added)) {
            let default = rainstorm_binder::resolve::default_of(
                self.definer.context(self.session),
                &self.table,
                column,
            )?;
            let value = default.unwrap_or_else(|| Expr::value(sqlparser::ast::Value::Null));
            self.origins.insert(column.to_owned(), Origin::Using(Box::new(value)));
            self.needs_rewrite("changing the default of a column that the same statement adds")?;
        }
        Ok(())
    }

    fn allow_null(&mut self, column: &String, is_identity: bool) -> Result<(), SqlError> {
        if is_identity || self.table.key().contains(column) {
            return Err(self.invalid(format!(
                "column '{column}' is an identity, or belongs to the primary key"
            )));
        }
        self.physical(column)?.nullable = true;
        self.table.declare(column, |declared| declared.is_required = false);
        Ok(())
    }

    fn set_identity(
        &mut self,
        column: &str,
        identity: Option<Identity>,
        clauses: &SequenceClauses,
    ) -> Result<(), SqlError> {
        let Some(mut sequence) = self.table.sequence_of(column) else { return Ok(()) };
        sequences::configure(&mut sequence, clauses, false, self.span)?;
        self.table.declare(column, |declared| declared.sequence = Some(sequence));
        self.table
            .constraints
            .identities
            .extend(identity.map(|identity| (column.to_owned(), identity)));
        Ok(())
    }

    fn set_type(
        &mut self,
        name: &str,
        (data_type, declared): (&DataType, &str),
        written: Option<TableOption>,
        using: Option<&Expr>,
    ) -> Result<(), SqlErrors> {
        if self.table.expressions().any(|expr| uses(expr, name)) {
            return Err(self
                .invalid(format!("a computed column or the watermark uses column '{name}'"))
                .into());
        }
        let (old, old_enum) =
            (self.physical(name)?.clone(), self.table.enum_type_of(name).map(str::to_owned));
        let sql_type = SqlType::of_exact_sql(declared, data_type);
        *self.physical(name)? = Column { data_type: data_type.clone(), sql_type, ..old.clone() };
        self.table.declare(name, |own| (own.type_name, own.enum_type) = (None, None));
        // The default is converted for the new type.
        let as_written = self
            .table
            .declaration(name)
            .and_then(|own| own.default.clone())
            .filter(|_| self.session.settings.is_postgres());
        let default = as_written.or_else(|| self.table.constraints.defaults.get(name).cloned());
        let default = default.map(|sql| TableOption::default_of(name, &sql, self.span, self.span));
        self.constrain(written.into_iter().chain(default).collect())?;
        if self.table.constraints.identities.contains_key(name) {
            let bits = SequenceOptions::bits_of(data_type).ok_or_else(|| {
                self.invalid(format!("identity column '{name}' must be an integer"))
            })?;
            self.set_identity(
                name,
                None,
                &SequenceClauses { bits: Some(bits), ..SequenceClauses::default() },
            )?;
        }
        let new = self.physical(name)?.clone();
        let keeps_labels =
            self.table.enum_type_of(name).is_none_or(|own| old_enum.as_deref() == Some(own));
        let loses_order = old_enum.is_some() && self.table.enum_type_of(name).is_none();
        let is_parquet = self.table.options.get("format").is_some_and(|format| format == "parquet");
        let can_widen =
            is_parquet && !self.table.partitioned_by.iter().any(|column| column == name);
        if (old.keeps_values_as(&new) || can_widen && old.is_narrower_than(&new))
            && keeps_labels
            && !loses_order
            && using.is_none_or(|using| is_plain_cast(using, &new))
        {
            return Ok(());
        }
        if let Some(using) = using {
            self.origins.insert(name.to_owned(), Origin::Using(Box::new(using.clone())));
        }
        Ok(self.needs_rewrite(&format!("this change of the type of column '{name}'"))?)
    }
}

/// Returns whether an expression is a column, or its cast to its new type.
fn is_plain_cast(expr: &Expr, column: &Column) -> bool {
    match expr {
        Expr::Identifier(name) => name.value == column.name,
        Expr::Nested(inner) => is_plain_cast(inner, column),
        Expr::Cast { expr, data_type, .. } => {
            Type::parse(&data_type.to_string())
                == Some(Type::of_stored(&column.sql_type, &column.data_type))
                && is_plain_cast(expr, column)
        }
        _ => false,
    }
}
