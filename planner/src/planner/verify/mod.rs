//! Plans the queries with which a materialized view or a sink is verified.

mod doubts;

use std::sync::Arc;

use arrow::datatypes::Schema;
use arrow::row::{RowConverter, SortField};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, cast, ident};
use rainstorm_binder::bind::{RowOrder, bind_query};
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::privileges;
use rainstorm_binder::resolve::resolve_result;
use rainstorm_catalog::{
    Catalog, MaterializedView, TableDefinition, TableKind, relation_sql, undeclared,
};
use rainstorm_core::connector::capability::{Verification, document_schema};
use rainstorm_core::graph::{BatchQuery, JobGraph, SinkSpec, SinkTarget};
use rainstorm_core::sql_type::SqlType;
use rainstorm_core::time::TimestampMs;
use rainstorm_optimizer::diagnose::from_datafusion;
use rainstorm_optimizer::query;
use rainstorm_optimizer::steps::{PipelineStep, Step};
use rainstorm_optimizer::verify::{Method, RowCheck, Verify};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::parse;
use rainstorm_parser::settings::Settings;
use rainstorm_parser::syntax::Statement;
use rainstorm_parser::types::identifier_sql;
use sqlparser::ast::{Ident, Query};
use sqlparser::tokenizer::Span;

use super::inputs::session_of;
use super::{Planner, ScriptPlanner};

/// The options of a sink that a repair must not have: it writes once, and only the difference.
const NOT_FOR_REPAIRS: [&str; 2] = ["sink.delivery-guarantee", "sink.replace-rows"];

fn internal(message: &str) -> SqlErrors {
    SqlError::at(SqlErrorCode::Internal, Span::empty(), message).into()
}

/// Returns the table of a sink with the types in which it is compared. Its key is not trusted.
fn as_compared(table: &TableDefinition, verification: &dyn Verification) -> TableDefinition {
    let columns = table.columns.iter();
    let columns = columns
        .map(|column| undeclared(&column.name, verification.compared_type(&column.data_type)));
    TableDefinition {
        kind: TableKind::Plain,
        primary_key: Vec::new(),
        columns: columns.collect(),
        ..table.clone()
    }
}

impl Planner {
    /// Plans the first query of a view's [`RowCheck`] with only the windows that have fired at a watermark.
    ///
    /// # Errors
    /// If the view cannot be verified.
    #[doc(hidden)]
    pub fn fired_rows(
        &self,
        catalog: &Catalog,
        id: &str,
        watermark: TimestampMs,
    ) -> Result<Arc<BatchQuery>, SqlErrors> {
        let _others = privileges::unrestricted();
        let view = catalog.view_with_id(id).ok_or_else(|| internal("the view has been dropped"))?;
        let planner = ScriptPlanner::new(self, session_of(catalog), "/");
        let view = planner.view_of_kind(
            &Ident::with_quote('`', &view.name),
            "materialized view",
            false,
        )?;
        match planner.method_of(&view, Some(watermark))? {
            Method::Rows(check) => Ok(Arc::clone(&check.queries[0])),
            _ => Err(internal("the view has changed")),
        }
    }
}

