//! Rejects syntax that sqlparser accepts and Rainstorm does not support.
//!
//! DataFusion would misinterpret such syntax, ignore it, or report it without a position.

use std::ops::ControlFlow;

use rainstorm_functions::Registry;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::json::as_keywords;
use rainstorm_parser::syntax::emit::EmitClause;
use rainstorm_parser::visit::visit;
use sqlparser::ast::{
    Expr, Fetch, LimitClause, Query, Select, SelectItem, SetExpr, Spanned, TableFactor,
    TopQuantity, Value, ValueWithSpan, Visit, Visitor,
};
use sqlparser::tokenizer::Span;

use super::flink_functions::refuse_table_function;
use super::postgres::is_known;

/// Returns an error for each unsupported construct in a statement.
pub(super) fn unsupported<T: Visit>(
    node: &T,
    is_python_call: &dyn Fn(&TableFactor) -> bool,
) -> Vec<SqlError> {
    let mut refusals = Refusals(Vec::new(), is_python_call);
    let _ = visit(node, &mut refusals);
    refusals.0
}

/// Returns an error for each aggregate or window function in a clause, except within its
/// subqueries.
pub(super) fn misplaced_aggregates<T: Visit>(
    node: &T,
    clause: &str,
    functions: &Registry,
) -> Vec<SqlError> {
    let mut found = MisplacedAggregates { clause, functions, depth: 0, errors: Vec::new() };
    let _ = visit(node, &mut found);
    found.errors
}

struct MisplacedAggregates<'a> {
    clause: &'a str,
    functions: &'a Registry,
    /// The number of enclosing queries.
    depth: usize,
    errors: Vec<SqlError>,
}

impl Visitor for MisplacedAggregates<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _query: &Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _query: &Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
        let (kind, help) = if call.over.is_some() {
            ("window", "compute it in a subquery in FROM")
        } else if self.functions.aggregate(&call.name.to_string()).is_none() {
            return ControlFlow::Continue(());
        } else if self.clause == "WHERE" {
            ("aggregate", "use HAVING")
        } else {
            ("aggregate", "compute it in a subquery in FROM")
        };
        if self.depth == 0 {
            let message = format!("{kind} functions are not allowed in {}", self.clause);
            let error = SqlError::at(SqlErrorCode::Type, call.name.span(), message);
            self.errors.push(error.with_help(help));
        }
        ControlFlow::Continue(())
    }
}

/// The errors, and the test for a table function in Python.
struct Refusals<'a>(Vec<SqlError>, &'a dyn Fn(&TableFactor) -> bool);

impl Refusals<'_> {
    fn add(&mut self, span: Span, what: &str) {
        self.0.push(refusal(span, what));
    }

    fn add_with_help(&mut self, span: Span, what: &str, help: &str) {
        self.0.push(refusal(span, what).with_help(help));
    }
}

fn refusal(span: Span, what: &str) -> SqlError {
    SqlError::at(SqlErrorCode::Unsupported, span, format!("{what} is not supported"))
}

