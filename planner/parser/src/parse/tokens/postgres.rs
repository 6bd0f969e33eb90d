//! Gives the tokens of a statement the meaning that they have in PostgreSQL.

use sqlparser::dialect::GenericDialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_word, word};
use crate::parse::types::is_own_type;

/// The keywords that mark `float` and a bare `numeric` for the parser of types. The words keep their
/// text, because they may be names.
pub(in crate::parse) const WIDE_FLOAT: Keyword = Keyword::FLOAT8;
pub(in crate::parse) const BARE_NUMERIC: Keyword = Keyword::BIGNUMERIC;

/// Returns the position from which the tokens are in PostgreSQL's dialect, if any are. A view may
/// name its dialect before its query.
pub(in crate::parse) fn postgres_start(
    tokens: &[TokenWithSpan],
    is_postgres: bool,
) -> Option<usize> {
    let text = |index: usize| match &tokens.get(index)?.token {
        Token::SingleQuotedString(text) => Some(text.as_str()),
        _ => None,
    };
    let is_view = tokens.iter().take(5).any(|token| is_word(token, "VIEW"));
    let head = tokens.iter().take_while(|token| is_view && !is_word(token, "AS")).count();
    match (0..head).find(|index| text(*index) == Some("sql-dialect")) {
        Some(option) => {
            text(option + 2).filter(|it| it.eq_ignore_ascii_case("postgres")).map(|_| head)
        }
        None => is_postgres.then_some(0),
    }
}

/// Folds names to lower case, and marks the types and operators whose meaning differs.
pub(in crate::parse) fn in_postgres(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut changed: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let mut tokens = tokens.into_iter().peekable();
    while let Some(mut token) = tokens.next() {
        let span = token.span;
        let words = |words: &'static str| {
            words.split(' ').map(move |it| TokenWithSpan::new(word(it), span))
        };
        let is_after = |wanted: Token| changed.last().is_some_and(|last| last.token == wanted);
        let is_cast = is_after(Token::DoubleColon);
        let follows = |word| changed.last().is_some_and(|last| is_word(last, word));

        match &mut token.token {
            Token::Word(name) if name.quote_style.is_none() => {
                name.value.make_ascii_lowercase();
                match name.value.as_str() {
                    _ if is_after(Token::Period) => {}
                    "float" if !is_cast => name.keyword = WIDE_FLOAT,
                    "numeric" | "decimal" | "dec" if !is_cast => name.keyword = BARE_NUMERIC,

                    test @ ("isnull" | "notnull") if !follows("AS") => {
                        let standard = if test == "isnull" { "IS NULL" } else { "IS NOT NULL" };
                        changed.extend(words(standard));
                        continue;
                    }
                    // This hint of a WITH query is for PostgreSQL's planner.
                    "materialized"
                        if changed
                            .last()
                            .is_some_and(|last| is_word(last, "AS") || is_word(last, "NOT"))
                            && tokens.peek().is_some_and(|next| next.token == Token::LParen) =>
                    {
                        changed.pop_if(|last| is_word(last, "NOT"));
                        continue;
                    }
                    "table" if changed.is_empty() => {
                        changed.extend(words("SELECT"));
                        changed.push(TokenWithSpan::new(Token::Mul, span));
                        name.keyword = Keyword::FROM;
                    }
                    "from"
                        if changed.len() > 1 && is_word(&changed[changed.len() - 1], "SELECT") =>
                    {
                        changed
                            .push(TokenWithSpan::new(Token::Number("1".to_owned(), false), span));
                    }
                    _ => {}
                }
            }
            // An interval that is only a number counts seconds.
            Token::SingleQuotedString(text)
                if changed.last().is_some_and(|last| is_word(last, "INTERVAL"))
                    && text.trim().parse::<f64>().is_ok_and(|seconds| seconds != 0.0)
                    && !tokens.peek().is_some_and(is_unit) =>
            {
                text.push_str(" seconds");
            }
            operator if has_other_precedence(operator) => {
                *operator = Token::CustomBinaryOperator(operator.to_string());
            }
            _ => {}
        }
        changed.push(token);
    }
    mark_names(&mut changed);
    changed
}

/// Marks the names that the parser would not take for such: the type of a CAST that only name resolution
/// knows, and the alias `at`.
fn mark_names(tokens: &mut [TokenWithSpan]) {
    // Whether each open parenthesis is that of a CAST.
    let mut are_casts = Vec::new();
    for index in 1..tokens.len() {
        let [follows_cast, follows_as] =
            ["CAST", "AS"].map(|word| is_word(&tokens[index - 1], word));
        let is_clause = |next: &TokenWithSpan| {
            is_word(next, "TIME") || is_word(next, "LOCAL") || next.token == Token::LParen
        };
        let is_alias =
            is_word(&tokens[index], "AT") && !tokens.get(index + 1).is_none_or(is_clause);
        match &mut tokens[index].token {
            Token::LParen => are_casts.push(follows_cast),
            Token::RParen => drop(are_casts.pop()),
            Token::Word(name)
                if follows_as && are_casts.last() == Some(&true) && !is_own_type(&name.value) =>
            {
                name.quote_style.get_or_insert('"');
            }
            Token::Word(name) if is_alias => name.keyword = Keyword::NoKeyword,
            _ => {}
        }
    }
}

/// Returns whether a token may be the unit of an interval.
fn is_unit(token: &TokenWithSpan) -> bool {
    Parser::new(&GenericDialect)
        .with_tokens(vec![token.token.clone()])
        .next_token_is_temporal_unit()
}

/// Returns whether an operator must be marked to get PostgreSQL's precedence.
fn has_other_precedence(operator: &Token) -> bool {
    matches!(
        operator,
        Token::Caret
            | Token::StringConcat
            | Token::Arrow
            | Token::LongArrow
            | Token::HashArrow
            | Token::HashLongArrow
            | Token::HashMinus
            | Token::AtArrow
            | Token::ArrowAt
            | Token::Overlap
            | Token::Sharp
            | Token::ShiftLeft
            | Token::ShiftRight
            | Token::Pipe
            | Token::Ampersand
    )
}
