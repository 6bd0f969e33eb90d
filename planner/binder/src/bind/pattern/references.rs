//! Replaces what DEFINE and MEASURES read from the rows of a match with columns.

use std::ops::ControlFlow;

use datafusion::common::DFSchema;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::planner::RelationPlannerContext;
use rainstorm_core::graph::RowOfMatch;
use rainstorm_parser::error::{fail, unsupported};
use rainstorm_parser::parse::pattern::PATTERN_FUNCTIONS;
use rainstorm_parser::parse::tree::call;
use rainstorm_parser::visit::{change_expressions, visit_mut};
use sqlparser::ast::{
    Expr as SqlExpr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident,
    ObjectNamePart, Query, Spanned, Value, VisitorMut,
};

use super::invalid;
use super::syntax::Variables;
use crate::inspect::free_name;
use crate::stream::{MatchValue, Navigation, unaliased};

/// Collects the values that the expressions of one MATCH_RECOGNIZE read.
pub(super) struct References<'a> {
    pub(super) variables: &'a Variables,
    pub(super) input: &'a DFSchema,
    pub(super) context: &'a mut dyn RelationPlannerContext,
    pub(super) values: Vec<MatchValue>,
}

impl References<'_> {
    /// Returns the name of the column for a value, which is added unless it exists.
    pub(super) fn add(
        &mut self,
        navigation: Navigation,
        expr: Option<Expr>,
        name: String,
    ) -> Ident {
        let known =
            self.values.iter().position(|it| it.navigation == navigation && it.expr == expr);
        let place = known.unwrap_or_else(|| {
            let name = free_name(name, |name| self.values.iter().any(|it| it.name == name));
            self.values.push(MatchValue { name, navigation, expr });
            self.values.len() - 1
        });
        Ident::with_quote('`', &self.values[place].name)
    }

    /// Rewrites an expression whose plain columns belong to `row`, or else to the last row.
    pub(super) fn rewrite(&mut self, expr: &mut SqlExpr, row: Option<RowOfMatch>) -> Result<()> {
        match visit_mut(expr, &mut Rewriter { references: self, row, depth: 0 }) {
            ControlFlow::Break(error) => Err(error),
            ControlFlow::Continue(()) => Ok(()),
        }
    }

    /// Removes the qualifier from the names of a column and its fields, and returns its variable.
    fn unqualify(&self, names: &mut Vec<Ident>) -> Option<usize> {
        let variable = self.variables.find(&names[0]).filter(|_| names.len() > 1);
        let is_column = self.input.has_column_with_unqualified_name(&names[0].value);
        if names.len() > 1 && (variable.is_some() || !is_column) {
            names.remove(0);
        }
        variable
    }

    fn column(&mut self, mut names: Vec<Ident>, row: Option<RowOfMatch>) -> Result<SqlExpr> {
        let row = RowOfMatch { variable: self.unqualify(&mut names), ..row.unwrap_or_default() };
        let column = self.context.sql_to_expr(SqlExpr::Identifier(names[0].clone()), self.input)?;
        let mut name = match row.variable {
            Some(variable) => format!("{}.{}", self.variables.0[variable], names[0].value),
            None => names[0].value.clone(),
        };
        let offset = |rows: usize, default| {
            if rows == default { String::new() } else { format!(", {rows}") }
        };
        if row.is_first || row.offset > 0 {
            let function = if row.is_first { "FIRST" } else { "LAST" };
            name = format!("{function}({name}{})", offset(row.offset, 0));
        }
        if row.back > 0 {
            name = format!("PREV({name}{})", offset(row.back, 1));
        }
        names[0] = self.add(Navigation::Row(row), Some(column), name);
        Ok(identifier(names))
    }

    /// Returns the replacement of a call, unless it is an ordinary function.
    fn function(
        &mut self,
        function: &Function,
        row: Option<RowOfMatch>,
    ) -> Result<Option<SqlExpr>> {
        let (name, span) = (function.name.to_string().to_uppercase(), function.name.span());
        let is_nested = row.is_some_and(|row| !matches!(&*name, "FIRST" | "LAST") || row.back == 0);
        let provider = self.context.context_provider();
        let is_aggregate = provider.get_aggregate_meta(&name.to_lowercase()).is_some();
        let value = match name.as_str() {
            _ if function.over.is_some() => return Err(refusal(function, "a window function")),
            _ if !is_aggregate && !PATTERN_FUNCTIONS.contains(&&*name) => return Ok(None),
            "NEXT" | "MATCH_NUMBER" => return Err(refusal(function, &name)),
            _ if is_nested => {
                return Err(invalid(
                    span,
                    format!("{name} cannot be used inside FIRST, LAST or PREV"),
                ));
            }
            "FIRST" | "LAST" | "PREV" => return self.navigate(function, &name, row).map(Some),
            "MATCH_PROCTIME" => return Ok(Some(call("proctime", Vec::new(), span))),
            "MATCH_ROWTIME" => self.add(Navigation::MatchTime, None, format!("{name}()")),
            "CLASSIFIER" => self.add(Navigation::Classifier, None, format!("{name}()")),
            _ => self.aggregate(function)?,
        };
        Ok(Some(SqlExpr::Identifier(value)))
    }

    fn navigate(
        &mut self,
        function: &Function,
        name: &str,
        outer: Option<RowOfMatch>,
    ) -> Result<SqlExpr> {
        let malformed = || {
            let message =
                format!("{name} takes a value and a constant, non-negative number of rows");
            invalid(function.name.span(), message)
        };
        let FunctionArguments::List(list) = &function.args else { return Err(malformed()) };
        let plain = |argument: &FunctionArg| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr.clone()),
            _ => None,
        };
        let arguments: Option<Vec<_>> = list.args.iter().map(plain).collect();
        let (mut value, rows) = match arguments.as_deref() {
            Some([value]) => (value.clone(), usize::from(name == "PREV")),
            Some([value, SqlExpr::Value(rows)]) if let Value::Number(rows, _) = &rows.value => {
                (value.clone(), rows.parse::<u32>().map_err(|_| malformed())? as usize)
            }
            _ => return Err(malformed()),
        };
        let row = match name {
            "PREV" => RowOfMatch { back: rows, ..RowOfMatch::default() },
            _ => {
                RowOfMatch { is_first: name == "FIRST", offset: rows, ..outer.unwrap_or_default() }
            }
        };
        self.rewrite(&mut value, Some(row))?;
        Ok(SqlExpr::Nested(Box::new(value)))
    }

    fn aggregate(&mut self, function: &Function) -> Result<Ident> {
        let (mut bare, mut variables, mut is_plain) = (function.clone(), Vec::new(), true);
        if let FunctionArguments::List(list) = &mut bare.args
            && let [FunctionArg::Unnamed(rows)] = list.args.as_mut_slice()
            && let FunctionArgExpr::QualifiedWildcard(name) = rows
            && let [ObjectNamePart::Identifier(name)] = name.0.as_slice()
        {
            variables.push(Some(self.variables.require(name)?));
            *rows = FunctionArgExpr::Wildcard;
        }
        let mut bare = SqlExpr::Function(bare);
        change_expressions(&mut bare, |part| match part {
            SqlExpr::CompoundIdentifier(names) => {
                variables.push(self.unqualify(names));
                *part = identifier(std::mem::take(names));
            }
            SqlExpr::Function(call) => {
                is_plain &= !PATTERN_FUNCTIONS.contains(&&*call.name.to_string().to_uppercase());
            }
            _ => {}
        });
        // A bare column belongs to the variable of the others.
        let mut variables = variables.into_iter().flatten();
        let variable = variables.next();
        if !is_plain || variables.any(|other| Some(other) != variable) {
            let message = format!("the argument of {function} must read the rows of one variable");
            return Err(invalid(function.name.span(), message));
        }
        let call = unaliased(&self.context.sql_to_expr(bare, self.input)?).clone();
        if !matches!(call, Expr::AggregateFunction(_)) {
            return Err(refusal(function, &function.name.to_string().to_uppercase()));
        }
        Ok(self.add(Navigation::Aggregate(variable), Some(call), function.to_string()))
    }
}

