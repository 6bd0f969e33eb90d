//! The limits of materialized views.

use rainstorm_catalog::Materialization;
use rainstorm_core::graph::RecursionSpec;

use super::{Key, Kind};

pub(in crate::settings) const ERROR_LIMIT: Key = Key {
    name: Materialization::ERROR_LIMIT,
    default: "",
    kind: Kind::Number { min: 0, max: 100_000_000 },
    description: "failing rows that a new materialized view may skip if it has no ON ERROR clause",
};

pub(in crate::settings) const ERROR_RETENTION: Key = Key {
    name: "view.errors.retention",
    default: "7 d",
    kind: Kind::Duration,
    description: "how long ERRORS(view) keeps a row of a log, which cannot be corrected",
};

pub(in crate::settings) const RECURSION_DEPTH: Key = Key {
    name: RecursionSpec::DEPTH_SETTING,
    default: "10000",
    kind: Kind::Number { min: 1, max: 1_000_000_000 },
    description: "a materialized view fails if a recursive query gets deeper than this",
};

pub(in crate::settings) const RECURSION_MEMORY: Key = Key {
    name: RecursionSpec::MEMORY_SETTING,
    default: "1 gb",
    kind: Kind::Memory,
    description: "a materialized view fails if a recursive query needs more memory than this",
};
