//! Binding: from a resolved syntax tree to a logical plan, with DataFusion's SQL planner.
//!
//! The submodules plan what DataFusion lacks, such as windowing table functions, temporal tables,
//! changelog tables and hints.

mod aggregates;
mod as_of;
mod barrier;
mod casts;
mod changelog;
mod dates;
mod distinct_on;
mod element;
mod explicit;
mod flink_types;
mod group_window;
mod hinted;
mod inherited_order;
mod managed;
mod materialized;
mod metadata;
mod ordered_effects;
mod pattern;
mod pinned;
mod probe;
mod relation;
mod row_star;
mod staged;
mod state_ttl;
mod strings;
mod table;
mod temporal;
mod ties;
mod time_zones;
mod unnest;
mod values;
mod view;
mod watermark;
mod window_table;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use datafusion::common::{Column, DFSchema, TableReference, plan_err};
use datafusion::config::ConfigOptions;
use datafusion::datasource::cte_worktable::CteWorkTable;
use datafusion::datasource::provider_as_source;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::planner::{
    ContextProvider, ExprPlanner, RelationPlanner, TypePlanner,
};
use datafusion::logical_expr::{
    AggregateUDF, Expr, HigherOrderUDF, LogicalPlan, ScalarUDF, TableSource, WindowUDF,
};
use datafusion::sql::planner::{PlannerContext, SqlToRel};
use rainstorm_catalog::{Relation, RelationKind, ViewDefinition};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::time::Zone;
use rainstorm_functions::{Registry, WRAPPING_SUM, function_for, with_new_call_number};
use rainstorm_parser::error::fail;
use rainstorm_parser::parse::FlinkTypePlanner;
use rainstorm_parser::settings::{Overflow, RuntimeMode};
use rainstorm_parser::visit::check_cancelled;
use sqlparser::ast::{Expr as SqlExpr, Query, Statement};

pub use self::changelog::{counts_copies, normalizes};
pub use self::dates::{corrected_call, name_of, second_literal};
use self::hinted::{CurrentHint, HintedTablePlanner};
pub use self::inherited_order::RowOrder;
pub use self::managed::Scans;
pub use self::metadata::with_declared_digits;
pub use self::pinned::PinnedExpression;
use self::pinned::PinnedFunctions;
pub use self::probe::Probes;
use self::staged::StagedFunctions;
pub use self::staged::{StagedExpression, TypedStep};
pub use self::ties::{Found, Position, schemas_of};
use self::window_table::{NamesTaken, RENAMED_COLUMNS, emit};
use crate::coerce::decimals::DecimalOperations;
use crate::context::QueryContext;
use crate::options::options;
use crate::privileges;
use crate::python::PythonCall;
use crate::resolve::{check_expanded_size, rewrite_json};
use crate::stream::{Pinned, WINDOW_COLUMNS, plan_of};
use crate::system_tables::followed;

/// Binds a query. Tables become scans, and views are inlined.
///
/// # Errors
/// If DataFusion or one of the relation planners rejects the query.
pub fn bind_query(context: QueryContext<'_>, query: &Query) -> Result<LogicalPlan> {
    bind_scanning(context, query, Scans::Rows, RowOrder::Ignored, false)
}

/// Like [`bind_query`], for a query that runs. With `follows`, it reads `rainstorm.logs` as an
/// unbounded stream.
///
/// # Errors
/// As [`bind_query`].
pub fn bind_scanning(
    context: QueryContext<'_>,
    query: &Query,
    scans: Scans,
    order: RowOrder,
    follows: bool,
) -> Result<LogicalPlan> {
    let mut binder = Binder { follows, scans, ..Binder::new(context) };
    binder.options.sql_parser.enable_subquery_sort_elimination = !context.is_postgres();
    let mut plan =
        ordered_effects::order_effects(binder.with_versions(|binder| binder.query(query))?)?;
    if context.is_postgres() {
        plan = inherited_order::inherit_order(plan, order)?;
    }
    // A view is examined when it is defined.
    if !context.session.settings.is_view() {
        crate::mirrored::examine(&plan);
    }
    finish(context, plan)
}

