//! Parsing of the statements about external catalogs, and of the names in them.

use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token};

use super::names::{is_own_catalog, joined};
use super::{StatementParser, in_other_database};
use crate::error::SqlError;
use crate::syntax::{CatalogCommand, CreateMode, ExternalCommand, Show, Statement, TableOption};

/// The option that has the transforms of PARTITIONED BY.
const PARTITIONING: &str = "partitioning";

pub(super) fn statement(catalog: Ident, command: ExternalCommand) -> Statement {
    CatalogCommand::External(catalog, command).into()
}

impl StatementParser<'_> {
    pub(super) fn parse_create_catalog(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        if mode.temporary || mode.or_replace {
            return Err(self.refusal("OR REPLACE or TEMPORARY for a catalog", "use ALTER CATALOG"));
        }
        let if_not_exists = self.parse_if_not_exists(mode).if_not_exists;
        let name = self.parser.parse_identifier()?;
        self.expect("WITH")?;
        Ok(statement(
            name,
            ExternalCommand::Create { if_not_exists, options: self.parse_options()? },
        ))
    }

    pub(super) fn parse_alter_catalog(&mut self) -> Result<Statement, SqlError> {
        let name = self.parser.parse_identifier()?;
        if !self.accept("SET") {
            return Err(self.refusal("this form of ALTER CATALOG", "use SET ('key' = 'value')"));
        }
        Ok(statement(name, ExternalCommand::Set(self.parse_options()?)))
    }

    pub(super) fn parse_drop_catalog(&mut self) -> Result<Statement, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let name = self.parser.parse_identifier()?;
        Ok(statement(name, ExternalCommand::Drop { if_exists, cascades: self.parse_cascade() }))
    }

    /// Parses what follows SHOW DATABASES FROM.
    pub(super) fn parse_databases_of(&mut self) -> Result<Statement, SqlError> {
        let name = self.parser.parse_identifier()?;
        self.parse_name_filter(if is_own_catalog(&name) {
            Statement::Show(Show::Databases)
        } else {
            statement(name, ExternalCommand::List(None))
        })
    }

    /// Returns the external catalog with which the next name begins, if that has at least `parts` parts.
    pub(super) fn peek_catalog(&self, parts: usize) -> Option<Ident> {
        let token = |index| self.parser.peek_nth_token_ref(index);
        let Token::Word(word) = &token(0).token else { return None };
        let name = Ident::with_span(token(0).span, &word.value);
        let has_parts = (1..parts).all(|part| token(2 * part - 1).token == Token::Period);
        (has_parts && !is_own_catalog(&name)).then_some(name)
    }

    /// Parses `catalog.database`, if the catalog is external.
    pub(super) fn parse_external_database(&mut self) -> Result<Option<(Ident, String)>, SqlError> {
        let Some(catalog) = self.peek_catalog(2) else { return Ok(None) };
        let parts: Vec<_> = self.parse_parts()?.into_iter().map(|part| part.value).collect();
        Ok(Some((catalog, parts[1..].join("."))))
    }

    /// Parses the name of a table, which may be in an external catalog.
    pub(super) fn parse_any_name(&mut self) -> Result<Ident, SqlError> {
        let parts = self.parse_parts()?;
        joined(&parts).ok_or_else(|| in_other_database(&parts))
    }

    /// Returns whether the list after PARTITIONED BY has a call, such as `day(ts)`.
    pub(super) fn has_transforms(&self) -> bool {
        let mut tokens = (1..).map(|index| &self.parser.peek_nth_token_ref(index).token);
        tokens.find(|token| matches!(token, Token::LParen | Token::RParen | Token::EOF))
            == Some(&Token::LParen)
    }

    /// Parses the list after PARTITIONED BY as an option, which its connector validates.
    pub(super) fn parse_transforms(&mut self) -> Result<TableOption, SqlError> {
        let start = self.parser.expect_token(&Token::LParen)?.span.start;
        let (mut value, mut depth) = (String::new(), 0);
        while !self.at_end() && (depth > 0 || self.parser.peek_token_ref().token != Token::RParen) {
            let token = self.parser.next_token().token;
            depth += i32::from(token == Token::LParen) - i32::from(token == Token::RParen);
            value += &match token {
                Token::Word(word) if value.ends_with(char::is_alphanumeric) => {
                    [" ", &word.value].concat()
                }
                Token::Word(word) => word.value,
                Token::Comma => ", ".to_owned(),
                other => other.to_string(),
            };
        }
        let span = Span::new(start, self.parser.expect_token(&Token::RParen)?.span.end);
        Ok(TableOption { key: PARTITIONING.to_owned(), value, key_span: span, value_span: span })
    }
}
