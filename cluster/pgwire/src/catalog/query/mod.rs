//! Evaluates a catalog query, row by row.
//!
//! Clients rely on what DataFusion lacks: correlated subqueries in any expression, functions that
//! return sets, casts such as `::regclass`, and repeated column names. The tables are small, so a
//! query is bound to closures that follow PostgreSQL's rules directly. Anything else is refused.
//!
//! - `scope`: names, and the bound form of expressions and relations
//! - `expression`, `operator`, `call`: bind expressions
//! - `select`, `from`, `with`, `extra`: bind and run queries

mod call;
mod expression;
mod extra;
mod from;
mod operator;
mod scope;
mod select;
mod with;

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanArray, Int64Array, ListArray, RecordBatch, RecordBatchOptions, StringArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_planner::error::SqlErrorCode;
use rainstorm_sql_service::service::error::Result;
use sqlparser::ast::Query;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, Tokenizer};

use self::scope::{Column, Env, Scope};
use super::context::Context;
use super::datum::{Base, Datum, Kind, Row, Shape, TEXT};
use super::error::{exceeded, invalid, unsupported};
use super::tables::{PG_CATALOG, is_name};
use crate::value::IS_OID;

/// The most tokens of a query. This also limits the depth of a chain of operators.
const TOKENS_MAX: usize = 50_000;
/// PostgreSQL's limit on the columns of a result.
const COLUMNS_MAX: usize = 1664;

/// Returns whether a function is an aggregate or returns a set.
pub(super) fn is_special(function: &str) -> bool {
    call::AGGREGATES.contains(&function) || call::SETS.contains(&function)
}

/// Returns a query's columns, as a batch without rows.
pub(super) fn describe(text: &str, context: &Context) -> Result<RecordBatch> {
    let relation = select::bind(&*parse(text)?, &Scope::root(context))?;
    batch(&relation.columns, &[], context)
}

/// Returns a query's result.
pub(super) fn run(text: &str, context: &Context) -> Result<RecordBatch> {
    let relation = select::bind(&*parse(text)?, &Scope::root(context))?;
    batch(&relation.columns, &(relation.rows)(&Env::root(context))?, context)
}

fn parse(text: &str) -> Result<Box<Query>> {
    let dialect = PostgreSqlDialect {};
    let syntax = |error: ParserError| invalid(SqlErrorCode::Parse, error.to_string());
    let tokens = Tokenizer::new(&dialect, text).tokenize_with_location();
    let mut tokens = tokens.map_err(|error| syntax(error.into()))?;
    tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
    if tokens.len() > TOKENS_MAX {
        return Err(exceeded(format!("has more than {TOKENS_MAX} tokens")));
    }
    // `pg_catalog` comes first in every search path, so the qualifier never matters.
    let (mut tokens, mut kept) = (tokens.into_iter().peekable(), Vec::new());
    while let Some(next) = tokens.next() {
        if !is_name(&next.token, PG_CATALOG)
            || tokens.next_if(|it| it.token == Token::Period).is_none()
        {
            kept.push(next);
        }
        // The parser does not take ANY after `OPERATOR(=)`.
        if let [.., word, open, operator, close] = &kept[..]
            && is_name(&word.token, "operator")
            && [&open.token, &operator.token, &close.token]
                == [&Token::LParen, &Token::Eq, &Token::RParen]
        {
            let operator = operator.clone();
            kept.splice(kept.len() - 4.., [operator]);
        }
    }
    let mut parser = Parser::new(&dialect).with_tokens_with_locations(kept);
    let query = parser.parse_query().map_err(syntax)?;
    parser.expect_token(&Token::EOF).map_err(syntax)?;
    Ok(query)
}

fn batch(columns: &[Column], rows: &[Row], context: &Context) -> Result<RecordBatch> {
    if columns.len() > COLUMNS_MAX {
        return Err(exceeded(format!("has more than {COLUMNS_MAX} columns")));
    }
    let (mut fields, mut arrays) = (Vec::new(), Vec::new());
    for (index, Column { name, kind }) in columns.iter().enumerate() {
        let values: Vec<_> = rows.iter().map(|row| &row[index]).collect();
        let values = array(&values, *kind, context)?;
        // asyncpg needs `oid[]` for the query with which it learns of all other arrays.
        let marker = (*kind == Base::Int8.array()).then(|| (IS_OID.to_owned(), String::new()));
        let field = Field::new(name, values.data_type().clone(), true);
        fields.push(field.with_metadata(marker.into_iter().collect()));
        arrays.push(values);
    }
    let options = RecordBatchOptions::new().with_row_count(Some(rows.len()));
    Ok(RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), arrays, &options)?)
}

fn array(values: &[&Datum], kind: Kind, context: &Context) -> Result<ArrayRef> {
    let integers = |to| cast(&values.iter().map(|it| it.int()).collect::<Int64Array>(), &to);
    Ok(match (kind.shape, kind.base) {
        (Shape::Array, Base::Numbered) => return Err(unsupported("an array of records")),
        (Shape::Array, base) => {
            let elements: Vec<_> = values.iter().flat_map(|it| it.elements()).collect();
            let elements = array(&elements, base.single(), context)?;
            let field = Arc::new(Field::new_list_field(elements.data_type().clone(), true));
            let offsets = OffsetBuffer::from_lengths(values.iter().map(|it| it.elements().len()));
            let nulls = values.iter().map(|it| !it.is_null()).collect();
            Arc::new(ListArray::try_new(field, offsets, elements, Some(nulls))?)
        }
        (Shape::Single, Base::Bool) => {
            let flags = values.iter().map(|it| (!it.is_null()).then(|| **it == Datum::Bool(true)));
            Arc::new(flags.collect::<BooleanArray>())
        }
        (Shape::Single, Base::Int2) => integers(DataType::Int16)?,
        (Shape::Single, Base::Int4) => integers(DataType::Int32)?,
        (Shape::Single, Base::Int8) => integers(DataType::Int64)?,
        _ => {
            let texts =
                values.iter().map(|value| context.scoped(|| context.cast(value, kind, TEXT)));
            let texts = texts.collect::<Result<Vec<_>>>()?;
            Arc::new(texts.iter().map(Datum::text).collect::<StringArray>())
        }
    })
}