/// Applies the rules that need the whole plan of a query, with its views inlined.
fn finish(context: QueryContext<'_>, plan: LogicalPlan) -> Result<LogicalPlan> {
    let plan = emit::apply_settings(plan, &context.session.settings)?;
    changelog::window_changelog_lines(ties::break_ties(plan, context)?, context.functions)
}

/// Binds a view.
///
/// # Errors
/// A [`ViewError`], because positions in the view's text do not refer to the script.
pub fn bind_view(context: QueryContext<'_>, view: &ViewDefinition) -> Result<LogicalPlan> {
    let plan = Binder::new(context).with_versions(|binder| binder.view_plan(view))?;
    changelog::window_changelog_lines(plan, context.functions)
}

/// Binds an expression over the columns of a schema.
///
/// # Errors
/// If DataFusion rejects the expression.
pub fn bind_expression(
    context: QueryContext<'_>,
    expr: &SqlExpr,
    schema: &DFSchema,
) -> Result<Expr> {
    Binder::new(context).expression(expr, schema)
}

/// Binds an expression without columns.
///
/// # Errors
/// If DataFusion rejects the expression.
pub fn bind_constant(context: QueryContext<'_>, expr: &SqlExpr) -> Result<Expr> {
    bind_expression(context, expr, &DFSchema::empty())
}

/// Binds a query that has probes, which record their operands meanwhile.
///
/// # Errors
/// As [`bind_query`].
pub fn probe_query(
    context: QueryContext<'_>,
    query: &Query,
    probes: &Arc<Probes>,
) -> Result<LogicalPlan> {
    Binder::with_probes(context, Arc::clone(probes)).query(query)
}

/// Binds an expression that has probes, which record their operands meanwhile.
///
/// # Errors
/// As [`bind_expression`].
pub fn probe_expression(
    context: QueryContext<'_>,
    expr: &SqlExpr,
    schema: &DFSchema,
    probes: &Arc<Probes>,
) -> Result<Expr> {
    Binder::with_probes(context, Arc::clone(probes)).expression(expr, schema)
}

/// Resolves table and function names for DataFusion's SQL planner.
struct Binder<'a> {
    context: QueryContext<'a>,
    options: ConfigOptions,
    expr_planners: Vec<Arc<dyn ExprPlanner>>,
    relation_planners: Vec<Arc<dyn RelationPlanner>>,
    /// The views that are being bound, to detect a view that refers to itself.
    open_views: RefCell<Vec<String>>,
    /// Whether `rainstorm.logs` is read as an unbounded stream.
    follows: bool,
    scans: Scans,
    hint: Arc<CurrentHint>,
    /// The tables of which a join must see every version.
    versioned: BTreeSet<String>,
    staged: StagedFunctions,
    pinned: PinnedFunctions,
    probes: Arc<Probes>,
}

impl<'a> Binder<'a> {
    fn new(context: QueryContext<'a>) -> Self {
        Self::with_probes(context, Arc::default())
    }

    fn with_probes(context: QueryContext<'a>, probes: Arc<Probes>) -> Self {
        let mut expr_planners = expr_planners(context.functions, context.semantics());
        expr_planners.insert(0, Arc::clone(&probes) as _);
        let hint = Arc::<CurrentHint>::default();
        Self {
            context,
            options: options(),
            expr_planners,
            relation_planners: vec![
                Arc::new(HintedTablePlanner::new(context.semantics().version, Arc::clone(&hint))),
                Arc::new(state_ttl::StateTtlPlanner),
                Arc::new(window_table::WindowTablePlanner(context.semantics())),
                Arc::new(temporal::TemporalTablePlanner {
                    is_utc: context.semantics().zone == Zone::UTC,
                }),
                Arc::new(as_of::AsOfPlanner),
                Arc::new(pattern::PatternPlanner {
                    is_batch: context.session.settings.runtime_mode() == RuntimeMode::Batch,
                }),
                Arc::new(unnest::UnnestPlanner::new(context)),
            ],
            open_views: RefCell::default(),
            follows: false,
            scans: Scans::Rows,
            hint,
            versioned: BTreeSet::new(),
            staged: StagedFunctions::default(),
            pinned: PinnedFunctions::default(),
            probes,
        }
    }

