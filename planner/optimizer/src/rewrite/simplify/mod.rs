//! Expression simplification.
//!
//! DataFusion's simplifier cannot be configured, and some of its rules change results. Since version
//! 4 of SQL semantics, only the rules that are listed here run. Each keeps the type and the value of
//! an expression for every row, including NULL, NaN and -0.0. A rule may drop an operand whose value
//! cannot affect the result, but it never makes an expression fail where it did not before.

#![expect(clippy::unnecessary_wraps, reason = "all rules have one signature")]

mod calls;
mod case;
mod casts;
mod comparisons;
mod constants;
mod lists;
mod logic;

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::settings::Settings;
use rainstorm_parser::visit::Rewrite;

pub(super) use self::casts::comparison_with_literal;
use super::overrides::simplify::{SimplifyAsDataFusion, draws_once};

/// Rewrites the root of an expression, or returns `None` if it does not apply.
type Rule = fn(&Expr, &SimplifyContext) -> Result<Option<Expr>>;

/// The rules. The first that applies to a node wins.
const RULES: &[Rule] = &[
    constants::fold_constant,
    constants::propagate_null,
    comparisons::compare_with_boolean,
    comparisons::compare_with_itself,
    logic::drop_constant_operand,
    logic::drop_repeated_operand,
    logic::factor_disjunction,
    comparisons::merge_equal_bounds,
    logic::push_down_not,
    case::compare_branches,
    case::drop_constant_conditions,
    case::expand_boolean_case,
    calls::expand_call,
    calls::shorten_call,
    comparisons::expand_between,
    comparisons::replace_trivial_like,
    comparisons::test_non_nullable,
    lists::decide_list,
    lists::merge_equalities,
    casts::unwrap_in_comparison,
    casts::unwrap_in_list,
];

/// The most passes over an expression. One rule often enables another.
const MAX_PASSES: usize = 8;

/// The optimizer rule that simplifies the expressions of each plan node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Simplify {
    /// With DataFusion's rules, as before version 4 of SQL semantics.
    AsDataFusion,
    /// With [`RULES`].
    Safely,
    /// Only the calls that cannot be evaluated as they are. Tests compare with this.
    Minimally,
}

impl Simplify {
    /// Returns the rule for a session.
    pub(crate) fn of(settings: &Settings) -> Self {
        if settings.skips_simplification() {
            Self::Minimally
        } else if settings.semantics().version >= SemanticsVersion::V4 {
            Self::Safely
        } else {
            Self::AsDataFusion
        }
    }
}

impl OptimizerRule for Simplify {
    fn name(&self) -> &'static str {
        "simplify_expressions"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let simplified = match self {
            Self::AsDataFusion => SimplifyAsDataFusion::default().rewrite(plan, config)?,
            Self::Safely => {
                // The operands of a join key must stay on their sides.
                let swaps = !matches!(plan, LogicalPlan::Join(_));
                each_expression(plan, config, &|expr, context| simplify(expr, swaps, context))?
            }
            Self::Minimally => each_expression(plan, config, &|expr, context| {
                repeat(expr, &[calls::expand_call], context)
            })?,
        };
        if simplified.transformed {
            simplified.data.walk_expressions(draws_once)?;
        }
        Ok(simplified)
    }
}

/// Rewrites the expressions of a node, and keeps their names.
fn each_expression(
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
    rewrite: &dyn Fn(Expr, &SimplifyContext) -> Result<Transformed<Expr>>,
) -> Result<Transformed<LogicalPlan>> {
    let schema = match &plan {
        // Its filters may read columns that it does not return.
        LogicalPlan::TableScan(scan) => {
            DFSchema::try_from_qualified_schema(scan.table_name.clone(), &scan.source.schema())?
        }
        other => merge_schema(&other.inputs()),
    };
    let context = SimplifyContext::builder()
        .with_schema(Arc::new(schema))
        .with_config_options(config.options())
        .build();
    let names = NamePreserver::new(&plan);
    let named = |expr: Expr| {
        let name = names.save(&expr);
        Ok(rewrite(expr, &context)?.update_data(|expr| name.restore(expr)))
    };
    plan.replace_expressions(|expr| match expr {
        Expr::GroupingSet(_) => expr.map_children(named),
        other => named(other),
    })
}

fn simplify(expr: Expr, swaps: bool, context: &SimplifyContext) -> Result<Transformed<Expr>> {
    let expr = if swaps { pass(expr, &[comparisons::order_operands], context)?.data } else { expr };
    // Lists are expanded last, because other rules merge equalities into them.
    repeat(expr, RULES, context)?
        .map_data(|expr| Ok(pass(expr, &[lists::expand_short_list], context)?.data))
}

/// Applies rules until none changes the expression.
fn repeat(expr: Expr, rules: &[Rule], context: &SimplifyContext) -> Result<Transformed<Expr>> {
    let mut result = Transformed::no(expr);
    for _ in 0..MAX_PASSES {
        let next = pass(result.data, rules, context)?;
        if !next.transformed {
            return Ok(Transformed::new_transformed(next.data, result.transformed));
        }
        result = next;
    }
    Ok(result)
}

/// Applies at most one rule to each node, bottom-up.
fn pass(expr: Expr, rules: &[Rule], context: &SimplifyContext) -> Result<Transformed<Expr>> {
    expr.rewrite_up(|node| {
        if matches!(node, Expr::Column(_) | Expr::Literal(..)) {
            return Ok(Transformed::no(node));
        }
        for rule in rules {
            if let Some(simpler) = rule(&node, context)? {
                return Ok(Transformed::yes(simpler));
            }
        }
        Ok(Transformed::no(node))
    })
}
