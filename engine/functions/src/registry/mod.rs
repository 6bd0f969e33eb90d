//! Looks up functions by name.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use datafusion::common::plan_err;
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionStateDefaults};
use datafusion::logical_expr::planner::ExprPlanner;
use datafusion::logical_expr::{AggregateUDF, HigherOrderUDF, ScalarUDF, WindowUDF};
use rainstorm_core::time::ClockRef;
use rainstorm_core::wording::function_names::{DECIMAL_CHAIN_V2, FLINK_DECIMAL_CHAIN};
use rainstorm_core::wording::use_sql_names;

use super::aggregate::percentile;
use super::internal::arithmetic::{Links, LongQuotients};
use super::internal::cast::{BINARY_LENGTH, CAST_V2, FLINK_CAST};
use super::overrides::{date_bin, date_trunc, rounding, size_limit, sql_types};
use super::scalar::interval_arithmetic::{INTERVAL_TIMES, IntervalArithmetic};
use super::window::session::{SESSION_PARTS, session_parts};
use super::{
    AS_WRITTEN, ASSIGN, Arithmetic, CHANGE_WEIGHT, CHECKED_CHAIN, CHECKED_CONCAT, EQUAL_FLOATS,
    EQUAL_NANS, FIRST_IN_ORDER, INTERVAL_IN_DAYS, INTERVAL_KEY, INTERVAL_LENGTH, INTERVAL_OF_KEY,
    LIKE_PATTERN, RENAME_FIELDS, SORT_KEY, STAGED, TIMESTAMP_TEXT, TO_COARSER, WIDE_SUM,
    WITH_ORDINALITY, WRAPPING_SUM,
};

/// All functions, by name and alias. Lookup is case-insensitive.
///
/// The planner resolves calls here. A worker that decodes a shipped expression finds the same
/// functions under the same names.
#[derive(Debug, Clone)]
pub struct Registry {
    scalar: BTreeMap<String, Arc<ScalarUDF>>,
    aggregate: BTreeMap<String, Arc<AggregateUDF>>,
    window: BTreeMap<String, Arc<WindowUDF>>,
    expr_planners: Vec<Arc<dyn ExprPlanner>>,
}

/// Returns DataFusion's functions and Rainstorm's, which take precedence where both have a name.
/// Functions of the current time read `clock`.
#[must_use]
pub fn registry(clock: &ClockRef) -> Registry {
    use_sql_names(super::sql_name);
    let mut expr_planners = SessionStateDefaults::default_expr_planners();
    expr_planners.push(Arc::new(LongQuotients));
    expr_planners.push(Arc::new(Links));
    expr_planners.push(Arc::new(IntervalArithmetic));
    let mut registry = Registry {
        scalar: BTreeMap::new(),
        aggregate: BTreeMap::new(),
        window: BTreeMap::new(),
        expr_planners,
    };
    for udf in SessionStateDefaults::default_scalar_functions() {
        let udf = super::derived::wrap_scalar(udf);
        let udf = date_trunc::wrap_scalar(date_bin::wrap_scalar(size_limit::wrap_scalar(udf)));
        registry.add_scalar(&rounding::wrap_scalar(sql_types::wrap_scalar(udf)));
    }
    let aggregates = SessionStateDefaults::default_aggregate_functions();
    for udf in aggregates.into_iter().map(sql_types::wrap_aggregate).chain(percentile::functions())
    {
        insert(&mut registry.aggregate, udf.name(), udf.aliases(), &udf);
    }
    let windows = SessionStateDefaults::default_window_functions();
    for udf in windows.into_iter().map(sql_types::wrap_window).chain(session_parts()) {
        insert(&mut registry.window, udf.name(), udf.aliases(), &udf);
    }
    for udf in super::aggregates() {
        insert(&mut registry.aggregate, udf.name(), udf.aliases(), &udf);
    }
    for udf in super::functions(clock) {
        registry.add_scalar(&udf);
    }
    registry
}

fn insert<T>(
    map: &mut BTreeMap<String, Arc<T>>,
    name: &str,
    aliases: &[String],
    function: &Arc<T>,
) -> Option<Arc<T>> {
    for alias in aliases {
        map.insert(alias.to_lowercase(), Arc::clone(function));
    }
    map.insert(name.to_lowercase(), Arc::clone(function))
}

