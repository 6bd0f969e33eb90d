//! Warns of valid SQL that does not mean what it means in PostgreSQL.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ops::ControlFlow;

use rainstorm_core::semantics::Semantics;
use sqlparser::ast::{Expr, Select, SelectItem, Visit, Visitor};

use crate::bind::{corrected_call, name_of};
use crate::settings::Settings;
use crate::syntax::{
    Alteration, ColumnClause, ColumnClauseKind, ParsedStatement, Statement, TableCommand,
};
use crate::visit::visit;

const BARE_DECIMAL: &str = "NUMERIC or DECIMAL without a precision and a scale is DECIMAL(10, 0), \
    which rounds 19.99 to 20; write the digits to keep, as in NUMERIC(18, 2)";
const SERIES: &str = "GENERATE_SERIES in a SELECT list returns one array, not a row for each \
    element; write UNNEST(GENERATE_SERIES(…)) for rows, or cast it to an ARRAY type for the array";

/// Returns the warnings about a statement, each once. Only its tokens show whether it
/// [has a bare DECIMAL](crate::parse::has_bare_decimal).
pub(super) fn warnings(
    parsed: &ParsedStatement,
    has_bare_decimal: bool,
    settings: &Settings,
) -> BTreeSet<String> {
    if settings.is_postgres() {
        return BTreeSet::new();
    }
    let warnings = has_bare_decimal.then(|| BARE_DECIMAL.to_owned()).into_iter().collect();
    let mut advisor = Advisor { semantics: settings.semantics(), warnings };
    advisor.statement(&parsed.statement);
    advisor.warnings
}

struct Advisor {
    semantics: Semantics,
    warnings: BTreeSet<String>,
}

impl Advisor {
    fn statement(&mut self, statement: &Statement) {
        match statement {
            Statement::Query(query) => self.examine(query),
            Statement::Insert(inserts) => inserts.iter().for_each(|it| self.examine(&it.source)),
            Statement::CreateTable(create) => self.columns(&create.columns),
            Statement::CreateView(create) => self.examine(&create.query),
            Statement::CreateFunction(create) => self.examine(&create.body),
            Statement::Explain(inner) | Statement::Analyze(inner) => self.statement(inner),
            Statement::Materialized(command) if let Some(view) = command.definition() => {
                self.examine(&view.query);
            }
            Statement::Table(command) => match &**command {
                TableCommand::CreateAs { query, .. } | TableCommand::Copy { query, .. } => {
                    self.examine(query);
                }
                TableCommand::Write(write) => {
                    write.insert().iter().for_each(|insert| self.examine(&insert.source));
                    self.examine(&write.assignments);
                    self.examine(&write.filter);
                }
                TableCommand::Alter(_, change) if let Alteration::Add(columns, _) = &**change => {
                    self.columns(columns);
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn columns(&mut self, columns: &[ColumnClause]) {
        for column in columns {
            if let ColumnClauseKind::Computed(expr) = &column.kind {
                self.examine(expr);
            }
        }
    }

    fn examine(&mut self, node: &impl Visit) {
        let ControlFlow::Continue(()) = visit(node, self);
    }
}

impl Visitor for Advisor {
    type Break = Infallible;

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<Infallible> {
        let is_series = |item: &SelectItem| match item {
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
                uses_series_as_value(expr)
            }
            _ => false,
        };
        self.warnings.extend(select.projection.iter().any(is_series).then(|| SERIES.to_owned()));
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<Infallible> {
        if let Expr::Function(call) = expr
            && let Some(meaning) =
                corrected_call(call, self.semantics).and_then(|it| it.misunderstanding)
        {
            self.warnings.insert(format!(
                "the pattern of {} is read as Java's, in which {meaning}, and a string whose fields \
                 contradict each other gives NULL; write it as in 'yyyy-MM-dd HH:mm:ss'",
                name_of(call).to_uppercase()
            ));
        }
        ControlFlow::Continue(())
    }
}

/// Returns whether an expression calls GENERATE_SERIES, and does not treat the result as an array.
fn uses_series_as_value(expr: &Expr) -> bool {
    match expr {
        Expr::Function(call) => name_of(call).eq_ignore_ascii_case("generate_series"),
        Expr::Nested(inner) => uses_series_as_value(inner),
        Expr::BinaryOp { left, right, .. } => {
            uses_series_as_value(left) || uses_series_as_value(right)
        }
        Expr::Cast { expr, data_type, .. } => {
            uses_series_as_value(expr) && !data_type.to_string().contains(['<', '['])
        }
        _ => false,
    }
}
