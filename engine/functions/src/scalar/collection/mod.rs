//! Functions of arrays and maps.

pub(crate) mod arrays;
pub(crate) mod element_type;
pub(crate) mod layout;
pub(crate) mod maps;

use std::sync::Arc;

use datafusion::logical_expr::ScalarUDF;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    [arrays::functions(), maps::functions()].concat()
}
