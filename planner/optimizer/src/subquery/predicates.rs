//! Rewrites IN, EXISTS, ANY and ALL so that DataFusion's joins keep SQL's three-valued logic.
//!
//! `x IN (SELECT y …)` is unknown if no `y` equals `x` and some `y` is NULL. DataFusion's joins
//! give only true or false, which is enough under the ANDs and ORs of a filter. Elsewhere a second
//! test finds the unknown case.
//!
//! ```text
//! x NOT IN (SELECT y FROM t)    =>    NOT EXISTS (SELECT … FROM t WHERE (y = x) IS NOT FALSE)
//! ```
//!
//! DataFusion has a null-aware anti join for NOT IN, but only the batch engine runs it. It also
//! looks for NULLs in the whole input, which is wrong for a correlated subquery: there a NULL
//! counts only among the correlated rows, such as those of one window.
//! See <https://github.com/apache/datafusion/issues/25336>
//! and <https://github.com/apache/datafusion/issues/25347>.
//!
//! A correlated global aggregation returns one row even if no input row matches, which a join would
//! miss. It is treated as a scalar subquery.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchemaRef, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{Exists, InSubquery, SetComparison, SetQuantifier};
use datafusion::logical_expr::{
    BinaryExpr, Case, Expr, ExprSchemable, FetchType, Filter, LogicalPlan, LogicalPlanBuilder,
    Operator, Projection, SkipType, Subquery, binary_expr, lit, when,
};
use rainstorm_binder::coerce::common_type;
use rainstorm_binder::coerce::type_hints::is_link;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::inspect::free_name;
use rainstorm_binder::walk::{each_expression, is_correlated, is_subquery};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::Registry;
use rainstorm_parser::error::{fail, unsupported};
use rainstorm_parser::visit::Rewrite;
use sqlparser::tokenizer::Span;

/// Rewrites the subquery predicates of a filter, a projection or an aggregation.
///
/// # Errors
/// If a predicate has a type error, or a correlated subquery uses OVER, LIMIT or HAVING without
/// GROUP BY.
pub(crate) fn decorrelate_in_subqueries(
    plan: LogicalPlan,
    engine: Engine,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    if matches!(plan, LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_)) {
        return each_expression(plan, |expr, schema| {
            if !expr.exists(|part| Ok(is_subquery(part)))? {
                return Ok(Transformed::no(expr));
            }
            PredicateRewriter { functions, engine, schema: Arc::new(schema.clone()) }
                .of(expr, Position::Anywhere)
        });
    }
    let LogicalPlan::Filter(Filter { predicate, input, .. }) = plan else {
        return Ok(Transformed::no(plan));
    };
    let condition = PredicateRewriter { functions, engine, schema: Arc::clone(input.schema()) };
    let predicate = condition.of(predicate, Position::Conjunct)?;
    predicate.map_data(|predicate| Filter::try_new(predicate, input).map(LogicalPlan::Filter))
}

/// Renames an output of a correlated subquery that has the name of one of its input columns.
/// DataFusion adds the columns of the correlated predicates to the same projection.
pub(crate) fn rename_shadowing_columns(mut expr: Expr) -> Result<Transformed<Expr>> {
    let (Expr::Exists(Exists { subquery, .. })
    | Expr::InSubquery(InSubquery { subquery, .. })
    | Expr::SetComparison(SetComparison { subquery, .. })
    | Expr::ScalarSubquery(subquery)) = &mut expr
    else {
        return Ok(Transformed::no(expr));
    };
    let LogicalPlan::Projection(selected) = &*subquery.subquery else {
        return Ok(Transformed::no(expr));
    };
    let hides = |name: &str| {
        let is_it = |column: &Column| column.relation.is_some() && column.name == name;
        let has_it = |node: &LogicalPlan| Ok(node.schema().columns().iter().any(is_it));
        selected.input.exists(has_it).unwrap_or(false)
    };
    let own = selected.expr.iter().map(|column| match column {
        Expr::Alias(alias) if hides(&alias.name) => {
            (*alias.expr).clone().alias(free_name(format!("selected {}", alias.name), hides))
        }
        other => other.clone(),
    });
    let own: Vec<Expr> = own.collect();
    if subquery.outer_ref_columns.is_empty() || own == selected.expr {
        return Ok(Transformed::no(expr));
    }
    let renamed = Projection::try_new(own, Arc::clone(&selected.input))?;
    subquery.subquery = Arc::new(LogicalPlan::Projection(renamed));
    Ok(Transformed::yes(expr))
}

