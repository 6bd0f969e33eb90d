//! Converts operator states from version 1 to 2.
//!
//! Version 1 held a sum in the type of its argument, and one watermark for each subtask. Version 2
//! holds sums in wider types, sums of floats exactly where rows can be retracted, and a watermark
//! for each range of key groups.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray, Int64Array, RecordBatch};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Float64Type, Int64Type, SchemaRef};
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_expr::expressions::lit;
use rainstorm_core::Result;
use rainstorm_core::graph::{AggregateCall, ChangelogMode, OperatorSpec};
use rainstorm_functions::exact::exact_sum_bytes;
use rainstorm_functions::{aggregate_name, total_type};

use crate::migration::Upgrader;

/// Columns before the keys: a group's row count and whether it was emitted, or a slice's start and
/// end.
const LEADING_COLUMNS: usize = 2;
/// Decimals of more digits were averaged by DataFusion's accumulator.
const AVERAGED_DIGITS_MAX: u8 = 25;

/// Converts the groups of a GroupAggregate.
pub(in crate::migration) fn upgrade_groups(
    upgrader: &Upgrader,
    rows: &RecordBatch,
) -> Result<RecordBatch> {
    let OperatorSpec::GroupAggregate(spec) = &upgrader.operator.spec else {
        return Err(upgrader.failed("it has no groups"));
    };
    let (input, retracts) = (&upgrader.operator.inputs[0], spec.input == ChangelogMode::Retract);
    let mut columns = Columns { upgrader, old: rows.columns(), new: Vec::new() };
    columns.keep_keys(&spec.keys, input)?;
    for call in &spec.aggregates {
        let argument = call.args.first().and_then(|argument| argument.data_type(input).ok());
        // DISTINCT has the values and their counts before the state of the function.
        let distinct = if call.distinct { 2 } else { 0 };
        match (aggregate_name(call.function.name()), argument) {
            ("count", _) => columns.keep(distinct + 1)?,
            ("sum" | "avg", Some(DataType::Float64)) if retracts => {
                columns.keep(distinct)?;
                columns.make_sum_exact()?;
            }
            ("sum", _) => {
                columns.keep(distinct)?;
                columns.widen_sum()?;
                columns.keep(1)?;
            }
            ("avg", Some(DataType::Float64 | DataType::Decimal128(..=AVERAGED_DIGITS_MAX, _))) => {
                columns.keep(distinct + 2)?;
            }
            ("min" | "max", _) => columns.keep(if retracts { 2 } else { 1 })?,
            ("first_value" | "last_value", _) if call.order_by.is_empty() => columns.keep(2)?,
            _ => columns.narrow(accumulator_types(upgrader, call, input)?)?,
        }
    }
    columns.finish()
}

/// Converts the slices of a WindowAggregate.
pub(in crate::migration) fn upgrade_slices(
    upgrader: &Upgrader,
    rows: &RecordBatch,
) -> Result<RecordBatch> {
    let (spec, input) = match &upgrader.operator.spec {
        OperatorSpec::WindowAggregate(spec) => (spec, &upgrader.operator.inputs[0]),
        OperatorSpec::FinalWindowAggregate(last) => (&last.whole, &last.rows),
        _ => return Err(upgrader.failed("it has no slices")),
    };
    let mut columns = Columns { upgrader, old: rows.columns(), new: Vec::new() };
    columns.keep_keys(&spec.keys, input)?;
    for call in &spec.aggregates {
        if aggregate_name(call.function.name()) == "sum" && !call.distinct {
            columns.widen_sum()?;
        } else {
            columns.narrow(accumulator_types(upgrader, call, input)?)?;
        }
    }
    columns.finish()
}

/// Makes each subtask's watermark hold for all key groups. They differ only for processing time,
/// where no row is late.
pub(in crate::migration) fn upgrade_watermarks(
    upgrader: &Upgrader,
    rows: &RecordBatch,
) -> Result<RecordBatch> {
    let mut columns = Columns { upgrader, old: rows.columns(), new: Vec::new() };
    columns.keep(1)?;
    for bound in [0, i64::from(upgrader.key_group_count)] {
        columns.new.push(Arc::new(Int64Array::from_value(bound, rows.num_rows())));
    }
    columns.finish()
}

