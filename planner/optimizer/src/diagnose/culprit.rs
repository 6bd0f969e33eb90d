//! Finds the expression that causes an error, by planning each expression separately.
//!
//! DataFusion rarely reports a position. The culprit is the smallest expression that fails when it
//! is selected alone from the same tables. The search runs only for queries that have already
//! failed.

use std::ops::ControlFlow;

use datafusion::error::DataFusionError;
use datafusion::execution::FunctionRegistry;
use rainstorm_binder::bind::bind_query;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::resolve::constraint;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::parse::{RainstormDialect, cast};
use rainstorm_parser::visit::{change_expressions, visit, visit_expressions};
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    BinaryOperator, Cte, DataType, Expr, Function, GroupByExpr, JoinConstraint, Query, Select,
    SelectItem, SetExpr, Spanned, Value, Visitor, With,
};
use sqlparser::parser::Parser;

use super::{LITERALS, collected, locate, of_literals};
use crate::analyzer::analyze;

/// The maximum number of expressions to try. Each is bound separately, and queries can be long.
const MAX_TRIES: usize = 300;

/// Finds the smallest expression that fails by itself, and returns its errors.
pub(super) fn find(context: QueryContext<'_>, query: &Query) -> Option<SqlErrors> {
    let mut parser = Parser::new(&RainstormDialect).try_with_sql("SELECT 1").ok()?;
    let template = *parser.parse_query().ok()?;
    let mut trial = Trial { context, template, ctes: Vec::new(), tries: 0 };
    match trial.query(query) {
        ControlFlow::Break(errors) => Some(errors),
        ControlFlow::Continue(()) => None,
    }
}

struct Trial<'a> {
    context: QueryContext<'a>,
    /// A query that consists of a bare SELECT.
    template: Query,
    /// WITH queries in scope.
    ctes: Vec<Cte>,
    tries: usize,
}

type Found = ControlFlow<SqlErrors>;

impl Trial<'_> {
    fn query(&mut self, query: &Query) -> Found {
        let outside = self.ctes.len();
        for cte in query.with.iter().flat_map(|with| &with.cte_tables) {
            self.query(&cte.query)?;
            self.ctes.push(cte.clone());
        }
        let found = self.set_expr(&query.body);
        let found = match (found, query.body.as_ref(), &query.order_by) {
            (Found::Continue(()), SetExpr::Select(select), Some(order_by)) => {
                let select = &without_conditions(select);
                visit(order_by, &mut Expressions { trial: self, select, depth: 0 })
            }
            (found, ..) => found,
        };
        self.ctes.truncate(outside);
        found
    }

    fn set_expr(&mut self, body: &SetExpr) -> Found {
        match body {
            SetExpr::Select(select) => self.select(select),
            SetExpr::Query(query) => self.query(query),
            SetExpr::SetOperation { left, right, .. } => {
                self.set_expr(left)?;
                self.set_expr(right)
            }
            SetExpr::Values(values) => {
                let SetExpr::Select(select) = self.template.body.as_ref().clone() else {
                    return Found::Continue(());
                };
                visit(values, &mut Expressions { trial: self, select: &select, depth: 0 })
            }
            _ => Found::Continue(()),
        }
    }

    fn select(&mut self, select: &Select) -> Found {
        // An error inside FROM would make every expression over it fail.
        visit(&select.from, &mut Queries(self))?;
        let plain = without_conditions(select);
        if self.errors(&plain, &one()).is_some() {
            return Found::Continue(());
        }
        let visitor = &mut Expressions { trial: self, select: &plain, depth: 0 };
        visit(&select.projection, visitor)?;
        visit(&select.from, visitor)?;
        visit(&select.selection, visitor)?;
        if let Some(condition) = &select.selection {
            visitor.trial.condition(&plain, condition)?;
        }
        visit(&select.group_by, visitor)?;
        visit(&select.having, visitor)
    }

    /// Tries a valid expression as the predicate of WHERE.
    fn condition(&mut self, select: &Select, condition: &Expr) -> Found {
        let filtered = Select { selection: Some(condition.clone()), ..select.clone() };
        let mut errors =
            self.errors(&filtered, &one()).map_or_else(Vec::new, |error| collected(&error));
        if errors.is_empty() || !errors.iter().all(is_of_expression) {
            return Found::Continue(());
        }
        let filtered = Select { selection: Some(with_types(condition)), ..filtered };
        if let Some(error) = self.errors(&filtered, &one()) {
            errors = of_literals(errors, &collected(&error));
        }
        let place = |error: SqlError| error.or_at(condition.span());
        Found::Break(SqlErrors(errors.into_iter().map(place).collect()))
    }

    /// Plans one expression alone, and returns its error.
    fn errors(&mut self, select: &Select, expr: &Expr) -> Option<DataFusionError> {
        self.tries += 1;
        if self.tries > MAX_TRIES {
            return None;
        }
        let mut select = select.clone();
        select.projection = vec![SelectItem::UnnamedExpr(expr.clone())];
        let with = With {
            with_token: AttachedToken::empty(),
            recursive: false,
            cte_tables: self.ctes.clone(),
        };
        let query = Query {
            with: Some(with).filter(|with| !with.cte_tables.is_empty()),
            body: Box::new(SetExpr::Select(Box::new(select))),
            ..self.template.clone()
        };
        let plan = bind_query(self.context, &query);
        plan.and_then(|plan| analyze(plan, Engine::Streaming, self.context)).err()
    }

    fn expression(&mut self, select: &Select, expr: &Expr) -> Found {
        if self.cannot_be_alone(expr) {
            return Found::Continue(());
        }
        let Some(error) = self.errors(select, expr) else { return Found::Continue(()) };
        let mut errors = collected(&error);
        if !errors.iter().all(is_of_expression) {
            return Found::Continue(());
        }
        if errors.iter().any(|error| error.message.contains(LITERALS))
            && let Some(error) = self.errors(select, &with_types(expr))
        {
            errors = of_literals(errors, &collected(&error));
        }
        let place = |error: SqlError| {
            let literal = locate::literal_in(&error.message, expr)
                .or_else(|| locate::quoted_in(&error.message, expr));
            error.or_at(literal.unwrap_or_else(|| expr.span()))
        };
        Found::Break(SqlErrors(errors.into_iter().map(place).collect()))
    }

    /// Returns whether an expression is invalid, or changes its meaning, in a SELECT of its own.
    fn cannot_be_alone(&self, expr: &Expr) -> bool {
        let known = |call: &Function| {
            let name = call.name.to_string();
            let functions = self.context.functions;
            functions.udf(&name).is_ok()
                || functions.udaf(&name).is_ok()
                || functions.udwf(&name).is_ok()
        };
        let found = visit_expressions(expr, |part| match part {
            Expr::Function(call) if !known(call) => ControlFlow::Break(()),
            Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. } => {
                ControlFlow::Break(())
            }
            _ => ControlFlow::Continue(()),
        });
        // A custom operator stands for a clause of the JSON function around it.
        found.is_break() || matches!(expr, Expr::BinaryOp { op: BinaryOperator::Custom(_), .. })
    }
}

