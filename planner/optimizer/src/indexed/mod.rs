//! Finds the parts of a batch query that keys and indexes answer, and compiles them for the leader, which
//! runs them without DataFusion's plans. `docs/internals/indexes.md` has the design.
//!
//! - `expression`, `aggregate`, `plan`: what is compiled
//! - `chain`: what the filters above a relation say about its columns
//! - `access`: chooses an index
//! - `compile`, `parts`: compile a whole plan, or the parts of it that use an index

mod access;
mod aggregate;
mod chain;
mod compile;
mod expression;
mod parts;
mod plan;

use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::graph::BatchQuery;

pub use self::aggregate::AggregateCall;
pub use self::expression::is_shallow;
pub use self::expression::{Arguments, Expression};
pub use self::parts::{IndexedPart, indexed_parts, scanned_rows, with_rows};
pub use self::plan::{
    Access, Aggregation, ColumnBound, IndexJoin, Kept, Node, Path, RowStep, Search, TableRead, Top,
};

impl Node {
    /// Compiles a whole query, if that is possible. `is_shown` says that a client gets its rows.
    pub fn of(query: &BatchQuery, is_shown: bool) -> Option<Self> {
        let listing = is_shown.then(|| compile::listing(&query.plan)).flatten();
        listing.or_else(|| compile::compile(&query.plan, compile::LEVELS))
    }

    /// Lists the indexes that it reads if it takes its first choices, each with its purpose.
    pub fn index_uses(&self) -> Vec<(&Definition, &[usize], &'static str)> {
        let inputs = if let Self::Either(choices) = self { &choices[..1] } else { self.inputs() };
        let mut uses: Vec<_> = inputs.iter().flat_map(Self::index_uses).collect();
        match self {
            Self::Search(search) if let Path::Index(access) = &search.path => {
                let purpose = match () {
                    () if access.top.as_ref().is_some_and(|top| top.order.is_some()) => {
                        "the first rows"
                    }
                    () if access.is_lookup() => "equal values",
                    () if access.bounds.is_empty() => "a prefix",
                    () => "a range",
                };
                uses.push((&search.read.relation, &access.index, purpose));
            }
            Self::Join(join) => {
                uses.push((&join.inner.relation, &join.index, "a join with few rows"));
            }
            _ => {}
        }
        uses
    }
}
