//! Estimates from samples of managed relations, for the choices that depend on how values are distributed.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, BooleanArray};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema};
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator};
use datafusion::physical_expr::create_physical_expr;
use rainstorm_binder::infer;
use rainstorm_binder::stream::{Derived, column_of, unaliased};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::hash::hash_columns;
use rainstorm_core::memory::generated::evaluate;
use rainstorm_parser::visit::Rewrite as _;

use super::joins::sizes::Size;

/// A group with this many rows or values is divided, so that it can spill.
const LARGE_GROUP: f64 = 500_000.0;

/// Expressions over the scan that their values come from.
pub(super) struct Origin<'a> {
    scan: &'a Derived<'a>,
    exprs: Vec<Expr>,
    /// The predicate directly above the scan.
    filter: Option<&'a Expr>,
}

/// How the values of some expressions are distributed in their table.
pub(super) struct Frequencies {
    pub(super) rows_per_value: f64,
    /// The fraction of the rows that have the most frequent value.
    top_fraction: f64,
}

impl<'a> Origin<'a> {
    /// Returns `None` unless expressions over a node are computed from the columns of one scan.
    pub(super) fn of(node: &'a Derived<'a>, exprs: &[Expr]) -> Option<Self> {
        let schema = node.plan.schema();
        let replaced = |by: &dyn Fn(usize) -> Option<Expr>| -> Option<Vec<Expr>> {
            exprs.iter().map(|expr| with_columns(expr, schema, by)).collect()
        };
        match (node.plan, node.inputs.as_slice()) {
            (LogicalPlan::TableScan(_), _) => {
                Some(Self { scan: node, exprs: exprs.to_vec(), filter: None })
            }
            (LogicalPlan::Projection(select), [input]) => {
                Self::of(input, &replaced(&|column| select.expr.get(column).cloned())?)
            }
            (LogicalPlan::Aggregate(aggregate), [input]) => {
                Self::of(input, &replaced(&|column| aggregate.group_expr.get(column).cloned())?)
            }
            (LogicalPlan::SubqueryAlias(_), [input]) => {
                let below = |column| Some(input.plan.schema().qualified_field(column).into());
                Self::of(input, &replaced(&below)?)
            }
            (LogicalPlan::Filter(filter), [input]) => {
                let origin = Self::of(input, exprs)?;
                let is_direct = std::ptr::eq(origin.scan, input);
                Some(Self {
                    filter: is_direct.then_some(&filter.predicate).or(origin.filter),
                    ..origin
                })
            }
            (_, inputs) => {
                let has_all = |input: &&Derived<'_>| {
                    let mut columns = exprs.iter().flat_map(Expr::column_refs);
                    columns.all(|column| input.plan.schema().has_column(column))
                };
                Self::of(inputs.iter().find(has_all)?, exprs)
            }
        }
    }

    /// Returns the values of the expressions in each sampled block, and the rows of the table.
    fn sample(&self) -> Option<(Vec<Vec<ArrayRef>>, f64)> {
        let LogicalPlan::TableScan(scan) = self.scan.plan else { return None };
        let all = &scan.projected_schema;
        let is_read = |index: &usize| {
            let column = Column::from(all.qualified_field(*index));
            self.exprs.iter().any(|expr| expr.column_refs().contains(&column))
        };
        let field =
            |index| (all.qualified_field(index).0.cloned(), Arc::clone(&all.fields()[index]));
        let fields: Vec<_> = (0..all.fields().len()).filter(is_read).map(field).collect();
        if fields.is_empty() || self.exprs.iter().any(Expr::is_volatile) {
            return None;
        }
        let schema = DFSchema::new_with_metadata(fields, HashMap::new()).ok()?;
        let sample = infer::sample(CatalogTable::definition_of(&scan.source)?, schema.inner())?;
        let mut blocks = vec![Vec::new(); sample.blocks.len()];
        for expr in &self.exprs {
            let planning = PhysicalPlanningContext::default();
            let expr =
                create_physical_expr(expr, &schema, &ExecutionProps::new(), &planning).ok()?;
            for (values, rows) in blocks.iter_mut().zip(&sample.blocks) {
                values.push(evaluate(&expr, rows).ok()?.into_array(rows.num_rows()).ok()?);
            }
        }
        (!blocks.is_empty()).then_some((blocks, sample.rows as f64))
    }

    pub(super) fn frequencies(&self) -> Option<Frequencies> {
        let (blocks, rows) = self.sample()?;
        // The sampled rows of each value, and its block if it has only one.
        let mut values: HashMap<u64, (usize, Option<usize>)> = HashMap::new();
        let mut hashes = Vec::new();
        for (block, columns) in blocks.iter().enumerate() {
            hash_columns(columns, &mut hashes).ok()?;
            for hash in &hashes {
                let (count, only_block) = values.entry(*hash).or_insert((0, Some(block)));
                *count += 1;
                only_block.take_if(|only| *only != block);
            }
        }
        let counts = || values.values().map(|(count, _)| *count as f64);
        let sampled: f64 = counts().sum();
        // A value that occurs in one block stands for others that the sample has missed.
        let weight = |(_, only_block): &(_, Option<_>)| only_block.map_or(1.0, |_| rows / sampled);
        let distinct: f64 = values.values().map(weight).sum();
        let top_fraction = counts().fold(0.0, f64::max) / sampled;
        Some(Frequencies { rows_per_value: rows / distinct, top_fraction })
    }

    /// Returns the fraction of the rows for which the first expression is true. It is never zero.
    fn true_fraction(&self) -> Option<f64> {
        let (blocks, _) = self.sample()?;
        let values = blocks.iter().filter_map(|columns| columns[0].as_boolean_opt());
        let kept: usize = values.clone().map(BooleanArray::true_count).sum();
        let sampled: usize = values.map(BooleanArray::len).sum();
        Some(kept.max(1) as f64 / sampled.max(1) as f64)
    }

    /// Returns the fraction of a value's rows that a lookup by the expressions reads. The index has the
    /// constants of the filter too, unless it is that of the table's key.
    pub(super) fn read_fraction(&self) -> f64 {
        let LogicalPlan::TableScan(scan) = self.scan.plan else { return 1.0 };
        let table = CatalogTable::definition_of(&scan.source);
        let first_key = table.and_then(|table| table.primary_key.first());
        let mut columns = self.exprs.iter().flat_map(Expr::column_refs);
        if columns.any(|column| Some(&column.name) == first_key) {
            return 1.0;
        }
        let is_constant = |predicate: &&Expr| match predicate {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
                left.try_as_col().is_some() && right.as_literal().is_some()
            }
            Expr::Not(column) => column.try_as_col().is_some(),
            other => other.try_as_col().is_some(),
        };
        let constants = self.filter.into_iter().flat_map(split_conjunction).filter(is_constant);
        let constants = constants.cloned().reduce(Expr::and);
        constants.map_or(1.0, |constants| kept_fraction(&constants, self.scan))
    }
}