/// The position of a subexpression within a predicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Position {
    /// A top-level conjunct, which every row must satisfy.
    Conjunct,
    /// Only whether it is true matters.
    Truth,
    /// Whether it is unknown matters, too.
    Anywhere,
}

struct PredicateRewriter<'a> {
    functions: &'a Registry,
    engine: Engine,
    schema: DFSchemaRef,
}

impl PredicateRewriter<'_> {
    fn of(&self, expr: Expr, place: Position) -> Result<Transformed<Expr>> {
        match expr {
            Expr::BinaryExpr(BinaryExpr { op: Operator::And, .. }) => self.parts(expr, place),
            Expr::BinaryExpr(BinaryExpr { op: Operator::Or, .. })
                if place != Position::Anywhere =>
            {
                self.parts(expr, Position::Truth)
            }
            expr if is_link(&expr) => self.parts(expr, place),
            Expr::Case(ref case)
                if place != Position::Anywhere
                    && let Some(test) = only_truth(case) =>
            {
                Ok(Transformed::yes(self.of(test.clone(), place)?.data))
            }
            Expr::Exists(test) => exists(test),
            Expr::SetComparison(test) => self.compared(test),
            Expr::InSubquery(test) => self.is_in(test, place),
            // NOT (x IN (…)) is the same as NOT IN.
            Expr::Not(inner) => match *inner {
                Expr::InSubquery(test) => {
                    self.is_in(InSubquery { negated: !test.negated, ..test }, place)
                }
                inner => self.parts(Expr::Not(Box::new(inner)), Position::Anywhere),
            },
            other => self.parts(other, Position::Anywhere),
        }
    }

    fn parts(&self, expr: Expr, place: Position) -> Result<Transformed<Expr>> {
        expr.map_children(|part| self.of(part, place))
    }

    fn is_in(&self, test: InSubquery, place: Position) -> Result<Transformed<Expr>> {
        refuse_numbered(&test.subquery, false)?;
        if let Some(subquery) = with_qualifier(&test.subquery)? {
            let named = self.is_in(InSubquery { subquery, ..test }, place)?;
            return Ok(Transformed::yes(named.data));
        }
        if is_one_row(&test.subquery)? {
            let is_equal = (*test.expr).eq(Expr::ScalarSubquery(test.subquery));
            return Ok(Transformed::yes(if test.negated { !is_equal } else { is_equal }));
        }
        let is_correlated = !test.subquery.outer_ref_columns.is_empty();
        let column = test.subquery.subquery.schema().field(0);
        if !column.is_nullable() && !test.expr.nullable(&self.schema)? {
            if !is_correlated {
                return Ok(Transformed::no(Expr::InSubquery(test)));
            }
            let matches = self.matches(&test, |equal| equal)?;
            return Ok(Transformed::yes(if test.negated { !matches } else { matches }));
        }
        // The join key must be a column, not a constant.
        let is_joined =
            self.engine == Engine::Batch && !is_correlated && !test.expr.column_refs().is_empty();
        match place {
            Position::Anywhere => {
                let unknown = self.matches(&test, Expr::is_null)?;
                let is_in = if is_correlated {
                    self.matches(&test, |equal| equal)?
                } else {
                    Expr::InSubquery(InSubquery { negated: false, ..test.clone() })
                };
                let known = three_valued(is_in, unknown)?;
                Ok(Transformed::yes(if test.negated { !known } else { known }))
            }
            Position::Conjunct if is_joined => Ok(Transformed::no(Expr::InSubquery(test))),
            _ if !test.negated && is_correlated => {
                self.matches(&test, |equal| equal).map(Transformed::yes)
            }
            _ if !test.negated => Ok(Transformed::no(Expr::InSubquery(test))),
            _ => {
                let may_match = self.matches(&test, |equal| Expr::IsNotFalse(Box::new(equal)))?;
                Ok(Transformed::yes(!may_match))
            }
        }
    }

    fn compared(&self, test: SetComparison) -> Result<Transformed<Expr>> {
        refuse_numbered(&test.subquery, false)?;
        // For a single row, ANY and ALL are a plain comparison.
        if is_one_row(&test.subquery)? {
            let row = Box::new(Expr::ScalarSubquery(test.subquery));
            return Ok(Transformed::yes(Expr::BinaryExpr(BinaryExpr::new(
                test.expr, test.op, row,
            ))));
        }
        // After a cast, DataFusion would confuse the subquery's column with the one in its
        // predicates.
        let Some(op) = test.op.swap().filter(|_| !test.subquery.outer_ref_columns.is_empty())
        else {
            let subquery = apart(&test.subquery, &test.expr)?;
            return Ok(Transformed::yes(Expr::SetComparison(SetComparison { subquery, ..test })));
        };
        let any =
            |condition: fn(Expr) -> Expr| self.has_row(&test.subquery, op, &test.expr, condition);
        Ok(Transformed::yes(match test.quantifier {
            SetQuantifier::Any => three_valued(any(Expr::is_true)?, any(Expr::is_null)?)?,
            SetQuantifier::All => !three_valued(any(Expr::is_false)?, any(Expr::is_null)?)?,
        }))
    }

    /// Builds an EXISTS for a row of the subquery that satisfies `condition(row = operand)`.
    fn matches(&self, test: &InSubquery, condition: impl Fn(Expr) -> Expr) -> Result<Expr> {
        self.has_row(&test.subquery, Operator::Eq, &test.expr, condition)
    }

    /// Builds an EXISTS for a row of the subquery that satisfies `condition(row op expr)`.
    fn has_row(
        &self,
        subquery: &Subquery,
        op: Operator,
        expr: &Expr,
        condition: impl Fn(Expr) -> Expr,
    ) -> Result<Expr> {
        let subquery = &apart(subquery, expr)?;
        let column = Expr::Column(subquery.subquery.schema().columns().swap_remove(0));
        let mut outer_ref_columns = subquery.outer_ref_columns.clone();
        let outer = expr.clone().rewrite_up(|part| match part {
            Expr::Column(column) => {
                let (_, field) = Expr::Column(column.clone()).to_field(&self.schema)?;
                let outer = Expr::OuterReferenceColumn(field, column);
                outer_ref_columns.push(outer.clone());
                Ok(Transformed::yes(outer))
            }
            other => Ok(Transformed::no(other)),
        })?;
        let compared = binary_expr(column, op, outer.data);
        let compared =
            common_type::unify_operand_types(compared, subquery.subquery.schema(), self.functions)?
                .data;
        let plan = LogicalPlanBuilder::from(Arc::clone(&subquery.subquery))
            .filter(condition(compared))?
            .build()?;
        let spans = subquery.spans.clone();
        let subquery = Subquery { subquery: Arc::new(plan), outer_ref_columns, spans };
        Ok(Expr::Exists(Exists { subquery, negated: false }))
    }
}

