//! Plans SUBSCRIBE, AS OF and the statements about the history of a relation.

use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_catalog::{Column, Relation, TableDefinition};
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::wording::describe_ms;
use rainstorm_optimizer::query::{bind_row_filter, timestamp_of};
use rainstorm_optimizer::steps::{PipelineStep, Step, Subscription, SubscriptionOptions};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use rainstorm_parser::syntax::{PipelineCommand, Statement, Subscribe, ViewCommand};
use sqlparser::ast::{Expr, Ident};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::define;

fn invalid(span: Span, message: impl Into<String>) -> SqlError {
    SqlError::at(SqlErrorCode::InvalidStatement, span, message.into())
}

impl ScriptPlanner<'_> {
    /// Finds a relation whose changes are on the timeline.
    fn managed(&self, name: &Ident) -> Result<(Arc<TableDefinition>, Arc<Definition>), SqlErrors> {
        let refused = |why: &str| invalid(name.span, format!("'{}' {why}", name.value));
        let table = match self.relation(name)? {
            Relation::Sink(_) => None,
            other => other.table(),
        };
        if table.and_then(|it| it.materialization()).is_some_and(|it| it.served.is_none()) {
            let message = format!("materialized view '{}' has not been populated yet", name.value);
            return Err(invalid(name.span, message).into());
        }
        table.and_then(|table| Some((Arc::clone(table), table.managed()?))).ok_or_else(|| {
            refused("is not a materialized view or a table whose rows Rainstorm stores")
                .with_help("create a materialized view of it")
                .into()
        })
    }

    /// Plans SUBSCRIBE. It `is_plain` if it has nothing but a name.
    pub(super) fn subscribe(
        &mut self,
        subscribe: &Subscribe,
        as_of: Option<(Timestamp, Option<String>)>,
        is_plain: bool,
    ) -> Result<(), SqlErrors> {
        let (view, _) = self.managed(&subscribe.relation)?;
        let has_checkpoints = is_plain && view.is_materialized_view();
        let resumed = self.session.settings.resume_after();
        if !has_checkpoints || resumed.is_some() {
            self.check_timeline("this form of SUBSCRIBE", subscribe.relation.span)?;
        }
        let columns = subscribed_columns(&view, &subscribe.columns)?;
        let filter = subscribe.filter.as_ref().map(|it| bind_row_filter(self.context(), &view, it));
        let has_snapshot = resumed.is_none() && subscribe.has_snapshot.unwrap_or(as_of.is_none());
        let (as_of, origin) = resumed.or(as_of).unzip();
        let options = SubscriptionOptions {
            filter: filter.transpose()?,
            has_checkpoints,
            has_snapshot,
            has_progress: subscribe.has_progress || subscribe.has_position,
            as_of,
            origin: origin.flatten(),
            has_position: subscribe.has_position,
        };
        let time = if has_checkpoints { "checkpoint" } else { "timestamp" };
        let own = [("op", DataType::Utf8View), (time, DataType::Int64)];
        let own = own.map(|(name, data_type)| Field::new(name, data_type, false));
        let columns = columns.into_iter().map(|field| {
            let is_nullable = field.is_nullable() || !has_checkpoints;
            field.with_nullable(is_nullable)
        });
        let position =
            subscribe.has_position.then(|| Field::new("position", DataType::Utf8View, true));
        let fields: Vec<_> = own.into_iter().chain(columns).chain(position).collect();
        let schema = Arc::new(Schema::new(fields));
        let files = if view.is_materialized_view() {
            view.served_files()
        } else {
            view.connector_options()
        };
        self.push(Step::Subscribe(Box::new(Subscription { view, files, schema, options })));
        Ok(())
    }

    /// Plans a statement that has AS OF.
    pub(super) fn as_of(
        &mut self,
        statement: &Statement,
        at: &Expr,
        span: Span,
    ) -> Result<(), SqlErrors> {
        self.flush()?;
        self.check_reached(span)?;
        self.check_timeline("AS OF", span)?;
        let at = timestamp_of(self.context(), at)?;
        let command = if let Statement::Materialized(it) = statement { Some(&**it) } else { None };
        match (statement, command) {
            (_, Some(ViewCommand::Subscribe(name))) => {
                self.subscribe(&Subscribe::to(name.clone()), Some(at), false)
            }
            (_, Some(ViewCommand::Pipeline(it))) if let PipelineCommand::Subscribe(it) = &**it => {
                self.subscribe(it, Some(at), false)
            }
            _ if at.1.is_some() => {
                let error = invalid(span, "only SUBSCRIBE takes a position");
                Err(error.with_help(format!("write AS OF {}", at.0)).into())
            }
            _ => self.read_past(statement, at.0, span),
        }
    }

    pub(super) fn set_history(&mut self, name: &Ident, length: Duration) -> Result<(), SqlErrors> {
        self.check_timeline("a history", name.span)?;
        let (table, relation) = self.managed(name)?;
        if !define::is_own(&self.session, &name.value) {
            let error = invalid(name.span, format!("'{}' belongs to the catalog", name.value));
            let help = "a script changes only its own definitions: use `rainstorm sql`";
            return Err(error.with_help(help).into());
        }
        self.push(Step::Pipeline(PipelineStep::SetHistory(relation, length)));
        let kept = match length.as_millis() {
            0 => "no history".to_owned(),
            ms => format!("a history of {}", describe_ms(ms as i64)),
        };
        self.push(Step::Done { message: format!("{} keeps {kept}", table.name) });
        Ok(())
    }

    pub(super) fn show_history(&mut self, name: &Ident) -> Result<(), SqlErrors> {
        self.check_timeline("a history", name.span)?;
        let (_, relation) = self.managed(name)?;
        self.push(Step::Pipeline(PipelineStep::ShowHistory(relation)));
        Ok(())
    }
}

/// Returns the stored columns with these names, or all if there are no names.
fn subscribed_columns(table: &TableDefinition, names: &[Ident]) -> Result<Vec<Field>, SqlError> {
    let stored: Vec<_> = table.physical_columns().map(Column::field).collect();
    let mut fields: Vec<Field> = Vec::new();
    for name in names {
        let exact = stored.iter().find(|field| *field.name() == name.value);
        let found =
            exact.or_else(|| stored.iter().find(|it| it.name().eq_ignore_ascii_case(&name.value)));
        let field = found.ok_or_else(|| {
            let message = format!("'{}' has no stored column '{}'", table.name, name.value);
            let known = stored.iter().map(|field| field.name().as_str());
            SqlError::at(SqlErrorCode::UnknownColumn, name.span, message)
                .with_suggestion(suggest(&name.value, known))
        })?;
        if fields.contains(field) {
            return Err(invalid(name.span, format!("column '{}' is listed twice", name.value)));
        }
        fields.push(field.clone());
    }
    Ok(if names.is_empty() { stored } else { fields })
}
