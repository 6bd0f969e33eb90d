//! Looks for arguments on which two plans of an expression give different results.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ListArray, RecordBatch, RecordBatchOptions, StringArray, UInt32Array,
};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{cast, concat, filter, is_not_null, take};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::common::DFSchema;
use datafusion::error::DataFusionError;
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::physical_expr::{PhysicalExpr, create_physical_expr};

/// The maximum number of combinations that are tried.
const TRIES_MAX: usize = 400;

const INTEGERS: &[&str] = &["7", "0", "-3", "1", "2", "-1", "1000", "70000", "3000000000"];
const FRACTIONS: &[&str] =
    &["7", "2.5", "-0.4", "0", "-2.5", "2.675", "0.00001", "1234.56789", "1e10", "1e300", "NaN"];
const STRINGS: &[&str] = &[
    "Hello World",
    "",
    "straße é",
    " 12 ",
    "1.5",
    "½",
    "yes",
    "a\\b\nc",
    "2024-3-1",
    "2024-03-10 08:00:15.678",
];
/// They include a Sunday, a first day in the last week of its year, and a time before 1970.
const TIMESTAMPS: &[&str] = &[
    "2024-03-10 08:00:15.678",
    "2021-01-01 00:00:00",
    "2024-01-31 23:59:59.999999",
    "2000-12-31 12:30:00",
    "1969-12-31 22:00:01.5",
];

/// The result of a search.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Search {
    /// All samples give equal results.
    Agree,
    /// These arguments give these results.
    Differ { arguments: Vec<String>, results: [String; 2] },
    /// The expressions cannot be evaluated here.
    Impossible,
}

/// Evaluates both expressions on edge cases of each column. `texts` are further strings to try.
pub(super) fn search(exprs: [&Expr; 2], schema: &Schema, texts: &[String]) -> Search {
    try_search(exprs, schema, texts).unwrap_or(Search::Impossible)
}

fn try_search(exprs: [&Expr; 2], schema: &Schema, texts: &[String]) -> Option<Search> {
    let (named, planning) =
        (DFSchema::try_from(schema.clone()).ok()?, PhysicalPlanningContext::default());
    let [first, second] = exprs
        .map(|expr| create_physical_expr(expr, &named, &ExecutionProps::new(), &planning).ok());
    let exprs = [first?, second?];
    let columns = schema.fields().iter().map(|field| samples(field, texts));
    let columns = columns.collect::<Option<Vec<_>>>()?;
    let count = columns.iter().fold(1_usize, |count, column| count.saturating_mul(column.len()));
    let (schema, one) =
        (Arc::new(schema.clone()), RecordBatchOptions::new().with_row_count(Some(1)));
    for number in 0..count.min(TRIES_MAX) {
        let values = combination(&columns, number, count <= TRIES_MAX);
        let row = RecordBatch::try_new_with_options(Arc::clone(&schema), values, &one).ok()?;
        let results = [result(&*exprs[0], &row)?, result(&*exprs[1], &row)?];
        if results[0] != results[1] {
            let arguments = row.columns().iter().map(literal).collect::<Option<_>>()?;
            return Some(Search::Differ { arguments, results });
        }
    }
    Some(Search::Agree)
}

/// Picks one sample of each column: systematically if all combinations are tried, else by a hash.
fn combination(columns: &[ArrayRef], number: usize, is_complete: bool) -> Vec<ArrayRef> {
    let mut rest = number;
    let pick = |(index, column): (usize, &ArrayRef)| {
        if !is_complete {
            let mut hasher = DefaultHasher::new();
            (number, index).hash(&mut hasher);
            rest = hasher.finish() as usize;
        }
        let value = column.slice(rest % column.len(), 1);
        rest /= column.len();
        value
    };
    columns.iter().enumerate().map(pick).collect()
}

fn result(expr: &dyn PhysicalExpr, row: &RecordBatch) -> Option<String> {
    match expr.evaluate(row).and_then(|value| value.into_array(1)) {
        Ok(value) => literal(&value),
        // Some functions run only after the optimizer has rewritten them.
        Err(error) if matches!(error.find_root(), DataFusionError::Internal(_)) => None,
        Err(_) => Some("an error".to_owned()),
    }
}

/// Formats the only value of an array.
fn literal(value: &ArrayRef) -> Option<String> {
    if value.logical_null_count() > 0 {
        return Some("NULL".to_owned());
    }
    let options = FormatOptions::new().with_null("NULL");
    let text = ArrayFormatter::try_new(value, &options).ok()?.value(0).try_to_string().ok()?;
    Some(match value.data_type() {
        string if string.is_string() => format!("'{}'", text.replace('\n', "\\n")),
        DataType::Timestamp(..) => text.replace('T', " "),
        _ => text,
    })
}

/// Returns edge cases of a column, or `None` if there are none for its type.
fn samples(field: &Field, texts: &[String]) -> Option<ArrayRef> {
    let values = match field.data_type() {
        DataType::List(item) => {
            // All samples and the first one again, then only the first one, then none.
            let items = samples(item, texts)?;
            let count = items.len() as u32;
            let items =
                take(&items, &UInt32Array::from_iter_values((0..count).chain([0, 0])), None);
            let offsets = OffsetBuffer::from_lengths([count as usize + 1, 1, 0]);
            Arc::new(ListArray::try_new(Arc::clone(item), offsets, items.ok()?, None).ok()?)
        }
        other => plain_samples(other, texts)?,
    };
    let null = arrow::array::new_null_array(field.data_type(), usize::from(field.is_nullable()));
    concat(&[&values, &null]).ok().filter(|all| !all.is_empty())
}

fn plain_samples(data_type: &DataType, texts: &[String]) -> Option<ArrayRef> {
    let mut all: Vec<&str> = match data_type {
        DataType::Null => Vec::new(),
        DataType::Boolean => vec!["true", "false"],
        DataType::Date32 => TIMESTAMPS.iter().map(|time| &time[..10]).collect(),
        DataType::Time32(_) | DataType::Time64(_) => {
            TIMESTAMPS.iter().map(|time| &time[11..]).collect()
        }
        DataType::Timestamp(..) => TIMESTAMPS.to_vec(),
        DataType::Binary => STRINGS.to_vec(),
        integer if integer.is_integer() => INTEGERS.to_vec(),
        number if number.is_numeric() => FRACTIONS.to_vec(),
        string if string.is_string() => STRINGS.to_vec(),
        _ => return None,
    };
    if data_type.is_string() {
        all.extend(texts.iter().map(String::as_str));
    }
    // Values that the type cannot hold become NULL.
    let values = cast(&StringArray::from(all), data_type).ok()?;
    filter(&values, &is_not_null(&values).ok()?).ok()
}