fn three_valued(is_true: Expr, is_unknown: Expr) -> Result<Expr> {
    when(is_true, lit(true)).when(is_unknown, lit(ScalarValue::Boolean(None))).otherwise(lit(false))
}

/// Returns the test under which a [three-valued](three_valued) predicate is true.
fn only_truth(case: &Case) -> Option<&Expr> {
    let [(test, yes), (_, unknown)] = case.when_then_expr.as_slice() else { return None };
    let is_one = case.expr.is_none()
        && is_subquery(test)
        && **yes == lit(true)
        && unknown.as_literal()?.is_null()
        && *case.else_expr.as_deref()? == lit(false);
    is_one.then_some(test)
}

/// Qualifies the column of a subquery if it has no qualifier, as after a UNION. DataFusion would
/// otherwise treat it as a duplicate of the join's column.
fn with_qualifier(subquery: &Subquery) -> Result<Option<Subquery>> {
    let column = subquery.subquery.head_output_expr()?;
    if !matches!(column, Some(Expr::Column(column)) if column.relation.is_none()) {
        return Ok(None);
    }
    named(subquery, "subquery").map(Some)
}

/// Renames the column of a subquery if its operand reads a column of the same name. With one table
/// on both sides, DataFusion would confuse them.
fn apart(subquery: &Subquery, compared: &Expr) -> Result<Subquery> {
    let columns = subquery.subquery.schema().columns();
    if columns.iter().any(|column| compared.column_refs().contains(column)) {
        let is_taken = |name: &str| {
            let mut relations = compared.column_refs().into_iter().flat_map(|it| &it.relation);
            relations.any(|relation| relation.table() == name)
        };
        return named(subquery, &free_name("compared".to_owned(), is_taken));
    }
    Ok(subquery.clone())
}

