//! Parsing of the statements about indexes.

use rainstorm_catalog::IndexOrder;
use rainstorm_catalog::Uniqueness;
use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::SqlError;
use crate::syntax::{CreateMode, IndexClause, IndexCommand, Statement, ViewCommand};

fn statement(command: IndexCommand) -> Statement {
    Statement::Materialized(Box::new(ViewCommand::Index(command)))
}

impl StatementParser<'_> {
    /// Parses what follows CREATE, which is INDEX or UNIQUE.
    pub(super) fn parse_create_index(&mut self) -> Result<Statement, SqlError> {
        let unique = self.accept("UNIQUE").then_some(Uniqueness::Index);
        self.expect("INDEX")?;
        // Writers wait only while the rows are checked for a unique index.
        self.accept("CONCURRENTLY");
        let if_not_exists = self.parse_if_not_exists(CreateMode::default()).if_not_exists;
        let name = if self.next_is("ON") { None } else { Some(self.parse_name()?) };
        self.expect("ON")?;
        let relation = self.parse_name()?;
        let mut is_hash = self.parse_index_method()?;
        self.parser.expect_token(&Token::LParen)?;
        let mut columns = vec![self.parse_index_column()?];
        while self.parser.consume_token(&Token::Comma) {
            columns.push(self.parse_index_column()?);
        }
        self.parser.expect_token(&Token::RParen)?;
        is_hash |= self.parse_index_method()?;
        let (columns, orders) = columns.into_iter().unzip();
        let included =
            self.accept("INCLUDE").then(|| self.parse_names_in_parentheses()).transpose()?;
        self.parse_nulls_distinct()?;
        if let Some(word) =
            ["WHERE", "WITH", "TABLESPACE"].into_iter().find(|word| self.next_is(word))
        {
            return Err(self.refusal(&format!("{word} on an index"), "remove the clause"));
        }
        let index = IndexClause {
            name,
            if_not_exists,
            columns,
            included: included.unwrap_or_default(),
            declaration: rainstorm_catalog::IndexDeclaration { is_hash, columns: orders },
            unique,
        };
        Ok(statement(IndexCommand::Create { relation, index }))
    }

    /// Parses an optional NULLS DISTINCT, which is the default.
    pub(super) fn parse_nulls_distinct(&mut self) -> Result<(), SqlError> {
        if !self.parser.parse_keywords(&[Keyword::NULLS, Keyword::DISTINCT])
            && self.next_is("NULLS")
        {
            return Err(self.refusal("NULLS NOT DISTINCT", "declare the columns NOT NULL"));
        }
        Ok(())
    }

    /// Parses an optional USING. Both of its methods give an ordered index. Returns whether it names HASH.
    fn parse_index_method(&mut self) -> Result<bool, SqlError> {
        if !self.accept("USING") || self.accept("BTREE") {
            return Ok(false);
        }
        if self.accept("HASH") {
            return Ok(true);
        }
        let what = format!("the index method {}", self.parser.peek_token_ref().token);
        Err(self.refusal(&what, "remove USING; an index is ordered, as a B-tree is"))
    }

    fn parse_index_column(&mut self) -> Result<(Ident, IndexOrder), SqlError> {
        let [first, second] = self.parser.peek_tokens();
        let is_column =
            matches!(second, Token::Comma | Token::RParen | Token::Word(_) | Token::EOF);
        if first != Token::RParen && !(matches!(first, Token::Word(_)) && is_column) {
            let help = "index a column; a materialized view can store the value of an expression";
            return Err(self.refusal("an index on an expression", help));
        }
        let column = self.parser.parse_identifier()?;
        let names_class = matches!(&self.parser.peek_token_ref().token, Token::Word(word) if word.value.ends_with("_ops"));
        let operator_class =
            names_class.then(|| self.parser.parse_identifier()).transpose()?.map(|name| name.value);
        let is_descending = !self.accept("ASC") && self.accept("DESC");
        let has_nulls_first = if self.accept("NULLS") {
            self.accept("FIRST") || self.expect("LAST").map(|()| false)?
        } else {
            is_descending
        };
        Ok((column, IndexOrder { operator_class, is_descending, has_nulls_first }))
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
