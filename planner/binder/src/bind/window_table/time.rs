//! Finds the time attribute of a windowing table function.

use arrow::datatypes::DataType;
use datafusion::common::{Column, ExprSchema};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::planner::RelationPlannerContext;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use rainstorm_core::time::is_instant;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use sqlparser::ast::{
    Expr as SqlExpr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Spanned,
};
use sqlparser::tokenizer::Span;

use super::{Call, resolve};
use crate::stream::{TimeColumn, TimeDomain, is_updated, time_in, time_of, times_of, unaliased};

/// The time that assigns rows to windows.
pub(super) enum Time {
    /// A column of the input.
    Column(Column),
    /// A nested field of the input.
    Field(Expr),
    /// Processing time, and whether it is an instant.
    Arrival { is_instant: bool },
}

impl Call {
    /// Returns the time and its domain. A timestamp that is not a time attribute has no domain.
    pub(super) fn time(
        &self,
        input: &LogicalPlan,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<(Time, Option<TimeDomain>)> {
        let Some(argument) = self.argument("TIMECOL")? else {
            let length = if self.function == "SESSION" { "GAP" } else { "SIZE" };
            if self.is_grouped() && self.argument(length)?.is_some() {
                return Ok((Time::Column(self.only_event_time(input)?), Some(TimeDomain::Event)));
            }
            return Err(self.wrong(format!("{} requires a time column", self.function)));
        };
        let (names, span) = match argument {
            SqlExpr::Function(call) => (descriptor(call), call.span()),
            SqlExpr::Identifier(name) => (Some(vec![name.clone()]), name.span),
            SqlExpr::CompoundIdentifier(names) => (Some(names.clone()), argument.span()),
            other => (None, other.span()),
        };
        let Some(names) = names else {
            return Err(self.wrong(format!("{} needs DESCRIPTOR(column)", self.function)));
        };
        if let Some(field) = nested_field(input, &names, context) {
            let is_event_time = time_in(&field, input.schema(), &times_of(input)?).is_some();
            let is_column = resolve(input.schema(), &names).is_ok();
            if is_event_time || (!is_column && is_updated(input)?) {
                return Ok((Time::Field(field), Some(TimeDomain::Event)));
            } else if !is_column {
                return Ok((Time::Field(field), None));
            }
        }
        let column = resolve(input.schema(), &names)?;
        let data_type = input.schema().data_type(&column)?;
        let time = time_of(input, &column)?;
        if time == Some(TimeColumn::Processing) {
            return Ok((
                Time::Arrival { is_instant: is_instant(data_type) },
                Some(TimeDomain::Clock),
            ));
        }
        let is_timestamp = matches!(data_type, DataType::Timestamp(..));
        match time.and_then(TimeColumn::assigns_windows) {
            Some(domain) => Ok((Time::Column(column), Some(domain))),
            // Windows over updating input do not wait for a watermark.
            None if is_timestamp && is_updated(input)? => {
                Ok((Time::Column(column), Some(TimeDomain::Event)))
            }
            None if is_timestamp => Ok((Time::Column(column), None)),
            None => Err(self.no_timestamp(&column.name, span)),
        }
    }

    fn no_timestamp(&self, name: &str, span: Span) -> DataFusionError {
        let message = format!("{} over '{name}', which is not a timestamp", self.function);
        let help = format!(
            "convert it in a subquery or a computed column: CAST({name} AS TIMESTAMP), or TO_TIMESTAMP_LTZ({name}, 3) for a number"
        );
        fail(SqlError::at(SqlErrorCode::InvalidStatement, span, message).with_help(help))
    }

    /// Returns a table's only event-time column, which Arroyo's `GROUP BY tumble(interval …)` uses
    /// implicitly.
    fn only_event_time(&self, input: &LogicalPlan) -> Result<Column> {
        let times = times_of(input)?;
        let columns = input.schema().columns().into_iter().zip(times);
        let columns: Vec<Column> = columns
            .filter(|(_, time)| {
                time.and_then(TimeColumn::assigns_windows) == Some(TimeDomain::Event)
            })
            .map(|(column, _)| column)
            .collect();
        let [time] = columns.as_slice() else {
            let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
            let found = match names.as_slice() {
                [] => "has no event time".to_owned(),
                names => format!("has several event times: {}", names.join(", ")),
            };
            return Err(self.wrong(format!("{} over a table that {found}", self.function)));
        };
        Ok(time.clone())
    }
}

/// Returns the nested field that `names` spell, after an optional table name, if it is a timestamp.
fn nested_field(
    input: &LogicalPlan,
    names: &[Ident],
    context: &mut dyn RelationPlannerContext,
) -> Option<Expr> {
    let schema = input.schema();
    let mut paths = [names, &names[1..]].into_iter().filter(|path| path.len() > 1);
    paths.find_map(|path| {
        let field = context.sql_to_expr(SqlExpr::CompoundIdentifier(path.to_vec()), schema).ok()?;
        let is_time = matches!(field.get_type(schema).ok()?, DataType::Timestamp(..));
        (is_time && matches!(unaliased(&field), Expr::ScalarFunction(_))).then_some(field)
    })
}

fn descriptor(call: &Function) -> Option<Vec<Ident>> {
    let FunctionArguments::List(list) = &call.args else { return None };
    if !call.name.to_string().eq_ignore_ascii_case("descriptor") {
        return None;
    }
    match list.args.as_slice() {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(SqlExpr::Identifier(name)))] => {
            Some(vec![name.clone()])
        }
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(SqlExpr::CompoundIdentifier(names)))] => {
            Some(names.clone())
        }
        _ => None,
    }
}