/// Replaces the columns of an expression. Returns `None` if one has no replacement.
fn with_columns(
    expr: &Expr,
    schema: &DFSchema,
    by: &dyn Fn(usize) -> Option<Expr>,
) -> Option<Expr> {
    let mut is_complete = true;
    let replaced = unaliased(expr).clone().rewrite_up(|part| {
        if part.try_as_col().is_none() {
            return Ok(Transformed::no(part));
        }
        let new = column_of(&part, schema).and_then(by);
        is_complete &= new.is_some();
        Ok(Transformed::yes(new.map_or(part, Expr::unalias)))
    });
    replaced.ok().filter(|_| is_complete).map(|replaced| replaced.data)
}

/// Returns the fraction of a node's rows that a predicate keeps, or 1 if no sample shows it.
fn kept_fraction(predicate: &Expr, node: &Derived<'_>) -> f64 {
    let origin = Origin::of(node, std::slice::from_ref(predicate));
    origin.and_then(|origin| origin.true_fraction()).unwrap_or(1.0)
}

/// Estimates the size of a node from samples.
pub(super) fn sampled_size(node: &Derived<'_>) -> Size {
    Size::with_filters(node, &kept_fraction)
}

/// Describes the largest group of a node's rows, if samples show that it should be divided. With `value`,
/// only the distinct values of that expression count.
pub(crate) fn large_group(
    node: &Derived<'_>,
    keys: &[Expr],
    value: Option<&Expr>,
) -> Option<String> {
    let frequencies = |expr: &Expr| Origin::of(node, std::slice::from_ref(expr))?.frequencies();
    let large = |size: f64| (size >= LARGE_GROUP).then_some(size);
    // The cheap estimates come first, because most groups are small.
    let unfiltered = large(Size::of(node).unfiltered)?;
    let mut fraction = 1.0_f64;
    for key in keys {
        fraction = fraction.min(frequencies(key)?.top_fraction);
        large(unfiltered * fraction)?;
    }
    let mut size = large(sampled_size(node).rows() * fraction)?;
    if let Some(value) = value {
        size = large(size.min(unfiltered / frequencies(value)?.rows_per_value))?;
    }
    let unit = if value.is_some() { "values" } else { "rows" };
    Some(format!("divided, because a group has about {} {unit}", rounded(size)))
}

/// Rounds an estimate to two digits.
pub(super) fn rounded(estimate: f64) -> u64 {
    let unit = 10_f64.powf(estimate.max(10.0).log10().floor() - 1.0);
    ((estimate / unit).round() * unit) as u64
}

/// Names expressions in the subject of a choice. A new alias of their table changes nothing.
pub(crate) fn names(exprs: &[Expr]) -> String {
    let columns = exprs.iter().flat_map(Expr::column_refs).map(|column| column.name.as_str());
    Vec::from_iter(columns.collect::<std::collections::BTreeSet<_>>()).join(", ")
}
