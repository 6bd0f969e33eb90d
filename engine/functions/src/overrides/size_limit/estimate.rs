//! Size checks for functions whose result can be a multiple of their arguments.
//!
//! Each check computes the size of the result before the function allocates it.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringViewBuilder};
use arrow::compute::kernels::length::length;
use arrow::datatypes::DataType;
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use rainstorm_core::batch::size::array_bytes;
use rainstorm_core::memory::generated;
pub use rainstorm_core::wording::function_names::CHECKED_CONCAT;

use super::{MAX_LENGTH, check_sizes, element_bytes, string_argument};
use crate::scalar::regexp::compiled;
use crate::udf::{Integers, Strings};

/// The functions that [`check`] knows.
pub(crate) const ESTIMATED: &[&str] = &[
    "array_concat",
    "array_replace_all",
    "array_replace_n",
    "array_to_string",
    "concat",
    "concat_ws",
    "encode",
    "overlay",
    "regexp_replace",
    "replace",
];

/// If an upper bound on a result's size is below this, its matches are not counted.
const ESTIMATED_BYTES_MAX: usize = 16 << 10;

/// Rejects a call whose result would be too large.
pub(crate) fn check(name: &str, args: &ScalarFunctionArgs) -> Result<()> {
    match name {
        "replace" => check_replace(args),
        "regexp_replace" => check_regexp_replace(args),
        "array_replace_all" | "array_replace_n" => check_array_replace(name, args),
        "array_to_string" => check_array_to_string(args),
        "encode" => check_sum(name, args, |index| if index == 0 { 2 } else { 0 }),
        "concat_ws" => {
            let separators = args.args.len().saturating_sub(2) as i64;
            check_sum(name, args, |index| if index == 0 { separators } else { 1 })
        }
        _ => check_sum(name, args, |_| 1),
    }
}

/// Checks a result that has `copies(index)` copies of each argument.
fn check_sum(name: &str, args: &ScalarFunctionArgs, copies: impl Fn(usize) -> i64) -> Result<()> {
    let in_batch = |(index, argument): (usize, &ColumnarValue)| {
        let bytes = match argument {
            ColumnarValue::Scalar(value) => value.size() * args.number_rows,
            ColumnarValue::Array(values) => array_bytes(values),
        };
        (bytes as i64).saturating_mul(copies(index))
    };
    let total = args.args.iter().enumerate().map(in_batch).fold(0, i64::saturating_add);
    if total <= MAX_LENGTH {
        return generated::charge(total as usize);
    }
    let mut sizes = vec![0_i64; computed_rows(args)];
    for (index, argument) in args.args.iter().enumerate() {
        let bytes = element_bytes(argument)?;
        for (size, bytes) in sizes.iter_mut().zip(bytes.iter().cycle()) {
            *size = size.saturating_add(bytes.saturating_mul(copies(index)));
        }
    }
    check_sizes(name, sizes)
}

/// Returns the number of values that a call computes: one, if all its arguments are constant.
fn computed_rows(args: &ScalarFunctionArgs) -> usize {
    let varies = args.args.iter().any(|argument| matches!(argument, ColumnarValue::Array(_)));
    if varies { args.number_rows } else { 1 }
}

fn check_replace(args: &ScalarFunctionArgs) -> Result<()> {
    let [text, from, to] = [0, 1, 2].map(|index| string_argument(args, index, ""));
    let (text, from, to) = (text?, from?, to?);
    let (text, from, to) = (Strings::of(&text)?, Strings::of(&from)?, Strings::of(&to)?);
    let bytes = |row| {
        let (text, from, to) = (text.get(row)?, from.get(row)?, to.get(row)?);
        let growth = to.len().saturating_sub(from.len());
        let size = |matches: usize| matches.saturating_mul(growth).saturating_add(text.len());
        let most = size(text.len() + 1);
        let is_close = most <= ESTIMATED_BYTES_MAX || growth == 0;
        Some(if is_close { most } else { size(text.matches(from).count()) })
    };
    check_sizes("replace", (0..computed_rows(args)).map(|row| saturated(bytes(row))))
}