    /// Binds a plan, and again if only that shows which tables are read as versions.
    fn with_versions(mut self, bind: impl Fn(&Self) -> Result<LogicalPlan>) -> Result<LogicalPlan> {
        let plan = bind(&self)?;
        self.versioned = temporal::versioned_tables(&plan)?;
        if self.versioned.is_empty() { Ok(plan) } else { bind(&self) }
    }

    fn query(&self, query: &Query) -> Result<LogicalPlan> {
        check_cancelled().map_err(fail)?;
        if self.open_views.borrow().is_empty() {
            check_expanded_size(self.context.session, query).map_err(fail)?;
        }
        let mut query = query.clone();
        rewrite_json(self.context, &mut query);
        row_star::expand(&mut query, &self.probes, &|query| self.expanded_query(query))?;
        self.expanded_query(query)
    }

    fn expanded_query(&self, query: Query) -> Result<LogicalPlan> {
        match self.query_with(query.clone(), WINDOW_COLUMNS) {
            Err(error) if NamesTaken::caused(&error) => self.query_with(query, RENAMED_COLUMNS),
            planned => planned,
        }
    }

    /// Binds a query whose group windows give their columns these names.
    fn query_with(&self, mut query: Query, names: group_window::Names) -> Result<LogicalPlan> {
        let emit_clause = emit::take_clause(&mut query)?;
        // First, so that no other step reads them with the query's semantics.
        self.pinned.extract(self.context, &mut query);
        values::move_subqueries(&mut query);
        let has_distinct_on = distinct_on::prepare(&mut query)?;
        group_window::rewrite(&mut query, names)?;
        explicit::make_explicit(&mut query);
        strings::rewrite(&mut query, self.context);
        dates::prepare_conversions(&mut query, self.context.semantics());
        time_zones::rewrite(&mut query, self.context.semantics())?;
        if self.context.semantics().is_flink() {
            flink_types::apply_flink_types(&mut query);
        }
        casts::disambiguate_casts(&mut query, self.context.functions);
        state_ttl::mark_tables(&mut query);
        as_of::mark_joins(&mut query);
        self.staged.stage(self.context, &mut query);
        let statement = Statement::Query(Box::new(query));
        let mut plan = SqlToRel::new(self).sql_statement_to_plan(statement)?;
        let is_outermost = self.open_views.borrow().is_empty();
        if let Some(clause) = emit_clause {
            plan = emit::apply_clause(plan, clause, is_outermost)?;
        }
        if has_distinct_on {
            plan = distinct_on::rewrite(plan, is_outermost, self.context.functions)?;
        }
        Ok(plan)
    }

    fn expression(&self, expr: &SqlExpr, schema: &DFSchema) -> Result<Expr> {
        let (mut expr, mut context) = (expr.clone(), PlannerContext::new());
        rewrite_json(self.context, &mut expr);
        self.pinned.extract(self.context, &mut expr);
        strings::rewrite(&mut expr, self.context);
        dates::prepare_conversions(&mut expr, self.context.semantics());
        time_zones::rewrite(&mut expr, self.context.semantics())?;
        if self.context.semantics().is_flink() {
            flink_types::apply_flink_types(&mut expr);
        }
        self.staged.stage(self.context, &mut expr);
        SqlToRel::new(self).sql_to_expr(expr, schema, &mut context)
    }
}

/// Returns the planners for syntax that maps to functions, with ours first.
fn expr_planners(functions: &Registry, semantics: Semantics) -> Vec<Arc<dyn ExprPlanner>> {
    let own = element::ElementPlanner::new(functions, semantics);
    let own = own.map(|planner| Arc::new(planner) as Arc<dyn ExprPlanner>);
    let decimals = DecimalOperations::new(semantics).map(|it| Arc::new(it) as Arc<dyn ExprPlanner>);
    let aggregates =
        Arc::new(aggregates::AggregatePlanner(semantics.dialect)) as Arc<dyn ExprPlanner>;
    let dates = dates::DatePlanner::new(functions, semantics);
    let dates = dates.map(|planner| Arc::new(planner) as Arc<dyn ExprPlanner>);
    let first = own.into_iter().chain(dates);
    first.chain(decimals).chain([aggregates]).chain(functions.expr_planners()).collect()
}

/// Returns an unqualified column, without interpreting dots or case in its name.
fn physical(name: &str) -> Expr {
    Expr::Column(Column::new_unqualified(name))
}

