//! Parsing of SUBSCRIBE, AS OF and the history of a relation.

use std::time::Duration;

use sqlparser::ast::Expr;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::dialect::RainstormDialect;
use super::interval::length_ms;
use super::tokens::is_word;
use super::{StatementParser, depth, pipeline};
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::syntax::{PipelineCommand, Statement, Subscribe, TableName, ViewCommand};

/// A token that is no space, with its index among the tokens of its statement.
type Indexed<'a> = (usize, &'a TokenWithSpan);

/// Returns the tokens that are within exactly this many parentheses. A parenthesis is within itself only
/// if it opens.
fn at_level(tokens: &[TokenWithSpan], wanted: usize) -> Vec<Indexed<'_>> {
    let mut level = 0_usize;
    let found = tokens.iter().enumerate().filter(|(_, token)| {
        level = match token.token {
            Token::LParen => level + 1,
            Token::RParen => level.saturating_sub(1),
            _ => level,
        };
        level == wanted && !is_blank(token)
    });
    found.collect()
}

fn is_blank(token: &TokenWithSpan) -> bool {
    matches!(token.token, Token::Whitespace(_))
}

fn is_among(words: &[&str], token: &TokenWithSpan) -> bool {
    words.iter().any(|word| is_word(token, word))
}

/// Returns the tokens among which a statement may have AS OF. Those of a subquery never count, because the
/// clause applies to the whole statement.
fn candidates(tokens: &[TokenWithSpan]) -> Vec<Indexed<'_>> {
    let outer = at_level(tokens, 0);
    let has =
        |words: &[&str], count| outer.iter().take(count).any(|(_, token)| is_among(words, token));
    if has(&["SELECT", "WITH", "SUBSCRIBE"], 1) {
        return outer;
    }
    if !(has(&["INSERT", "COPY"], 1) || has(&["CREATE"], 1) && has(&["TABLE"], 5)) {
        return Vec::new();
    }
    if has(&["SELECT", "VALUES", "UNION", "EXCEPT", "INTERSECT", "OF"], usize::MAX) {
        return outer;
    }
    // The whole query is in parentheses.
    let inner = at_level(tokens, 1);
    let groups = inner.split(|(_, token)| token.token == Token::LParen);
    let mut queries =
        groups.filter(|group| group.iter().any(|(_, token)| is_word(token, "SELECT")));
    queries.next().map_or_default(<[_]>::to_vec)
}

/// Removes `AS OF expression` from a statement, where it would be taken for an alias, and returns the
/// expression.
pub(super) fn take_as_of(tokens: &mut Vec<TokenWithSpan>) -> Result<Option<Box<Expr>>, SqlError> {
    let outer = candidates(tokens);
    let is_clause = |words: &&[Indexed<'_>]| {
        !is_word(words[0].1, "SYSTEM_TIME")
            && is_word(words[1].1, "AS")
            && is_word(words[2].1, "OF")
    };
    let found = outer.windows(3).rfind(is_clause);
    let Some((start, after)) = found.map(|words| (words[1].0, words[2].0 + 1)) else {
        return Ok(None);
    };
    let is_subscription = is_word(outer[0].1, "SUBSCRIBE");
    let first = tokens[after..].iter().find(|token| !is_blank(token));
    if !is_subscription && !first.is_some_and(may_begin_time) {
        // `of` is an alias.
        return Ok(None);
    }
    let parser = Parser::new(&RainstormDialect).with_recursion_limit(depth::RECURSION_MAX);
    let mut parser = parser.with_tokens_with_locations(tokens[after..].to_vec());
    let expr = parser.parse_expr().map_err(|it| SqlError::from(it).or_at(tokens[start].span))?;
    let next = parser.peek_token_ref();
    let ends_query = matches!(next.token, Token::EOF | Token::RParen | Token::SemiColon)
        || is_among(&["ON", "RETURNING", "TO"], next);
    if !is_subscription && !ends_query {
        let message = "AS OF must be the last clause of a query";
        return Err(SqlError::at(SqlErrorCode::Parse, tokens[start].span, message));
    }
    tokens.drain(start..tokens.len().min(after + parser.index()));
    Ok(Some(Box::new(expr)))
}

