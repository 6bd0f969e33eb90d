//! Parsing of a statement whose WITH clause has INSERT, UPDATE or DELETE.

use std::collections::BTreeMap;

use sqlparser::ast::{Cte, TableAlias, TableAliasColumnDef, With};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::{StatementParser, snippet, write_verb};
use crate::error::{SqlError, unsupported};
use crate::syntax::{Statement, TableCommand, Write, WritingWith};

/// Returns whether the tokens begin with a WITH clause that has INSERT, UPDATE or DELETE.
pub(crate) fn has_writing_with<'a>(mut tokens: impl Iterator<Item = &'a Token> + Clone) -> bool {
    let is = |token: &Token, keyword| matches!(token, Token::Word(word) if word.keyword == keyword);
    let Some(mut previous) = tokens.next().filter(|first| is(first, Keyword::WITH)) else {
        return false;
    };
    let mut depth = 0_usize;
    while let Some(token) = tokens.next() {
        let follows_query = depth == 0 && *previous == Token::RParen;
        match token {
            Token::EOF => break,
            _ if follows_query && *token != Token::Comma && !is(token, Keyword::AS) => break,
            Token::LParen => {
                let opens_query = is(previous, Keyword::AS) || is(previous, Keyword::MATERIALIZED);
                if depth == 0 && opens_query && write_verb(tokens.clone()).is_some() {
                    return true;
                }
                depth += 1;
            }
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        previous = token;
    }
    false
}

impl StatementParser<'_> {
    pub(super) fn writing_with_follows(&self) -> bool {
        has_writing_with((self.parser.index()..).map(|index| &self.parser.token_at(index).token))
    }

    pub(super) fn parse_writing_with(&mut self) -> Result<Statement, SqlError> {
        let with_token = self.parser.next_token().into();
        let recursive = self.accept("RECURSIVE");
        let mut cte_tables = Vec::new();
        let mut writes = BTreeMap::new();
        while cte_tables.is_empty() || self.parser.consume_token(&Token::Comma) {
            let (cte, write) = self.parse_with_item()?;
            writes.extend(write.map(|write| (cte_tables.len(), write)));
            cte_tables.push(cte);
        }
        let mut query = None;
        if self.write_follows() {
            writes.insert(cte_tables.len(), self.parse_write_clauses()?);
        } else {
            query = Some(self.parser.parse_query()?);
        }
        let with = With { with_token, recursive, cte_tables };
        let command = TableCommand::With(Box::new(WritingWith { with, writes, query }));
        Ok(Statement::Table(Box::new(command)))
    }

    /// Parses `name [(column, …)] AS (query or write)`.
    fn parse_with_item(&mut self) -> Result<(Cte, Option<Write>), SqlError> {
        let name = self.parser.parse_identifier()?;
        let names =
            if self.next_is("AS") { Vec::new() } else { self.parse_names_in_parentheses()? };
        let columns = names.into_iter().map(|name| TableAliasColumnDef { name, data_type: None });
        let alias = TableAlias { explicit: false, name, columns: columns.collect(), at: None };
        self.expect("AS")?;
        self.parser.expect_token(&Token::LParen)?;
        if self.writing_with_follows() {
            let message = "a WITH clause with INSERT, UPDATE or DELETE must be at the top level";
            return Err(unsupported(self.parser.peek_token_ref().span, message));
        }
        let (query, write) = if self.write_follows() {
            (snippet::one_row(Vec::new()), Some(self.parse_write_clauses()?))
        } else {
            (self.parser.parse_query()?, None)
        };
        let closing_paren_token = self.parser.expect_token(&Token::RParen)?.into();
        Ok((Cte { alias, query, from: None, materialized: None, closing_paren_token }, write))
    }
}
