//! Reads a split by generating columns from its event numbers.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, RecordBatch, StructArray};
use arrow::datatypes::{DataType, Field, Fields, SchemaRef};
use async_trait::async_trait;
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::connector::options::{OptionError, OptionResult, OptionSubject};
use rainstorm_core::connector::{Read, SplitReader};
use rainstorm_core::wording::type_sql;
use rainstorm_core::{Error, Result};

use super::Kind;
use super::config::Config;
use super::filter::{EVENT_TYPE, Kinds};
use super::generator::{Column, Generator, columns};
use super::selection::Selection;
use crate::row_numbers::{Counter, Next};

/// The maximum number of blocks per batch if a filter leaves few rows of each. More would let the
/// split run ahead of the others in event time.
const BLOCKS_PER_BATCH: usize = 8;

/// The generator of each column of a schema.
#[derive(Debug, Clone)]
pub(super) struct ColumnPlan {
    schema: SchemaRef,
    columns: Vec<Planned>,
}

#[derive(Clone)]
enum Planned {
    EventType,
    Event { kind: Kind, fields: Fields, columns: Vec<&'static Column> },
}

impl std::fmt::Debug for Planned {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::EventType => f.write_str(EVENT_TYPE),
            Self::Event { kind, columns, .. } => {
                let names = columns.iter().map(|column| column.name).collect::<Vec<_>>();
                write!(f, "{kind:?}{names:?}")
            }
        }
    }
}

impl ColumnPlan {
    /// Finds the generator of each column and struct field.
    pub(super) fn new(schema: &SchemaRef) -> OptionResult<Self> {
        let columns =
            schema.fields().iter().map(|field| plan_column(field)).collect::<OptionResult<_>>();
        Ok(Self { schema: Arc::clone(schema), columns: columns? })
    }

    /// Generates the rows of these events.
    fn generate(&self, generator: &Generator, numbers: &[u64]) -> Result<RecordBatch> {
        let arrays = self.columns.iter().map(|planned| match planned {
            Planned::EventType => {
                let kinds = numbers.iter().map(|event| Kind::of(*event) as i32);
                Ok(Arc::new(Int32Array::from_iter_values(kinds)) as ArrayRef)
            }
            Planned::Event { kind, fields, columns } => {
                let events = Selection::of(*kind, numbers);
                let leaves =
                    columns.iter().map(|column| (column.generate)(generator, &events)).collect();
                // The length is explicit, since projection may have removed all fields of a struct.
                StructArray::try_new_with_length(
                    fields.clone(),
                    leaves,
                    events.nulls(),
                    numbers.len(),
                )
                .map(|events| Arc::new(events) as ArrayRef)
            }
        });
        let failed = |error| Error::compute("generate nexmark events", error);
        let arrays = arrays.collect::<Result<_, _>>().map_err(failed)?;
        record_batch(Arc::clone(&self.schema), arrays, numbers.len()).map_err(failed)
    }
}

fn plan_column(field: &Field) -> OptionResult<Planned> {
    let kind = match (field.name().as_str(), field.data_type()) {
        (EVENT_TYPE, DataType::Int32) => return Ok(Planned::EventType),
        ("person", DataType::Struct(fields)) => (Kind::Person, fields),
        ("auction", DataType::Struct(fields)) => (Kind::Auction, fields),
        ("bid", DataType::Struct(fields)) => (Kind::Bid, fields),
        (name, data_type) => {
            return Err(OptionError::new(
                OptionSubject::Column(name.to_owned()),
                format!(
                    "connector 'nexmark' has no column '{name}' of type {}, only event_type INT \
                     and the rows person, auction and bid",
                    type_sql(data_type)
                ),
            ));
        }
    };
    let (kind, fields) = kind;
    let columns = fields.iter().map(|leaf| plan_leaf(kind, field.name(), leaf));
    Ok(Planned::Event { kind, fields: fields.clone(), columns: columns.collect::<Result<_>>()? })
}

fn plan_leaf(kind: Kind, parent: &str, field: &Field) -> Result<&'static Column> {
    let known = columns(kind).iter().find(|column| column.name == field.name());
    let column = known.ok_or_else(|| {
        let names = columns(kind).iter().map(|column| column.name).collect::<Vec<_>>();
        Error::Invalid(format!(
            "connector 'nexmark' has no field '{parent}.{}', only {}",
            field.name(),
            names.join(", ")
        ))
    })?;
    if column.data_type != *field.data_type() {
        return Err(Error::Invalid(format!(
            "connector 'nexmark' generates '{parent}.{}' as {}, not {}",
            field.name(),
            column.data_type,
            field.data_type()
        )));
    }
    Ok(column)
}

/// Generates the events of a split.
#[derive(Debug)]
pub(super) struct NexmarkReader {
    counter: Counter,
    generator: Generator,
    kinds: Kinds,
    plan: ColumnPlan,
    /// The number of rows left under the limit.
    remaining: u64,
    /// The event numbers of a batch; retained to reuse the allocation.
    numbers: Vec<u64>,
}

impl NexmarkReader {
    /// Creates a reader of the events that `counter` counts.
    pub(super) fn new(
        counter: Counter,
        config: Config,
        kinds: Kinds,
        plan: ColumnPlan,
        limit: Option<u64>,
    ) -> Self {
        let generator = Generator { config };
        let remaining = limit.unwrap_or(u64::MAX);
        Self { counter, generator, kinds, plan, remaining, numbers: Vec::new() }
    }

    /// Adds the events at these positions that pass the filter.
    fn add(&mut self, places: Range<u64>) {
        let (kinds, config) = (self.kinds, &self.generator.config);
        let is_wanted = |event: &u64| kinds.contains(Kind::of(*event));
        match (config.group, kinds.are_all()) {
            (1, true) => self.numbers.extend(places),
            (1, false) => self.numbers.extend(places.filter(is_wanted)),
            _ => {
                let events = places.map(|place| config.event_at(place));
                self.numbers.extend(events.filter(is_wanted));
            }
        }
    }

    /// Collects the event numbers of a batch. If there are none, returns the result of the read.
    fn gather(&mut self) -> Option<Read> {
        self.numbers.clear();
        let paced = self.counter.pace.is_some();
        let mut blocks = 0;
        loop {
            match self.counter.next() {
                Next::Numbers(events) => self.add(events),
                _ if !self.numbers.is_empty() => return None,
                Next::NotBefore(time) => return Some(Read::NotBefore(time)),
                Next::End => return Some(Read::End),
            }
            blocks += 1;
            let full = self.numbers.len() + self.counter.stripe.block_len() > TARGET_BATCH_ROWS;
            let enough = if paced {
                full
            } else {
                full || !self.kinds.are_rare() || blocks >= BLOCKS_PER_BATCH
            };
            if enough && !self.numbers.is_empty() {
                return None;
            }
        }
    }
}

#[async_trait]
impl SplitReader for NexmarkReader {
    async fn read(&mut self) -> Result<Read> {
        if self.remaining == 0 {
            return Ok(Read::End);
        }
        if let Some(no_rows) = self.gather() {
            return Ok(no_rows);
        }
        let rows = self.plan.generate(&self.generator, &self.numbers)?;
        self.remaining = self.remaining.saturating_sub(rows.num_rows() as u64);
        Ok(Read::Rows(rows))
    }

    fn position(&self) -> String {
        self.counter.stripe.position()
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        self.numbers.capacity() * size_of::<u64>()
    }
}