impl ScriptPlanner<'_> {
    pub(super) fn verify(
        &mut self,
        name: &Ident,
        is_sink: bool,
        repairs: bool,
        deletes_extra_rows: bool,
    ) -> Result<(), SqlErrors> {
        self.check_timeline("VERIFY", name.span)?;
        let view =
            self.view_of_kind(name, if is_sink { "sink" } else { "materialized view" }, repairs)?;
        let method = self.method_of(&view, None).map_err(|errors| {
            let cause = errors.0.first().map_or("", |error| &error.message);
            let code = errors.0.first().map_or(SqlErrorCode::InvalidStatement, |error| error.code);
            SqlError::at(code, name.span, format!("cannot verify {view}: {cause}"))
        })?;
        // Both sides are computed here, so the database's comparisons do not matter.
        rainstorm_binder::warnings::take();
        let verify = Verify { name: view.table.name.clone(), repairs, deletes_extra_rows, method };
        self.push(Step::Pipeline(PipelineStep::Verify(Arc::new(verify))));
        Ok(())
    }

    /// Adds the step that counts the rows of a new sink's table, if that can be read.
    pub(super) fn warn_of_other_rows(&mut self, sink: &MaterializedView, graph: &JobGraph) {
        let _others = privileges::unrestricted();
        let session = self.session_of_view(sink).ok();
        let session = session.filter(|session| doubts::of_inputs(&session.catalog, sink).is_none());
        if let Some(session) = session
            && let Ok(([table, _], queries)) =
                self.queries_of_sink(session, sink, |_| "COUNT(*)".to_owned())
        {
            let check =
                RowCheck { sink: for_repairs(graph, &table), ..self.row_check(sink, queries) };
            self.push(Step::Pipeline(PipelineStep::WarnOfOtherRows(Arc::new(check))));
        }
    }

    fn method_of(
        &self,
        view: &MaterializedView,
        fired_at: Option<TimestampMs>,
    ) -> Result<Method, SqlErrors> {
        let mut session = self.session_of_view(view)?;
        session.settings.fired_at = fired_at;
        if view.table.is_sink() && view.table.sink_verification().is_none() {
            return Ok(Method::None(
                "only a table in PostgreSQL, Iceberg, OpenSearch, Elasticsearch or Redis can be read back".to_owned(),
            ));
        } else if let Some(reason) = session.catalog.why_broken(&view.record) {
            return Ok(Method::None(reason.to_owned()));
        } else if let Some(reason) = doubts::of_inputs(&session.catalog, view) {
            return Ok(Method::None(reason));
        }
        let job = {
            let _others = privileges::unrestricted();
            self.job_of(&session_of(&session.catalog), view)?
        };
        if view.table.is_sink() {
            let list = |table: &TableDefinition| {
                table
                    .columns
                    .iter()
                    .map(|column| identifier_sql(&column.name))
                    .collect::<Vec<_>>()
                    .join(", ")
            };
            let ([table, compared], queries) = self.queries_of_sink(session, view, list)?;
            let check =
                RowCheck { sink: for_repairs(&job.graph, &table), ..self.row_check(view, queries) };
            if view.table.is_sink_of_documents() {
                let key: &[usize] = if table.primary_key.is_empty() { &[] } else { &[0] };
                return sorted(check, None, &document_schema(), key);
            }
            let key = table.physical_indices(&table.primary_key);
            return sorted(check, Some(&table.schema()), &compared.schema(), &key);
        }
        session.catalog.show_to(&view.record);
        let query = self.resolved(&session, &view.query)?;
        let bound = bind_query(QueryContext { session: &session, ..self.context() }, &query);
        let bound = bound.map_err(|error| from_datafusion(&error, Span::empty()))?;
        if let Some(reason) = doubts::of_time(&job.graph, &bound) {
            return Ok(Method::None(reason));
        }
        let expected = self.batch_query(&session, &query)?;
        session.settings = Settings::for_batch_of_view(&[].into()).map_err(SqlError::from)?;
        let own = self
            .resolved(&session, &format!("SELECT * FROM {}", identifier_sql(&view.table.name)))?;
        let queries = [expected, self.batch_query(&session, &own)?];
        let timed_sources = doubts::timed_sources(&job.graph).map(|source| source.id).collect();
        let check = RowCheck {
            doubt: doubts::of_ties(&bound),
            timed_sources,
            ..self.row_check(view, queries)
        };
        let columns = view.table.schema();
        sorted(check, Some(&columns), &columns, &[])
    }

    /// Returns a session in which the batch engine runs the query of a view.
    fn session_of_view(&self, view: &MaterializedView) -> Result<Session, SqlError> {
        let catalog =
            self.session.recording().catalog.inherited().catalog().cloned().unwrap_or_default();
        let settings = Settings::for_batch_of_view(&view.record.settings)?;
        Ok(Session { catalog, settings, ..Session::default() })
    }

    /// Returns the table of a sink as it is declared and as it is compared, and the queries that select a list from
    /// its input and from that table.
    fn queries_of_sink(
        &self,
        mut session: Session,
        sink: &MaterializedView,
        list: impl Fn(&TableDefinition) -> String,
    ) -> Result<([TableDefinition; 2], [Arc<BatchQuery>; 2]), SqlErrors> {
        let target = sink.table.sink_target().ok_or_else(|| internal("a sink has no target"))?;
        let table = target.table_of(&sink.table);
        let verification = sink.table.sink_verification();
        let verification = verification.ok_or_else(|| internal("a sink cannot be read back"))?;
        let compared = as_compared(&table, verification);
        session.catalog.put_table(compared.clone());
        session.settings = Settings::for_batch_of_view(&[].into()).map_err(SqlError::from)?;
        let select = |from: &str| format!("SELECT {} FROM {from}", list(&table));
        let stored = if sink.table.is_sink_of_documents() {
            "SELECT '' AS id, '' AS document".to_owned()
        } else {
            select(&relation_sql(&table.name))
        };
        let plan = |text: &str| self.batch_query(&session, &self.resolved(&session, text)?);
        let queries = [plan(&select(&as_written(&session, &target, &table)))?, plan(&stored)?];
        Ok(([table, compared], queries))
    }

    fn resolved(&self, session: &Session, text: &str) -> Result<Query, SqlErrors> {
        let parsed = parse::parse_script_in(text, session.settings.is_postgres())?.pop();
        let Some(Statement::Query(query)) = parsed.map(|parsed| parsed.statement) else {
            return Err(internal("the text of a view is not a query"));
        };
        Ok(resolve_result(QueryContext { session, ..self.context() }, &query)?.0)
    }

    fn batch_query(&self, session: &Session, query: &Query) -> Result<Arc<BatchQuery>, SqlErrors> {
        match query::plan_select(
            QueryContext { session, ..self.context() },
            query,
            RowOrder::Ignored,
        )? {
            Step::Batch { query, .. } => Ok(query),
            _ => Err(internal("the batch engine cannot run its query")),
        }
    }

    fn row_check(&self, view: &MaterializedView, queries: [Arc<BatchQuery>; 2]) -> RowCheck {
        RowCheck {
            view: view.record.id.clone(),
            queries,
            exact: Vec::new(),
            floats: Vec::new(),
            key_length: 0,
            doubt: None,
            timed_sources: Vec::new(),
            sink: None,
            memory_budget_bytes: self.session.settings.job_settings().memory_budget_bytes,
            placement: self.session.settings.placement(),
        }
    }
}

