//! Replaces the joins that choose one version of a key with [`TemporalJoin`] nodes. This precedes
//! DataFusion's rules, which would treat them as ordinary joins.

mod versions;

use arrow::datatypes::DataType;
use datafusion::common::JoinType;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Expr, ExprSchemable, Join, LogicalPlan, LogicalPlanBuilder, Operator,
};
use rainstorm_binder::stream::{
    AsOf, AsOfCondition, Comparison, TemporalJoin, TemporalTable, VersionChoice, as_of, column_of,
    conjuncts, node_of, plan_of, unaliased, version_time,
};
use rainstorm_core::graph::Nearest;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};
use rainstorm_parser::visit::Rewrite;
use sqlparser::tokenizer::Span;

use self::versions::{Role, Versions, unversioned};

/// Applies the rewrite to a whole analyzed plan.
///
/// # Errors
/// If a table has no versions, or a condition does not select one.
pub(super) fn plan_temporal_joins(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_up(|plan| {
        let LogicalPlan::Join(join) = &plan else { return Ok(Transformed::no(plan)) };
        let (right, choice) = match as_of(&join.right) {
            Some(AsOf::Condition) => of_as_of(join)?,
            Some(AsOf::Time { is_utc, .. }) => match version_time(join)? {
                Some(time) => of_system_time(join, time.column(), *is_utc)?,
                None => return Ok(Transformed::no(plan)),
            },
            None => return Ok(Transformed::no(plan)),
        };
        let joined = plan_of(TemporalJoin::try_new((*join.left).clone(), right, choice)?);
        let columns = join.schema.iter().map(Expr::from);
        Ok(Transformed::yes(LogicalPlanBuilder::from(joined).project(columns)?.build()?))
    })?;
    Ok(rewritten.data)
}

fn of_as_of(join: &Join) -> Result<(LogicalPlan, VersionChoice)> {
    let unmarked = (*join.right).clone().transform_down(|node| {
        Ok(match node_of::<TemporalTable>(&node) {
            Some(table) if table.time == AsOf::Condition => {
                Transformed::complete(table.input.clone())
            }
            _ => Transformed::no(node),
        })
    })?;
    let AsOfCondition { on, times, nearest, right, filter } =
        AsOfCondition::of(join, &unmarked.data)?;
    let choice = VersionChoice {
        join_type: join.join_type,
        on,
        is_as_of: true,
        left_time: Some(times.0),
        right_time: Some(times.1),
        nearest,
        order_by: Vec::new(),
        exists: None,
        filter,
    };
    Ok((right, choice))
}

fn of_system_time(
    join: &Join,
    time: Option<Expr>,
    is_utc: bool,
) -> Result<(LogicalPlan, VersionChoice)> {
    if !matches!(join.join_type, JoinType::Inner | JoinType::Left) {
        let error =
            unsupported(Span::empty(), "this kind of join FOR SYSTEM_TIME AS OF is not supported");
        return Err(fail(error.with_help("use JOIN or LEFT JOIN")));
    }
    let versions = Versions::of(&join.right, time.is_some())?;
    let (on, filter) = key_equalities(join, &versions.key)?;
    let with_role =
        |wanted| versions.added().filter(move |(role, _)| *role == wanted).map(|it| it.1);
    let order_by = versions.added().filter_map(|(role, column)| match role {
        Role::Order { asc, nulls_first } => Some(column.sort(asc, nulls_first)),
        Role::Time | Role::Exists => None,
    });
    let (left_time, right_time) = match (time, with_role(Role::Time).next()) {
        (Some(_), None) => return Err(unversioned("it has no WATERMARK")),
        (Some(left), Some(right)) => {
            let (left_type, right_type) =
                (left.get_type(join.left.schema())?, right.get_type(versions.plan.schema())?);
            let common = common_time(&left_type, &right_type, is_utc)?;
            let left = left.cast_to(&common, join.left.schema())?;
            (Some(left), Some(right.cast_to(&common, versions.plan.schema())?))
        }
        (None, right) => (None, right),
    };
    let choice = VersionChoice {
        join_type: join.join_type,
        on,
        is_as_of: false,
        left_time,
        right_time,
        nearest: Nearest::AtOrBefore,
        order_by: order_by.collect(),
        exists: conjunction(with_role(Role::Exists)),
        filter,
    };
    Ok((versions.plan, choice))
}

/// Returns the type in which a row's time and a version's time are compared.
fn common_time(left: &DataType, right: &DataType, is_utc: bool) -> Result<DataType> {
    match (left, right) {
        (DataType::Timestamp(unit, zone), DataType::Timestamp(other, other_zone))
            if is_utc || zone.is_some() == other_zone.is_some() =>
        {
            Ok(DataType::Timestamp(*unit.max(other), zone.clone()))
        }
        _ => {
            let message = "the time in FOR SYSTEM_TIME AS OF and the time of the table's versions \
                           must both be TIMESTAMP or both be TIMESTAMP_LTZ";
            Err(fail(SqlError::at(SqlErrorCode::Type, Span::empty(), message)))
        }
    }
}

type Equalities = Vec<(Expr, Expr)>;

/// Divides a condition into one equality for each key column of the right side, and the rest.
fn key_equalities(join: &Join, key: &[usize]) -> Result<(Equalities, Option<Expr>)> {
    let (schema, mut rest, mut on) = (join.right.schema(), conjuncts(join), Vec::new());
    // A cast of an integer or a decimal to a wider type keeps keys apart.
    let column = |operand: &Expr| match unaliased(operand) {
        Expr::Cast(cast) if !cast.field.data_type().is_floating() => column_of(&cast.expr, schema),
        other => column_of(other, schema),
    };
    for wanted in key.iter().copied() {
        let equality = |predicate: &Expr| {
            Comparison::of(predicate, join)
                .filter(|it| it.operator == Operator::Eq && column(&it.right) == Some(wanted))
        };
        let found = rest.iter().enumerate().find_map(|(place, it)| Some((place, equality(it)?)));
        let Some((place, Comparison { left, right, .. })) = found else {
            let message = format!(
                "a join FOR SYSTEM_TIME AS OF must compare the table's whole key with =, but ON does \
                 not compare '{}'",
                schema.field(wanted).name()
            );
            return Err(fail(SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message)));
        };
        rest.remove(place);
        on.push((left, right));
    }
    Ok((on, conjunction(rest)))
}
