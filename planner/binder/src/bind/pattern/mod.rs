//! Plans MATCH_RECOGNIZE.
//!
//! ```text
//! Projection: the keys and the measures
//!   Projection: the values that these read, and the condition of each variable
//!     Recognize: a column for each value that is read from the rows of a match
//! ```
//!
//! So the analyzer treats all expressions as it does any others. The optimizer then
//! [moves the conditions](rainstorm_optimizer::rewrite) into the node.

mod references;
mod syntax;

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, SortExpr, lit};
use rainstorm_core::graph::RowOfMatch;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};
use rainstorm_parser::interval::interval_ms;
use rainstorm_parser::parse::pattern::{WITHIN, variables_of};
use sqlparser::ast::{
    Expr as SqlExpr, Measure, OrderByExpr, RowsPerMatch, Spanned, SymbolDefinition, TableFactor,
};
use sqlparser::tokenizer::Span;

use self::references::References;
use self::syntax::Variables;
use crate::stream::{Navigation, PatternRule, Recognize, plan_of, unaliased};

/// Plans MATCH_RECOGNIZE. In batch mode, no row is late.
#[derive(Debug)]
pub(super) struct PatternPlanner {
    pub(super) is_batch: bool,
}

impl RelationPlanner for PatternPlanner {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let TableFactor::MatchRecognize {
            table,
            partition_by,
            order_by,
            measures,
            rows_per_match,
            after_match_skip,
            pattern,
            mut symbols,
            alias,
        } = relation
        else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let span = table.span();
        if matches!(rows_per_match, Some(RowsPerMatch::AllRows(_))) {
            let error = unsupported(span, "ALL ROWS PER MATCH is not supported");
            return Err(fail(error.with_help("collect the rows of a match with ARRAY_AGG")));
        }
        let (input, variables) = (context.plan(*table)?, Variables(variables_of(&pattern)));
        let within = symbols.extract_if(.., |it| it.symbol.value == WITHIN).next();
        let within_ms = within.map(|it| length_ms(it.definition, context)).transpose()?;
        let order_by = sort_keys(order_by, input.schema(), context, span)?;
        let mut references = References {
            variables: &variables,
            input: input.schema(),
            context,
            values: Vec::new(),
        };
        let (keys, outputs) = outputs(partition_by, measures, &mut references)?;
        let measured = references.values.len();
        let conditions = conditions(symbols, &mut references)?;
        let values = references.values;
        let rule = PatternRule {
            pattern: variables.pattern(&pattern, span)?,
            skip: variables.skip(after_match_skip.as_ref())?,
            variables: variables.0.clone(),
            within_ms,
            measured,
            is_batch: self.is_batch,
        };
        let found =
            plan_of(Recognize::try_new(input, (keys, order_by), values, Arc::new(rule), None)?);

        let mut columns: Vec<Expr> = found.schema().iter().take(measured).map(Expr::from).collect();
        for (name, condition) in variables.0.iter().zip(conditions) {
            let condition =
                condition.map(|it| context.sql_to_expr(it, found.schema())).transpose()?;
            columns.push(condition.unwrap_or(lit(true)).alias(Recognize::condition_name(name)));
        }
        let defined = LogicalPlanBuilder::from(found).project(columns)?;
        let output =
            |it: Measure| Ok(context.sql_to_expr(it.expr, defined.schema())?.alias(it.alias.value));
        let outputs = outputs.into_iter().map(output).collect::<Result<Vec<_>>>()?;
        let plan = defined.project(outputs)?.build()?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, alias))))
    }
}

fn invalid(span: Span, message: impl Into<String>) -> DataFusionError {
    fail(SqlError::at(SqlErrorCode::InvalidStatement, span, message))
}

fn length_ms(length: SqlExpr, context: &mut dyn RelationPlannerContext) -> Result<i64> {
    let span = length.span();
    let length_ms = match unaliased(&context.sql_to_expr(length, &DFSchema::empty())?) {
        Expr::Literal(value, _) => interval_ms(value).filter(|ms| *ms > 0),
        _ => None,
    };
    let message =
        "WITHIN takes a positive interval of days to milliseconds, such as INTERVAL '5' SECOND";
    length_ms.ok_or_else(|| invalid(span, message))
}

fn sort_keys(
    order_by: Vec<OrderByExpr>,
    input: &DFSchema,
    context: &mut dyn RelationPlannerContext,
    span: Span,
) -> Result<Vec<SortExpr>> {
    if order_by.is_empty() {
        return Err(invalid(span, "MATCH_RECOGNIZE needs an ORDER BY, which begins with a time"));
    }
    let key = |key: OrderByExpr| {
        let asc = key.options.asc.unwrap_or(true);
        let nulls_first = key.options.nulls_first.unwrap_or(asc);
        Ok(context.sql_to_expr(key.expr, input)?.sort(asc, nulls_first))
    };
    order_by.into_iter().map(key).collect()
}

/// Returns the keys, and the output columns over the references.
fn outputs(
    partition_by: Vec<SqlExpr>,
    measures: Vec<Measure>,
    references: &mut References<'_>,
) -> Result<(Vec<Expr>, Vec<Measure>)> {
    let (mut keys, mut outputs) = (Vec::new(), Vec::new());
    for key in partition_by {
        let span = key.span();
        let Expr::Column(column) = references.context.sql_to_expr(key, references.input)? else {
            let error =
                unsupported(span, "PARTITION BY an expression in MATCH_RECOGNIZE is not supported");
            return Err(fail(error.with_help("compute it as a column of a subquery")));
        };
        let (row, name) = (Navigation::Row(RowOfMatch::default()), column.name.clone());
        keys.push(Expr::Column(column));
        let expr = SqlExpr::Identifier(references.add(row, keys.last().cloned(), name.clone()));
        outputs.push(Measure { expr, alias: name.as_str().into() });
    }
    for mut measure in measures {
        if outputs.iter().any(|known| known.alias.value == measure.alias.value) {
            let message =
                format!("MATCH_RECOGNIZE has two columns named '{}'", measure.alias.value);
            return Err(invalid(measure.alias.span, message));
        }
        references.rewrite(&mut measure.expr, None)?;
        outputs.push(measure);
    }
    // Rows need a column in order to be counted.
    if references.values.is_empty() {
        references.add(Navigation::Classifier, None, "CLASSIFIER()".to_owned());
    }
    Ok((keys, outputs))
}

/// Returns the condition of each variable over the references, if it has one.
fn conditions(
    symbols: Vec<SymbolDefinition>,
    references: &mut References<'_>,
) -> Result<Vec<Option<SqlExpr>>> {
    let mut conditions = vec![None; references.variables.0.len()];
    for SymbolDefinition { symbol, mut definition } in symbols {
        references.rewrite(&mut definition, None)?;
        if conditions[references.variables.require(&symbol)?].replace(definition).is_some() {
            return Err(invalid(
                symbol.span,
                format!("variable '{}' is defined twice", symbol.value),
            ));
        }
    }
    Ok(conditions)
}
