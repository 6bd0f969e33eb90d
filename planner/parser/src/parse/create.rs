//! Parsing of CREATE, CREATE VIEW and CREATE FUNCTION.

use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Span, Token};

use super::StatementParser;
use crate::error::SqlError;
use crate::syntax::{CreateMode, CreateView, Statement};

impl StatementParser<'_> {
    pub(super) fn parse_create(&mut self) -> Result<Statement, SqlError> {
        if self.parser.parse_keywords(&[Keyword::OR, Keyword::ALTER]) {
            if self.accept("MATERIALIZED") {
                let mode = CreateMode { or_replace: true, ..CreateMode::default() };
                return self.parse_create_materialized(mode);
            }
            return Err(self.refusal("CREATE OR ALTER", "drop the object, and create it again"));
        }
        let or_replace = self.parser.parse_keywords(&[Keyword::OR, Keyword::REPLACE]);
        let temporary = self.accept("TEMPORARY") || self.accept("TEMP");
        self.accept("SYSTEM");
        let mode = CreateMode { or_replace, if_not_exists: false, temporary };
        if self.accept("TABLE") {
            self.parse_create_table(mode)
        } else if self.accept("VIEW") {
            self.parse_create_view(mode)
        } else if self.accept("MATERIALIZED") {
            self.parse_create_materialized(mode)
        } else if self.accept("FUNCTION") {
            self.parse_create_function(mode)
        } else if self.accept("SEQUENCE") {
            self.parse_create_sequence(mode)
        } else if self.accept("TYPE") {
            self.parse_create_type()
        } else if self.accept("EXTENSION") {
            self.parse_create_extension()
        } else if self.accept("SINK") {
            self.parse_create_sink(mode)
        } else if self.accept("SOURCE") {
            self.parse_create_source(mode)
        } else if self.accept("CATALOG") {
            self.parse_create_catalog(mode)
        } else if self.accept("SECRET") {
            self.parse_create_secret(mode)
        } else if self.accept("USER") {
            self.parse_create_user(mode)
        } else if self.accept("ROLE") {
            self.parse_create_role(mode)
        } else if self.accept_schema() {
            self.parse_create_schema(mode)
        } else if self.accept("TOKEN") {
            self.parse_create_token(mode)
        } else {
            self.unsupported_or_expected("TABLE, VIEW or FUNCTION")
        }
    }

    pub(super) fn parse_if_not_exists(&mut self, mode: CreateMode) -> CreateMode {
        let words = [Keyword::IF, Keyword::NOT, Keyword::EXISTS];
        CreateMode { if_not_exists: self.parser.parse_keywords(&words), ..mode }
    }

    pub(super) fn parse_comment(&mut self) -> Result<Option<String>, SqlError> {
        if !self.accept("COMMENT") {
            return Ok(None);
        }
        Ok(Some(self.parser.parse_literal_string()?))
    }

    fn parse_create_view(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        let mode = self.parse_if_not_exists(mode);
        let name = self.parse_name()?;
        let columns = if self.parser.consume_token(&Token::LParen) {
            let columns = self.parser.parse_comma_separated(Parser::parse_identifier)?;
            self.parser.expect_token(&Token::RParen)?;
            columns
        } else {
            Vec::new()
        };
        let comment = self.parse_comment()?;
        let options = if self.accept("WITH") { Some(self.parse_options()?) } else { None };
        self.expect("AS")?;
        let start = self.parser.peek_token_ref().span.start;
        let mut query = self.parser.parse_query()?;
        if let Some(options) = options {
            crate::parse::pin::pin_of_options(&options)?.attach(&mut query);
        }
        let query_sql = self.source.slice(Span::new(start, self.end)).to_owned();
        Ok(Statement::CreateView(CreateView { name, mode, columns, query, query_sql, comment }))
    }
}