fn identifier(mut names: Vec<Ident>) -> SqlExpr {
    if names.len() == 1 {
        SqlExpr::Identifier(names.remove(0))
    } else {
        SqlExpr::CompoundIdentifier(names)
    }
}

fn refusal(function: &Function, what: &str) -> DataFusionError {
    fail(unsupported(function.name.span(), format!("{what} in MATCH_RECOGNIZE is not supported")))
}

struct Rewriter<'r, 'a> {
    references: &'r mut References<'a>,
    row: Option<RowOfMatch>,
    /// How far the visit is inside a replacement, which must be left alone.
    depth: usize,
}

impl VisitorMut for Rewriter<'_, '_> {
    type Break = DataFusionError;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Self::Break> {
        ControlFlow::Break(fail(unsupported(
            query.span(),
            "a subquery in MATCH_RECOGNIZE is not supported",
        )))
    }

    fn pre_visit_expr(&mut self, expr: &mut SqlExpr) -> ControlFlow<Self::Break> {
        let replacement = match &*expr {
            _ if self.depth > 0 => Ok(None),
            SqlExpr::Identifier(name) => {
                self.references.column(vec![name.clone()], self.row).map(Some)
            }
            SqlExpr::CompoundIdentifier(names) => {
                self.references.column(names.clone(), self.row).map(Some)
            }
            SqlExpr::Function(function) => self.references.function(function, self.row),
            _ => Ok(None),
        };
        match replacement {
            Err(error) => return ControlFlow::Break(error),
            Ok(Some(replacement)) => (*expr, self.depth) = (replacement, 1),
            Ok(None) => self.depth += usize::from(self.depth > 0),
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _expr: &mut SqlExpr) -> ControlFlow<Self::Break> {
        self.depth = self.depth.saturating_sub(1);
        ControlFlow::Continue(())
    }
}
