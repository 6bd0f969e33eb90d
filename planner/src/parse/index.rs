//! Parsing of the statements about indexes.

use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::SqlError;
use crate::syntax::{CreateMode, IndexCommand, Statement, ViewCommand};

fn statement(command: IndexCommand) -> Statement {
    Statement::Materialized(Box::new(ViewCommand::Index(command)))
}

impl StatementParser<'_> {
    /// Parses what follows CREATE, which is INDEX or UNIQUE.
    pub(super) fn parse_create_index(&mut self) -> Result<Statement, SqlError> {
        if self.next_is("UNIQUE") {
            return Err(self.refusal("a UNIQUE index", "declare a PRIMARY KEY, which is enforced"));
        }
        self.expect("INDEX")?;
        // Writers are never blocked.
        self.accept("CONCURRENTLY");
        let if_not_exists = self.parse_if_not_exists(CreateMode::default()).if_not_exists;
        let name = if self.next_is("ON") { None } else { Some(self.parse_name()?) };
        self.expect("ON")?;
        let relation = self.parse_name()?;
        self.parse_index_method()?;
        self.parser.expect_token(&Token::LParen)?;
        let mut columns = vec![self.parse_index_column()?];
        while self.parser.consume_token(&Token::Comma) {
            columns.push(self.parse_index_column()?);
        }
        self.parser.expect_token(&Token::RParen)?;
        self.parse_index_method()?;
        let clauses = ["WHERE", "INCLUDE", "NULLS", "WITH", "TABLESPACE"];
        if let Some(word) = clauses.into_iter().find(|word| self.next_is(word)) {
            return Err(self.refusal(&format!("{word} on an index"), "remove the clause"));
        }
        Ok(statement(IndexCommand::Create { name, if_not_exists, relation, columns }))
    }

    /// Parses an optional USING. Both of its methods serve lookups by equality.
    fn parse_index_method(&mut self) -> Result<(), SqlError> {
        if !self.accept("USING") || self.accept("BTREE") || self.accept("HASH") {
            return Ok(());
        }
        let what = format!("the index method {}", self.parser.peek_token_ref().token);
        Err(self.refusal(&what, "remove USING; an index serves lookups by equality"))
    }

    fn parse_index_column(&mut self) -> Result<Ident, SqlError> {
        let [first, second] = self.parser.peek_tokens();
        let is_column =
            matches!(second, Token::Comma | Token::RParen | Token::Word(_) | Token::EOF);
        if first != Token::RParen && !(matches!(first, Token::Word(_)) && is_column) {
            let help = "index a column; a materialized view can store the value of an expression";
            return Err(self.refusal("an index on an expression", help));
        }
        let column = self.parser.parse_identifier()?;
        // The order makes no difference to a lookup.
        let _ = self.parser.parse_one_of_keywords(&[Keyword::ASC, Keyword::DESC]);
        if self.accept("NULLS") && !self.accept("FIRST") {
            self.expect("LAST")?;
        }
        Ok(column)
    }

    pub(super) fn parse_drop_index(&mut self) -> Result<Statement, SqlError> {
        self.accept("CONCURRENTLY");
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let name = self.parse_name()?;
        // Nothing depends on an index.
        self.parse_cascade();
        Ok(statement(IndexCommand::Drop { name, if_exists }))
    }

    pub(super) fn parse_show_indexes(&mut self) -> Result<Statement, SqlError> {
        let has_relation = self.accept("FROM") || self.accept("IN") || self.accept("ON");
        let relation = has_relation.then(|| self.parse_name()).transpose()?;
        self.parse_name_filter(statement(IndexCommand::Show(relation)))
    }
}
