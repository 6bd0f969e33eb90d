//! The functions that JSON syntax is rewritten to, and how their calls are shown.
//!
//! Clauses become string literals. Shipped plans and operator ids contain the names and the
//! literals, so they must not change.

use arrow::datatypes::DataType;

use super::type_sql;

/// `is_json(text, kind)` is `text IS JSON kind`.
pub const IS_JSON: &str = "is_json";
/// `json_get(document, key)` is `document -> key`.
pub const JSON_GET: &str = "json_get";
/// `json_get_text(document, key)` is `document ->> key`.
pub const JSON_GET_TEXT: &str = "json_get_text";
/// `json_query_array(document, path, wrapper, on_empty, on_error)` is JSON_QUERY with
/// `RETURNING ARRAY<STRING>`.
pub const JSON_QUERY_ARRAY: &str = "json_query_array";
/// `json_array_text(on_null, json…)` is JSON_ARRAY of values that are already JSON.
pub const JSON_ARRAY_TEXT: &str = "json_array_text";
/// `json_object_text(on_null, key, json, …)` is JSON_OBJECT of values that are already JSON.
pub const JSON_OBJECT_TEXT: &str = "json_object_text";
/// `json_arrayagg_text(values, on_null, is_json)` writes the array that JSON_ARRAYAGG collected.
pub const JSON_ARRAYAGG_TEXT: &str = "json_arrayagg_text";
/// `json_objectagg_text(objects)` merges the objects that JSON_OBJECTAGG collected.
pub const JSON_OBJECTAGG_TEXT: &str = "json_objectagg_text";

/// The functions that users do not call.
#[doc(hidden)]
pub const INTERNAL: &[&str] = &[
    IS_JSON,
    JSON_ARRAY_TEXT,
    JSON_ARRAYAGG_TEXT,
    JSON_GET,
    JSON_GET_TEXT,
    JSON_OBJECT_TEXT,
    JSON_OBJECTAGG_TEXT,
    JSON_QUERY_ARRAY,
];

/// The `on_null` argument that writes NULL as `null`.
pub const NULL_ON_NULL: &str = "NULL ON NULL";
/// The `on_null` argument that omits NULL.
pub const ABSENT_ON_NULL: &str = "ABSENT ON NULL";

/// Formats a call in JSON syntax, given the SQL of its arguments and of its type.
pub(super) fn call_sql(function: &str, args: &[String], returns: &DataType) -> Option<String> {
    let words = |literal: &str| literal.trim_matches('\'').to_owned();
    let on = |behavior: &str, value: &str, event: &str| match words(behavior).as_str() {
        "NULL" => String::new(),
        "DEFAULT" => format!(" DEFAULT {value} ON {event}"),
        other => format!(" {other} ON {event}"),
    };
    let returning = || match returns {
        DataType::Utf8View => String::new(),
        other => format!(" RETURNING {}", type_sql(other)),
    };
    Some(match (function, args) {
        (IS_JSON, [text, kind]) => format!("({text} IS JSON {})", words(kind)),
        (JSON_GET, [document, key]) => format!("{document} -> {key}"),
        (JSON_GET_TEXT, [document, key]) => format!("{document} ->> {key}"),
        ("json_exists", [document, path, error]) => {
            format!("JSON_EXISTS({document}, {path}{})", on(error, "", "ERROR"))
        }
        ("json_value", [document, path, empty, if_empty, error, if_error]) => {
            let (empty, error) = (on(empty, if_empty, "EMPTY"), on(error, if_error, "ERROR"));
            format!("JSON_VALUE({document}, {path}{}{empty}{error})", returning())
        }
        ("json_query" | JSON_QUERY_ARRAY, [document, path, wrapper, empty, error]) => {
            let wrapper = Some(words(wrapper)).filter(|words| words != "WITHOUT");
            let wrapper = wrapper.map_or_default(|words| format!(" {words} WRAPPER"));
            let (empty, error) = (on(empty, "", "EMPTY"), on(error, "", "ERROR"));
            format!("JSON_QUERY({document}, {path}{}{wrapper}{empty}{error})", returning())
        }
        (JSON_ARRAY_TEXT, [on_null, values @ ..]) => {
            format!("JSON_ARRAY({} {})", values.join(", "), words(on_null))
        }
        (JSON_OBJECT_TEXT, [on_null, parts @ ..]) => {
            let members: Vec<_> = parts.chunks(2).map(|member| member.join(" VALUE ")).collect();
            format!("JSON_OBJECT({} {})", members.join(", "), words(on_null))
        }
        (JSON_ARRAYAGG_TEXT, [values, on_null, _]) => {
            format!("JSON_ARRAYAGG({values} {})", words(on_null))
        }
        (JSON_OBJECTAGG_TEXT, [objects]) => format!("JSON_OBJECTAGG({objects})"),
        _ => return None,
    })
}
