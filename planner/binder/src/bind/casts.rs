//! Disambiguates columns whose expressions differ only in casts or subqueries.
//!
//! DataFusion names aggregates and grouping keys after their expressions without the casts, and
//! then rejects duplicate names, as with `SUM(k)` and `SUM(CAST(k AS DOUBLE))`. Such a cast is
//! wrapped in a function that keeps it in the name. The same applies to subqueries, and to UNNEST,
//! where DataFusion would confuse the two columns.
//! See <https://github.com/apache/datafusion/issues/18975>.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use rainstorm_functions::{AS_WRITTEN, Registry};
use rainstorm_parser::parse::call;
use rainstorm_parser::visit::{change_expressions, visit, visit_expressions};
use sqlparser::ast::{Expr, GroupByExpr, Query, Select, Spanned, Value, Visitor};

/// Marks the casts that are the only difference between two columns of a query.
pub(super) fn disambiguate_casts(query: &mut Query, functions: &Registry) {
    // Marking an inner cast changes the text of the cast around it, which then needs another pass.
    let mut marked = BTreeSet::new();
    while mark_casts(query, functions, &mut marked) {}
}

/// Marks such casts unless they are `marked`, and returns whether there were any.
fn mark_casts(query: &mut Query, functions: &Registry, marked: &mut BTreeSet<String>) -> bool {
    let mut named = Named { functions, by_name: BTreeMap::new() };
    let _ = visit(query, &mut named);
    let alike = named.by_name.into_values().filter(|exprs| exprs.len() > 1);
    let casts: BTreeSet<String> = alike
        .flat_map(BTreeMap::into_values)
        .flatten()
        .filter(|cast| !marked.contains(cast))
        .collect();
    let count = marked.len();
    change_expressions(query, |expr| {
        let text = if is_nameless(expr) { expr.to_string() } else { return };
        if casts.contains(&text) {
            marked.insert(text.clone());
            let cast = std::mem::replace(expr, Expr::value(Value::Null));
            let (span, written) = (cast.span(), Expr::value(Value::SingleQuotedString(text)));
            *expr = call(AS_WRITTEN, vec![cast, written], span);
        }
    });
    marked.len() > count
}

/// Returns whether a column's name omits some of this part of its expression.
fn is_nameless(part: &Expr) -> bool {
    matches!(
        part,
        Expr::Cast { .. } | Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. }
    )
}

/// Collects the expressions after which DataFusion names columns.
struct Named<'a> {
    functions: &'a Registry,
    /// For each name, the full SQL of the expressions that get it, and the casts in each.
    by_name: BTreeMap<String, BTreeMap<String, Vec<String>>>,
}

impl Named<'_> {
    fn note(&mut self, expr: &Expr) {
        let mut casts = Vec::new();
        let _ = visit_expressions(expr, |part| {
            if is_nameless(part) {
                casts.push(part.to_string());
            }
            ControlFlow::<()>::Continue(())
        });
        let mut name = expr.clone();
        if !casts.is_empty() {
            change_expressions(&mut name, |part| {
                if let Expr::Cast { expr, .. } = part {
                    *part = std::mem::replace(expr, Expr::value(Value::Null));
                } else if is_nameless(part) {
                    *part = Expr::value(Value::Null);
                }
            });
        }
        self.by_name.entry(name.to_string()).or_default().insert(expr.to_string(), casts);
    }
}

impl Visitor for Named<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        if let GroupByExpr::Expressions(keys, _) = &select.group_by {
            for key in keys {
                self.note(key);
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        if let Expr::Function(function) = expr
            && (function.over.is_some()
                || function.name.to_string().eq_ignore_ascii_case("unnest")
                || self.functions.aggregate(&function.name.to_string()).is_some())
        {
            self.note(expr);
        }
        ControlFlow::Continue(())
    }
}
