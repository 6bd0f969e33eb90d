//! Limits the size of the values that a function can return.
//!
//! DataFusion allocates whatever an argument asks for, as in `REPEAT(s, n)`, and a failed
//! allocation aborts the process. Rainstorm first checks the size against fixed limits, and charges
//! it to the memory budget. It also clamps array indexes to 32 bits, because DataFusion fails on
//! larger ones instead of treating them as out of bounds.

pub(crate) mod estimate;
mod time_series;

use std::sync::Arc;

use arrow::array::{Array, AsArray};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{ScalarValue, exec_err, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::batch::size::array_bytes;
use rainstorm_core::condition::Condition;
use rainstorm_core::memory::generated;

use self::estimate::ESTIMATED;
use crate::udf::{Integers, Strings, is_wrapped, with_invoke};

/// Functions that generate a series of numbers or times.
const SERIES: &[&str] = &["generate_series", "range"];

/// Functions whose second argument is a length.
const WITH_LENGTH: &[&str] = &["array_repeat", "array_resize", "lpad", "repeat", "rpad"];

/// Functions whose second and third arguments are array indexes.
const WITH_INDEX: &[&str] = &["array_element", "array_slice"];

/// Functions of ours that check the size of their results themselves.
const SELF_CHECKED: &[&str] = &["array_join", "printf", "to_base64", "url_encode"];

/// The maximum size of one computed value, in bytes.
pub const MAX_LENGTH: i64 = 100_000_000;

/// The maximum total size of the values of a batch, which have 32-bit offsets.
const BATCH_BYTES_MAX: i64 = i32::MAX as i64;

/// Values that are checked one by one are charged to the memory budget in steps of this size.
const BYTES_PER_CHARGE: usize = 1 << 20;

/// Adds the checks to a function if it needs them.
pub(crate) fn wrap_scalar(udf: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    if [WITH_LENGTH, SERIES, ESTIMATED, WITH_INDEX].iter().any(|it| it.contains(&udf.name())) {
        return with_invoke(call, udf);
    }
    udf
}

/// Returns whether a function can return values that are much larger than its arguments.
#[must_use]
pub fn has_size_limit(name: &str) -> bool {
    let name = crate::sql_name(name);
    [WITH_LENGTH, SERIES, ESTIMATED, SELF_CHECKED].iter().any(|functions| functions.contains(&name))
}

/// Adds the size check to a function that DataFusion took from its own library instead of the
/// registry. Returns `None` if the function has the check or needs none.
#[must_use]
pub fn with_size_limit(function: &Arc<ScalarUDF>) -> Option<Arc<ScalarUDF>> {
    let lacks_check = ESTIMATED.contains(&function.name()) && !is_wrapped(function);
    lacks_check.then(|| with_invoke(call, Arc::clone(function)))
}

fn call(inner: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
    generated::counting(|| checked_call(inner, args))
}

fn checked_call(inner: &ScalarUDF, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
    if WITH_INDEX.contains(&inner.name()) {
        for place in args.args.iter_mut().skip(1).take(2) {
            *place = of_an_array(place)?;
        }
    } else if SERIES.contains(&inner.name()) {
        return count(inner, args);
    } else if ESTIMATED.contains(&inner.name()) {
        estimate::check(inner.name(), &args)?;
    } else if let Some(lengths) = args.args.get_mut(1) {
        *lengths = from_zero(lengths)?;
        check(inner.name(), &args)?;
    }
    inner.invoke_with_args(args)
}

/// Generates a series if it fits in memory. A series of times that cannot be generated is an error.
fn count(inner: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
    let is_whole = |arg: &ColumnarValue| arg.data_type().is_integer();
    if args.args.iter().all(is_whole) {
        let whole = |index| Integers::new(&args, index);
        let (first, last) = match args.args.len() {
            1 => (None, whole(0)?),
            _ => (Some(whole(0)?), whole(1)?),
        };
        let step = if args.args.len() > 2 { Some(whole(2)?) } else { None };
        let bytes = |row| {
            let first = first.as_ref().map_or(Some(0), |first| first.get(row))?;
            let step = step.as_ref().map_or(Some(1), |step| step.get(row))?;
            let way = i128::from(last.get(row)?) - i128::from(first);
            let count = way.checked_div(i128::from(step))?.max(0);
            Some(i64::try_from(count.saturating_mul(8)).unwrap_or(i64::MAX))
        };
        check_sizes(inner.name(), (0..args.number_rows).map(|row| bytes(row).unwrap_or(0)))?;
        return inner.invoke_with_args(args);
    }
    time_series::check(inner.name(), &args)?;
    let (rows, given) = (args.number_rows, args.args.clone());
    let series = inner.invoke_with_args(args)?.to_array(rows)?;
    if series.logical_null_count() > 0 {
        let given = given.iter().map(|arg| arg.to_array(rows)).collect::<Result<Vec<_>>>()?;
        let given: Vec<_> = given.iter().map(Array::logical_nulls).collect();
        let is_given = |row| given.iter().flatten().all(|nulls| nulls.is_valid(row));
        let nulls = series.logical_nulls();
        if (0..rows).any(|row| nulls.as_ref().is_some_and(|it| it.is_null(row)) && is_given(row)) {
            return Err(Condition::TimeOutOfRange.error("timestamp out of range"));
        }
    }
    Ok(ColumnarValue::Array(series))
}

fn check(name: &str, args: &ScalarFunctionArgs) -> Result<()> {
    let text = |index: usize| string_argument(args, index, " ");
    match name {
        "repeat" => {
            let texts = text(0)?;
            let texts = Strings::of(&texts)?;
            let bytes = |row| texts.get(row).map_or(0, |text| text.len() as i64);
            check_rows(name, args, |row, count| count.saturating_mul(bytes(row)))
        }
        "lpad" | "rpad" => {
            let (texts, fills) = (text(0)?, text(2)?);
            let (texts, fills) = (Strings::of(&texts)?, Strings::of(&fills)?);
            check_rows(name, args, |row, length| {
                let both = texts.get(row).zip(fills.get(row));
                both.map_or(0, |(text, fill)| padded_bytes(text, fill, length))
            })
        }
        _ => {
            let bytes = element_bytes(&repeated(name, args)?)?;
            let of_row = |row| bytes.get(row).or(bytes.first()).copied().unwrap_or_default();
            check_rows(name, args, |row, count| count.saturating_mul(of_row(row)))
        }
    }
}

/// Returns an argument as Utf8View, or `default` if the call omits it.
pub(crate) fn string_argument(
    args: &ScalarFunctionArgs,
    index: usize,
    default: &str,
) -> Result<ColumnarValue> {
    match args.args.get(index) {
        Some(text) => text.cast_to(&DataType::Utf8View, None),
        None => Ok(ColumnarValue::Scalar(ScalarValue::Utf8View(Some(default.to_owned())))),
    }
}

/// Returns the element that an array is filled with.
fn repeated(name: &str, args: &ScalarFunctionArgs) -> Result<ColumnarValue> {
    Ok(match (name, args.args.as_slice()) {
        ("array_resize", [_, _, element]) => element.clone(),
        ("array_resize", [array, ..]) => match array.data_type() {
            DataType::List(field) | DataType::LargeList(field) => {
                ColumnarValue::Scalar(ScalarValue::try_new_null(field.data_type())?)
            }
            _ => ColumnarValue::Scalar(ScalarValue::Null),
        },
        (_, [element, ..]) => element.clone(),
        (name, []) => return internal_err!("{name} takes arguments"),
    })
}

/// Checks the size of each row's value, computed from its length, and the total size.
fn check_rows(
    name: &str,
    args: &ScalarFunctionArgs,
    bytes: impl Fn(usize, i64) -> i64,
) -> Result<()> {
    let lengths = Integers::new(args, 1)?;
    let of_row = |row| lengths.get(row).map_or(0, |length| bytes(row, length));
    check_sizes(name, (0..args.number_rows).map(of_row))
}

/// Checks the size of each value that a function would return for a batch, and their sum.
pub(crate) fn check_sizes(name: &str, sizes: impl IntoIterator<Item = i64>) -> Result<()> {
    let mut all = SizeCheck::new(name);
    for bytes in sizes.into_iter().map(|bytes| usize::try_from(bytes).unwrap_or(0)) {
        all.check(bytes)?;
        all.total += bytes;
    }
    all.check_total()
}

/// The bytes that a string costs as an element of an array, in addition to its own.
pub(crate) const ELEMENT_BYTES: usize = 16;

/// Checks the sizes of the values of a batch while a function builds them.
pub(crate) struct SizeCheck<'a> {
    function: &'a str,
    total: usize,
    /// The part of the total that has been charged to the memory budget.
    charged: usize,
}

