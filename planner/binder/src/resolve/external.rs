//! Resolves the tables of external catalogs, and time travel.

use std::sync::Arc;

use arrow::array::timezone::Tz;
use arrow::compute::kernels::cast_utils::string_to_datetime;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::inference::TableVersion;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::hint;
use rainstorm_parser::syntax::TableOption;
use sqlparser::ast::{
    self, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName, ObjectNamePart,
    Value,
};

use super::Resolver;
use crate::{infer, privileges};

impl Resolver<'_> {
    /// Returns the table of a path, or of a name in an external catalog.
    pub(super) fn undeclared_table(
        &self,
        name: &Ident,
        hint: &[TableOption],
    ) -> Result<Option<Arc<TableDefinition>>, SqlErrors> {
        let session = self.context.session;
        if infer::is_path(session, name) || session.external_table(&name.value).is_none() {
            return infer::file_table(self.context, name, hint, self.file_columns);
        }
        // The query of a view is checked when it is bound.
        if self.view_depth == 0 {
            privileges::check_external(name.span)?;
        }
        infer::external_input(session, name, hint)
    }

    /// Turns a constant version into a hint, if the table has snapshots.
    pub(super) fn travel(
        &mut self,
        name: &ObjectName,
        version: &mut Option<ast::TableVersion>,
        hints: &mut Vec<Expr>,
    ) {
        let ([ObjectNamePart::Identifier(name)], Some(written)) = (&name.0[..], &*version) else {
            return;
        };
        let (session, span) = (self.context.session, name.span);
        let catalog = match session.table(&name.value) {
            Some(table) => table.table_catalog(),
            None => {
                session.external_table(&name.value).and_then(|(_, table)| table.table_catalog())
            }
        };
        let invalid = |message: String| SqlError::at(SqlErrorCode::InvalidStatement, span, message);
        let found = match (written, catalog) {
            (ast::TableVersion::ForSystemTimeAsOf(Expr::TypedString(time)), Some(_)) => {
                let text = time.value.clone().into_string().unwrap_or_default();
                self.instant(&text).ok_or_else(|| invalid(format!("'{text}' is not a timestamp")))
            }
            (ast::TableVersion::Function(call), Some(_)) => snapshot(call).ok_or_else(|| {
                invalid("VERSION AS OF takes the id of a snapshot, or a tag in quotes".to_owned())
            }),
            (ast::TableVersion::Function(call), None) if snapshot(call).is_some() => {
                let message = format!(
                    "VERSION AS OF is not supported for '{}', which has no snapshots",
                    name.value
                );
                Err(rainstorm_parser::error::unsupported(span, message))
            }
            _ => return,
        };
        *version = None;
        let found = found.map_err(|error| self.errors.push(error)).ok();
        if let Some((catalog, found)) = catalog.zip(found) {
            let (key, value) = catalog.version_option(found);
            let option =
                TableOption { key: key.to_owned(), value, key_span: span, value_span: span };
            hints.extend(hint::of_options(vec![option]));
        }
    }

    /// Reads a timestamp, which is in the session's time zone unless it has an offset.
    fn instant(&self, text: &str) -> Option<TableVersion> {
        let zone: Tz = self.context.semantics().zone.to_string().parse().ok()?;
        Some(TableVersion::Time(string_to_datetime(&zone, text).ok()?.timestamp_millis()))
    }
}

/// Reads `AT(value)`, which the parser makes of `VERSION AS OF value`.
fn snapshot(call: &Expr) -> Option<TableVersion> {
    let Expr::Function(ast::Function { name, args: FunctionArguments::List(list), .. }) = call
    else {
        return None;
    };
    let [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(value)))] = &list.args[..] else {
        return None;
    };
    match &value.value {
        _ if name.to_string() != "AT" => None,
        Value::Number(id, _) => Some(TableVersion::Id(id.clone())),
        Value::SingleQuotedString(tag) => Some(TableVersion::Tag(tag.clone())),
        _ => None,
    }
}
