//! Tokenizes a script and splits it into statements.

use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Tokenizer};

use super::dialect::RainstormDialect;
use super::escape::escaped_string;
use super::flatten::{flatten, may_end_in_comment};
use super::hint::{self, is_hint};
use super::tokens::is_word;
use crate::error::{SqlError, SqlErrorCode, SqlErrors};

/// Splits a script into the tokens of each statement. Whitespace, separating semicolons and
/// comments other than hints are dropped.
pub fn split(text: &str) -> Result<Vec<Vec<TokenWithSpan>>, SqlErrors> {
    let tokens = tokenize(text).map_err(|failure| failure.error)?;
    // The usual long text is one statement, whose tokens need no copy.
    let end = tokens.iter().position(|token| token.token == Token::SemiColon);
    if end.is_none_or(|end| end + 1 == tokens.len()) {
        let mut only = Statement { tokens };
        let semicolon = end.and_then(|_| only.tokens.pop());
        if only.is_open() {
            only.tokens.extend(semicolon);
        }
        return Ok(Vec::from_iter((!only.tokens.is_empty()).then(|| adapt_tokens(only.tokens))));
    }
    let mut statements = vec![Statement::default()];
    for token in tokens {
        if token.token == Token::SemiColon && !statements.last().is_some_and(Statement::is_open) {
            statements.push(Statement::default());
        } else if let Some(statement) = statements.last_mut() {
            statement.tokens.push(token);
        }
    }
    let tokens = statements.into_iter().map(|statement| statement.tokens);
    Ok(tokens.filter(|tokens| !tokens.is_empty()).map(adapt_tokens).collect())
}

/// Returns whether the text is empty or ends with a complete statement. Invalid text counts as
/// complete if more input cannot repair it.
pub fn is_complete(text: &str) -> bool {
    match tokenize(text) {
        Ok(mut tokens) => {
            tokens.retain(|token| !is_hint(&token.token));
            let ends =
                matches!(tokens.last(), None | Some(TokenWithSpan { token: Token::SemiColon, .. }));
            let mut open = Statement::default();
            for token in tokens {
                let ends = token.token == Token::SemiColon && !open.is_open();
                open.tokens.push(token);
                if ends {
                    open.tokens.clear();
                }
            }
            ends && open.tokens.is_empty() && !may_end_in_comment(text)
        }
        Err(failure) => !failure.is_unterminated,
    }
}

/// Returns about the number of tokens in a text, including its spaces.
pub(crate) fn estimated_tokens(text: &str) -> usize {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || *byte == b'_';
    let count =
        |part: &str| part.as_bytes().chunk_by(|one, next| is_word(one) && is_word(next)).count();
    text.split('\'').step_by(2).map(|unquoted| count(unquoted) + 1).sum()
}

/// A failure of the tokenizer.
struct TokenizeError {
    error: SqlError,
    /// Whether the input ends inside a string, a quoted identifier or a comment.
    is_unterminated: bool,
}

fn tokenize(text: &str) -> Result<Vec<TokenWithSpan>, TokenizeError> {
    let text = flatten(text);
    let mut tokenizer = Tokenizer::new(&RainstormDialect, &text);
    let mut tokens = Vec::with_capacity(estimated_tokens(&text));
    tokenizer.tokenize_with_location_into_buf(&mut tokens).map_err(|error| {
        if let Some(cut) = hint::cut_short(&tokens) {
            return TokenizeError { error: cut, is_unterminated: false };
        }
        // sqlparser's errors have no kind, only a message.
        let unterminated = match error.message.as_str() {
            message if message.contains("Expected close") => Some("quoted identifier"),
            message if let Some(what) = message.strip_prefix("Unterminated ") => Some(what),
            message if message.contains("EOF") => Some("comment"),
            _ => None,
        };
        let message = unterminated
            .map_or_else(|| error.message.clone(), |what| format!("unterminated {what}"));
        TokenizeError {
            error: SqlError::at_location(SqlErrorCode::Parse, error.location, message),
            is_unterminated: unterminated.is_some(),
        }
    })?;
    tokens.retain(|TokenWithSpan { token, .. }| {
        is_hint(token) || !matches!(token, Token::Whitespace(_) | Token::EOF)
    });
    if !text.contains("E'") && !text.contains("e'") {
        return Ok(tokens);
    }
    join_escape_strings(tokens).map_err(|error| TokenizeError { error, is_unterminated: false })
}