impl<'a> SizeCheck<'a> {
    pub(crate) const fn new(function: &'a str) -> Self {
        Self { function, total: 0, charged: 0 }
    }

    /// Checks the size of a value, which may still grow.
    pub(crate) fn check(&self, bytes: usize) -> Result<()> {
        if bytes <= MAX_LENGTH as usize {
            return Ok(());
        }
        let name = self.function.to_uppercase();
        exec_err!("{name} would produce a value of {bytes} bytes; the limit is {MAX_LENGTH}")
    }

    /// Checks the size of a complete value, and adds it to that of the batch.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<()> {
        self.check(bytes)?;
        self.total += bytes;
        if self.total - self.charged < BYTES_PER_CHARGE { Ok(()) } else { self.check_total() }
    }

    fn check_total(&mut self) -> Result<()> {
        // The charge comes first, because it can make the caller try again with fewer rows.
        let charged = generated::charge(self.total - self.charged);
        self.charged = self.total;
        if self.total <= BATCH_BYTES_MAX as usize {
            return charged;
        }
        exec_err!(
            "{} would produce more than the limit of {BATCH_BYTES_MAX} bytes for one batch of rows",
            self.function.to_uppercase()
        )
    }
}

/// Clamps negative lengths to zero, because not all functions do so.
pub(crate) fn from_zero(lengths: &ColumnarValue) -> Result<ColumnarValue> {
    each(lengths, |length| length.max(0))
}

