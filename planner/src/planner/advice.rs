//! Warns of valid SQL that does not mean what it means in PostgreSQL or DuckDB.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ops::ControlFlow;

use rainstorm_binder::bind::{corrected_call, name_of, second_literal};
use rainstorm_core::semantics::Semantics;
use rainstorm_parser::settings::Settings;
use rainstorm_parser::syntax::{
    Alteration, ColumnClause, ColumnClauseKind, ParsedStatement, Statement, TableCommand,
};
use rainstorm_parser::visit::visit;
use sqlparser::ast::{Expr, Function, Select, SelectItem, Value, Visit, Visitor};

const BARE_DECIMAL: &str = "NUMERIC or DECIMAL without a precision and a scale is DECIMAL(10, 0), \
    which rounds 19.99 to 20; write the digits to keep, as in NUMERIC(18, 2)";
const SERIES: &str = "GENERATE_SERIES in a SELECT list returns one array, not a row for each \
    element; write UNNEST(GENERATE_SERIES(…)) for rows, or cast it to an ARRAY type for the array";

/// Returns the warnings about a statement, each once. Only its tokens show whether it
/// [has a bare DECIMAL](rainstorm_parser::parse::has_bare_decimal).
pub(super) fn warnings(
    parsed: &ParsedStatement,
    has_bare_decimal: bool,
    settings: &Settings,
) -> BTreeSet<String> {
    let is_postgres = settings.is_postgres();
    let warnings = (has_bare_decimal && !is_postgres).then(|| BARE_DECIMAL.to_owned());
    let warnings = warnings.into_iter().collect();
    let mut advisor = Advisor { semantics: settings.semantics(), is_postgres, warnings };
    advisor.statement(&parsed.statement);
    advisor.warnings
}

struct Advisor {
    semantics: Semantics,
    is_postgres: bool,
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
        let has_series = !self.is_postgres && select.projection.iter().any(is_series);
        self.warnings.extend(has_series.then(|| SERIES.to_owned()));
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<Infallible> {
        let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
        if let Some(pattern) = strftime_pattern(call, self.is_postgres) {
            self.warnings.insert(format!(
                "the pattern '{pattern}' of {} is read as Java's, in which % is an ordinary \
                 character, so the result is NULL or wrong; write it as in 'yyyy-MM-dd HH:mm:ss'",
                name_of(call).to_uppercase()
            ));
        } else if !self.is_postgres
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

/// Returns the pattern of a function that takes those of Java, if it is written for `strftime`.
fn strftime_pattern(call: &Function, is_postgres: bool) -> Option<&str> {
    let is_any = |names: &[&str]| names.iter().any(|name| name_of(call).eq_ignore_ascii_case(name));
    // PostgreSQL's functions of these names refuse such a pattern.
    let takes_pattern = (!is_postgres && is_any(&["to_timestamp", "to_date"]))
        || is_any(&["to_timestamp_ltz", "unix_timestamp", "date_format", "from_unixtime"]);
    let Value::SingleQuotedString(pattern) = second_literal(call).filter(|_| takes_pattern)? else {
        return None;
    };
    let mut fields = pattern.split('%').skip(1);
    fields
        .any(|field| field.starts_with(|letter| "YymdHMSFTbe".contains(letter)))
        .then_some(pattern)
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
