//! Evaluates DEFINE and MEASURES for many matches at once.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray, BooleanArray, RecordBatch, StringViewArray, TimestampMillisecondArray,
    UInt32Array, new_null_array,
};
use arrow::compute::take;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use datafusion::physical_expr::utils::collect_columns;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{
    AggregateCall, ChangelogMode, MatchRecognizeSpec, Reference, RowOfMatch,
};
use rainstorm_core::memory::generated;
use rainstorm_core::{Error, Result};

use super::trail::MatchView;
use crate::operator::aggregate::accumulators::{column, update_filtered};
use crate::operator::aggregate::call::Aggregate;
use crate::state::table::timed_rows::TimedRows;

/// Computes the references of a pattern from the stored rows.
pub(super) struct Evaluator {
    spec: Arc<MatchRecognizeSpec>,
    input: SchemaRef,
    /// For each reference, its function if it is an aggregate.
    aggregates: Vec<Option<Arc<Aggregate>>>,
    /// For each variable, the references that its condition reads.
    read: Vec<Vec<usize>>,
}

/// The row that each of several matches refers to.
struct Gathered {
    rows: RecordBatch,
    /// The place of each match's row, unless all have one.
    places: Option<UInt32Array>,
}

impl Evaluator {
    pub(super) fn new(spec: &Arc<MatchRecognizeSpec>, input: &SchemaRef) -> Result<Self> {
        let aggregates = spec.references.iter().map(|reference| match reference {
            Reference::Aggregate { call, .. } => Ok(Some(Arc::new(Aggregate::new(call, input)?))),
            _ => Ok(None),
        });
        let read = spec.conditions.iter().map(|condition| {
            condition.iter().flat_map(collect_columns).map(|column| column.index()).collect()
        });
        Ok(Self {
            spec: Arc::clone(spec),
            input: Arc::clone(input),
            aggregates: aggregates.collect::<Result<_>>()?,
            read: read.collect(),
        })
    }

    /// Returns for each variable whether a condition depends on which earlier rows it has.
    pub(super) fn observed_variables(&self) -> Vec<bool> {
        let mut observed = vec![false; self.spec.variables.len()];
        for (tested, read) in self.read.iter().enumerate() {
            for reference in read.iter().map(|index| &self.spec.references[*index]) {
                let is_current = matches!(reference, Reference::Column { row, .. }
                    if row.variable == Some(tested) && !row.is_first && row.offset == 0);
                if let Some(variable) = reference.variable().filter(|_| !is_current) {
                    observed[variable] = true;
                }
            }
        }
        observed
    }

    /// Tests the condition of a variable. Returns `None` if it has none, or there are no matches.
    pub(super) fn test(
        &self,
        variable: usize,
        matches: &[MatchView<'_>],
        stored: &TimedRows,
    ) -> Result<Option<BooleanArray>> {
        let condition = self.spec.conditions[variable].as_ref();
        let Some(condition) = condition.filter(|_| !matches.is_empty()) else { return Ok(None) };
        let (read, schema) = (&self.read[variable], &self.spec.columns);
        let values = self.values(read, matches, stored)?;
        let columns = schema.fields().iter().enumerate().map(|(index, field)| {
            match read.iter().position(|it| *it == index) {
                Some(place) => Arc::clone(&values[place]),
                None => new_null_array(field.data_type(), matches.len()),
            }
        });
        let rows = record_batch(Arc::clone(schema), columns.collect(), matches.len());
        let result = generated::evaluate(condition, &rows.map_err(failed)?);
        let result = result.and_then(|value| value.into_array(matches.len()));
        let result = result.map_err(|error| Error::expression(condition, schema, error))?;
        Ok(Some(result.as_boolean().clone()))
    }

    /// Computes the `wanted` references.
    pub(super) fn values(
        &self,
        wanted: &[usize],
        matches: &[MatchView<'_>],
        stored: &TimedRows,
    ) -> Result<Vec<ArrayRef>> {
        let mut gathered: Vec<(RowOfMatch, Gathered)> = Vec::new();
        let mut values = Vec::with_capacity(wanted.len());
        for index in wanted.iter().copied() {
            let value: ArrayRef = match (&self.spec.references[index], &self.aggregates[index]) {
                (Reference::Column { row, column }, _) => {
                    let place = gathered.iter().position(|(known, _)| known == row);
                    if place.is_none() {
                        gathered.push((*row, gather(row, matches, stored)?));
                    }
                    gathered[place.unwrap_or(gathered.len() - 1)].1.column(*column)?
                }
                (Reference::Aggregate { variable, call }, Some(aggregate)) => {
                    self.aggregate((call, aggregate), *variable, matches, stored)?
                }
                (Reference::Classifier, _) => {
                    let name = |it: &MatchView<'_>| Some(&self.spec.variables[it.last_variable()?]);
                    Arc::new(matches.iter().map(name).collect::<StringViewArray>())
                }
                _ => {
                    let times = matches.iter().map(|it| it.time);
                    Arc::new(TimestampMillisecondArray::from_iter_values(times))
                }
            };
            values.push(cast_to_field(value, self.spec.columns.field(index))?);
        }
        Ok(values)
    }

    /// Aggregates the rows of each match from the beginning.
    fn aggregate(
        &self,
        (call, aggregate): (&AggregateCall, &Arc<Aggregate>),
        variable: Option<usize>,
        matches: &[MatchView<'_>],
        stored: &TimedRows,
    ) -> Result<ArrayRef> {
        let mut accumulator = column(call, aggregate, &self.input, ChangelogMode::AppendOnly)?;
        accumulator.grow(matches.len());
        let mut members = (0_u32..).zip(matches).flat_map(|(group, view)| {
            let list = stored.list(view.key);
            view.rows_of(variable).flatten().map(move |position| (group, list[position].row))
        });
        loop {
            let (groups, rows): (Vec<_>, Vec<_>) = members.by_ref().take(TARGET_BATCH_ROWS).unzip();
            if rows.is_empty() {
                return accumulator.read(&(0..matches.len() as u32).collect::<Vec<_>>());
            }
            let arguments = aggregate.arguments(&stored.decode(&rows)?)?;
            update_filtered(accumulator.as_mut(), &groups, arguments, None)?;
        }
    }
}

fn gather(row: &RowOfMatch, matches: &[MatchView<'_>], stored: &TimedRows) -> Result<Gathered> {
    let mut rows = Vec::with_capacity(matches.len());
    let place = |view: &MatchView<'_>| {
        rows.push(stored.list(view.key)[view.position(row)?].row);
        Some(rows.len() as u32 - 1)
    };
    let places: UInt32Array = matches.iter().map(place).collect();
    let places = (rows.len() < matches.len()).then_some(places);
    Ok(Gathered { rows: stored.decode(&rows)?, places })
}

impl Gathered {
    fn column(&self, index: usize) -> Result<ArrayRef> {
        let column = self.rows.column(index);
        match &self.places {
            None => Ok(Arc::clone(column)),
            Some(places) if column.is_empty() => {
                Ok(new_null_array(column.data_type(), places.len()))
            }
            Some(places) => take(column, places, None).map_err(failed),
        }
    }
}

fn failed(error: ArrowError) -> Error {
    Error::compute("read the rows of a match", error)
}
