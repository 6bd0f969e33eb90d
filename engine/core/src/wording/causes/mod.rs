//! Translates known DataFusion and Arrow error messages into SQL terms.

#[cfg(test)]
mod tests;

use arrow::datatypes::DataType;

use super::sentence::Rewrite::{self, Made, Words};
use super::sentence::{filled, holes};
use super::{type_sql, with_sql_types};
use crate::condition::Condition::{
    self, InvalidPattern, InvalidText, InvalidTime, OutOfRange, TimeOutOfRange,
};

/// Returns the translation of a message, if it is known.
pub(super) fn translate(message: &str) -> Option<String> {
    known(message).map(|(_, said)| said)
}

/// Returns the condition of a library's message. DataFusion and Arrow report most only as text.
pub(crate) fn library_condition(message: &str) -> Option<Condition> {
    BAD_VALUES.get(known(message)?.0).map(|(condition, ..)| *condition)
}

/// Returns all patterns with their translations. The first match wins.
pub(super) fn patterns() -> impl Iterator<Item = (&'static str, &'static Rewrite<String>)> {
    let bad_values = BAD_VALUES.iter().map(|(_, theirs, ours)| (*theirs, ours));
    bad_values.chain(OTHERS.iter().map(|(theirs, ours)| (*theirs, ours)))
}

/// Returns the index of the pattern that a message matches, and the translation.
pub(super) fn known(message: &str) -> Option<(usize, String)> {
    patterns().enumerate().find_map(|(index, (theirs, ours))| {
        let holes = holes(theirs, message)?;
        let said = match ours {
            Words(words) => Some(filled(words, &holes)),
            Made(make) => make(&holes),
        };
        said.map(|said| (index, said))
    })
}

/// The patterns of messages about bad values, with their conditions and translations.
const BAD_VALUES: &[(Condition, &str, Rewrite<String>)] = &[
    // Strings are parsed with more digits than the type has.
    (
        InvalidText,
        "Cannot cast string {} to value of Decimal",
        Words("cannot cast {0r} to DECIMAL"),
    ),
    (
        InvalidTime,
        "Cannot cast string {} to value of Date{} type",
        Words("cannot cast {0r} to DATE"),
    ),
    (InvalidText, "Cannot cast string {} to value of {} type", Words("cannot cast {0r} to {1}")),
    (InvalidText, "Cannot cast value {} to value of {} type", Words("cannot cast {0r} to {1}")),
    (OutOfRange, "Can't cast value {} to type {}", Words("cannot cast {0r} to {1}")),
    (OutOfRange, "value of {} is out of range {}", Words("cannot cast {0r} to {1}")),
    (OutOfRange, "Array overflow on {}", Made(|of| Some(overflow(&of[0].to_uppercase())))),
    (
        OutOfRange,
        "Overflow happened on FACTORIAL({})",
        Words("FACTORIAL({0r}) does not fit BIGINT"),
    ),
    (OutOfRange, "Signed integer overflow in {}", Words("{0r} does not fit BIGINT")),
    (
        OutOfRange,
        "Arithmetic Overflow in AvgAccumulator",
        Words("the sum of an AVG has too many digits"),
    ),
    (
        OutOfRange,
        "rounded value exceeds precision {}:",
        Words("the rounded value has more than {0r} digits"),
    ),
    (
        TimeOutOfRange,
        "to {}: converted value exceeds the representable",
        Words("the value is out of range for {0}"),
    ),
    (
        OutOfRange,
        "{} is too large to store in a Decimal{} of precision {}. Max",
        Words("{0r} does not fit a DECIMAL of {2r} digits"),
    ),
    (
        OutOfRange,
        "{} is too small to store in a Decimal{} of precision {}. Min",
        Words("{0r} does not fit a DECIMAL of {2r} digits"),
    ),
    (
        OutOfRange,
        "ecimal overflow while applying {}",
        Words("the result of {0u} has too many digits"),
    ),
    // "Cannot cast to Decimal128(5, 2). Overflowing on 1234.5".
    (OutOfRange, "Cannot cast to {}. Overflowing on {}", Words("cannot cast {1r} to {0}")),
    (
        InvalidText,
        "can't parse the string value {} to decimal",
        Made(|text| Some(as_decimal(text[0]))),
    ),
    (InvalidText, "Invalid decimal format: {}", Made(|text| Some(as_decimal(text[0])))),
    (InvalidText, "Cannot parse decimal format: {}", Made(|text| Some(as_decimal(text[0])))),
    (OutOfRange, "parse decimal overflow ({})", Made(|text| Some(as_decimal(text[0])))),
    (OutOfRange, "Cannot convert {} to Decimal", Made(|text| Some(as_decimal(text[0])))),
    (
        InvalidTime,
        "Error parsing timestamp from {} using format {}: ",
        Words("{0r} does not match the timestamp pattern {1r}"),
    ),
    (InvalidTime, "Error parsing timestamp from {}: ", Words("cannot cast {0r} to TIMESTAMP")),
    (InvalidTime, "Failed to parse '{}' as time", Words("cannot cast '{0r}' to TIME")),
    (InvalidTime, "Error parsing '{}' as time", Words("cannot cast '{0r}' to TIME")),
    (TimeOutOfRange, "Timestamp {} out of range", Words("timestamp out of range")),
    (TimeOutOfRange, "Timestamp out of range", Words("timestamp out of range")),
    (TimeOutOfRange, "arrow_array::types::{}Type {}", Made(time_out_of_range)),
    (TimeOutOfRange, "Date arithmetic overflow", Words("date out of range")),
    (
        TimeOutOfRange,
        "Unable to represent {} as {} in a signed 32-bit",
        Words("an INTERVAL of {0r} is too long"),
    ),
    (
        TimeOutOfRange,
        "Unable to represent {} in a signed 32-bit",
        Words("an INTERVAL of {0r} is too long"),
    ),
    (
        InvalidTime,
        "Invalid input syntax for type interval: \"{}\"",
        Words("invalid INTERVAL '{0r}'"),
    ),
    (InvalidPattern, "regex parse error:{}", Made(regular_expression)),
    (TimeOutOfRange, "{} value '{}' is out of range", Made(|of| Some(none_of(of[0], of[1])))),
    (
        Condition::SeveralRows,
        "calar subquery returned more than one row",
        Words("a scalar subquery returned more than one row"),
    ),
];