/// Functions that are hidden from users: those that the planner inserts, and those about Arrow's
/// types.
const INTERNAL: &[&str] = &[
    AS_WRITTEN,
    ASSIGN,
    super::ASSIGN_V4,
    BINARY_LENGTH,
    CAST_V2,
    FLINK_CAST,
    super::internal::bucket::BUCKET_OF,
    CHANGE_WEIGHT,
    WITH_ORDINALITY,
    CHECKED_CHAIN,
    CHECKED_CONCAT,
    DECIMAL_CHAIN_V2,
    FLINK_DECIMAL_CHAIN,
    EQUAL_FLOATS,
    EQUAL_NANS,
    rainstorm_core::wording::function_names::EXACT_AVG,
    rainstorm_core::wording::function_names::EXACT_SUM,
    FIRST_IN_ORDER,
    super::EXACT_INTERVAL,
    super::FLINK_CEIL,
    super::FLINK_FLOOR,
    INTERVAL_IN_DAYS,
    INTERVAL_KEY,
    INTERVAL_LENGTH,
    INTERVAL_OF_KEY,
    INTERVAL_TIMES,
    super::JOIN_KEY,
    LIKE_PATTERN,
    RENAME_FIELDS,
    super::SIMILAR_TO,
    SORT_KEY,
    STAGED,
    TIMESTAMP_TEXT,
    TO_COARSER,
    WIDE_SUM,
    WRAPPING_SUM,
    "arrow_cast",
    "arrow_field",
    "arrow_metadata",
    "arrow_try_cast",
    "cast_to_type",
    "eq_any",
    "file_row_index",
    "ge_any",
    "gt_any",
    "input_file_name",
    "le_any",
    "lt_any",
    "ne_any",
    "seeded_rand",
    "try_cast_to_type",
    "union_extract",
    "union_tag",
    "version",
    "with_metadata",
];

impl Registry {
    /// Registers a scalar function under its name and aliases. Returns the function that had the
    /// name before.
    pub fn add_scalar(&mut self, udf: &Arc<ScalarUDF>) -> Option<Arc<ScalarUDF>> {
        insert(&mut self.scalar, udf.name(), udf.aliases(), udf)
    }

    /// Finds a scalar function.
    pub fn scalar(&self, name: &str) -> Option<Arc<ScalarUDF>> {
        self.scalar.get(&name.to_lowercase()).cloned()
    }

    /// Finds an aggregate function.
    pub fn aggregate(&self, name: &str) -> Option<Arc<AggregateUDF>> {
        self.aggregate.get(&name.to_lowercase()).cloned()
    }

    /// Finds a window function, as in `OVER (…)`.
    pub fn window(&self, name: &str) -> Option<Arc<WindowUDF>> {
        self.window.get(&name.to_lowercase()).cloned()
    }

    /// Returns the names of the user-visible functions, in lower case, sorted and without
    /// duplicates.
    pub fn names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self
            .scalar
            .keys()
            .chain(self.aggregate.keys())
            .chain(self.window.keys())
            .map(String::as_str)
            .filter(|name| !INTERNAL.contains(name) && !SESSION_PARTS.contains(name))
            .filter(|name| !super::ZONE_FUNCTIONS.contains(name))
            .filter(|name| !name.starts_with(super::postgres::PREFIX))
            .filter(|name| !rainstorm_core::wording::json::INTERNAL.contains(name))
            .filter(|name| Arithmetic::of(name).is_none() && super::sql_name(name) == *name)
            .collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

impl FunctionRegistry for Registry {
    fn udfs(&self) -> HashSet<String> {
        self.scalar.keys().cloned().collect()
    }

    fn higher_order_function_names(&self) -> HashSet<String> {
        // Lambdas are not supported.
        HashSet::new()
    }

    fn udafs(&self) -> HashSet<String> {
        self.aggregate.keys().cloned().collect()
    }

    fn udwfs(&self) -> HashSet<String> {
        self.window.keys().cloned().collect()
    }

    fn udf(&self, name: &str) -> Result<Arc<ScalarUDF>> {
        self.scalar(name).map_or_else(|| plan_err!("there is no function {name}"), Ok)
    }

    fn higher_order_function(&self, name: &str) -> Result<Arc<HigherOrderUDF>> {
        plan_err!("there is no function {name}")
    }

    fn udaf(&self, name: &str) -> Result<Arc<AggregateUDF>> {
        self.aggregate(name).map_or_else(|| plan_err!("there is no aggregate {name}"), Ok)
    }

    fn udwf(&self, name: &str) -> Result<Arc<WindowUDF>> {
        self.window(name).map_or_else(|| plan_err!("there is no window function {name}"), Ok)
    }

    fn register_udf(&mut self, udf: Arc<ScalarUDF>) -> Result<Option<Arc<ScalarUDF>>> {
        Ok(self.add_scalar(&udf))
    }

    fn expr_planners(&self) -> Vec<Arc<dyn ExprPlanner>> {
        self.expr_planners.clone()
    }
}
