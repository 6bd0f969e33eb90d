//! The `datagen` source: random or sequential values for every column, with Flink's options.
//!
//! Row n depends only on n and the seed, except for dates and times, which come from the clock.

mod column;
mod options;
#[cfg(test)]
mod tests;
mod values;

use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::connector::options::{OptionError, OptionResult, is_for_others, keys_of};
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, Read, Source, SourceRef, Split, SplitReader,
    TableOptions,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{OptionSpec, Options};
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, Result};

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use std::collections::BTreeMap;
use std::sync::Arc;

use self::column::Column;
use self::options::{NUMBER_OF_ROWS, ROWS_PER_SECOND, SEED, SPECS};
use super::row_numbers::{Counter, Next, RateLimiter, Stripe, block_size};

/// The keys of the connector's options, other than those of columns.
pub const OPTIONS: &[&str] = &keys_of::<3>(SPECS);
/// The prefix of column options, as in `fields.price.min`.
pub const FIELD_OPTIONS_PREFIX: &str = "fields.";

/// The `datagen` connector.
#[derive(Debug)]
pub(super) struct Datagen;

impl Connector for Datagen {
    fn name(&self) -> &'static str {
        "datagen"
    }

    fn options(&self) -> &'static [OptionSpec] {
        SPECS
    }

    fn refusal(&self, key: &str, _options: &BTreeMap<String, String>) -> Option<OptionError> {
        let is_of_column = key.starts_with(FIELD_OPTIONS_PREFIX);
        is_of_column.then(|| OptionError::unknown_key(self.name(), key, " for this table"))
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        Capabilities::of_source(self, table)
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        Ok(Arc::new(DatagenSource::from_spec(spec, context)?))
    }

    fn declared_rows(&self, options: &BTreeMap<String, String>) -> Option<u64> {
        options.get(NUMBER_OF_ROWS.key)?.trim().parse().ok()
    }

    fn add_declared_length(
        &self,
        options: &mut BTreeMap<String, String>,
        column: &str,
        length: u64,
    ) {
        let key = |option| format!("{FIELD_OPTIONS_PREFIX}{column}.{option}");
        if options.get(&key("kind")).is_none_or(|kind| kind != "sequence") {
            options.entry(key("length")).or_insert_with(|| length.to_string());
        }
    }
}

/// Generates the rows of a table.
#[derive(Debug)]
pub struct DatagenSource {
    schema: SchemaRef,
    columns: Vec<Column>,
    rows_per_second: u64,
    rows: Option<u64>,
    limit: Option<u64>,
    clock: ClockRef,
}

impl DatagenSource {
    /// Creates the source for the columns in `spec.schema`.
    ///
    /// # Errors
    /// `Invalid` if an option is unknown or invalid, or a column has an unsupported type.
    pub fn new(spec: &SourceSpec, context: &ConnectorContext) -> Result<Self> {
        Ok(Self::from_spec(spec, context)?)
    }

    pub(crate) fn from_spec(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        if let Some(filter) = spec.filters.first() {
            return Err(Error::Invalid(format!(
                "connector 'datagen' does not support the pushed-down filter {filter}"
            ))
            .into());
        }
        let options = Options::new(&spec.options);
        let seed = options.value(&SEED, "a non-negative integer")?.unwrap_or(0);
        let rows_per_second = options.positive(&ROWS_PER_SECOND)?.unwrap_or(1);
        let number_of_rows = options.value(&NUMBER_OF_ROWS, "a number of rows")?;
        // All columns are planned, even those that are not read: their options must be valid, and
        // the shortest sequence ends the table.
        let fields = spec.table_schema.fields();
        let columns = column::plan(fields, "", seed, &options)?;
        if let Some(key) = options.unread().into_iter().find(|key| !is_for_others(key)) {
            return Err(OptionError::unknown_key("datagen", key, " for this table"));
        }
        let sequences = columns.iter().filter_map(Column::rows);
        Ok(Self {
            schema: Arc::clone(&spec.schema),
            rows: sequences.chain(number_of_rows).min(),
            columns: column::narrow(&columns, spec.schema.fields())?,
            rows_per_second,
            limit: spec.limit,
            clock: context.clock.clone(),
        })
    }
}

#[async_trait]
impl Source for DatagenSource {
    fn bounded(&self) -> bool {
        self.rows.is_some()
    }

    async fn splits(&self, parallelism: usize) -> Result<Vec<Split>> {
        let block = block_size(Some(self.rows_per_second), TARGET_BATCH_ROWS as u64);
        Ok(Stripe::splits(parallelism, block))
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let counter = Counter {
            stripe: Stripe::parse(&split.position)?,
            end: self.rows.unwrap_or(u64::MAX),
            pace: Some(RateLimiter::new(self.rows_per_second, self.clock.clone())),
            linger: None,
        };
        Ok(Box::new(DatagenReader {
            counter,
            schema: Arc::clone(&self.schema),
            columns: self.columns.clone(),
            remaining: self.limit.unwrap_or(u64::MAX),
            clock: self.clock.clone(),
        }))
    }
}

/// Generates the rows of a split.
struct DatagenReader {
    counter: Counter,
    schema: SchemaRef,
    columns: Vec<Column>,
    remaining: u64,
    clock: ClockRef,
}

impl DatagenReader {
    fn generate(&self, numbers: &[u64]) -> Result<RecordBatch> {
        let now = self.clock.now_ms();
        let arrays = self.columns.iter().map(|column| column.generate(numbers, now));
        let schema = Arc::clone(&self.schema);
        record_batch(schema, arrays.collect::<Result<_>>()?, numbers.len())
            .map_err(|error| Error::compute("generate rows", error))
    }
}

#[async_trait]
impl SplitReader for DatagenReader {
    async fn read(&mut self) -> Result<Read> {
        if self.remaining == 0 {
            return Ok(Read::End);
        }
        let mut numbers = Vec::new();
        while numbers.len() < TARGET_BATCH_ROWS {
            match self.counter.next() {
                Next::Numbers(more) => numbers.extend(more),
                _ if !numbers.is_empty() => break,
                Next::NotBefore(time) => return Ok(Read::NotBefore(time)),
                Next::End => return Ok(Read::End),
            }
        }
        self.remaining = self.remaining.saturating_sub(numbers.len() as u64);
        Ok(Read::Rows(self.generate(&numbers)?))
    }

    fn position(&self) -> String {
        self.counter.stripe.position()
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