/// Replaces the two tokens of each `E'…'` with an ordinary string of the same value.
fn join_escape_strings(tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>, SqlError> {
    let mut joined: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for mut token in tokens {
        let is_qualified = matches!(&joined[..], [.., before, _] if before.token == Token::Period);
        let start = token.span.start;
        if let Token::SingleQuotedString(text) = &mut token.token
            && !is_qualified
            && let Some(prefix) = joined.pop_if(|last| is_word(last, "E") && last.span.end == start)
        {
            token.span.start = prefix.span.start;
            *text = escaped_string(text).ok_or_else(|| {
                SqlError::at(
                    SqlErrorCode::Parse,
                    token.span,
                    "an E'…' string has an invalid escape",
                )
                .with_help(r"write a code point as \u00e4 or \U0001f327; bytes must be UTF-8")
            })?;
        }
        joined.push(token);
    }
    Ok(joined)
}

/// The tokens of a statement so far.
#[derive(Default)]
struct Statement {
    tokens: Vec<TokenWithSpan>,
}

impl Statement {
    /// Returns whether a semicolon now separates the INSERTs of a statement set.
    fn is_open(&self) -> bool {
        let words = ["EXECUTE", "STATEMENT", "SET", "BEGIN"];
        let is_set = self.begins_with(&words) || self.begins_with(&["BEGIN", "STATEMENT", "SET"]);
        is_set && !self.has_ended()
    }

    /// Returns whether its last token is an END that closes no CASE.
    fn has_ended(&self) -> bool {
        let last_insert = self.tokens.rsplit(|token| token.token == Token::SemiColon).next();
        let count =
            |word| last_insert.into_iter().flatten().filter(|token| is_word(token, word)).count();
        self.tokens.last().is_some_and(|token| is_word(token, "END"))
            && count("END") > count("CASE")
    }

    fn begins_with(&self, words: &[&str]) -> bool {
        let explain = usize::from(self.tokens.first().is_some_and(|t| is_word(t, "EXPLAIN")));
        let tokens = &self.tokens[explain..];
        tokens.len() >= words.len()
            && tokens.iter().zip(words).all(|(token, word)| is_word(token, word))
    }
}

/// Splits the `>>` that closes nested types into two tokens, which keep their positions. A string
/// in dollar quotes becomes an ordinary one.
pub(crate) fn adapt_tokens(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let changes = |token: &TokenWithSpan| {
        matches!(token.token, Token::ShiftRight | Token::DollarQuotedString(_))
    };
    if !tokens.iter().any(changes) {
        return tokens;
    }
    let mut adapted = Vec::with_capacity(tokens.len());
    let mut depth = 0_usize;
    for token in tokens {
        match token.token {
            Token::Lt if adapted.last().is_some_and(opens_type) => {
                depth += 1;
                adapted.push(token);
            }
            Token::Gt => {
                depth = depth.saturating_sub(1);
                adapted.push(token);
            }
            Token::DollarQuotedString(quoted) => {
                adapted
                    .push(TokenWithSpan::new(Token::SingleQuotedString(quoted.value), token.span));
            }
            Token::ShiftRight if depth > 0 => {
                depth = depth.saturating_sub(2);
                let Span { start, end } = token.span;
                let middle = Location::new(start.line, start.column + 1);
                adapted.push(TokenWithSpan::new(Token::Gt, Span::new(start, middle)));
                adapted.push(TokenWithSpan::new(Token::Gt, Span::new(middle, end)));
            }
            _ => adapted.push(token),
        }
    }
    adapted
}

fn opens_type(token: &TokenWithSpan) -> bool {
    ["ROW", "ARRAY", "MAP", "STRUCT"].iter().any(|word| is_word(token, word))
}