/// The patterns of other messages, with their translations.
const OTHERS: &[(&str, Rewrite<String>)] = &[
    ("Casting from {} to {} not supported", Words("cannot cast {0} to {1}")),
    // A syntax tree follows, of which the first word is enough.
    ("Physical plan does not support logical expression {}", Made(place_of_expression)),
    ("Invalid timezone \"{}\"", Words("there is no time zone '{0r}'")),
    ("CompiledTooBig", Words("the regular expression is too large")),
    ("exceeds size limit", Words("the regular expression is too large")),
    ("byte array offset overflow", Words("a string is too long")),
    ("ncountered non UTF-8 data", Words("the bytes are not valid UTF-8")),
    (
        "string size overflow on repeat, max size is {}, but got {}",
        Words("REPEAT would produce a string of {1r} bytes; the limit is {0r}"),
    ),
    ("{} requested length {} too large, maximum allowed length is {}", Made(filled_text)),
    ("invalid Unicode scalar value: {}", Words("invalid Unicode code point {0r}")),
    ("negative count not allowed: {}", Words("SUBSTRING length must not be negative, found {0r}")),
    ("Input range of {} contains out-of-domain", Words("{0r} is not defined for this value")),
    ("Failed to decode value using {}: ", Words("the string is not valid {0r}")),
    ("Failed to decode from {}: ", Words("the string is not valid {0r}")),
    (
        "Encoding must be a scalar",
        Words("the encoding of ENCODE and DECODE must be a literal, such as 'hex'"),
    ),
    (
        "There is no built-in encoding named '{}', currently supported encodings are: {}",
        Words("unknown encoding '{0r}'; expected one of {1r}"),
    ),
    (
        "There is no built-in digest algorithm named '{}', currently supported algorithms are: {}",
        Words("unknown digest '{0r}'; expected one of {1r}"),
    ),
    (
        "nsupported date_trunc granularity: '{}'. Supported values are: {}",
        Words("DATE_TRUNC has no unit '{0r}'; expected one of {1r}"),
    ),
    ("field position must not be zero", Words("SPLIT_PART position must not be 0")),
    (
        "overlay start position must be at least 1: {}",
        Words("OVERLAY position must be at least 1, not {0r}"),
    ),
    ("DATE_BIN stride must be non-zero", Words("the stride of DATE_BIN must not be 0")),
    (
        "ercentile value must be between 0.0 and 1.0 inclusive, {} is invalid",
        Words("a percentile must be between 0 and 1, not {0r}"),
    ),
    ("igest using dynamically decided method", Words("the method of DIGEST must be a literal")),
    ("date_part requires non-empty constant", Words("the unit of DATE_PART must be a literal")),
    ("Granularity of `{}` must be non-null", Words("the unit of {0u} must be a literal")),
    ("{} delimiter must be a string literal", Words("the separator of {0u} must be a literal")),
    ("{}() requires {} to be 1", Words("{0u} {1r} must be at least 1")),
    ("ange too large to materialize", Words("the array would be too long")),
    ("step can't be 0 for function", Words("the step of a series must not be 0")),
    ("date range less than 1 day", Words("the step between dates must be at least one day")),
    ("array_slice got invalid stride: 0", Words("the step of a slice must not be 0")),
    ("second parameter of {} expects DESC or ASC", Words("{0u} takes 'ASC' or 'DESC'")),
    ("map key must be unique, duplicate key found: {}", Words("the map has the key {0r} twice")),
    ("map key cannot be null", Words("a key of a map must not be NULL")),
    (
        "ound unmasked nulls for non-nullable StructArray field {}",
        Words("NULL in the NOT NULL field '{0q}'"),
    ),
    ("non-nullable StructArray child: Field { \"{}\"", Words("NULL in the NOT NULL field '{0r}'")),
    ("on-nullable field of {}Array", Words("NULL in a NOT NULL element")),
    ("Unsupported data type {} for function {}", Made(unsupported_type)),
    ("{} does not support type{}", Made(named_unsupported_type)),
    ("{}Accumulator for ({} --> {})", Words("{0u} does not take {1}")),
    ("{} decimal_places {} is out of supported", Words("{0u} cannot use {1r} decimal places")),
    ("{} does not support: {}", Made(no_such_part)),
    ("{} expects array arguments, got {}", Words("{0u} takes ARRAYs, not {1}")),
    ("make_map requires an even number", Words("MAP takes alternating keys and values")),
    ("named_struct requires", Words("NAMED_STRUCT takes alternating literal names and values")),
    ("start_from out of bounds: {}", Words("the array has no element {0r} to start from")),
    ("{} function unsupported data type at index {}: {}", Words("{0u} does not take {2}")),
    ("{}(DISTINCT) aggregations are not available", Words("{0r}(DISTINCT …) is not supported")),
    (
        "{} DISTINCT with multiple arguments",
        Words("{0r}(DISTINCT …) of several columns is not supported"),
    ),
];

