//! Infers the types of parameters from the expressions and columns that they meet.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr as BoundExpr, ExprSchemable as _, LogicalPlan, Operator};
use rainstorm_binder::bind::bind_query;
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::resolve::resolve_with_parameters;
use rainstorm_catalog::Column;
use rainstorm_core::postgres::label::Label;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::any_function;
use rainstorm_optimizer::query;
use rainstorm_optimizer::steps::Script;
use rainstorm_parser::parse;
use rainstorm_parser::parse::names::Qualified;
use rainstorm_parser::syntax::{Insert, Statement, TableCommand, Write, WritingWith, is_default};
use rainstorm_parser::visit::change_expressions;
use sqlparser::ast::{Expr, Query, SelectItem, SetExpr, Value};

use super::{Planner, ScriptPlanner};

type Types = BTreeMap<usize, Field>;

impl Planner {
    /// Like [`parameter_types`](Self::parameter_types). The fields have the labels of their SQL types.
    #[doc(hidden)]
    #[must_use]
    pub fn parameter_fields(&self, session: Session, script: &Script) -> BTreeMap<usize, Field> {
        let mut run = ScriptPlanner::new(self, session, &script.base_directory);
        run.set_user(&script.variables);
        if run.begin_statement(None).is_err() {
            return Types::new();
        }
        run.inline_uncommitted();
        run.parameter_fields(&script.text)
    }
}

impl ScriptPlanner<'_> {
    pub(super) fn parameter_fields(&self, sql: &str) -> Types {
        let mut types = Types::new();
        let parsed = parse::parse_annotated(
            sql,
            self.context().is_postgres(),
            self.variables.contains_key(crate::pg_catalog::POSTGRES_PORT),
            Qualified::among,
        );
        for (parsed, qualified) in parsed.unwrap_or_default() {
            if let Ok(parsed) = self.search_path().apply(&parsed, &qualified)
                && let Ok(_reading) = self.authorize(self.holder().as_ref(), &parsed.statement)
            {
                of_statement(self.context(), &parsed.statement, &mut types);
            }
        }
        types
    }
}

fn of_statement(context: QueryContext<'_>, statement: &Statement, types: &mut Types) {
    match statement {
        Statement::Query(query) => {
            let (session, query) =
                rainstorm_binder::resolve::in_own_dialect(context.session, query);
            of_query(QueryContext { session: &session, ..context }, &query, types);
        }
        Statement::Insert(inserts) => inserts.iter().for_each(|it| of_insert(context, it, types)),
        Statement::Table(command) if let TableCommand::Write(write) = &**command => {
            of_write(context, write, types);
        }
        Statement::Table(command) if let TableCommand::With(statement) = &**command => {
            of_writing_with(context, statement, types);
        }
        Statement::Explain(inner) | Statement::Analyze(inner) => {
            of_statement(context, inner, types);
        }
        _ => {}
    }
}

fn of_insert(context: QueryContext<'_>, insert: &Insert, types: &mut Types) {
    of_target(context, insert, types);
    let mut source = insert.source.clone();
    change_expressions(&mut source, |expr| {
        if is_default(expr) {
            *expr = Expr::value(Value::Null);
        }
    });
    of_query(context, &source, types);
}

/// Infers the types in each part. A query with the same columns stands for the rows of a write.
fn of_writing_with(context: QueryContext<'_>, statement: &WritingWith, types: &mut Types) {
    let mut scope = statement.with.cte_tables.clone();
    for (position, write) in &statement.writes {
        of_write(context, &statement.write_after(&scope[..*position], write), types);
        if let Some(cte) = scope.get_mut(*position) {
            *cte.query = query::returning_query(write);
        }
    }
    if let Some(query) = &statement.query {
        of_query(context, &statement.query_after(&scope, query), types);
    }
}

/// Infers the types in the rows of an INSERT, and in SET, FROM, WHERE and RETURNING.
fn of_write(context: QueryContext<'_>, write: &Write, types: &mut Types) {
    write.insert().iter().for_each(|insert| of_insert(context, insert, types));
    let Ok(table) = query::written_table(context, write) else { return };
    let Ok(assignments) = query::assignments(context, write, &table) else { return };
    for (name, value) in &assignments {
        if let Some(column) = table.physical_columns().find(|column| column.name == *name) {
            of_assigned(value, column, types);
        }
    }
    let values = assignments.into_iter().map(|(_, value)| value);
    of_query(context, &query::parameter_query(write, values), types);
}

