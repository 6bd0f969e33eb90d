//! Turns an optimized plan into nodes, if all its operators have one.

use std::sync::Arc;

use datafusion::arrow::compute::SortOptions;
use datafusion::common::{DFSchema, NullEquality};
use datafusion::logical_expr::{
    Aggregate, Expr, FetchType, Join, JoinType, Limit, LogicalPlan, SkipType, Sort, Values,
};
use rainstorm_functions::sql_name;

use super::access::{SortKey, Wanted};
use super::chain::{Chain, is_ordered};
use super::expression::schema_of;
use super::plan::{Aggregation, IndexJoin, Kept, Node, Path, RowStep, Search};
use super::{AggregateCall, Expression};

/// The most levels of a plan.
pub(super) const LEVELS: usize = 24;
/// The most expressions in VALUES.
const VALUES_MAX: usize = 1024;

/// Compiles a plan that has at most this many levels.
pub(super) fn compile(plan: &LogicalPlan, levels: usize) -> Option<Node> {
    if let Some(chain) = Chain::of(plan, levels, false) {
        return Some(chain.search(Wanted::All));
    }
    let levels = levels.checked_sub(1)?;
    let step =
        |input, step: Option<RowStep>| Some(Node::Step(Box::new(compile(input, levels)?), step?));
    match plan {
        LogicalPlan::SubqueryAlias(alias) => compile(&alias.input, levels),
        LogicalPlan::Filter(filter) => {
            let condition = Expression::compile(&filter.predicate, filter.input.schema());
            step(&filter.input, condition.map(RowStep::Filter))
        }
        LogicalPlan::Projection(projection) => {
            let exprs = all(&projection.expr, projection.input.schema());
            step(
                &projection.input,
                exprs.map(|it| RowStep::Project(it, schema_of(&projection.schema))),
            )
        }
        LogicalPlan::EmptyRelation(empty)
            if empty.produce_one_row && empty.schema.fields().is_empty() =>
        {
            Some(Node::Values(vec![Vec::new()], schema_of(&empty.schema)))
        }
        LogicalPlan::Values(Values { schema, values }) => {
            (values.len() * schema.fields().len() <= VALUES_MAX).then_some(())?;
            let rows = values.iter().map(|row| all(row, &DFSchema::empty()));
            Some(Node::Values(rows.collect::<Option<_>>()?, schema_of(schema)))
        }
        LogicalPlan::Sort(sort) => sorted(sort, levels),
        LogicalPlan::Limit(limit) => limited(limit, levels),
        LogicalPlan::Aggregate(aggregate) => {
            extremes(aggregate, levels).or_else(|| grouped(aggregate, levels))
        }
        LogicalPlan::Join(join) => joined(join, levels),
        _ => None,
    }
}

/// Compiles a query that only selects columns of a relation with a key. People expect those in its order.
pub(super) fn listing(plan: &LogicalPlan) -> Option<Node> {
    let Chain { read, origins, .. } = Chain::of(plan, LEVELS, true)?;
    let is_plain = origins.iter().all(Option::is_some)
        && read.steps.iter().all(|step| matches!(step, RowStep::Project(..)));
    let position = |column: &usize| read.columns.partition_point(|it| it < column);
    let key: Vec<_> = read.relation.key.iter().map(position).collect();
    (is_plain && !key.is_empty())
        .then(|| Node::Search(Box::new(Search { read, path: Path::Listing(key) })))
}

fn all(exprs: &[Expr], schema: &DFSchema) -> Option<Vec<Expression>> {
    exprs.iter().map(|expr| Expression::compile(expr, schema)).collect()
}

fn sorted(Sort { expr: keys, input, fetch }: &Sort, levels: usize) -> Option<Node> {
    let keys = keys.iter().map(|key| (&key.expr, SortOptions::new(!key.asc, key.nulls_first)));
    let rows = match fetch.and_then(|count| Some((count, Chain::of(input, levels, false)?))) {
        Some((count, chain)) => {
            let key =
                |(expr, options)| SortKey { column: chain.compared(expr, input.schema()), options };
            chain.search(Wanted::First(count, &keys.clone().map(key).collect::<Vec<_>>()))
        }
        None => compile(input, levels)?,
    };
    let keys =
        keys.map(|(expr, options)| Some((Expression::compile(expr, input.schema())?, options)));
    let rows = Node::Sort(Box::new(rows), keys.collect::<Option<_>>()?);
    Some(Node::Limit(Box::new(rows), 0, *fetch))
}

fn limited(limit: &Limit, levels: usize) -> Option<Node> {
    let (SkipType::Literal(skip), FetchType::Literal(fetch)) =
        (limit.get_skip_type().ok()?, limit.get_fetch_type().ok()?)
    else {
        return None;
    };
    let rows = match fetch.and_then(|count| Some((count, Chain::of(&limit.input, levels, false)?)))
    {
        Some((count, chain)) => chain.search(Wanted::First(count.saturating_add(skip), &[])),
        None => compile(&limit.input, levels)?,
    };
    Some(Node::Limit(Box::new(rows), skip, fetch))
}

