//! Applies the length or the precision of a column to the values that are stored in it.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, make_array};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Int64Type};
use arrow::error::ArrowError;
use datafusion::common::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::condition::Condition;
use rainstorm_core::postgres::time::EPOCH_DAYS;
use rainstorm_core::semantics::{Dialect, Semantics, SemanticsVersion};
use rainstorm_core::sql_type::{Length, SqlType, stored_digits};

use super::characters::{first_type, map_texts, modifier, takes_texts};
use crate::floor_cast;
use crate::nested::map_leaves;
use crate::udf::SimpleUdf;

/// `postgres_round_time(value, digits)` rounds times or timestamps, or arrays of them.
pub const ROUND_TIME: &str = "postgres_round_time";
const VARCHAR: &str = "postgres_varchar";
const BPCHAR: &str = "postgres_bpchar";
const SECONDS_PER_DAY: i64 = 86_400;

/// The rule that a column applies to its values, apart from converting them to its Arrow type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// Rounds times to this many fractional digits.
    Round(u32),
    /// Refuses strings with more characters, unless those are spaces, which it drops.
    Varchar(u64),
    /// Like `Varchar`, and drops all trailing spaces.
    Bpchar(u64),
}

impl Rule {
    /// Returns the rule of a column. Only the dialect `postgres` rounds times and limits a `varchar`.
    pub fn of(sql_type: &SqlType, data_type: &DataType, semantics: Semantics) -> Option<Self> {
        let is_postgres =
            semantics.dialect == Dialect::Postgres && semantics.version >= SemanticsVersion::V5;
        match sql_type.leaf() {
            SqlType::Bpchar(length) => length.map(Self::Bpchar),
            SqlType::Varchar(Length::Max(length) | Length::Fixed(length)) if is_postgres => {
                Some(Self::Varchar(*length))
            }
            // Only the dialect `postgres` declares such a precision.
            SqlType::Time(Some(digits)) => Some(Self::Round(*digits)),
            leaf if is_postgres => leaf.digits().or(stored_digits(data_type)).map(Self::Round),
            _ => None,
        }
    }

    /// Returns the function that applies it in a plan, and the second argument of that.
    pub fn function(self) -> (&'static str, u64) {
        match self {
            Self::Round(digits) => (ROUND_TIME, digits.into()),
            Self::Varchar(length) => (VARCHAR, length),
            Self::Bpchar(length) => (BPCHAR, length),
        }
    }

    fn apply(self, values: &ArrayRef) -> Result<ArrayRef> {
        match self {
            Self::Round(digits) => adjust_times(values, digits, true),
            Self::Varchar(length) => {
                map_texts(values, &|text| Ok(fitted(text, length, "character varying")?.into()))
            }
            Self::Bpchar(length) => map_texts(values, &|text| {
                Ok(fitted(text, length, "character")?.trim_end_matches(' ').into())
            }),
        }
    }
}

/// Converts values to those that a column stores, as the plan of an INSERT does.
///
/// # Errors
/// If a value does not fit.
pub fn assign(
    values: &ArrayRef,
    sql_type: &SqlType,
    to: &DataType,
    semantics: Semantics,
) -> Result<ArrayRef> {
    let values = match (Rule::of(sql_type, to, semantics), sql_type.digits()) {
        (Some(rule), _) => rule.apply(values)?,
        (None, Some(digits)) => adjust_times(values, digits, false)?,
        (None, None) => Arc::clone(values),
    };
    if stored_digits(to).is_some() {
        return Ok(floor_cast(&values, to)?);
    }
    Ok(cast_with_options(&values, to, &CastOptions { safe: false, ..CastOptions::default() })?)
}

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    fn call(args: &ScalarFunctionArgs, rule: fn(u64) -> Rule) -> Result<ArrayRef> {
        rule(modifier(args)?).apply(&args.args[0].to_array(args.number_rows)?)
    }
    let takes_any = |found: &[DataType]| (found.len() == 2).then(|| found.to_vec());
    let round = |args: &ScalarFunctionArgs| call(args, |digits| Rule::Round(digits as u32));
    vec![
        SimpleUdf::coercing(ROUND_TIME, takes_any, first_type, round).udf(),
        SimpleUdf::coercing(VARCHAR, takes_texts, first_type, |args| call(args, Rule::Varchar))
            .udf(),
        SimpleUdf::coercing(BPCHAR, takes_texts, first_type, |args| call(args, Rule::Bpchar)).udf(),
    ]
}

