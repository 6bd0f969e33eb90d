//! The `values` source, whose rows are in the table definition. It serves demonstrations, and tests
//! of what a query emits before its input ends.
//!
//! The rows are JSON Lines. Blank lines separate batches, which are emitted on a schedule. After
//! the last batch the table can stay open for some time or indefinitely.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{Int64Array, RecordBatch};
use arrow::datatypes::{DataType, SchemaRef};
use async_trait::async_trait;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::connector::options::{
    CHANGELOG_COLUMN_OPTION, CHANGELOG_MODE_OPTION, OptionResult, has_order_columns, keys_of,
};
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, Read, Source, SourceMode, SourceRef, Split,
    SplitReader, TableOptions,
};
use rainstorm_core::graph::{ScanRequest, SourceSpec};
use rainstorm_core::option::{OptionSpec, OptionType, Options};
use rainstorm_core::time::{ClockRef, Instant};
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::upserts::{Upserts, lines_of};
use rainstorm_formats::{JsonDecoder, RowDecoder};

const ROWS: OptionSpec = OptionSpec::new(
    "rows",
    OptionType::String,
    "Required. The rows as JSON lines. A blank line starts a new batch.",
);
const BOUNDED: OptionSpec = OptionSpec::new(
    "bounded",
    OptionType::Boolean,
    "If false, the table is planned as unbounded and stays open.",
)
.or("true");
const FIRST_BATCH_AFTER_MS: OptionSpec = OptionSpec::new(
    "first-batch-after-ms",
    OptionType::Integer,
    "The delay before the first batch.",
)
.or("0");
const BATCH_INTERVAL_MS: OptionSpec =
    OptionSpec::new("batch-interval-ms", OptionType::Integer, "The delay between batches.").or("0");
const STAYS_OPEN_MS: OptionSpec = OptionSpec::new(
    "stays-open-ms",
    OptionType::Integer,
    "How long the table stays open after its last batch. By default a bounded table ends at \
         once, and an unbounded one never.",
);

const SPECS: &[OptionSpec] = &[
    ROWS,
    BOUNDED,
    FIRST_BATCH_AFTER_MS,
    BATCH_INTERVAL_MS,
    STAYS_OPEN_MS,
    CHANGELOG_COLUMN_OPTION,
    CHANGELOG_MODE_OPTION,
];

/// The keys of the connector's options.
pub const OPTIONS: &[&str] = &keys_of::<{ SPECS.len() }>(SPECS);

/// The `values` connector.
#[derive(Debug)]
pub(super) struct Values;

impl Connector for Values {
    fn name(&self) -> &'static str {
        "values"
    }

    fn options(&self) -> &'static [OptionSpec] {
        SPECS
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        let plain = Capabilities::of_source(self, table)?;
        let upserts =
            ScanRequest::of(&table.options).upsert_kind_column.map(|_| SourceMode::Upsert);
        Ok(Capabilities { source: upserts.or(plain.source), ..plain })
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        let Some(lines) = lines_of(spec) else {
            return Ok(Arc::new(ValuesSource::from_spec(spec, context)?));
        };
        let lines = Arc::new(ValuesSource::from_spec(&lines, context)?);
        Ok(Arc::new(Upserts { lines, schema: Arc::clone(&spec.schema) }))
    }

    fn supplies_positions(&self) -> bool {
        true
    }
}

/// Emits the rows of a table definition.
#[derive(Debug)]
pub struct ValuesSource {
    batches: Vec<RecordBatch>,
    bounded: bool,
    schedule: Schedule,
    clock: ClockRef,
}

/// When batches are emitted.
#[derive(Debug, Clone, Copy)]
struct Schedule {
    /// The delay before the first batch.
    first: Duration,
    /// The delay between two batches.
    interval: Duration,
    /// How long the table stays open after its last batch; `None` for indefinitely.
    open: Option<Duration>,
}

impl ValuesSource {
    /// Creates the source for the columns in `spec.schema`.
    ///
    /// # Errors
    /// `Invalid` if an option is invalid, and `MalformedRow` if a row is.
    pub fn new(spec: &SourceSpec, context: &ConnectorContext) -> Result<Self> {
        Ok(Self::from_spec(spec, context)?)
    }