fn named(subquery: &Subquery, name: &str) -> Result<Subquery> {
    let plan = LogicalPlanBuilder::from(Arc::clone(&subquery.subquery)).alias(name)?.build()?;
    let (outer_ref_columns, spans) = (subquery.outer_ref_columns.clone(), subquery.spans.clone());
    Ok(Subquery { subquery: Arc::new(plan), outer_ref_columns, spans })
}

fn exists(test: Exists) -> Result<Transformed<Expr>> {
    refuse_numbered(&test.subquery, true)?;
    if is_one_row(&test.subquery)? {
        return Ok(Transformed::yes(lit(!test.negated)));
    }
    Ok(Transformed::no(Expr::Exists(test)))
}

/// Returns whether a correlated subquery is a global aggregation. It returns one row even if no
/// input row matches, which a join would miss.
fn is_one_row(subquery: &Subquery) -> Result<bool> {
    let mut plan = subquery.subquery.as_ref();
    let mut is_chosen = false;
    loop {
        plan = match plan {
            LogicalPlan::Projection(node) => &node.input,
            LogicalPlan::SubqueryAlias(node) => &node.input,
            LogicalPlan::Sort(node) => &node.input,
            LogicalPlan::Filter(node) => {
                is_chosen = true;
                &node.input
            }
            LogicalPlan::Aggregate(node) if node.group_expr.is_empty() && is_correlated(plan)? => {
                if is_chosen {
                    return Err(refused("HAVING without GROUP BY in a correlated subquery"));
                }
                return Ok(true);
            }
            _ => return Ok(false),
        }
    }
}

/// Rejects a correlated subquery with OVER or LIMIT. These apply to the matches of one outer row,
/// but after decorrelation they would apply to all rows.
fn refuse_numbered(subquery: &Subquery, exists: bool) -> Result<()> {
    subquery.subquery.apply(|node| {
        let what = match node {
            LogicalPlan::Window(_) => "OVER in a correlated subquery",
            LogicalPlan::Limit(limit) => match (limit.get_skip_type()?, limit.get_fetch_type()?) {
                // EXISTS needs only the first row.
                (SkipType::Literal(0), FetchType::Literal(Some(1..) | None)) if exists => {
                    return Ok(TreeNodeRecursion::Continue);
                }
                _ => "LIMIT in a correlated subquery",
            },
            _ => return Ok(TreeNodeRecursion::Continue),
        };
        if is_correlated(node)? { Err(refused(what)) } else { Ok(TreeNodeRecursion::Continue) }
    })?;
    Ok(())
}

fn refused(what: &str) -> datafusion::error::DataFusionError {
    let message = format!("{what} is not supported");
    fail(unsupported(Span::empty(), message).with_help("use a join"))
}
