//! Plans a statement whose WITH clause has INSERT, UPDATE or DELETE, as parts that run in order.
//!
//! Each write is a part, and later parts read the rows that it returns as a transient table. So is a
//! query that is read several times, because its readers must agree on its rows.
//!
//! ```text
//! WITH moved AS (DELETE FROM a RETURNING *) INSERT INTO b SELECT * FROM moved
//!   =>  0: DELETE FROM a RETURNING *
//!       1: WITH moved AS (SELECT * FROM `rows of part 0`) INSERT INTO b SELECT * FROM moved
//! ```

use std::ops::ControlFlow;
use std::sync::Arc;

use arrow::datatypes::FieldRef;
use rainstorm_binder::bind::RowOrder;
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::resolve::{query_types, resolve_result};
use rainstorm_catalog::{Column, undeclared};
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::postgres::label::Label;
use rainstorm_core::sql_type::SqlType;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::parse::snippet;
use rainstorm_parser::syntax::{Write, WritingWith};
use rainstorm_parser::types::identifier_sql;
use rainstorm_parser::visit::visit;
use sqlparser::ast::{Cte, Ident, ObjectName, Query, Spanned as _, Visitor};
use sqlparser::tokenizer::Span;

use super::syntax::add_rows;
use super::{BoundWrite, written_table};
use crate::explain::plan_text;
use crate::query::{BATCH_PLAN, Explained, label_step, plan_select};
use crate::steps::Step;
use crate::write::{WithPart, WritePlan};

/// Plans a statement, and also returns the sections of its EXPLAIN.
///
/// # Errors
/// If a part is invalid or not supported.
pub fn plan_writing_with(
    context: QueryContext<'_>,
    statement: &WritingWith,
) -> Result<(WritePlan, Explained), SqlErrors> {
    let mut session = context.session.clone();
    session.settings.use_batch_engine();
    let mut planner = PartPlanner {
        context,
        statement,
        session,
        scope: Vec::new(),
        parts: Vec::new(),
        explained: Vec::new(),
    };
    let ctes = &statement.with.cte_tables;
    for (position, cte) in ctes.iter().enumerate() {
        check_new(&cte.alias.name, &ctes[..position])?;
        planner.add(position, cte)?;
    }
    if let Some(write) = statement.writes.get(&ctes.len()) {
        planner.write(write)?;
    }
    let main = statement.query.as_deref().map(|query| planner.query(query, RowOrder::Shown));
    let query = main.transpose()?;
    let Some(WithPart::Write(last)) = planner.parts.pop() else {
        let message = "a WITH clause lacks its INSERT, UPDATE or DELETE";
        return Err(SqlError::at(SqlErrorCode::Internal, Span::empty(), message).into());
    };
    Ok((WritePlan { earlier: planner.parts, query, ..*last }, planner.explained))
}

struct PartPlanner<'a> {
    context: QueryContext<'a>,
    statement: &'a WritingWith,
    /// It has the transient tables of the parts so far.
    session: Session,
    /// The WITH queries that the next part can read.
    scope: Vec<Cte>,
    parts: Vec<WithPart>,
    explained: Explained,
}