/// Gives a parameter that is assigned as it is the type of its column.
fn of_assigned(expr: &Expr, column: &Column, types: &mut Types) {
    if let Expr::Value(value) = expr
        && let Value::Placeholder(name) = &value.value
    {
        add(types, &column.labelled_field().with_name(name));
    }
}

fn of_query(context: QueryContext<'_>, query: &Query, types: &mut Types) {
    let Ok((query, resolved)) = resolve_with_parameters(context, query) else { return };
    // Binding knows the exact Arrow types, but no others.
    let is_labelled = |parameter: &&Field| {
        let sql_type = Label::type_of(parameter);
        sql_type.is_logical() || sql_type.leaf().is_oid()
    };
    resolved.iter().filter(is_labelled).for_each(|parameter| add(types, parameter));
    if let Ok(plan) = bind_query(context, &query) {
        of_plan(&plan, types);
    }
    for parameter in &resolved {
        add(types, parameter);
    }
}

fn of_plan(plan: &LogicalPlan, types: &mut Types) {
    let mut note = |node: &LogicalPlan, expr: &BoundExpr| {
        if let Some((BoundExpr::Placeholder(parameter), data_type)) = typed(node, expr) {
            add(types, &Field::new(&parameter.id, data_type, true));
        }
        Ok(TreeNodeRecursion::Continue)
    };
    // The visitor never fails.
    drop(plan.walk_with_subqueries(|node| {
        node.walk_expressions(|expr| expr.apply(|part| note(node, part)))
    }));
}

/// Returns the operand whose type an expression determines, and that type.
fn typed<'a>(node: &LogicalPlan, expr: &'a BoundExpr) -> Option<(&'a BoundExpr, DataType)> {
    match expr {
        BoundExpr::Cast(cast) => Some((&cast.expr, cast.field.data_type().clone())),
        BoundExpr::Placeholder(it) => Some((expr, it.field.as_ref()?.data_type().clone())),
        BoundExpr::ScalarFunction(call) if any_function(Operator::Eq) == Some(call.name()) => {
            let [value, array] = &call.args[..] else { return None };
            let element = value.get_type(&merge_schema(&node.inputs())).ok()?;
            (!element.is_null()).then(|| (array, DataType::new_list(element, true)))
        }
        _ => None,
    }
}

/// Infers the types of the parameters that are inserted as they are.
fn of_target(context: QueryContext<'_>, insert: &Insert, types: &mut Types) {
    let Some(table) = context.session.table(&insert.table.value) else { return };
    let table = table.for_insert();
    let find = |name: &str| {
        let similar = || table.physical_columns().find(|it| it.name.eq_ignore_ascii_case(name));
        table.physical_columns().find(|it| it.name == name).or_else(similar)
    };
    let columns: Vec<_> = if insert.columns.is_empty() {
        let fixed: Vec<_> = insert.partition.iter().map(|(name, _)| find(&name.value)).collect();
        table.physical_columns().map(Some).filter(|it| !fixed.contains(it)).collect()
    } else {
        insert.columns.iter().map(|name| find(&name.value)).collect()
    };
    for row in rows_of(&insert.source) {
        for (expr, column) in row.into_iter().zip(&columns) {
            if let Some(column) = column {
                of_assigned(expr, column, types);
            }
        }
    }
}

/// Returns the rows of VALUES, or the select list up to its first wildcard.
fn rows_of(query: &Query) -> Vec<Vec<&Expr>> {
    match query.body.as_ref() {
        SetExpr::Values(values) => values.rows.iter().map(|row| row.iter().collect()).collect(),
        SetExpr::Select(select) => {
            let exprs = select.projection.iter().map_while(|item| match item {
                SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
                    Some(expr)
                }
                _ => None,
            });
            vec![exprs.collect()]
        }
        _ => Vec::new(),
    }
}

/// Adds a parameter, which is named as in `$1`, unless its type is already known.
fn add(types: &mut Types, parameter: &Field) {
    let number = parameter.name().strip_prefix('$').and_then(|number| number.parse().ok());
    if let Some(number) = number.filter(|_| !parameter.data_type().is_null()) {
        types.entry(number).or_insert_with(|| parameter.clone());
    }
}