    pub(crate) fn from_spec(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        if let Some(filter) = spec.filters.first() {
            return Err(Error::Invalid(format!(
                "connector 'values' does not support the pushed-down filter {filter}"
            ))
            .into());
        }
        let options = Options::new(&spec.options);
        let rows = options.required(&ROWS, "connector 'values'")?;
        let bounded = options.value(&BOUNDED, "true or false")?.unwrap_or(true);
        let ends_at_once = bounded.then_some(Duration::ZERO);
        let schedule = Schedule {
            first: milliseconds(&options, &FIRST_BATCH_AFTER_MS)?.unwrap_or_default(),
            interval: milliseconds(&options, &BATCH_INTERVAL_MS)?.unwrap_or_default(),
            open: milliseconds(&options, &STAYS_OPEN_MS)?.or(ends_at_once),
        };
        let batches = decode(rows, &spec.table, &spec.schema, place_column(spec))?;
        Ok(Self { batches, bounded, schedule, clock: context.clock.clone() })
    }
}

fn milliseconds(options: &Options, option: &OptionSpec) -> OptionResult<Option<Duration>> {
    let parse = |text: &str| u64::try_from(text.parse::<i64>().ok()?).ok();
    Ok(options.parsed(option, "a number of milliseconds", parse)?.map(Duration::from_millis))
}

/// Returns the index of the sequence column that orders the rows, if it is read. It is the last
/// column of a table that has one.
fn place_column(spec: &SourceSpec) -> Option<usize> {
    let last = spec.table_schema.fields().last().filter(|_| has_order_columns(&spec.options))?;
    // A definition is checked without the order columns.
    spec.schema.index_of(last.name()).ok().filter(|_| *last.data_type() == DataType::Int64)
}

fn decode(
    rows: &str,
    table: &str,
    schema: &SchemaRef,
    place_column: Option<usize>,
) -> Result<Vec<RecordBatch>> {
    let (mut batches, mut place) = (Vec::new(), 0);
    let mut decoder = JsonDecoder::new(schema, 1);
    let mut lines = rows.lines().peekable();
    while let Some(line) = lines.next() {
        decoder.push(line.as_bytes());
        decoder.push(b"\n");
        let divides = line.trim().is_empty() || lines.peek().is_none();
        if !divides && !decoder.is_full() {
            continue;
        }
        let decoded = decoder.take()?;
        if let Some(malformed) = decoded.malformed.first() {
            return Err(Error::MalformedRow {
                location: format!("table '{table}', line {} of its rows", malformed.line),
                reason: malformed.reason.clone(),
            });
        }
        if decoded.rows.num_rows() > 0 {
            let first = place;
            place += decoded.rows.num_rows() as i64;
            batches.push(with_places(decoded.rows, place_column, first..place)?);
        }
    }
    Ok(batches)
}

/// Fills the sequence column that orders the rows, if it is read.
fn with_places(
    rows: RecordBatch,
    column: Option<usize>,
    places: Range<i64>,
) -> Result<RecordBatch> {
    let Some(column) = column else { return Ok(rows) };
    let (schema, mut columns, _) = rows.into_parts();
    columns[column] = Arc::new(Int64Array::from_iter_values(places));
    RecordBatch::try_new(schema, columns).map_err(|error| Error::compute("number rows", error))
}

#[async_trait]
impl Source for ValuesSource {
    fn bounded(&self) -> bool {
        self.bounded
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        Ok(vec![Split { id: "0".to_owned(), position: "0".to_owned() }])
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let next = split.position.parse().map_err(|_| Error::Restore {
            what: format!("source position {}", split.position),
            reason: "it is not the number of a batch".to_owned(),
        })?;
        let Self { batches, schedule, clock, .. } = self;
        let (batches, clock) = (batches.clone(), clock.clone());
        let held_bytes = batches.iter().map(held_bytes).sum();
        let (schedule, first, started) = (*schedule, next, None);
        Ok(Box::new(ValuesReader { batches, schedule, held_bytes, first, next, started, clock }))
    }
}

/// Emits the batches, starting at number `first`.
struct ValuesReader {
    batches: Vec<RecordBatch>,
    schedule: Schedule,
    held_bytes: usize,
    first: usize,
    next: usize,
    started: Option<Instant>,
    clock: ClockRef,
}

impl ValuesReader {
    /// Returns when a batch is due, relative to the batches already emitted.
    fn time_of(&self, batch: usize, started: Instant) -> Instant {
        let waits = u32::try_from(batch.saturating_sub(self.first)).unwrap_or(u32::MAX);
        started + self.schedule.first + self.schedule.interval * waits
    }
}

