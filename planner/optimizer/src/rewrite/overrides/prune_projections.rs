//! Limits the size of the expressions that result from inlining computed columns.
//!
//! Filter pushdown and projection merging replace a column with its definition. Through a chain of
//! subqueries or views, that builds expressions which are exponential in size or in planning time.
//! A column is not inlined if the result would exceed these limits.

use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Limit, LogicalPlan};
use datafusion::optimizer::optimize_projections::OptimizeProjections;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use rainstorm_binder::inspect::{Lineage, Measure};
use rainstorm_binder::stream::unaliased;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::visit::Rewrite;

/// The maximum number of definitions that one column may expand to.
const DEFINITIONS_MAX: usize = 120;
/// The maximum number of CASEs on one path whose result is not directly another CASE. DataFusion
/// derives the type of such a result twice.
const DOUBLINGS_MAX: usize = 10;
/// The maximum nesting of protobuf messages that workers decode.
const HEIGHT_MAX: usize = 95;

/// The size of an expression after all its columns are inlined.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Inlined {
    /// The number of definitions that are inlined, counting each copy.
    definitions: usize,
    /// The largest such number for one of its columns.
    of_one_column: usize,
    doublings: usize,
    height: usize,
}

impl Inlined {
    /// Measures an expression, given the measures of its columns.
    pub(crate) fn of(expr: &Expr, column: &dyn Fn(&Column) -> Self) -> Self {
        let expr = unaliased(expr);
        if let Expr::Column(name) = expr {
            let inlined = column(name);
            return Self { of_one_column: inlined.definitions, ..inlined };
        }
        let mut whole = Self::default();
        // The visitor does not fail.
        let _ = expr.apply_children(|child| {
            let part = Self::of(child, column);
            let (doublings, height) = added(expr, child);
            let definitions = whole.definitions.saturating_add(part.definitions);
            let (doublings, height) = (part.doublings + doublings, part.height + height);
            whole = Self { definitions, ..whole.either(Self { doublings, height, ..part }) };
            Ok(TreeNodeRecursion::Continue)
        });
        whole
    }

    /// Returns whether inlining has made the expression too costly.
    pub(crate) fn is_excessive(self) -> bool {
        let is_deep = self.doublings > DOUBLINGS_MAX || self.height > HEIGHT_MAX;
        self.of_one_column > DEFINITIONS_MAX || self.definitions > 0 && is_deep
    }
}

/// Returns the doublings and the height that an expression adds to those of its child.
fn added(expr: &Expr, child: &Expr) -> (usize, usize) {
    match (expr, child) {
        (Expr::Case(_), Expr::Case(_) | Expr::Column(_)) => (0, 3),
        (Expr::Case(case), _) => {
            let is_result =
                case.when_then_expr.iter().any(|(_, then)| std::ptr::eq(&raw const **then, child));
            (usize::from(is_result), 3)
        }
        (Expr::BinaryExpr(outer), Expr::BinaryExpr(inner)) if outer.op == inner.op => (0, 0),
        _ => (0, 2),
    }
}

impl Measure for Inlined {
    fn of_definition(expr: &Expr, column: &dyn Fn(&Column) -> Self) -> Self {
        let inlined = Self::of(expr, column);
        let own = usize::from(!matches!(unaliased(expr), Expr::Column(_) | Expr::Literal(..)));
        Self { definitions: inlined.definitions.saturating_add(own), ..inlined }
    }

    fn either(self, other: Self) -> Self {
        Self {
            definitions: self.definitions.max(other.definitions),
            of_one_column: self.of_one_column.max(other.of_one_column),
            doublings: self.doublings.max(other.doublings),
            height: self.height.max(other.height),
        }
    }
}

/// The size of an expression after adjacent projections are merged.
#[derive(Clone, Copy, Default)]
struct Merged(Inlined);

impl Measure for Merged {
    fn of_definition(expr: &Expr, column: &dyn Fn(&Column) -> Self) -> Self {
        let inlined = Inlined::of_definition(expr, &|name| column(name).0);
        // DataFusion itself does not merge a definition that would be copied.
        Self(Inlined { definitions: inlined.definitions.min(1), ..inlined })
    }

    fn either(self, other: Self) -> Self {
        Self(self.0.either(other.0))
    }

    fn passes(node: &LogicalPlan) -> bool {
        matches!(node, LogicalPlan::Projection(_))
    }
}

/// DataFusion's rule that prunes and merges projections, without the merges that are too costly.
#[derive(Debug, Default)]
pub(in crate::rewrite) struct PruneProjections(OptimizeProjections);

impl OptimizerRule for PruneProjections {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let separated = plan.rewrite_up(separated)?;
        let pruned = self.0.rewrite(separated.data, config)?;
        if !separated.transformed {
            return Ok(pruned);
        }
        let without_limit = |node| match node {
            LogicalPlan::Limit(Limit { skip: None, fetch: None, input }) => {
                Ok(Transformed::yes(input.as_ref().clone()))
            }
            other => Ok(Transformed::no(other)),
        };
        pruned.map_data(|plan| Ok(plan.rewrite_up(without_limit)?.data))
    }
}

/// Puts a LIMIT without a bound between two projections that must not be merged.
fn separated(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Projection(projection) = &node else { return Ok(Transformed::no(node)) };
    let lineage = Lineage::<Merged>::below(&node);
    let is_excessive = |expr| Inlined::of(expr, &|name| lineage.column(name).0).is_excessive();
    if !Merged::passes(&projection.input) || !projection.expr.iter().any(is_excessive) {
        return Ok(Transformed::no(node));
    }
    node.map_children(|input| {
        let input = input.into();
        Ok(Transformed::yes(LogicalPlan::Limit(Limit { skip: None, fetch: None, input })))
    })
}
