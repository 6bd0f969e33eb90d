//! The functions that expressions refer to by name.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{FunctionRegistry, TaskContext};
use datafusion::logical_expr::{AggregateUDF, ScalarUDF, WindowUDF};
use datafusion::prelude::SessionConfig;
use rainstorm_base::time::ClockRef;
use rainstorm_functions::registry;

/// Returns the engine's functions in the form in which [`decode_graph`](super::decode_graph)
/// looks them up. Functions of the current time read `clock`.
#[must_use]
pub fn functions(clock: &ClockRef) -> Arc<TaskContext> {
    let registry = registry(clock);
    let scalar = by_name(registry.udfs(), |name| registry.scalar(name), ScalarUDF::name);
    let aggregate = by_name(registry.udafs(), |name| registry.aggregate(name), AggregateUDF::name);
    let config = SessionConfig::default();
    let runtime = Arc::new(RuntimeEnv::default());
    let window = by_name(registry.udwfs(), |name| registry.window(name), WindowUDF::name);
    let session = "rainstorm".to_owned();
    Arc::new(TaskContext::new(
        None,
        session,
        config,
        scalar,
        HashMap::new(),
        aggregate,
        window,
        runtime,
    ))
}

/// Indexes functions by name. The registry uses lower case, but expressions use the function's own
/// spelling.
fn by_name<T>(
    names: HashSet<String>,
    find: impl Fn(&str) -> Option<Arc<T>>,
    own_name: impl Fn(&T) -> &str,
) -> HashMap<String, Arc<T>> {
    let found = names.into_iter().filter_map(|name| Some((find(&name)?, name)));
    found
        .flat_map(|(function, name)| {
            let own = own_name(&function).to_owned();
            [(own, Arc::clone(&function)), (name, function)]
        })
        .collect()
}