#[async_trait]
impl SplitReader for ValuesReader {
    async fn read(&mut self) -> Result<Read> {
        let now = self.clock.instant();
        let started = *self.started.get_or_insert(now);
        let Some(rows) = self.batches.get(self.next) else {
            let last = self.time_of(self.next.saturating_sub(1), started);
            let ends_at = self.schedule.open.map_or(Instant::MAX, |open| last + open);
            return Ok(if now < ends_at { Read::NotBefore(ends_at) } else { Read::End });
        };
        let due = self.time_of(self.next, started);
        if now < due {
            return Ok(Read::NotBefore(due));
        }
        self.next += 1;
        Ok(Read::Rows(rows.clone()))
    }

    fn position(&self) -> String {
        self.next.to_string()
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        self.held_bytes
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field, Schema};
    use rainstorm_core::OperatorId;
    use rainstorm_core::storage::Storage;
    use rainstorm_core::time::SimulatedClock;

    use super::*;

    fn source(options: &[(&str, &str)], clock: &Arc<SimulatedClock>) -> Result<ValuesSource> {
        let schema = Arc::new(Schema::new(vec![Field::new("k", DataType::Int64, true)]));
        let own = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let spec = SourceSpec {
            id: OperatorId(1),
            table: "t".to_owned(),
            connector: "values".to_owned(),
            options: options.iter().map(own).collect(),
            table_schema: Arc::clone(&schema),
            schema,
            filters: Vec::new(),
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        };
        let storage = Storage::default();
        ValuesSource::new(&spec, &ConnectorContext { storage, clock: Arc::clone(clock) as _ })
    }

    async fn reader(source: &ValuesSource) -> Box<dyn SplitReader> {
        let splits = source.splits(2).await.expect("one split");
        source.open(&splits[0]).await.expect("a reader")
    }

    async fn read(reader: &mut Box<dyn SplitReader>) -> String {
        match reader.read().await.expect("rows") {
            Read::Rows(rows) => format!("{} rows", rows.num_rows()),
            other => format!("{other:?}"),
        }
    }

    fn not_before(time: Instant) -> String {
        format!("NotBefore({time:?})")
    }

    const THREE: &str = "{\"k\": 1}\n{\"k\": null}\n\n{\"k\": 3}";

    #[tokio::test]
    async fn batches_come_at_their_pace_and_the_end_waits() {
        let clock = Arc::new(SimulatedClock::new(100));
        let options = [
            ("rows", THREE),
            ("first-batch-after-ms", "5"),
            ("batch-interval-ms", "10"),
            ("stays-open-ms", "1000"),
        ];
        let mut reader = reader(&source(&options, &clock).expect("a source")).await;
        assert_eq!(read(&mut reader).await, not_before(Instant::from_millis(105)));
        clock.advance_to(105);
        assert_eq!(read(&mut reader).await, "2 rows");
        assert_eq!(read(&mut reader).await, not_before(Instant::from_millis(115)));
        clock.advance_to(115);
        assert_eq!(read(&mut reader).await, "1 rows");
        assert_eq!(reader.position(), "2");
        assert_eq!(read(&mut reader).await, not_before(Instant::from_millis(1115)));
        clock.advance_to(1115);
        assert_eq!(read(&mut reader).await, "End");
    }

    #[tokio::test]
    async fn an_unbounded_table_never_ends_and_others_end_at_once() {
        let clock = Arc::new(SimulatedClock::new(0));
        for (bounded, last) in [("true", "End".to_owned()), ("false", not_before(Instant::MAX))] {
            let source = source(&[("rows", THREE), ("bounded", bounded)], &clock);
            let mut reader = reader(&source.expect("a source")).await;
            let found = [read(&mut reader).await, read(&mut reader).await, read(&mut reader).await];
            assert_eq!(found, ["2 rows", "1 rows", &last]);
        }
    }

    #[test]
    fn malformed_rows_are_named() {
        let clock = Arc::new(SimulatedClock::new(0));
        let error = source(&[("rows", "{\"k\": 1}\n{\"k\": \"x\"}")], &clock).expect_err("a text");
        assert!(error.to_string().contains("table 't', line 2 of its rows"), "{error}");
    }
}