/// Returns whether a token can begin the timestamp of AS OF, and so cannot follow an alias.
fn may_begin_time(token: &TokenWithSpan) -> bool {
    const WORDS: [&str; 8] = [
        "CAST",
        "CURRENT_TIMESTAMP",
        "LOCALTIMESTAMP",
        "NOW",
        "TIMESTAMP",
        "TIMESTAMPTZ",
        "TO_TIMESTAMP",
        "TO_TIMESTAMP_LTZ",
    ];
    matches!(token.token, Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_))
        || WORDS.iter().any(|word| is_word(token, word))
}

impl StatementParser<'_> {
    pub(super) fn parse_subscribe(&mut self) -> Result<Statement, SqlError> {
        self.accept("TO");
        let next = self.parser.peek_token();
        if next.token == Token::LParen || self.next_is("SELECT") {
            return Err(unsupported(next.span, "SUBSCRIBE to a query is not supported").with_help(
                "write SUBSCRIBE name (columns) WHERE condition, or create a materialized view",
            ));
        }
        // A table named `errors` may have a list of columns.
        let is_list = self.parser.peek_nth_token_ref(3).token == Token::Comma;
        let errors = if is_list { None } else { self.parse_errors()? };
        let relation = errors.map_or_else(|| self.parse_name(), Ok)?;
        if self.at_end() {
            return Ok(Statement::Materialized(Box::new(ViewCommand::Subscribe(relation))));
        }
        let mut subscribe = Subscribe::to(relation);
        if self.parser.consume_token(&Token::LParen) {
            subscribe.columns = self.parser.parse_comma_separated(Parser::parse_identifier)?;
            self.parser.expect_token(&Token::RParen)?;
        }
        loop {
            if subscribe.filter.is_none() && self.accept("WHERE") {
                subscribe.filter = Some(self.parser.parse_expr()?);
            } else if self.accept("WITH") {
                self.parse_subscribe_options(&mut subscribe)?;
            } else {
                return Ok(pipeline::statement(PipelineCommand::Subscribe(subscribe)));
            }
        }
    }

    fn parse_subscribe_options(&mut self, subscribe: &mut Subscribe) -> Result<(), SqlError> {
        self.parser.expect_token(&Token::LParen)?;
        loop {
            let (key, mut value) = (self.parser.parse_identifier()?, true);
            if self.parser.consume_token(&Token::Eq)
                || self.next_is("TRUE")
                || self.next_is("FALSE")
            {
                let token = self.parser.next_token();
                let text = token.token.to_string().trim_matches('\'').to_lowercase();
                value = text.parse().or_else(|_| self.parser.expected("TRUE or FALSE", token))?;
            }
            match key.value.to_uppercase().as_str() {
                "SNAPSHOT" => subscribe.has_snapshot = Some(value),
                "POSITION" => subscribe.has_position = value,
                "PROGRESS" => subscribe.has_progress = value,
                _ => {
                    let message = format!("SUBSCRIBE has no option '{}'", key.value);
                    let error = SqlError::at(SqlErrorCode::InvalidStatement, key.span, message);
                    return Err(error.with_help("its options are SNAPSHOT, PROGRESS and POSITION"));
                }
            }
            if !self.parser.consume_token(&Token::Comma) {
                return Ok(self.parser.expect_token(&Token::RParen).map(drop)?);
            }
        }
    }

    /// Parses `SET HISTORY = interval` or `RESET HISTORY`, if that follows the name in an ALTER.
    pub(super) fn parse_history(
        &mut self,
        name: &TableName,
    ) -> Result<Option<Statement>, SqlError> {
        let sets = self.next_is("SET");
        if !(sets || self.next_is("RESET"))
            || !is_word(self.parser.peek_nth_token_ref(1), "HISTORY")
        {
            return Ok(None);
        }
        self.parser.next_token();
        self.parser.next_token();
        let _ = self.parser.consume_token(&Token::Eq);
        let span = self.parser.peek_token_ref().span;
        let length = match sets.then(|| self.parser.parse_expr()).transpose()? {
            None => Some(0),
            Some(Expr::Interval(interval)) => {
                length_ms(&interval).and_then(|it| it.try_into().ok())
            }
            Some(_) => None,
        };
        let length = length.map(Duration::from_millis).ok_or_else(|| {
            let message = "HISTORY must be an interval without months, and not negative";
            SqlError::at(SqlErrorCode::InvalidStatement, span, message)
                .with_help("write SET HISTORY = INTERVAL '1' HOUR")
        })?;
        Ok(Some(pipeline::statement(PipelineCommand::SetHistory(name.clone(), length))))
    }
}
