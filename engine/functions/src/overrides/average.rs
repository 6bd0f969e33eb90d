//! AVG of decimals.
//!
//! DataFusion truncates the last digit. Rainstorm rounds it half away from zero. Other types use
//! DataFusion's AVG.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, UInt64Array};
use arrow::datatypes::{DataType, Decimal128Type, Decimal256Type, DecimalType, FieldRef, i256};
use datafusion::common::{ScalarValue, exec_err, internal_err};
use datafusion::error::Result;
use datafusion::functions_aggregate::average::avg_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF, Signature,
};

use crate::rounded_quotient;

pub(crate) fn functions() -> Vec<Arc<AggregateUDF>> {
    vec![Arc::new(AggregateUDF::from(Average))]
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Average;

impl AggregateUDFImpl for Average {
    fn name(&self) -> &str {
        avg_udaf_ref().name()
    }

    fn aliases(&self) -> &[String] {
        avg_udaf_ref().aliases()
    }

    fn signature(&self) -> &Signature {
        avg_udaf_ref().signature()
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        avg_udaf().return_type(types)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let averages = Averages::of(&args);
        let inner = avg_udaf().accumulator(args)?;
        Ok(match averages {
            Some(averages) => Box::new(Single { inner, averages }),
            None => inner,
        })
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        crate::aggregate::sliding::accumulator(self.name(), &args)
            .map_or_else(|| self.accumulator(args), Ok)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        avg_udaf().state_fields(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        avg_udaf().groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        let averages = Averages::of(&args);
        let inner = avg_udaf().create_groups_accumulator(args)?;
        Ok(match averages {
            Some(averages) => Box::new(Groups { inner, averages }),
            None => inner,
        })
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}

fn avg_udaf_ref() -> &'static AggregateUDF {
    static AVG: std::sync::LazyLock<Arc<AggregateUDF>> = std::sync::LazyLock::new(avg_udaf);
    &AVG
}

/// The result type, and the factor that brings a sum to its scale.
#[derive(Debug)]
struct Averages {
    precision: u8,
    scale: i8,
    factor: i128,
}

impl Averages {
    /// Returns the parameters for an average of decimals; `None` for other types.
    fn of(args: &AccumulatorArgs) -> Option<Self> {
        let (DataType::Decimal128(_, from), DataType::Decimal128(precision, scale)) =
            (args.expr_fields.first()?.data_type(), args.return_field.data_type())
        else {
            return None;
        };
        let factor = 10_i128.checked_pow(u32::try_from(scale - from).ok()?)?;
        Some(Self { precision: *precision, scale: *scale, factor })
    }

    /// Computes averages from the state of DataFusion's AVG: counts and sums, or lists of distinct
    /// values.
    fn column(&self, state: &[ArrayRef]) -> Result<Decimal128Array> {
        let averages = match state {
            [counts, sums] => self.of_sums(counts.as_primitive(), sums),
            [lists] => {
                lists.as_list::<i32>().iter().map(|values| self.of_distinct(values)).collect()
            }
            _ => internal_err!("an average of {} columns", state.len()),
        };
        Ok(averages?.with_precision_and_scale(self.precision, self.scale)?)
    }

    fn of_distinct(&self, values: Option<ArrayRef>) -> Result<Option<i128>> {
        let Some(values) = values else { return Ok(None) };
        let values: &Decimal128Array = values.as_primitive();
        let sum = values.iter().flatten().map(i256::from_i128).fold(i256::ZERO, i256::wrapping_add);
        self.one(Some(sum), (values.len() - values.null_count()) as u64)
    }

    fn of_sums(&self, counts: &UInt64Array, sums: &ArrayRef) -> Result<Decimal128Array> {
        if let Some(sums) = sums.as_primitive_opt::<Decimal256Type>() {
            let wide = |(sum, count): (Option<i256>, &u64)| self.one(sum, *count);
            return sums.iter().zip(counts.values()).map(wide).collect();
        }
        let narrow = |(sum, count): (Option<i128>, &u64)| match sum {
            Some(sum) if *count > 0 && sum.checked_mul(self.factor).is_some() => {
                self.fitting(Some(rounded_quotient(sum * self.factor, i128::from(*count))))
            }
            sum => self.one(sum.map(i256::from_i128), *count),
        };
        let sums: &Decimal128Array = sums.as_primitive();
        sums.iter().zip(counts.values()).map(narrow).collect()
    }

    fn one(&self, sum: Option<i256>, count: u64) -> Result<Option<i128>> {
        let Some(sum) = sum.filter(|_| count > 0) else { return Ok(None) };
        let sum = sum.checked_mul(i256::from_i128(self.factor));
        let average = sum.map(|sum| rounded_quotient(sum, i256::from_i128(i128::from(count))));
        self.fitting(average.and_then(i256::to_i128))
    }

    fn fitting(&self, average: Option<i128>) -> Result<Option<i128>> {
        match average {
            Some(average)
                if Decimal128Type::is_valid_decimal_precision(average, self.precision) =>
            {
                Ok(Some(average))
            }
            _ => exec_err!("the sum of an AVG has too many digits"),
        }
    }
}

/// The average of one group.
#[derive(Debug)]
struct Single {
    inner: Box<dyn Accumulator>,
    averages: Averages,
}

impl Accumulator for Single {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.inner.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.inner.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.inner.supports_retract_batch()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let state = self.inner.state()?;
        let state: Result<Vec<ArrayRef>> = state.iter().map(ScalarValue::to_array).collect();
        ScalarValue::try_from_array(&self.averages.column(&state?)?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.inner.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.inner.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.inner.size()
    }
}

/// The averages of many groups.
struct Groups {
    inner: Box<dyn GroupsAccumulator>,
    averages: Averages,
}

impl GroupsAccumulator for Groups {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        total_groups: usize,
    ) -> Result<()> {
        self.inner.update_batch(values, groups, filter, total_groups)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let state = self.inner.state(emit_to)?;
        Ok(Arc::new(self.averages.column(&state)?))
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        self.inner.state(emit_to)
    }

    fn merge_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        total_groups: usize,
    ) -> Result<()> {
        self.inner.merge_batch(values, groups, total_groups)
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        self.inner.convert_to_state(values, filter)
    }

    fn size(&self) -> usize {
        self.inner.size()
    }
}
