//! Checks that a rewritten plan can run as a stream.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Join, LogicalPlan, Volatility};
use rainstorm_core::graph::ChangelogMode;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};
use sqlparser::tokenizer::Span;

use super::join::JoinMethod;
use super::nodes::{WindowTable, describe_shape, node_of};
use super::property::{OutputWatermark, Properties, TimeColumn, TimeDomain};
use super::rules::{column_of, reads_watermark, time_in, watermarked};
use super::{Derived, TemporalJoin, TemporalTable, as_of};

/// Checks a plan whose subqueries have been decorrelated.
///
/// # Errors
/// `Unsupported` or `InvalidStatement`, naming the SQL construct.
pub fn check(root: &Derived<'_>) -> Result<()> {
    table_as_of(root, false)?;
    each(root, &mut |node| {
        current_watermark(node)?;
        awaited_watermark(node)?;
        window_time(node)?;
        values_of_updates(node)?;
        super::emit::check(node, root)?;
        match (node.plan, node.inputs.as_slice()) {
            (LogicalPlan::Join(join), [left, right]) => {
                of_join(join, &left.properties, &right.properties)
            }
            _ => Ok(()),
        }
    })
}

fn each(node: &Derived<'_>, look: &mut impl FnMut(&Derived<'_>) -> Result<()>) -> Result<()> {
    for input in &node.inputs {
        each(input, look)?;
    }
    look(node)
}

pub(super) fn refuse(message: String, help: &str) -> Result<()> {
    Err(fail(unsupported(Span::empty(), message).with_help(help)))
}

/// FOR SYSTEM_TIME AS OF is allowed only as the whole right side of a join.
fn table_as_of(node: &Derived<'_>, is_looked_up: bool) -> Result<()> {
    if node_of::<TemporalTable>(node.plan).is_some() && !is_looked_up {
        let message = "FOR SYSTEM_TIME AS OF outside the right side of a join is not supported";
        return refuse(message.to_owned(), "join the table: … JOIN table FOR SYSTEM_TIME AS OF …");
    }
    for (place, input) in node.inputs.iter().enumerate() {
        let is_right = matches!(node.plan, LogicalPlan::Join(_)) && place == 1;
        let is_in_lookup = is_looked_up && node_of::<TemporalTable>(node.plan).is_none();
        table_as_of(input, (is_right || is_in_lookup) && as_of(input.plan).is_some())?;
    }
    Ok(())
}

/// `CURRENT_WATERMARK` needs an event time, and an operator whose watermark is that of its input.
fn current_watermark(node: &Derived<'_>) -> Result<()> {
    if !reads_watermark(node.plan) {
        return Ok(());
    }
    let (LogicalPlan::Projection(_) | LogicalPlan::Filter(_), [input]) =
        (node.plan, node.inputs.as_slice())
    else {
        let message = "CURRENT_WATERMARK in this position is not supported";
        return refuse(message.to_owned(), "compute it as a column of a subquery");
    };
    let is_event_time = |time: &Expr| {
        let time = time_in(time, input.plan.schema(), &input.properties.times);
        time.and_then(TimeColumn::assigns_windows) == Some(TimeDomain::Event)
    };
    for expr in node.plan.expressions() {
        if expr.exists(|part| Ok(watermarked(part).is_some_and(|time| !is_event_time(time))))? {
            let message = "the argument of CURRENT_WATERMARK is not an event time";
            let error = SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message);
            return Err(fail(
                error.with_help("pass the column of WATERMARK FOR, or a window_time"),
            ));
        }
    }
    Ok(())
}

/// Rejects a node that waits for a watermark which never arrives before the end of the input.
fn awaited_watermark(node: &Derived<'_>) -> Result<()> {
    let Properties { waits, bounded, .. } = node.properties;
    let comes = |input: &Derived<'_>| input.properties.watermark.domain().is_some();
    // A bounded side of a temporal join needs none, and lowering checks the others.
    let is_temporal = node_of::<TemporalJoin>(node.plan).is_some();
    if !waits || bounded || is_temporal || node.inputs.iter().all(comes) {
        return Ok(());
    }
    refuse(
        "a window or interval over rows without a watermark is not supported".to_owned(),
        "every input needs an event time: declare WATERMARK FOR in CREATE TABLE",
    )
}

/// A window's time column must still be a time attribute after optimization.
fn window_time(node: &Derived<'_>) -> Result<()> {
    let (Some(table), [input]) = (node_of::<WindowTable>(node.plan), node.inputs.as_slice()) else {
        return Ok(());
    };
    let Some(time) = &table.time else {
        if input.properties.changes == ChangelogMode::AppendOnly {
            return Ok(());
        }
        let message = "a window of processing time over an updating input is not supported";
        return refuse(
            message.to_owned(),
            "a retraction could fall into a different window than the row that it retracts",
        );
    };
    // Nothing is late if no watermark arrives before the end of the input.
    let watermark = input.properties.watermark;
    let is_held = matches!(watermark, OutputWatermark::None | OutputWatermark::HeldToEnd(_));
    if is_held || input.properties.keeps_windows_open() {
        return Ok(());
    }
    let known = column_of(time, table.input.schema()).and_then(|time| input.properties.times[time]);
    if known.is_some_and(|known| known.above_watermark().is_some()) {
        return Ok(());
    }
    let window = table.window;
    let message = format!(
        "{window} over {time}: the column is not a time attribute here, so its rows would be late"
    );
    Err(fail(
        SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message)
            .with_help("use the event time of a table, or the window_time of another window"),
    ))
}

/// A retraction must carry the same values as its row. Only projections and filters remember
/// volatile values, and a time filter remembers its rows.
fn values_of_updates(node: &Derived<'_>) -> Result<()> {
    let updated = |input: &Derived<'_>| input.properties.changes == ChangelogMode::Retract;
    if !node.inputs.iter().any(updated)
        || matches!(node.plan, LogicalPlan::Projection(_) | LogicalPlan::Filter(_))
        || super::follows_clock(node.plan)
    {
        return Ok(());
    }
    node.plan.walk_expressions(|expr| {
        expr.apply(|part| match part {
            Expr::ScalarFunction(call)
                if call.func.signature().volatility == Volatility::Volatile =>
            {
                let name = rainstorm_functions::sql_name(call.func.name()).to_uppercase();
                let message =
                    format!("{name}() over an updating query is not supported in this position");
                let help = "a retraction would get a different value than its row; compute \
                    it as a column of a subquery";
                // Batch mode is no alternative: it would compute a single value at the end.
                let code = SqlErrorCode::InvalidStatement;
                Err(fail(SqlError::at(code, Span::empty(), message).with_help(help)))
            }
            _ => Ok(TreeNodeRecursion::Continue),
        })
    })?;
    Ok(())
}

fn of_join(join: &Join, left: &Properties, right: &Properties) -> Result<()> {
    if join.null_aware {
        let help = "write NOT EXISTS (SELECT … WHERE …)";
        return refuse("NOT IN with a subquery in this position is not supported".to_owned(), help);
    }
    let JoinMethod::Window(pairs) = JoinMethod::of(join, left, right)? else { return Ok(()) };
    let (one, other) = (pairs.left.kind.window, pairs.right.kind.window);
    if one == other {
        return Ok(());
    }
    refuse(
        format!(
            "a join of different windows, {} and {}, is not supported",
            describe_shape(&one),
            describe_shape(&other)
        ),
        "both sides need windows of the same kind and lengths",
    )
}
