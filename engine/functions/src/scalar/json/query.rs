//! JSON_QUERY, JSON_EXISTS, IS JSON, and the arrow operators.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, BooleanBuilder, ListBuilder, StringViewBuilder};
use arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::json::scan::{Kind, elements};
use rainstorm_core::json::string::unquoted;
use rainstorm_core::json::write::Normalizer;
use rainstorm_core::wording::json::{IS_JSON, JSON_GET, JSON_GET_TEXT, JSON_QUERY_ARRAY};

use super::lookup::{
    Absence, Found, Locator, check_key_or_path, check_path, for_each_found, for_each_value,
};
use super::shared_scan::Positions;
use super::{TEXT, clause};
use crate::udf::{SimpleUdf, Strings};

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let with_path = |name, count: usize, returns, body| {
        let takes: &[&[DataType]] = &[&[TEXT, TEXT], &vec![TEXT; count]];
        SimpleUdf::strict(name, takes, returns, body).checking(1, check_path).udf()
    };
    let arrow = |name, body| {
        let takes: &[&[DataType]] = &[&[TEXT, TEXT], &[TEXT, DataType::Int64]];
        SimpleUdf::strict(name, takes, |_| TEXT, body).checking(1, check_key_or_path).udf()
    };
    vec![
        with_path("json_query", 5, |_| TEXT, json_query),
        with_path(JSON_QUERY_ARRAY, 5, |_| DataType::new_list(TEXT, true), json_query_array),
        with_path("json_exists", 3, |_| DataType::Boolean, json_exists),
        arrow(JSON_GET, get::<false>),
        arrow(JSON_GET_TEXT, get::<true>),
        SimpleUdf::strict(IS_JSON, &[&[TEXT, TEXT]], |_| DataType::Boolean, is_json).udf(),
    ]
}

fn json_query(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let mut out = StringViewBuilder::with_capacity(args.number_rows);
    for_each_result(args, false, |result| out.append_option(result))?;
    Ok(Arc::new(out.finish()))
}

/// Returns the elements of the result. Strings lose their quotes, and `null` is NULL.
fn json_query_array(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let mut out = ListBuilder::with_capacity(StringViewBuilder::new(), args.number_rows);
    let mut buffer = String::new();
    for_each_result(args, true, |array| {
        for element in array.into_iter().flat_map(elements) {
            out.values().append_option(as_sql_text(element, &mut buffer));
        }
        out.append(array.is_some());
    })?;
    Ok(Arc::new(out.finish()))
}

/// Calls `visit` with the result of JSON_QUERY for each row.
fn for_each_result(
    args: &ScalarFunctionArgs,
    needs_array: bool,
    mut visit: impl FnMut(Option<&str>),
) -> Result<()> {
    let wrapper = clause(args, 2, "WITHOUT")?;
    let (wraps, wraps_arrays) = (wrapper != "WITHOUT", wrapper == "WITH UNCONDITIONAL");
    let (on_empty, on_error) = (clause(args, 3, "NULL")?, clause(args, 4, "NULL")?);
    let (mut normalizer, mut text) = (Normalizer::default(), String::new());
    for_each_value(args, |row, value, mode| {
        let mut write = |value: &str| {
            let kind = Kind::of(value);
            let is_wrapped = match kind {
                _ if mode.is_standard => wraps_arrays && !mode.has_matches,
                Kind::Array => wraps_arrays,
                _ => wraps,
            };
            if mode.is_standard && mode.has_matches && !wraps && !needs_array {
                return Err(Absence::Error("has several values at the path"));
            }
            if !is_wrapped && kind.is_scalar() && !mode.is_standard {
                return Err(Absence::by_mode(mode.is_lax, "has a scalar at the path"));
            }
            if !is_wrapped && needs_array && kind != Kind::Array {
                return Err(Absence::Error("has an object at the path"));
            }
            text.clear();
            text.extend(is_wrapped.then_some('['));
            normalizer.write(value, &mut text);
            text.extend(is_wrapped.then_some(']'));
            Ok(())
        };
        visit(match value.map(|value| write(value?)) {
            None => None,
            Some(Ok(())) => Some(&text),
            Some(Err(absence)) => {
                match if matches!(absence, Absence::Empty) { on_empty } else { on_error } {
                    "ERROR" => return Err(absence.failure(args, row)),
                    "EMPTY ARRAY" => Some("[]"),
                    "EMPTY OBJECT" => Some("{}"),
                    _ => None,
                }
            }
        });
        Ok(())
    })
}

fn json_exists(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let on_error = clause(args, 2, "FALSE")?;
    let if_error = (on_error != "UNKNOWN").then_some(on_error == "TRUE");
    let mut out = BooleanBuilder::with_capacity(args.number_rows);
    for_each_value(args, |row, value, _| {
        out.append_option(match value {
            None => None,
            Some(Ok(_)) => Some(true),
            Some(Err(Absence::Empty)) => Some(false),
            Some(Err(error)) if on_error == "ERROR" => return Err(error.failure(args, row)),
            Some(Err(_)) => if_error,
        });
        Ok(())
    })?;
    Ok(Arc::new(out.finish()))
}

/// `->`, or `->>` if `AS_TEXT`. The value keeps its text, as in PostgreSQL's type `json`.
fn get<const AS_TEXT: bool>(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (mut out, mut buffer) = (StringViewBuilder::with_capacity(args.number_rows), String::new());
    for_each_found(args, Locator::of_key_or_path, |_, found, _| {
        out.append_option(match found {
            Found::Value(value) if AS_TEXT => as_sql_text(value, &mut buffer),
            Found::Value(value) => Some(value),
            Found::NoInput | Found::InvalidDocument | Found::Missing => None,
        });
        Ok(())
    })?;
    Ok(Arc::new(out.finish()))
}

/// Returns the content of a string, NULL for `null`, and any other value as it is.
fn as_sql_text<'a>(value: &'a str, buffer: &'a mut String) -> Option<&'a str> {
    match Kind::of(value) {
        Kind::Null => None,
        Kind::String => Some(unquoted(value, buffer)),
        _ => Some(value),
    }
}

fn is_json(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let is_wanted: fn(Kind) -> bool = match clause(args, 1, "VALUE")? {
        "SCALAR" => Kind::is_scalar,
        "ARRAY" => |kind| kind == Kind::Array,
        "OBJECT" => |kind| kind == Kind::Object,
        _ => |_| true,
    };
    let documents = Strings::new(args, 0)?;
    let roots = Positions::of(&args.args[0].to_array(args.number_rows)?, &[]);
    let test = |row| {
        let root = documents.get(row).zip(roots.get(row));
        root.is_some_and(|(document, root)| is_wanted(Kind::of(&document[root])))
    };
    Ok(Arc::new(BooleanArray::from((0..args.number_rows).map(test).collect::<Vec<_>>())))
}