impl Visitor for Refusals<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        if let Some(Fetch { quantity, with_ties, percent }) = &query.fetch {
            let span = quantity.as_ref().map_or_else(|| query.span(), Spanned::span);
            let has_limit = match &query.limit_clause {
                Some(LimitClause::LimitOffset { limit, .. }) => limit.is_some(),
                Some(LimitClause::OffsetCommaLimit { .. }) => true,
                None => false,
            };
            if *with_ties {
                self.add(span, "FETCH … WITH TIES");
            } else if *percent {
                self.add(span, "FETCH … PERCENT");
            } else if has_limit {
                self.add_with_help(span, "LIMIT together with FETCH", "write one of them");
            }
        }
        if let Some(LimitClause::LimitOffset { limit, offset, .. }) = &query.limit_clause {
            for (clause, count) in
                [("LIMIT", limit.as_ref()), ("OFFSET", offset.as_ref().map(|offset| &offset.value))]
            {
                if let Some(count @ Expr::Subquery(_)) = count {
                    self.add(count.span(), &format!("a subquery in {clause}"));
                }
            }
        }
        if let SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) = &*query.body {
            let help = "it can be in the WITH clause at the very start of a SELECT, INSERT, UPDATE or DELETE";
            self.add_with_help(query.span(), "INSERT, UPDATE or DELETE inside a query", help);
        }
        if !query.locks.is_empty()
            || (query.for_clause.is_some() && EmitClause::of(query).is_none())
        {
            let help = "in the dialect postgres, a plain SELECT of one table can lock its rows";
            self.add_with_help(query.body.span(), "SELECT … FOR", help);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        let token = select.select_token.0.span;
        if let Some(top) = &select.top {
            let rows = match &top.quantity {
                Some(TopQuantity::Constant(rows)) => rows.to_string(),
                Some(TopQuantity::Expr(rows)) => rows.to_string(),
                None => "n".to_owned(),
            };
            self.add_with_help(token, "TOP", &format!("write LIMIT {rows} at the end"));
        }
        if let Some(into) = &select.into {
            self.add_with_help(into.name.span(), "SELECT INTO", "write INSERT INTO … SELECT");
        }
        for item in &select.projection {
            let (SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options)) = item
            else {
                continue;
            };
            let except = if options.opt_except.is_some() {
                "* EXCEPT"
            } else if options.opt_exclude.is_some() {
                "* EXCLUDE"
            } else {
                continue;
            };
            self.add_with_help(item.span(), except, "name the columns");
        }
        let clauses = [
            ("CLUSTER BY", select.cluster_by.first().map(Spanned::span)),
            ("DISTRIBUTE BY", select.distribute_by.first().map(Spanned::span)),
            ("SORT BY", select.sort_by.first().map(|sort| sort.expr.span())),
            ("LATERAL VIEW", select.lateral_views.first().map(|view| view.lateral_view.span())),
            ("PREWHERE", select.prewhere.as_ref().map(Spanned::span)),
            ("CONNECT BY", select.connect_by.first().map(|_| token)),
        ];
        for (clause, span) in clauses {
            if let Some(span) = span {
                self.add(span, clause);
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        if self.1(factor) {
            return ControlFlow::Continue(());
        }
        if let Some(refusal) = refuse_table_function(factor) {
            self.0.push(refusal);
            return ControlFlow::Continue(());
        }
        let (what, span) = match factor {
            TableFactor::Pivot { table, .. } => ("PIVOT", table.span()),
            TableFactor::Unpivot { table, .. } => ("UNPIVOT", table.span()),
            TableFactor::JsonTable { json_expr, .. } => ("JSON_TABLE", json_expr.span()),
            TableFactor::OpenJsonTable { json_expr, .. } => ("OPENJSON", json_expr.span()),
            TableFactor::XmlTable { row_expression, .. } => ("XMLTABLE", row_expression.span()),
            TableFactor::SemanticView { name, .. } => ("SEMANTIC_VIEW", name.span()),
            TableFactor::Table { name, sample: Some(_), .. } => ("TABLESAMPLE", name.span()),
            TableFactor::Derived { subquery, sample: Some(_), .. } => {
                ("TABLESAMPLE", subquery.span())
            }
            TableFactor::Function { lateral: true, name, .. } if !is_known(&name.to_string()) => {
                let help = "use UNNEST, or a Python function that RETURNS TABLE";
                let what = format!("LATERAL {name} with this function");
                self.add_with_help(name.span(), &what, help);
                return ControlFlow::Continue(());
            }
            _ => return ControlFlow::Continue(()),
        };
        self.add(span, what);
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        let (what, span, help) = match expr {
            Expr::Convert { expr, .. } => ("CONVERT", expr.span(), "use CAST, ENCODE or DECODE"),
            Expr::RLike { expr, .. } => ("RLIKE", expr.span(), "use REGEXP_LIKE"),
            Expr::Prefixed { prefix, .. } if prefix.value.starts_with('_') => {
                ("a character set before a literal", prefix.span, "all strings are UTF-8")
            }
            Expr::Value(ValueWithSpan { value: Value::Placeholder(_), span })
                if as_keywords(expr).is_none() =>
            {
                ("a parameter", *span, "write the value, or ${NAME} and -D NAME=value")
            }
            Expr::Substring { expr, substring_from: None, substring_for: None, .. } => (
                "SUBSTRING of one argument",
                expr.span(),
                "add a start position, as in SUBSTRING(s, 1, 3)",
            ),
            _ => return ControlFlow::Continue(()),
        };
        self.add_with_help(span, what, help);
        ControlFlow::Continue(())
    }
}