/// Compiles MIN and MAX without groups as the first row in an order.
fn extremes(aggregate: &Aggregate, levels: usize) -> Option<Node> {
    let Aggregate { input, group_expr, aggr_expr, schema, .. } = aggregate;
    let chain = Chain::of(input, levels, false).filter(|_| group_expr.is_empty())?;
    let first_value = |expr: &Expr| {
        let Expr::AggregateFunction(call) = expr.clone().unalias() else { return None };
        let ([value], None) = (&call.params.args[..], &call.params.filter) else { return None };
        let descending =
            ["min", "max"].iter().position(|it| *it == sql_name(call.func.name()))? == 1;
        let options = SortOptions::new(descending, false);
        let key = SortKey { column: Some(chain.compared(value, input.schema())?), options };
        let rows = chain.search(Wanted::First(1, &[key]));
        let value = Expression::compile(value, input.schema()).filter(|_| rows.uses_index())?;
        let rows = Node::Sort(Box::new(rows), vec![(value.clone(), options)]);
        Some((Node::Limit(Box::new(rows), 0, Some(1)), value))
    };
    let schema = schema_of(schema);
    let column = |(position, expr)| {
        let ((row, value), field) = (first_value(expr)?, schema.project(&[position]).ok()?);
        Some(Node::Step(Box::new(row), RowStep::Project(vec![value], Arc::new(field))))
    };
    let columns = aggr_expr.iter().enumerate().map(column).collect::<Option<_>>()?;
    Some(Node::Extremes(columns, schema))
}

fn grouped(aggregate: &Aggregate, levels: usize) -> Option<Node> {
    let Aggregate { input, group_expr, aggr_expr, schema, .. } = aggregate;
    let mut key_fields = schema.fields().iter().take(group_expr.len());
    key_fields
        .all(|field| is_ordered(field.data_type()) && !field.data_type().is_floating())
        .then_some(())?;
    let calls = aggr_expr
        .iter()
        .map(|call| AggregateCall::of(call, input.schema()))
        .collect::<Option<_>>()?;
    let aggregation =
        Aggregation { keys: all(group_expr, input.schema())?, calls, schema: schema_of(schema) };
    Some(Node::Aggregate(Box::new(compile(input, levels)?), aggregation))
}

fn joined(join: &Join, levels: usize) -> Option<Node> {
    let is_plain = join.null_equality == NullEquality::NullEqualsNothing && !join.null_aware;
    // What is kept if the left side is the outer one, and if the right side is.
    let kept = match join.join_type {
        _ if !is_plain => return None,
        JoinType::Inner => [Some(Kept::Pairs), Some(Kept::Pairs)],
        JoinType::Left => [Some(Kept::PairsAndOuter), None],
        JoinType::Right => [None, Some(Kept::PairsAndOuter)],
        JoinType::LeftSemi => [Some(Kept::MatchedOuter), Some(Kept::MatchedInner)],
        JoinType::RightSemi => [Some(Kept::MatchedInner), Some(Kept::MatchedOuter)],
        JoinType::LeftAnti => [Some(Kept::UnmatchedOuter), None],
        JoinType::RightAnti => [None, Some(Kept::UnmatchedOuter)],
        _ => return None,
    };
    let sides = kept.into_iter().zip([true, false]);
    let mut joins: Vec<_> =
        sides.filter_map(|(kept, left)| index_join(join, left, kept?, levels)).collect();
    joins.sort_by_key(|join| !join.outer.uses_index());
    let mut joins: Vec<_> = joins.into_iter().map(|join| Node::Join(Box::new(join))).collect();
    if joins.len() > 1 { Some(Node::Either(joins)) } else { joins.pop() }
}

fn index_join(join: &Join, is_outer_left: bool, kept: Kept, levels: usize) -> Option<IndexJoin> {
    let (outer, inner) =
        if is_outer_left { (&join.left, &join.right) } else { (&join.right, &join.left) };
    let chain = Chain::of(inner, levels, false)?;
    let sides = join
        .on
        .iter()
        .map(|(left, right)| if is_outer_left { (left, right) } else { (right, left) });
    let on: Vec<(&Expr, &Expr)> = sides.collect();
    let pair_of = |column: &usize| {
        on.iter().find(|(_, key)| chain.compared(key, inner.schema()) == Some(*column)).copied()
    };
    let probes =
        chain.indexes.iter().map(|index| (index, index.iter().map_while(pair_of).collect()));
    let (index, probed): (_, Vec<_>) =
        probes.rev().max_by_key(|(index, pairs): &(_, Vec<_>)| {
            (pairs.len() == index.len() && **index == chain.read.relation.key, pairs.len())
        })?;
    let compiled = |(own, other): &(&Expr, &Expr)| {
        Expression::compile(own, outer.schema()).zip(Expression::compile(other, inner.schema()))
    };
    let others = on.iter().filter(|pair| !probed.contains(pair));
    let pairs = join.left.schema().join(join.right.schema()).ok().filter(|_| !probed.is_empty())?;
    let filter = match &join.filter {
        Some(filter) => Some(Expression::compile(filter, &pairs)?),
        None => None,
    };
    Some(IndexJoin {
        outer: compile(outer, levels)?,
        inner: chain.read.clone(),
        index: index.clone(),
        on: probed.iter().chain(others).map(compiled).collect::<Option<_>>()?,
        probed: probed.len(),
        filter,
        pairs: schema_of(&pairs),
        is_outer_left,
        kept,
    })
}
