//! Flink's functions that are not supported. They are refused by name, not reported as unknown.

use rainstorm_parser::error::{SqlError, suggest, unsupported};
use rainstorm_parser::hint::TABLE;
use rainstorm_parser::parse::names::WINDOW_FUNCTIONS;
use sqlparser::ast::{Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Spanned, TableFactor};
use sqlparser::tokenizer::Span;

/// Each family's kind of function, its names and a hint. A name that ends in `_` is a prefix.
const FAMILIES: &[(&str, &[&str], &str)] = &[
    ("bitmap function", &["BITMAP_"], "there is no type BITMAP; use arrays or COUNT(DISTINCT …)"),
    (
        "variant function",
        &["PARSE_JSON", "TRY_PARSE_JSON", "VARIANT_"],
        "there is no type VARIANT; use JSON_VALUE or JSON_QUERY on the string",
    ),
    ("model function", &["ML_PREDICT", "ML_EVALUATE"], "there are no models"),
    ("table function", &["VECTOR_SEARCH"], "use a Top-N by COSINE_DISTANCE"),
    ("process table function", &["TO_CHANGELOG", "FROM_CHANGELOG"], "use a changelog table"),
    ("function", &["OBJECT_OF", "OBJECT_UPDATE"], "there is no type STRUCTURED; use ROW"),
    ("function", &["SOURCE_WATERMARK"], "compute the watermark from a column"),
    (
        "function",
        &["CURRENT_USER", "SESSION_USER", "SYSTEM_USER", "USER"],
        "a query cannot see its user",
    ),
    ("function", &["CURRENT_CATALOG", "CURRENT_SCHEMA"], "use SHOW CURRENT CATALOG or DATABASE"),
    ("function", &["DESCRIPTOR"], "it only names the time column of a window function"),
    (
        "pattern function",
        &["CLASSIFIER", "MATCH_NUMBER", "MATCH_PROCTIME", "MATCH_ROWTIME", "NEXT", "PREV"],
        "outside MATCH_RECOGNIZE, use LAG or LEAD",
    ),
    (
        "pattern function",
        &["FIRST", "LAST"],
        "outside MATCH_RECOGNIZE, use FIRST_VALUE or LAST_VALUE",
    ),
    ("function", &["ARRAY"], "write ARRAY[…], or (SELECT ARRAY_AGG(…) …) for a subquery"),
    ("function", &["APPROX_COUNT_DISTINCT"], "use APPROX_DISTINCT"),
    (
        "internal function",
        &["AGG_DECIMAL_", "HASH_CODE", "HIVE_AGG_", "SINGLE_VALUE"],
        "it is not part of Flink's SQL",
    ),
    ("internal function", &["TRANSLATE3"], "use TRANSLATE"),
    ("multiset function", &["FUSION", "INTERSECTION"], "there is no type MULTISET"),
];

/// Returns the refusal of a function, if it is one of Flink's that is not supported.
pub(super) fn refuse_function(name: &str, span: Span) -> Option<SqlError> {
    let name = name.to_uppercase();
    let is_named = |known: &&str| name == *known || known.ends_with('_') && name.starts_with(known);
    let (kind, _, help) = FAMILIES.iter().find(|(_, names, _)| names.iter().any(is_named))?;
    Some(unsupported(span, format!("the {kind} {name} is not supported")).with_help(*help))
}

/// Returns the refusal of a table function that is one of Flink's, or that takes a table.
pub(super) fn refuse_table_function(factor: &TableFactor) -> Option<SqlError> {
    let (name, arguments) = match factor {
        TableFactor::Table { name, args: Some(args), .. } => (name, &args.args),
        TableFactor::Function { name, args, .. } => match args.as_slice() {
            // LATERAL TABLE(f(…))
            [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Function(call)))] => {
                return refuse_function(&call.name.to_string(), call.name.span());
            }
            _ => (name, args),
        },
        TableFactor::TableFunction { expr: Expr::Function(call), .. } => match &call.args {
            FunctionArguments::List(list) => (&call.name, &list.args),
            FunctionArguments::None | FunctionArguments::Subquery(_) => return None,
        },
        _ => return None,
    };
    let upper = name.to_string().replace(['`', '"'], "").to_uppercase();
    if WINDOW_FUNCTIONS.contains(&upper.as_str())
        || rainstorm_parser::pg_schema::is_function(&upper.to_lowercase())
    {
        return None;
    }
    refuse_function(&upper, name.span()).or_else(|| {
        let message = format!("the process table function {upper} is not supported");
        let error = unsupported(name.span(), message)
            .with_help("only TUMBLE, HOP, CUMULATE and SESSION take a table");
        let is_typo = suggest(&upper, WINDOW_FUNCTIONS.iter().copied()).is_some();
        (!is_typo && arguments.iter().any(is_table)).then_some(error)
    })
}

fn is_table(argument: &FunctionArg) -> bool {
    let (FunctionArg::Unnamed(argument)
    | FunctionArg::Named { arg: argument, .. }
    | FunctionArg::ExprNamed { arg: argument, .. }) = argument;
    matches!(argument, FunctionArgExpr::Expr(Expr::Prefixed { prefix, .. })
        if prefix.value.eq_ignore_ascii_case(TABLE))
}
