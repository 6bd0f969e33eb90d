//! Parsing of SET, and of the keys of settings.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::{Location, Span, Token};

use super::{StatementParser, tokens};
use crate::error::{SqlError, SqlErrorCode};
use crate::syntax::{ObjectCommand, Show, Statement};

impl StatementParser<'_> {
    pub(super) fn parse_set(&mut self) -> Result<Statement, SqlError> {
        if self.at_end() {
            return Ok(Statement::Show(Show::Settings));
        }
        let is_assignment = self.parser.peek_nth_token_ref(1).token == Token::Eq
            || tokens::is_word(self.parser.peek_nth_token_ref(1), "TO");
        if self.next_is("ROLE") && !is_assignment {
            let key = self.parser.parse_identifier()?;
            return Ok(Statement::Set { key, value: self.parser.parse_identifier()?.value });
        }
        if tokens::is_word(self.parser.peek_nth_token_ref(1), "TO") {
            let key = self.parse_key(self.parser.peek_nth_token_ref(1).span.start)?;
            self.parser.next_token();
            return Ok(Statement::Set { key, value: self.parse_text(self.end)?.value });
        }
        let mut index = self.parser.get_current_index() + 1;
        while !matches!(self.parser.token_at(index).token, Token::Eq | Token::EOF) {
            index += 1;
        }
        let equals = self.parser.token_at(index).clone();
        if equals.token == Token::EOF {
            let message = "expected SET 'key' = 'value'";
            return Err(SqlError::at_location(SqlErrorCode::Parse, self.end, message));
        }
        let key = self.parse_key(equals.span.start)?;
        self.parser.expect_token(&Token::Eq)?;
        let value = self.parse_text(self.end)?;
        Ok(Statement::Set { key, value: value.value })
    }

    /// Parses what follows ALTER SYSTEM.
    pub(super) fn parse_alter_system(&mut self) -> Result<Statement, SqlError> {
        let resets = self.accept("RESET");
        if !resets {
            self.expect("SET")?;
        }
        let key = self.parser.parse_identifier()?;
        if !resets && !self.accept("TO") {
            self.parser.expect_token(&Token::Eq)?;
        }
        let has_value = !resets && !self.accept("DEFAULT");
        let value = has_value.then(|| self.parse_text(self.end)).transpose()?;
        Ok(ObjectCommand::AlterSystem { key, value }.into())
    }

    /// Parses a setting's key, quoted or bare, that ends before `end`.
    pub(super) fn parse_key(&mut self, end: Location) -> Result<Ident, SqlError> {
        self.parse_text(end)
    }

    /// Consumes the tokens before `end`. Returns the value of a single string literal, or else
    /// their source text.
    pub(super) fn parse_text(&mut self, end: Location) -> Result<Ident, SqlError> {
        let first = self.parser.next_token();
        let mut last = first.span.end;
        let mut count = 1;
        while self.parser.peek_token_ref().token != Token::EOF
            && self.parser.peek_token_ref().span.start < end
        {
            last = self.parser.next_token().span.end;
            count += 1;
        }
        let span = Span::new(first.span.start, last);
        match first.token {
            Token::EOF | Token::Eq => Ok(self.parser.expected("a key or value", first)?),
            Token::SingleQuotedString(text) if count == 1 => Ok(Ident::with_span(span, text)),
            _ => Ok(Ident::with_span(span, self.source.slice(span).trim())),
        }
    }
}
