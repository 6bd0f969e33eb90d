//! Gives ordinary statements the functions that describe the session, such as `current_user`.
//!
//! Each call is evaluated as a catalog query and replaced by its value. That is right for queries and
//! writes, which run at once, but not for definitions.

use std::ops::Range;

use arrow::datatypes::DataType;
use arrow::util::display::array_value_to_string;
use rainstorm_planner::prepared::StatementText;
use rainstorm_sql_service::service::error::Result;
use rainstorm_sql_service::service::session::Session;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::super::settings::Settings;
use super::{evaluate, functions, query};

/// The functions whose values are the same for all rows.
const CONSTANT: [&str; 9] = [
    "current_catalog",
    "current_database",
    "current_role",
    "current_schema",
    "current_setting",
    "current_user",
    "pg_backend_pid",
    "session_user",
    "version",
];
/// The words that end a SELECT list.
const AFTER_LIST: [Keyword; 9] = {
    use Keyword::{EXCEPT, FROM, GROUP, INTERSECT, LIMIT, ON, ORDER, UNION, WHERE};
    [EXCEPT, FROM, GROUP, INTERSECT, LIMIT, ON, ORDER, UNION, WHERE]
};

/// A call, and whether it is a whole column of a result and so names it.
struct Call {
    tokens: Range<usize>,
    name: String,
    is_column: bool,
}

/// Returns the statement with values in place of its calls, or `None` if it has none. In the other
/// dialects, such a name may be that of a column or a function, so only queries without FROM change.
pub(in super::super) async fn with_session_values(
    sql: &StatementText,
    session: &mut Session,
    settings: &Settings,
) -> Result<Option<StatementText>> {
    let may_call = |token: &Token| matches!(token, Token::Word(it) if CONSTANT.iter().any(|name| name.eq_ignore_ascii_case(&it.value)));
    if !(sql.is_query() || sql.changes_rows()) || !sql.tokens().any(may_call) {
        return Ok(None);
    }
    let count = sql.tokens().count();
    let has_from = (0..count)
        .any(|index| matches!(sql.keyword(index), Keyword::FROM | Keyword::INTO | Keyword::UPDATE));
    let calls = calls(sql);
    if calls.is_empty() || (has_from && !session.is_postgres()) {
        return Ok(None);
    }
    let text = |tokens| sql.part(tokens).map(|part| part.text().to_owned()).unwrap_or_default();
    let (mut parts, mut copied) = (Vec::new(), 0);
    for Call { tokens, name, is_column } in calls {
        for query in StatementText::split(&format!("SELECT {}", text(tokens.clone())))? {
            let (rows, _) = Box::pin(evaluate(&query, &[], session, settings, query::run)).await?;
            let column = rows.column(0);
            let value = array_value_to_string(column, 0)?;
            let value = if column.is_null(0) {
                "NULL".to_owned()
            } else {
                format!("'{}'", value.replace('\'', "''"))
            };
            let kind = if *column.data_type() == DataType::Int32 { "INT" } else { "TEXT" };
            let alias = if is_column { format!(" AS \"{name}\"") } else { String::new() };
            parts.extend([text(copied..tokens.start), format!("CAST({value} AS {kind}){alias}")]);
        }
        copied = tokens.end;
    }
    parts.push(text(copied..count));
    Ok(StatementText::split(&parts.join(" "))?.pop())
}

/// Finds the calls whose arguments are literals.
fn calls(sql: &StatementText) -> Vec<Call> {
    let (tokens, mut calls) = (sql.tokens().collect::<Vec<_>>(), Vec::new());
    // For each open parenthesis, whether the tokens are in a SELECT list.
    let mut in_list = vec![false];
    for (index, token) in tokens.iter().enumerate() {
        let (keyword, before) = (sql.keyword(index), tokens.get(index.wrapping_sub(1)).copied());
        let starts_list = |keyword| matches!(keyword, Keyword::SELECT | Keyword::RETURNING);
        match (token, in_list.last_mut()) {
            (Token::LParen | Token::LBracket, _) => in_list.push(false),
            (Token::RParen | Token::RBracket, _) => drop(in_list.pop()),
            (_, Some(last)) if starts_list(keyword) || AFTER_LIST.contains(&keyword) => {
                *last = starts_list(keyword);
            }
            (Token::Word(word), Some(is_in_list)) if word.quote_style.is_none() => {
                let (name, earlier) =
                    (word.value.to_lowercase(), sql.keyword(index.wrapping_sub(1)));
                let is_name = before == Some(&Token::Period) || earlier == Keyword::AS;
                let Some(end) = call_end(&tokens, index, &name).filter(|_| !is_name) else {
                    continue;
                };
                let is_first = before == Some(&Token::Comma) || starts_list(earlier);
                let is_last = matches!(tokens.get(end), None | Some(Token::Comma | Token::RParen))
                    || AFTER_LIST.contains(&sql.keyword(end));
                calls.push(Call {
                    tokens: index..end,
                    name,
                    is_column: *is_in_list && is_first && is_last,
                });
            }
            _ => {}
        }
    }
    calls
}

/// Returns the position after a call that begins at `start`.
fn call_end(tokens: &[&Token], start: usize, name: &str) -> Option<usize> {
    CONSTANT.contains(&name).then_some(())?;
    if tokens.get(start + 1) != Some(&&Token::LParen) {
        return functions::BARE.contains(&name).then_some(start + 1);
    }
    let is_argument = |token: &&&Token| {
        matches!(token, Token::SingleQuotedString(_) | Token::Comma)
            || matches!(token, Token::Word(it) if matches!(it.keyword, Keyword::TRUE | Keyword::FALSE))
    };
    let last = start + 2 + tokens[start + 2..].iter().take_while(is_argument).count();
    (tokens.get(last) == Some(&&Token::RParen)).then_some(last + 1)
}
