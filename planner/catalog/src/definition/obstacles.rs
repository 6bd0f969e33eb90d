//! What keeps readers of a mirrored table from continuing.
//!
//! A view must stop *before* it sees rows that would make it wrong. So the mirror first records the
//! obstacle, then waits until the affected views have stopped, and only then commits the rows or serves
//! the new generation.

use std::collections::BTreeMap;

use rainstorm_core::connector::upstream::Shape;
use serde::{Deserialize, Serialize};

use super::Materialization;

/// The obstacles of one mirrored table.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Obstacles {
    /// The columns in which NULL stands for a value that does not fit, each with a description of one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub misfits: BTreeMap<String, String>,
    /// The columns that have rounded values, each with the first. They keep no reader from continuing.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub rounded: BTreeMap<String, String>,
    /// The builds of views that cannot follow the served generation, by name, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub broken: BTreeMap<String, String>,
    /// A consistent generation that is not served yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
}

/// A generation that some views cannot follow as they are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Waiting {
    /// Its number.
    pub generation: u64,
    /// The builds that must stop before it is served, by name, each with the reason.
    pub builds: BTreeMap<String, String>,
    /// The views that a person must replace or drop, materialized or not.
    pub views: Vec<String>,
    /// Its shape, once those builds have stopped. The replacement of one of `views` then serves it.
    pub shape: Option<Shape>,
}

impl Obstacles {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns why the newest build of a view cannot follow the definition of the table, if it cannot.
    pub fn of_build(&self, view: &Materialization) -> Option<&str> {
        let build = view.build_name(view.build);
        let waiting = || self.waiting.as_ref()?.builds.get(&build);
        self.broken.get(&build).or_else(waiting).map(String::as_str)
    }
}