impl PartPlanner<'_> {
    /// Plans an item of the WITH clause, and brings it into scope.
    fn add(&mut self, position: usize, cte: &Cte) -> Result<(), SqlErrors> {
        let name = &cte.alias.name;
        let reads = reads_after(self.statement, position, name);
        if let Some(write) = self.statement.writes.get(&position) {
            match (self.write(write)?, reads.first()) {
                (Some(returning), _) => {
                    let types = self.returned_types(write);
                    self.scope.push(cte.clone());
                    self.read_last_part(&returning, types);
                }
                (None, None) => {}
                (None, Some(span)) => {
                    let message = format!("WITH query '{}' has no RETURNING clause", name.value);
                    return Err(unsupported(*span, message).into());
                }
            }
            return Ok(());
        }
        self.scope.push(cte.clone());
        if reads.len() > 1 && self.statement.writes.range(position..).next().is_some() {
            let query = self.query(&all_rows(&name.value), RowOrder::Ignored)?;
            self.parts.push(WithPart::Query(Arc::clone(&query)));
            let context = QueryContext { session: &self.session, ..self.context };
            let types = query_types(
                context,
                &self.statement.query_after(&self.scope, &all_rows(&name.value)),
            );
            self.read_last_part(&query, types);
        }
        Ok(())
    }

    /// Adds a write to the parts, and returns its RETURNING.
    fn write(&mut self, write: &Write) -> Result<Option<Arc<BatchQuery>>, SqlErrors> {
        let context = QueryContext { session: &self.session, ..self.context };
        let table = written_table(context, write)?;
        let bound =
            BoundWrite::bind(context, &self.statement.write_after(&self.scope, write), &table)?;
        if bound.job.is_some() {
            return Err(needs_streaming(write.table.span));
        }
        self.explained.extend(bound.explain(&self.session));
        let returning = bound.plan.returning.clone();
        self.parts.push(WithPart::Write(Box::new(WritePlan { values: None, ..bound.plan })));
        Ok(returning)
    }

    fn query(&mut self, query: &Query, order: RowOrder) -> Result<Arc<BatchQuery>, SqlErrors> {
        let context = QueryContext { session: &self.session, ..self.context };
        let (resolved, labels) =
            resolve_result(context, &self.statement.query_after(&self.scope, query))?;
        let mut step = plan_select(context, &resolved, order)?;
        label_step(&mut step, &labels);
        let Step::Batch { query, .. } = step else { return Err(needs_streaming(query.span())) };
        self.explained.push((BATCH_PLAN.to_owned(), plan_text(&query.plan)));
        Ok(query)
    }

    /// Returns the types of the columns of RETURNING.
    fn returned_types(&self, write: &Write) -> Vec<SqlType> {
        let write = self.statement.write_after(&self.scope, write);
        let [table, alias] =
            [&write.table, write.qualifier()].map(|name| identifier_sql(&name.value));
        let query = super::syntax::query_of(
            &write,
            &format!("SELECT 1 FROM {table} AS {alias}"),
            |select| select.projection.clone_from(&write.returning),
        );
        query_types(QueryContext { session: &self.session, ..self.context }, &query)
    }

    /// Makes the last WITH query in scope read the rows of the last part, which `query` computes.
    fn read_last_part(&mut self, query: &BatchQuery, types: Vec<SqlType>) {
        let number = self.parts.len() - 1;
        let name = format!("rows of part {number}");
        let mut columns: Vec<_> = query.plan.schema().fields().iter().map(column_of).collect();
        // A label does not tell an enum.
        for (column, sql_type) in
            columns.iter_mut().zip(types).filter(|(_, sql_type)| sql_type.is_enum())
        {
            column.sql_type = sql_type;
        }
        let dialect = self.session.settings.semantics().dialect;
        add_rows(&mut self.session, (&name, &WithPart::url(number)), columns, dialect);
        if let Some(cte) = self.scope.last_mut() {
            cte.query = all_rows(&name);
        }
    }
}

fn all_rows(name: &str) -> Box<Query> {
    snippet::query(&format!("SELECT * FROM {}", identifier_sql(name)))
}

/// Returns the column for a labelled field of a result.
fn column_of(field: &FieldRef) -> Column {
    Column {
        sql_type: Label::type_of(field),
        ..undeclared(field.name(), field.data_type().clone())
    }
}

fn check_new(name: &Ident, earlier: &[Cte]) -> Result<(), SqlError> {
    if earlier.iter().all(|cte| cte.alias.name.value != name.value) {
        return Ok(());
    }
    let message = format!("WITH query '{}' is defined twice", name.value);
    Err(SqlError::at(SqlErrorCode::Ambiguous, name.span, message))
}

fn needs_streaming(span: Span) -> SqlErrors {
    let message =
        "a query that needs streaming mode is not supported with a WITH that changes rows";
    unsupported(span, message).into()
}

/// Returns the places at which the parts after a position read a name.
fn reads_after(statement: &WritingWith, position: usize, name: &Ident) -> Vec<Span> {
    struct Reads<'a>(&'a str, Vec<Span>);

    impl Visitor for Reads<'_> {
        type Break = ();

        fn pre_visit_relation(&mut self, relation: &ObjectName) -> ControlFlow<()> {
            if let [only] = &relation.0[..]
                && let Some(read) = only.as_ident()
                && read.value.eq_ignore_ascii_case(self.0)
            {
                self.1.push(read.span);
            }
            ControlFlow::Continue(())
        }
    }

    let mut reads = Reads(&name.value, Vec::new());
    for cte in &statement.with.cte_tables[position + 1..] {
        let _ = visit(&*cte.query, &mut reads);
    }
    for (_, write) in statement.writes.range(position + 1..) {
        let _ = match write.insert() {
            Some(insert) => visit(&*insert.source, &mut reads),
            None => visit(&write.with, &mut reads),
        };
        let _ = visit(&write.assignments, &mut reads);
        let _ = visit(&write.from, &mut reads);
        let _ = visit(&write.filter, &mut reads);
        let _ = visit(&write.returning, &mut reads);
    }
    let _ = visit(&statement.query, &mut reads);
    reads.1
}
