//! The `nexmark` source: the events of an online auction, the standard benchmark of streaming SQL
//! (Tucker, Tufte, Papadimos and Maier, "NEXMark"). The distributions follow Apache Beam's
//! generator.
//!
//! Event n depends only on n and the seed, not on the splits or the columns that are read. Each
//! column is generated independently, directly into Arrow arrays.

mod auction;
mod bid;
mod config;
mod filter;
mod generator;
mod person;
mod price;
mod reader;
mod selection;
#[cfg(test)]
mod tests;
mod texts;

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::logical_expr::Expr;
use rainstorm_core::Result;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::connector::options::OptionResult;
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, Source, SourceRef, Split, SplitReader, TableOptions,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::OptionSpec;
use rainstorm_core::time::ClockRef;

pub use config::OPTIONS;
pub use filter::enforces;

use self::config::Config;
use self::filter::Kinds;
use self::generator::ROUND;
use self::reader::{ColumnPlan, NexmarkReader};
use super::row_numbers::{Counter, Linger, RateLimiter, Stripe, block_size};

/// A block holds whole rounds and fits a batch.
const FULL_BLOCK: u64 = TARGET_BATCH_ROWS as u64 / ROUND * ROUND;

/// The `nexmark` connector.
#[derive(Debug)]
pub(super) struct Nexmark;

impl Connector for Nexmark {
    fn name(&self) -> &'static str {
        "nexmark"
    }

    fn options(&self) -> &'static [OptionSpec] {
        config::SPECS
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        Capabilities::of_source(self, table)
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        Ok(Arc::new(NexmarkSource::from_spec(spec, context)?))
    }

    fn enforces(&self, _table: &TableOptions, filter: &Expr) -> bool {
        enforces(filter)
    }
}

/// The type of an event: the value of the column `event_type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Person = 0,
    Auction = 1,
    Bid = 2,
}

impl Kind {
    /// Returns the type of an event.
    #[inline]
    fn of(event: u64) -> Self {
        match event % ROUND {
            0 => Self::Person,
            1..=generator::AUCTIONS => Self::Auction,
            _ => Self::Bid,
        }
    }
}

/// Generates the events of a table.
#[derive(Debug)]
pub struct NexmarkSource {
    config: Config,
    kinds: Kinds,
    plan: ColumnPlan,
    limit: Option<u64>,
    clock: ClockRef,
}

impl NexmarkSource {
    /// Creates the source for the columns in `spec.schema`.
    ///
    /// # Errors
    /// `Invalid` if an option, a column or a pushed-down filter is not supported.
    pub fn new(spec: &SourceSpec, context: &ConnectorContext) -> Result<Self> {
        Ok(Self::from_spec(spec, context)?)
    }

    pub(crate) fn from_spec(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        Ok(Self {
            config: Config::parse(&spec.options)?,
            kinds: Kinds::of_filters(&spec.filters)?,
            plan: ColumnPlan::new(&spec.schema)?,
            limit: spec.limit,
            clock: context.clock.clone(),
        })
    }
}

#[async_trait]
impl Source for NexmarkSource {
    fn bounded(&self) -> bool {
        self.config.events.is_some()
    }

    async fn splits(&self, parallelism: usize) -> Result<Vec<Split>> {
        let block = block_size(self.config.rows_per_second, FULL_BLOCK);
        Ok(Stripe::splits(self.config.splits.unwrap_or(parallelism), block))
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let pace =
            self.config.rows_per_second.map(|rate| RateLimiter::new(rate, self.clock.clone()));
        let clock = self.clock.clone();
        let linger = self.config.open.map(|open| Linger { open, clock, until: None });
        let counter = Counter {
            stripe: Stripe::parse(&split.position)?,
            // A filter that no event passes would keep the reader searching forever.
            end: if self.kinds.are_none() { 0 } else { self.config.events.unwrap_or(u64::MAX) },
            pace,
            linger,
        };
        let config = self.config.clone();
        let plan = self.plan.clone();
        Ok(Box::new(NexmarkReader::new(counter, config, self.kinds, plan, self.limit)))
    }
}