/// Returns a string without the spaces beyond a length.
pub(crate) fn fitted<'a>(text: &'a str, length: u64, type_name: &str) -> Result<&'a str> {
    let end = text.char_indices().nth(length as usize).map_or(text.len(), |(end, _)| end);
    if text[end..].bytes().any(|byte| byte != b' ') {
        return Err(Condition::TooLong
            .error(format!("the value '{text:.100}' is too long for type {type_name}({length})")));
    }
    Ok(&text[..end])
}

/// Rounds or truncates times to a number of fractional digits. As in PostgreSQL, a tie is rounded away
/// from the year 2000. A time of day is never rounded up to the next day.
fn adjust_times(values: &ArrayRef, digits: u32, rounds: bool) -> Result<ArrayRef> {
    let of_leaves = |values: &ArrayRef, data_type: &DataType| -> Result<ArrayRef, ArrowError> {
        let Some(stored) = stored_digits(data_type).filter(|stored| *stored > digits) else {
            return Ok(Arc::clone(values));
        };
        let step = 10_i64.pow(stored - digits);
        let day = SECONDS_PER_DAY * 10_i64.pow(stored);
        let is_timestamp = matches!(data_type, DataType::Timestamp(..));
        let (origin, end) =
            if is_timestamp { (i64::from(EPOCH_DAYS) * day, i64::MAX) } else { (0, day) };
        let adjusted = |count: i64| {
            let rest = count.rem_euclid(step);
            let is_up = rounds && 2 * rest + i64::from(count >= origin) > step;
            let below = count.saturating_sub(rest);
            if is_up && below < end - step { below + step } else { below }
        };
        let counts = cast(values, &DataType::Int64)?;
        let counts = counts.as_primitive::<Int64Type>().unary::<_, Int64Type>(adjusted);
        let width =
            if let DataType::Time32(_) = data_type { DataType::Int32 } else { DataType::Int64 };
        let data = cast(&counts, &width)?.to_data().into_builder().data_type(data_type.clone());
        Ok(make_array(data.build()?))
    };
    Ok(map_leaves(values, values.data_type(), &of_leaves)?)
}

#[cfg(test)]
mod tests {
    use arrow::array::{StringViewArray, Time64MicrosecondArray, TimestampMicrosecondArray};

    use super::*;

    fn counts(values: &ArrayRef) -> Vec<i64> {
        cast(values, &DataType::Int64).unwrap().as_primitive::<Int64Type>().values().to_vec()
    }

    #[test]
    fn a_tie_is_rounded_away_from_the_year_2000() {
        let later = 1_000_000_000_000_000;
        let times = [-1_500_000, 499_999, 500_000, 500_001, later + 499_999, later + 500_000];
        let times: ArrayRef = Arc::new(TimestampMicrosecondArray::from(times.to_vec()));
        let rounded = counts(&Rule::Round(0).apply(&times).unwrap());
        assert_eq!(rounded, [-2_000_000, 0, 0, 1_000_000, later, later + 1_000_000]);
    }

    #[test]
    fn a_time_stays_within_its_day() {
        let times: ArrayRef = Arc::new(Time64MicrosecondArray::from(vec![500_000, 86_399_900_000]));
        assert_eq!(counts(&Rule::Round(0).apply(&times).unwrap()), [1_000_000, 86_399_000_000]);
    }

    #[test]
    fn only_spaces_may_exceed_a_length() {
        let apply = |rule: Rule, text: &str| {
            let values: ArrayRef = Arc::new(StringViewArray::from(vec![text]));
            rule.apply(&values).map(|values| values.as_string_view().value(0).to_owned()).ok()
        };
        assert_eq!(apply(Rule::Varchar(3), "äö   ").unwrap(), "äö ");
        assert_eq!(apply(Rule::Bpchar(3), "äö   ").unwrap(), "äö");
        assert_eq!(apply(Rule::Varchar(3), "abcd"), None);
        assert_eq!(apply(Rule::Bpchar(3), "abc d"), None);
    }
}