/// Returns the SQL of a sink's input, with its intervals and times in the types of the sink's target.
fn as_written(
    session: &Session,
    sink: &rainstorm_catalog::SinkTarget,
    target: &TableDefinition,
) -> String {
    let input = &sink.input;
    let Some(table) = session.table(input) else { return relation_sql(input) };
    let converted = |column: &rainstorm_catalog::Column| {
        let own = table.columns.iter().find(|own| own.name == sink.input_column(&column.name))?;
        let name = identifier_sql(&own.name);
        let value = match own.sql_type.leaf() {
            SqlType::Interval => format!("postgres_text({name}, 'UTC', false)"),
            SqlType::Time(_) => format!("CAST({name} AS {})", column.type_sql()),
            _ => name.clone(),
        };
        let value = if own.data_type == column.data_type { name } else { value };
        let alias = identifier_sql(&column.name);
        (value != alias).then(|| format!("{value} AS {alias}"))
    };
    if !target.columns.iter().any(|column| converted(column).is_some()) {
        return relation_sql(input);
    }
    let items = target
        .columns
        .iter()
        .map(|column| converted(column).unwrap_or_else(|| identifier_sql(&column.name)));
    format!(
        "(SELECT {} FROM {}) AS written",
        items.collect::<Vec<_>>().join(", "),
        relation_sql(input)
    )
}

/// Returns the sink of a job that writes to a table, with the options of a repair.
fn for_repairs(graph: &JobGraph, table: &TableDefinition) -> Option<SinkSpec> {
    let mut sinks = graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
    let mut sink = sinks.find(|sink| sink.table == table.name)?.clone();
    if let SinkTarget::Connector { options, .. } = &mut sink.target {
        options.retain(|key, _| !NOT_FOR_REPAIRS.contains(&key.as_str()));
    }
    Some(sink)
}

/// Gives the second query the `compared` columns, and sorts its rows. If there are `declared` columns, it does the
/// same with those and the first query.
fn sorted(
    mut check: RowCheck,
    declared: Option<&Schema>,
    compared: &Schema,
    key: &[usize],
) -> Result<Method, SqlErrors> {
    let fields = compared.fields();
    if let Some(field) = fields
        .iter()
        .find(|field| !RowConverter::supports_fields(&[SortField::new(field.data_type().clone())]))
    {
        return Ok(Method::None(format!(
            "the values of its column '{}' cannot be sorted",
            field.name()
        )));
    }
    let others = (0..fields.len()).filter(|index| !key.contains(index));
    let (floats, exact): (Vec<_>, Vec<_>) =
        others.partition(|index| fields[*index].data_type().is_floating());
    (check.exact, check.floats, check.key_length) = ([key, &exact].concat(), floats, key.len());
    for (query, schema) in check.queries.iter_mut().zip([declared, Some(compared)]) {
        let Some(fields) = schema.map(Schema::fields) else { continue };
        let columns =
            query.plan.schema().iter().map(|column| Expr::Column(Column::from(column))).zip(fields);
        let columns = columns
            .map(|(column, field)| cast(column, field.data_type().clone()).alias(field.name()));
        let order = check
            .exact
            .iter()
            .chain(&check.floats)
            .map(|index| ident(fields[*index].name()).sort(true, true));
        let plan = LogicalPlanBuilder::from((*query.plan).clone()).project(columns);
        let plan = plan.and_then(|plan| plan.sort(order)?.build());
        let plan = plan.map_err(|error| from_datafusion(&error, Span::empty()))?.into();
        *query = Arc::new(BatchQuery { plan, parallelism: query.parallelism });
    }
    Ok(Method::Rows(Box::new(check)))
}