fn check_regexp_replace(args: &ScalarFunctionArgs) -> Result<()> {
    let [text, pattern, to, flags] = [0, 1, 2, 3].map(|index| string_argument(args, index, ""));
    let (text, pattern, to, flags) = (text?, pattern?, to?, flags?);
    let (text, pattern) = (Strings::of(&text)?, Strings::of(&pattern)?);
    let (to, flags) = (Strings::of(&to)?, Strings::of(&flags)?);
    let bytes = |row| {
        let (text, to) = (text.get(row)?, to.get(row)?);
        let most = (2 * text.len() + 1).saturating_mul(to.len() + 1);
        if most <= ESTIMATED_BYTES_MAX {
            return Some(most);
        }
        replaced_bytes(text, pattern.get(row)?, to, flags.get(row)?)
    };
    check_sizes("regexp_replace", (0..computed_rows(args)).map(|row| saturated(bytes(row))))
}

/// Returns the size of a string after replacement, if each group that `to` refers to is as long as
/// the match. Returns `None` for an invalid pattern, which the function itself reports.
fn replaced_bytes(text: &str, pattern: &str, to: &str, flags: &str) -> Option<usize> {
    let options = flags.replace('g', "");
    let options = if options.is_empty() { options } else { format!("(?{options})") };
    let regex = compiled(&(options + pattern)).ok()?;
    let groups = to.matches(['\\', '$']).count();
    let matches = regex.find_iter(text).take(if flags.contains('g') { usize::MAX } else { 1 });
    Some(matches.fold(text.len(), |size, found| {
        (size - found.len()).saturating_add(to.len()).saturating_add(groups * found.len())
    }))
}

/// Returns the length of each array of the first argument; `None` if that has another type.
fn array_lengths(args: &ScalarFunctionArgs) -> Result<Option<ColumnarValue>> {
    let Some(arrays) = args.args.first().filter(|it| matches!(it.data_type(), DataType::List(_)))
    else {
        return Ok(None);
    };
    let counts = ColumnarValue::Array(length(&arrays.to_array(computed_rows(args))?)?);
    counts.cast_to(&DataType::Int64, None).map(Some)
}

/// Assumes that every element is replaced. A value of a fixed size cannot make an array larger.
fn check_array_replace(name: &str, args: &ScalarFunctionArgs) -> Result<()> {
    let Some(to) = args.args.get(2).filter(|it| !it.data_type().is_primitive()) else {
        return Ok(());
    };
    let Some(counts) = array_lengths(args)? else { return Ok(()) };
    let (counts, most) = (Integers::of(&counts)?, Integers::or(args, 3, i64::MAX)?);
    let bytes = element_bytes(to)?.into_iter().cycle().take(computed_rows(args));
    let count = |row| counts.get(row).min(most.get(row)).unwrap_or_default();
    check_sizes(name, bytes.enumerate().map(|(row, bytes)| count(row).saturating_mul(bytes)))
}

fn check_array_to_string(args: &ScalarFunctionArgs) -> Result<()> {
    let Some(counts) = array_lengths(args)? else { return Ok(()) };
    let counts = Integers::of(&counts)?;
    let (separator, null) = (string_argument(args, 1, "")?, string_argument(args, 2, "")?);
    let added = [Strings::of(&separator)?, Strings::of(&null)?];
    let bytes = |row| {
        let each: usize = added.iter().map(|text| text.get(row).map_or(0, str::len)).sum();
        counts.get(row).unwrap_or_default().saturating_mul(each as i64)
    };
    check_sizes("array_to_string", (0..computed_rows(args)).map(bytes))
}

fn saturated(bytes: Option<usize>) -> i64 {
    i64::try_from(bytes.unwrap_or_default()).unwrap_or(i64::MAX)
}