/// Clamps array indexes to 32 bits. An index that is out of bounds stays so.
fn of_an_array(places: &ColumnarValue) -> Result<ColumnarValue> {
    each(places, |place| place.clamp(i64::from(i32::MIN), i64::from(i32::MAX)))
}

fn each(numbers: &ColumnarValue, change: impl Fn(i64) -> i64) -> Result<ColumnarValue> {
    Ok(match numbers.cast_to(&DataType::Int64, None)? {
        ColumnarValue::Scalar(ScalarValue::Int64(number)) => {
            ColumnarValue::Scalar(ScalarValue::Int64(number.map(change)))
        }
        ColumnarValue::Scalar(other) => ColumnarValue::Scalar(other),
        ColumnarValue::Array(numbers) => {
            let numbers = numbers.as_primitive::<Int64Type>();
            ColumnarValue::Array(Arc::new(numbers.unary::<_, Int64Type>(change)))
        }
    })
}

/// Returns an upper bound of the bytes of a string that is truncated or padded to `length`
/// characters.
fn padded_bytes(text: &str, fill: &str, length: i64) -> i64 {
    const WIDEST: i64 = 4;
    let kept = (text.len() as i64).min(length.saturating_mul(WIDEST));
    let padding = length.saturating_sub(text.chars().count() as i64).max(0);
    let widest = fill.chars().map(char::len_utf8).max().unwrap_or_default();
    padding.saturating_mul(widest as i64).saturating_add(kept)
}

