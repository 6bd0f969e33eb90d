//! Expression simplification before version 4 of SQL semantics: DataFusion's, without its merging of
//! IN lists.
//!
//! DataFusion merges two IN lists over the same value as if neither the value nor any item could be
//! NULL. If an expression has several lists, they are hidden from the rule and simplified
//! separately.
//! See <https://github.com/apache/datafusion/pull/24258>.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::expr::Alias;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::simplify_expressions::{ExprSimplifier, SimplifyExpressions};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use rainstorm_binder::normalize::nondeterministic::nondeterministic_calls;
use rainstorm_binder::walk::parts_of;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{fail, nondeterministic_twice};
use rainstorm_parser::visit::Rewrite;
use sqlparser::tokenizer::Span;

/// The name of the placeholder for a hidden list. A number follows it.
const HIDDEN: &str = "in_list";

/// DataFusion's `SimplifyExpressions`, with IN lists hidden from it.
#[derive(Debug, Default)]
pub(in crate::rewrite) struct SimplifyAsDataFusion(SimplifyExpressions);

impl SimplifyAsDataFusion {
    /// Simplifies the expressions of one node.
    pub(in crate::rewrite) fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let mut hidden = Vec::new();
        let plan = hide(plan, &mut hidden)?;
        if hidden.is_empty() {
            return self.0.rewrite(plan, config);
        }
        let schema = Arc::new(merge_schema(&plan.inputs()));
        let simplified = self.0.rewrite(plan, config)?;
        // Simplify only the operands. A short list would become ORs, which could then be merged
        // with others.
        let context = SimplifyContext::builder()
            .with_schema(schema)
            .with_config_options(config.options())
            .build();
        let simplifier = ExprSimplifier::new(context);
        let hidden = hidden.into_iter().map(|list| {
            let simplify = |part| simplifier.simplify(part).map(Transformed::yes);
            list.map_children(simplify).map(|list| list.data)
        });
        let hidden = hidden.collect::<Result<Vec<_>>>()?;
        simplified.transform_data(|plan| {
            let shown = plan.replace_expressions(|expr| show(expr, &hidden))?;
            Ok(Transformed::no(shown.data))
        })
    }
}

/// Rejects a call of RANDOM or UUID that simplification duplicated, in a position where it could
/// not become a column.
pub(in crate::rewrite) fn draws_once(expr: &Expr) -> Result<TreeNodeRecursion> {
    let calls = nondeterministic_calls(expr);
    if calls.iter().enumerate().any(|(place, call)| calls[..place].contains(call)) {
        return Err(fail(nondeterministic_twice(Span::empty())));
    }
    Ok(TreeNodeRecursion::Continue)
}

/// Replaces IN lists with placeholders in expressions that have several.
fn hide(plan: LogicalPlan, hidden: &mut Vec<Expr>) -> Result<LogicalPlan> {
    let names = NamePreserver::new(&plan);
    let plan = plan.replace_expressions(|expr| {
        if parts_of(&expr).iter().filter(|part| matches!(part, Expr::InList(_))).count() < 2 {
            return Ok(Transformed::no(expr));
        }
        let name = names.save(&expr);
        let expr = expr.rewrite_up(|part| {
            Ok(match part {
                Expr::InList(_) => Transformed::yes(stand_in(part, hidden)),
                other => Transformed::no(other),
            })
        })?;
        Ok(Transformed::yes(name.restore(expr.data)))
    })?;
    Ok(plan.data)
}

/// Returns the placeholder for a list. Equal lists share one.
fn stand_in(list: Expr, hidden: &mut Vec<Expr>) -> Expr {
    let known = hidden.iter().position(|known| *known == list);
    let number = known.unwrap_or_else(|| {
        hidden.push(list);
        hidden.len() - 1
    });
    let field = Arc::new(Field::new(HIDDEN, DataType::Boolean, true));
    Expr::ScalarVariable(field, vec![HIDDEN.to_owned(), number.to_string()])
}

/// Restores the hidden lists.
fn show(expr: Expr, hidden: &[Expr]) -> Result<Transformed<Expr>> {
    let shown = expr.rewrite_down(|part| {
        let Expr::ScalarVariable(_, names) = &part else { return Ok(Transformed::no(part)) };
        let list = match names.as_slice() {
            [kind, number] if kind == HIDDEN => {
                number.parse().ok().and_then(|n: usize| hidden.get(n))
            }
            _ => None,
        };
        Ok(list
            .map_or_else(|| Transformed::no(part.clone()), |list| Transformed::yes(list.clone())))
    })?;
    // Drop an alias that equals the expression's own name again.
    Ok(shown.update_data(|expr| match expr {
        Expr::Alias(Alias { expr, relation: None, name, .. })
            if expr.schema_name().to_string() == name =>
        {
            *expr
        }
        other => other,
    }))
}