/// Returns the function [`CHECKED_CONCAT`].
#[must_use]
pub fn checked_concat() -> Arc<ScalarUDF> {
    let signature = Signature::variadic(vec![DataType::Utf8View], Volatility::Immutable);
    Arc::new(ScalarUDF::from(CheckedConcat { signature }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedConcat {
    signature: Signature,
}

impl ScalarUDFImpl for CheckedConcat {
    fn name(&self) -> &'static str {
        CHECKED_CONCAT
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8View)
    }

    /// Counts a constant once for each row: the caller turns the result into a column.
    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let parts = args.args.iter().map(Strings::of).collect::<Result<Vec<_>>>()?;
        let bytes = |row| parts.iter().map(|part| part.get(row).map(str::len)).sum();
        check_sizes("concatenation", (0..args.number_rows).map(|row| saturated(bytes(row))))?;
        match args.args.as_slice() {
            [] => internal_err!("{CHECKED_CONCAT} takes arguments"),
            [only] => Ok(only.clone()),
            _ if computed_rows(&args) == 1 && args.number_rows > 0 => {
                ScalarValue::try_from_array(&concatenated(&parts, 1), 0).map(ColumnarValue::Scalar)
            }
            _ => Ok(ColumnarValue::Array(concatenated(&parts, args.number_rows))),
        }
    }
}

fn concatenated(parts: &[Strings<'_>], rows: usize) -> ArrayRef {
    let (mut result, mut text) = (StringViewBuilder::with_capacity(rows), String::new());
    for row in 0..rows {
        let is_known = parts.iter().all(|part| part.get(row).is_some());
        text.clear();
        text.extend(parts.iter().filter_map(|part| part.get(row)).filter(|_| is_known));
        result.append_option(is_known.then_some(&text));
    }
    Arc::new(result.finish())
}

#[cfg(test)]
mod tests {
    use datafusion::functions::{regex, string};

    use super::*;
    use crate::overrides::size_limit::wrap_scalar;
    use crate::udf::testing::{call, results, text, texts};

    fn run(name: &str, args: Vec<ColumnarValue>, rows: usize) -> Result<ArrayRef> {
        let functions =
            [string::replace(), string::concat(), string::concat_ws(), regex::regexp_replace()];
        call(&[&functions.map(wrap_scalar)[..], &[checked_concat()]].concat(), name, args, rows)
    }

    #[test]
    fn a_result_above_the_limit_is_refused_before_it_is_built() {
        let long = || text(&"a".repeat(20_000));
        let many = || vec![text(&"a".repeat(1_000_000)); 101];
        for (name, args, expected) in [
            ("replace", vec![long(), text("a"), long()], "a value of 400000000 bytes"),
            ("regexp_replace", vec![long(), text("A"), long(), text("gi")], "400000000 bytes"),
            ("concat", many(), "CONCAT would produce a value of"),
            ("concat_ws", many(), "CONCAT_WS would produce a value of"),
            (CHECKED_CONCAT, many(), "CONCATENATION would produce a value of 101000000 bytes"),
        ] {
            let error = run(name, args, 1).expect_err(name).to_string();
            assert!(
                error.contains(expected) && error.contains("the limit is 100000000"),
                "{error}"
            );
        }
    }

    #[test]
    fn only_actual_matches_count() {
        let long = |letter: &str| text(&letter.repeat(20_000));
        let replaced = run("replace", vec![long("a"), text("b"), long("c")], 1).unwrap();
        assert_eq!(
            length(&replaced).unwrap().as_ref(),
            &arrow::array::Int32Array::from(vec![20_000])
        );
        assert!(run("regexp_replace", vec![long("a"), text("a"), long("c")], 1).is_ok());
    }

    #[test]
    fn the_values_of_a_batch_count_together() {
        let args = vec![texts(&[Some("a"); 3000]), text(&"b".repeat(1_000_000))];
        let error = run(CHECKED_CONCAT, args, 3000).expect_err("too large").to_string();
        assert!(error.contains("for one batch of rows"), "{error}");
    }

    #[test]
    fn concatenation_with_null_is_null() {
        let args = vec![texts(&[Some("a"), None]), text("-"), texts(&[Some("b"), Some("c")])];
        assert_eq!(results(&run(CHECKED_CONCAT, args, 2).unwrap()), [Some("a-b"), None]);
    }
}