/// Returns the size of each row's element, or a single size for a scalar. String data is included,
/// because it is copied when rows are concatenated.
pub(crate) fn element_bytes(elements: &ColumnarValue) -> Result<Vec<i64>> {
    // Elements are gathered by 64-bit indices, so each costs at least that.
    const LEAST: usize = size_of::<u64>();
    let array = match elements {
        ColumnarValue::Scalar(one) => one.to_array()?,
        ColumnarValue::Array(array) => Arc::clone(array),
    };
    let bytes = |bytes: usize| i64::try_from(bytes.max(LEAST)).unwrap_or(i64::MAX);
    Ok(match array.data_type().primitive_width() {
        Some(width) => vec![bytes(width); array.len()],
        None => (0..array.len()).map(|row| bytes(array_bytes(&array.slice(row, 1)))).collect(),
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array};
    use datafusion::functions::{string, unicode};
    use datafusion::functions_nested::extract::array_element_udf;
    use datafusion::functions_nested::{repeat::array_repeat_udf, resize::array_resize_udf};

    use super::*;
    use crate::udf::testing::{call, number, text, texts};

    fn run(name: &str, args: Vec<ColumnarValue>, rows: usize) -> Result<ArrayRef> {
        let functions = [
            unicode::rpad(),
            unicode::lpad(),
            string::repeat(),
            array_repeat_udf(),
            array_resize_udf(),
            array_element_udf(),
        ];
        call(&functions.map(wrap_scalar), name, args, rows)
    }

    #[track_caller]
    fn check_refused(name: &str, args: Vec<ColumnarValue>, rows: usize, expected: &str) {
        let error = run(name, args, rows).expect_err("is refused").to_string();
        assert!(error.contains(expected), "{error}");
    }

    fn numbers(values: &[Option<i64>]) -> ColumnarValue {
        ColumnarValue::Array(Arc::new(values.iter().copied().collect::<Int64Array>()))
    }

    #[test]
    fn a_value_that_fits_no_memory_is_refused() {
        let args = |length| vec![text("a"), number(length), text("b")];
        assert!(run("rpad", args(3), 1).is_ok());
        check_refused(
            "rpad",
            args(MAX_LENGTH + 1),
            1,
            "RPAD would produce a value of 100000001 bytes",
        );
        check_refused("rpad", args(i64::MAX), 1, "RPAD would produce a value of");
        check_refused("rpad", args(MAX_LENGTH), 100, "for one batch of rows");
    }

    #[test]
    fn lengths_weigh_what_is_repeated() {
        let args = |count| vec![text("20 characters, twice"), number(count)];
        check_refused("repeat", args(MAX_LENGTH / 20 + 1), 1, "a value of 100000020 bytes");
        check_refused("repeat", args(MAX_LENGTH / 20), 22, "for one batch of rows");
        let wide = vec![text("a"), numbers(&[Some(2), Some(MAX_LENGTH / 2)]), text("é€")];
        check_refused("lpad", wide, 2, "a value of 149999998 bytes");
        let eight = vec![number(1), number(MAX_LENGTH / 8 + 1)];
        check_refused("array_repeat", eight, 1, "a value of 100000008 bytes");
        let long = "x".repeat(1_000_000);
        let long = vec![texts(&[Some("x"), Some(&long)]), number(101)];
        check_refused(
            "array_repeat",
            long,
            2,
            "ARRAY_REPEAT would produce a value of 101001616 bytes",
        );
        let list = run("array_repeat", vec![number(1), number(3)], 1).expect("an array");
        let more = vec![ColumnarValue::Array(list), number(MAX_LENGTH / 8 + 1)];
        check_refused(
            "array_resize",
            more,
            1,
            "ARRAY_RESIZE would produce a value of 100000008 bytes",
        );
    }

    #[test]
    fn what_is_as_long_as_less_than_nothing_is_empty() {
        let lengths = || numbers(&[Some(-1), Some(2), Some(i64::MIN), None]);
        for name in ["lpad", "rpad"] {
            let array = run(name, vec![text("xyz"), lengths()], 4).expect("texts");
            let found = array.as_string::<i32>().iter().collect::<Vec<_>>();
            assert_eq!(found, [Some(""), Some("xy"), Some(""), None], "{name}");
        }
        let array = run("repeat", vec![text("xy"), lengths()], 4).expect("texts");
        let found = array.as_string_view().iter().collect::<Vec<_>>();
        assert_eq!(found, [Some(""), Some("xyxy"), Some(""), None]);
        let array = run("array_repeat", vec![number(7), lengths()], 4).expect("arrays");
        let resized = run("array_resize", vec![ColumnarValue::Array(array), number(-1)], 4);
        assert_eq!(resized.expect("arrays").as_list::<i32>().values().len(), 0);
    }

    #[test]
    fn places_that_no_array_has_hold_nothing() {
        let array = run("array_repeat", vec![number(7), number(3)], 1).expect("an array");
        let far = i64::from(u32::MAX) + 2;
        for (place, expected) in
            [(1, Some(7)), (-3, Some(7)), (0, None), (4, None), (far, None), (-far, None)]
        {
            let args = vec![ColumnarValue::Array(Arc::clone(&array)), number(place)];
            let found = run("array_element", args, 1).expect("an element");
            let found = found.as_primitive::<Int64Type>();
            let found = found.is_valid(0).then(|| found.value(0));
            assert_eq!(found, expected, "{place}");
        }
    }
}
