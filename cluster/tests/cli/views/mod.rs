//! Materialized views, tables without a connector, and SUBSCRIBE.

mod builds;
mod delta_joins;
mod drafts;
mod failures;
mod first_update;
mod followers;
mod foreign_commits;
mod purge;
mod queries;
mod replace;
mod samples;
mod sinks;
mod statements;
mod subscribe;
mod ticks;
mod unique;

/// A freshness that keeps the tests short.
const FRESH: &str = "FRESHNESS = INTERVAL '0.2' SECOND";