/// Returns the types of the state of a call's DataFusion accumulator.
fn accumulator_types(
    upgrader: &Upgrader,
    call: &AggregateCall,
    input: &SchemaRef,
) -> Result<Vec<DataType>> {
    let args = if call.args.is_empty() { vec![lit(1_i64)] } else { call.args.clone() };
    let built = AggregateExprBuilder::new(Arc::clone(&call.function), args)
        .schema(Arc::clone(input))
        .alias(call.output.name())
        .with_distinct(call.distinct)
        .order_by(call.order_by.clone())
        .build();
    let fields = built.and_then(|function| function.state_fields());
    let fields = fields.map_err(|error| upgrader.failed(error))?;
    Ok(fields.iter().map(|field| field.data_type().clone()).collect())
}

/// Consumes the old columns from left to right and collects the new ones.
struct Columns<'a> {
    upgrader: &'a Upgrader,
    old: &'a [ArrayRef],
    new: Vec<ArrayRef>,
}

impl<'a> Columns<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [ArrayRef]> {
        self.old.split_off(..count).ok_or_else(|| self.upgrader.failed("it has too few columns"))
    }

    fn keep(&mut self, count: usize) -> Result<()> {
        let kept = self.take(count)?;
        self.new.extend_from_slice(kept);
        Ok(())
    }

    fn keep_keys(&mut self, keys: &[usize], input: &SchemaRef) -> Result<()> {
        self.keep(LEADING_COLUMNS)?;
        self.narrow(keys.iter().map(|key| input.field(*key).data_type().clone()).collect())
    }

    /// Keeps one column for each type. A BIGINT that is a narrower integer today is cast, and keeps
    /// its hash.
    fn narrow(&mut self, types: Vec<DataType>) -> Result<()> {
        let options = CastOptions { safe: false, ..CastOptions::default() };
        for (column, kind) in self.take(types.len())?.iter().zip(types) {
            let is_narrowed = *column.data_type() == DataType::Int64 && kind.is_signed_integer();
            let kind = if is_narrowed { kind } else { column.data_type().clone() };
            let column = cast_with_options(column, &kind, &options);
            self.new.push(column.map_err(|error| self.upgrader.failed(error))?);
        }
        Ok(())
    }

    fn widen_sum(&mut self) -> Result<()> {
        let sums = &self.take(1)?[0];
        let kind = total_type(sums.data_type()).unwrap_or_else(|| sums.data_type().clone());
        self.new.push(cast(sums, &kind).map_err(|error| self.upgrader.failed(error))?);
        Ok(())
    }

    /// Replaces a sum and a count by an exact sum, an exact sum of squares, and the counts of
    /// finite values, positive infinities, negative infinities and NaNs.
    fn make_sum_exact(&mut self) -> Result<()> {
        let old = self.take(2)?;
        let (Some(sums), Some(counts)) =
            (old[0].as_primitive_opt::<Float64Type>(), old[1].as_primitive_opt::<Int64Type>())
        else {
            return Err(self.upgrader.failed("a sum of floats is expected"));
        };
        let sums = sums.values();
        let finite = sums.iter().map(|sum| if sum.is_finite() { *sum } else { 0.0 });
        self.new.push(Arc::new(BinaryArray::from_iter_values(finite.map(exact_sum_bytes))));
        let squares = std::iter::repeat_n(exact_sum_bytes(0.0), sums.len());
        self.new.push(Arc::new(BinaryArray::from_iter_values(squares)));
        let finite = sums.iter().zip(counts.values());
        let finite = finite.map(|(sum, count)| count - i64::from(!sum.is_finite()));
        self.new.push(Arc::new(Int64Array::from_iter_values(finite)));
        let classes: [fn(f64) -> bool; 3] =
            [|sum| sum == f64::INFINITY, |sum| sum == f64::NEG_INFINITY, f64::is_nan];
        for is_of_class in classes {
            let counts = sums.iter().map(|sum| i64::from(is_of_class(*sum)));
            self.new.push(Arc::new(Int64Array::from_iter_values(counts)));
        }
        Ok(())
    }

    fn finish(self) -> Result<RecordBatch> {
        if !self.old.is_empty() {
            return Err(self.upgrader.failed("it has too many columns"));
        }
        let columns = self.new.into_iter().enumerate();
        let columns = columns.map(|(index, column)| (format!("c{index}"), column, true));
        RecordBatch::try_from_iter_with_nullable(columns).map_err(|it| self.upgrader.failed(it))
    }
}