/// Formats an overflow. Arrow omits the type only for the minimum of a signed type, so the type is
/// inferred from the value.
pub(super) fn overflow(of: &str) -> String {
    format!("{of} does not fit {}", type_of_least(of).unwrap_or("its type"))
}

fn type_of_least(text: &str) -> Option<&'static str> {
    let numbers = text.split(|c: char| c != '-' && !c.is_ascii_digit());
    let mut types = numbers.filter_map(|number| match number {
        "-128" => Some("TINYINT"),
        "-32768" => Some("SMALLINT"),
        "-2147483648" => Some("INT"),
        "-9223372036854775808" => Some("BIGINT"),
        _ => None,
    });
    types.next()
}

fn none_of(unit: &str, value: &str) -> String {
    format!("invalid {} '{value}'", unit.to_lowercase())
}

fn as_decimal(text: &str) -> String {
    format!("cannot cast '{}' to DECIMAL", text.trim_matches('"'))
}

fn place_of_expression(tree: &[&str]) -> Option<String> {
    let kind = match tree[0].split(['(', ' ']).next()? {
        "AggregateFunction" => "an aggregate function",
        "WindowFunction" => "a window function",
        _ => "such an expression",
    };
    Some(format!("{kind} is not supported here"))
}

/// Translates messages that contain a Rust type name and a count of that type's units.
fn time_out_of_range(of: &[&str]) -> Option<String> {
    let value = of[1].split(' ').next()?.trim_end_matches(['.', ',']);
    let unit = ["Nanosecond", "Microsecond", "Millisecond", "Second"]
        .into_iter()
        .find(|unit| of[0].ends_with(unit))
        .map_or_else(String::new, |unit| format!(" {}s", unit.to_lowercase()));
    Some(format!("{value}{unit} since 1970 is out of range for a timestamp"))
}

/// Condenses the `regex` crate's multi-line error, which repeats the expression.
fn regular_expression(drawn: &[&str]) -> Option<String> {
    let mut lines = drawn[0].lines().map(str::trim).filter(|line| !line.is_empty());
    let expression = lines.next()?;
    let cause = lines.find_map(|line| line.strip_prefix("error: "))?;
    Some(format!("'{expression}' is not a regular expression: {cause}"))
}

fn filled_text(of: &[&str]) -> Option<String> {
    let [name, found, most] = of else { return None };
    let name = name.to_uppercase();
    Some(format!("{name} would produce a string of {found} characters; the limit is {most}"))
}

/// "Unsupported data type Int64 for function lpad".
fn unsupported_type(of: &[&str]) -> Option<String> {
    let [found, name] = of else { return None };
    let name = name.split([',', ' ']).next()?.trim_matches(['`', '"', '.']);
    Some(format!("{} does not take {}", name.to_uppercase(), with_sql_types(found)))
}

/// "DayOfWeekSunday0 does not support: Time64(ns)".
fn no_such_part(of: &[&str]) -> Option<String> {
    let part = of[0].rsplit(' ').next()?;
    let part = if part.starts_with("DayOfWeek") { "day of the week" } else { &part.to_lowercase() };
    Some(format!("{} has no {part}", with_sql_types(of[1])))
}

/// "array_max does not support type: List(Int32)".
fn named_unsupported_type(of: &[&str]) -> Option<String> {
    let [name, found] = of else { return None };
    let found = found.trim_start_matches([':', ' ']).trim_end_matches('.').trim_matches('\'');
    let known = found.parse::<DataType>().map(|data_type| type_sql(&data_type));
    let found = known.unwrap_or_else(|_| with_sql_types(found));
    Some(format!("{} does not take {found}", name.to_uppercase()))
}
