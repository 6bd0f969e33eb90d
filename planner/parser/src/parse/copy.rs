//! Parsing of COPY.

use sqlparser::ast::{Ident, Query};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{RainstormDialect, StatementParser};
use crate::error::{SqlError, SqlErrorCode};
use crate::syntax::{Statement, TableCommand, TableOption};

impl StatementParser<'_> {
    /// Parses what follows the word COPY.
    pub(super) fn parse_copy(&mut self) -> Result<Statement, SqlError> {
        let query = if self.parser.consume_token(&Token::LParen) {
            let query = self.parser.parse_query()?;
            self.parser.expect_token(&Token::RParen)?;
            query
        } else {
            self.parse_copied_table()?
        };
        if self.next_is("FROM") {
            return Err(self.refusal("COPY … FROM", "use INSERT INTO … SELECT * FROM 'file'"));
        }
        self.expect("TO")?;
        let token = self.parser.next_token();
        let Token::SingleQuotedString(path) = token.token else {
            return Ok(self.parser.expected("a path in single quotes", token)?);
        };
        let path = Ident::with_span(token.span, path);
        let has_options = self.accept("WITH") || !self.at_end();
        let options = if has_options { self.parse_copy_options()? } else { Vec::new() };
        Ok(Statement::Table(Box::new(TableCommand::Copy { query, path, options })))
    }

    /// Parses `table [(column, …)]` as the query that selects those columns.
    fn parse_copied_table(&mut self) -> Result<Box<Query>, SqlError> {
        let start = self.parser.index();
        let span = self.parse_name()?.span;
        let name = self.tokens_since(start);
        let start = self.parser.index();
        let columns = if self.parser.peek_token_ref().token == Token::LParen {
            self.parse_names_in_parentheses()?;
            let list = self.tokens_since(start);
            list[1..list.len() - 1].to_vec()
        } else {
            vec![TokenWithSpan::new(Token::Mul, span)]
        };
        let word = |word| vec![TokenWithSpan::new(Token::make_keyword(word), span)];
        let tokens = [word("SELECT"), columns, word("FROM"), name].concat();
        let mut parser = Parser::new(&RainstormDialect).with_tokens_with_locations(tokens);
        let query = parser.parse_query()?;
        parser.expect_token(&Token::EOF)?;
        Ok(query)
    }

    fn tokens_since(&self, start: usize) -> Vec<TokenWithSpan> {
        (start..self.parser.index()).map(|index| self.parser.token_at(index).clone()).collect()
    }

    /// Parses `(FORMAT csv, HEADER, 'key' = 'value')`. A key without a value means `true`.
    fn parse_copy_options(&mut self) -> Result<Vec<TableOption>, SqlError> {
        self.parser.expect_token(&Token::LParen)?;
        let mut options: Vec<TableOption> = Vec::new();
        loop {
            let token = self.parser.next_token();
            let key_span = token.span;
            let key = match token.token {
                Token::Word(word) => word.value.to_uppercase(),
                Token::SingleQuotedString(key) => key,
                _ => return Ok(self.parser.expected("an option such as FORMAT", token)?),
            };
            if key == "PARTITION_BY" {
                let help = "use CREATE TABLE … PARTITIONED BY … AS";
                return Err(self.refusal("COPY with PARTITION_BY", help));
            }
            let _ = self.parser.consume_token(&Token::Eq);
            let token = self.parser.next_token();
            let value_span = token.span;
            let value = match token.token {
                Token::Word(word) => word.value,
                Token::SingleQuotedString(value) | Token::Number(value, _) => value,
                Token::Comma | Token::RParen => {
                    self.parser.prev_token();
                    "true".to_owned()
                }
                _ => return Ok(self.parser.expected("the value of an option", token)?),
            };
            if options.iter().any(|option| option.key == key) {
                let message = format!("option {key} is given twice");
                return Err(SqlError::at(SqlErrorCode::InvalidOption, key_span, message));
            }
            options.push(TableOption { key, value, key_span, value_span });
            if !self.parser.consume_token(&Token::Comma) {
                self.parser.expect_token(&Token::RParen)?;
                return Ok(options);
            }
        }
    }
}