/// Casts integer literals that fit to INT, so that messages show the type that they have in SQL.
fn with_types(expr: &Expr) -> Expr {
    let mut expr = expr.clone();
    change_expressions(&mut expr, |part| {
        if let Expr::Value(value) = part
            && let Value::Number(digits, _) = &value.value
            && digits.parse::<i32>().is_ok()
        {
            *part = cast(part.clone(), DataType::Int(None));
        }
    });
    expr
}

fn one() -> Expr {
    Expr::Value(Value::Number("1".to_owned(), false).into())
}

/// Returns whether an error is the expression's own, and not a result of planning it alone.
fn is_of_expression(error: &SqlError) -> bool {
    matches!(error.code, SqlErrorCode::Type | SqlErrorCode::Constant(_) | SqlErrorCode::Unsupported)
        && !error.message.contains("GROUP BY")
}

/// Returns a SELECT from the same tables, without a select list, predicates or grouping.
fn without_conditions(select: &Select) -> Select {
    let mut plain = select.clone();
    plain.distinct = None;
    plain.projection.clear();
    plain.selection = None;
    plain.group_by = GroupByExpr::Expressions(Vec::new(), Vec::new());
    plain.having = None;
    plain.qualify = None;
    for join in plain.from.iter_mut().flat_map(|from| &mut from.joins) {
        if let Some(JoinConstraint::On(condition)) = constraint(&mut join.join_operator) {
            *condition = Expr::Value(Value::Boolean(true).into());
        }
    }
    plain
}

/// Visits the queries inside a part of a statement.
struct Queries<'t, 'a>(&'t mut Trial<'a>);

impl Visitor for Queries<'_, '_> {
    type Break = SqlErrors;

    fn pre_visit_query(&mut self, query: &Query) -> Found {
        self.0.query(query)
    }
}

/// Visits expressions, inner ones first.
struct Expressions<'t, 'a, 's> {
    trial: &'t mut Trial<'a>,
    select: &'s Select,
    /// The number of enclosing queries.
    depth: usize,
}

impl Visitor for Expressions<'_, '_, '_> {
    type Break = SqlErrors;

    fn pre_visit_query(&mut self, query: &Query) -> Found {
        self.depth += 1;
        if self.depth == 1 { self.trial.query(query) } else { Found::Continue(()) }
    }

    fn post_visit_query(&mut self, _query: &Query) -> Found {
        self.depth -= 1;
        Found::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &Expr) -> Found {
        if self.depth > 0 || matches!(expr, Expr::Identifier(_)) {
            return Found::Continue(());
        }
        self.trial.expression(self.select, expr)
    }
}