impl ContextProvider for Binder<'_> {
    fn get_table_source(&self, name: TableReference) -> Result<Arc<dyn TableSource>> {
        let relation = self.context.session.relation(name.table());
        // Name resolution has checked it too, but only here no table can be missed.
        relation.map_or(Ok(()), privileges::check_read).map_err(fail)?;
        match relation.map(Relation::kind) {
            Some(RelationKind::MaterializedView(view)) => self.materialized(&view),
            Some(RelationKind::Errors(errors)) => self.errors(&errors.table),
            Some(RelationKind::Sequence(sequence)) => {
                self.table_in_dialect(&Arc::new(sequence.state_table()))
            }
            Some(
                other @ (RelationKind::Sink(_) | RelationKind::Source(_) | RelationKind::Enum(_)),
            ) => {
                plan_err!("'{name}' is a {}, which cannot be read", other.name())
            }
            Some(RelationKind::Table(table)) => {
                crate::infer::examine_declared(table, &self.hint.options());
                let logs = followed(table).filter(|_| self.follows);
                let source = self.table_in_dialect(&logs.unwrap_or_else(|| self.marked(table)))?;
                materialized::with_names(table, source)
            }
            Some(RelationKind::View(view)) => self.view(view),
            None => {
                let Some(table) = crate::infer::registered(name.table()) else {
                    return plan_err!("there is no table or view '{name}'");
                };
                privileges::note_hidden_read();
                if table.table_catalog().is_some() {
                    privileges::check_external(sqlparser::tokenizer::Span::empty())
                        .map_err(fail)?;
                }
                materialized::with_names(&table, self.table_in_dialect(&table)?)
            }
        }
    }

    fn create_cte_work_table(&self, name: &str, schema: SchemaRef) -> Result<Arc<dyn TableSource>> {
        Ok(provider_as_source(Arc::new(CteWorkTable::new(name, schema))))
    }

    fn get_expr_planners(&self) -> &[Arc<dyn ExprPlanner>] {
        &self.expr_planners
    }

    fn get_relation_planners(&self) -> &[Arc<dyn RelationPlanner>] {
        &self.relation_planners
    }

    fn get_type_planner(&self) -> Option<Arc<dyn TypePlanner>> {
        Some(Arc::new(FlinkTypePlanner(self.context.semantics().version)))
    }

    fn get_function_meta(&self, name: &str) -> Option<Arc<ScalarUDF>> {
        if let Some(own) = self.context.session.function(name)
            && let Some(python) = &own.python
        {
            let parameters = own.args.iter().map(|(_, data_type)| data_type.clone()).collect();
            return Some(PythonCall::function(python, parameters, own.return_type.clone()));
        }
        self.context
            .functions
            .scalar(function_for(name, self.context.semantics()))
            .map(with_new_call_number)
            .or_else(|| self.staged.get(name))
            .or_else(|| self.pinned.get(name))
            .or_else(|| self.context.session.client.function(name))
    }

    fn get_higher_order_meta(&self, _: &str) -> Option<Arc<HigherOrderUDF>> {
        None
    }

    fn get_aggregate_meta(&self, name: &str) -> Option<Arc<AggregateUDF>> {
        let wraps = self.context.session.settings.overflow() == Overflow::Wrap;
        let name = if wraps && name.eq_ignore_ascii_case("sum") { WRAPPING_SUM } else { name };
        self.context.functions.aggregate(function_for(name, self.context.semantics()))
    }

    fn get_window_meta(&self, name: &str) -> Option<Arc<WindowUDF>> {
        self.context.functions.window(function_for(name, self.context.semantics()))
    }

    fn get_variable_type(&self, _: &[String]) -> Option<DataType> {
        None
    }

    fn get_variable_field(&self, _: &[String]) -> Option<FieldRef> {
        None
    }

    fn options(&self) -> &ConfigOptions {
        &self.options
    }

    fn udf_names(&self) -> Vec<String> {
        self.context.functions.udfs().into_iter().collect()
    }

    fn higher_order_function_names(&self) -> Vec<String> {
        Vec::new()
    }

    fn udaf_names(&self) -> Vec<String> {
        self.context.functions.udafs().into_iter().collect()
    }

    fn udwf_names(&self) -> Vec<String> {
        self.context.functions.udwfs().into_iter().collect()
    }
}
