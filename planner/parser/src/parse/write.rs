//! Parsing of UPDATE and DELETE, and of the clauses that INSERT shares with them.

use sqlparser::ast::{Ident, With};
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{StatementParser, own_name};
use crate::error::{SqlError, SqlErrorCode};
use crate::parse::locking::{locking, with_locking_parts};
use crate::syntax::{OnConflict, Statement, TableCommand, Verb, Write};

/// Returns INSERT, UPDATE or DELETE if the tokens are such a statement, possibly after WITH.
pub(crate) fn write_verb<'a>(mut tokens: impl Iterator<Item = &'a Token>) -> Option<Keyword> {
    let keyword = |token: &Token| match token {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    };
    let mut verb = keyword(tokens.next()?);
    let (mut depth, mut follows_parentheses) = (0_usize, false);
    while verb == Keyword::WITH {
        let token = tokens.next()?;
        if follows_parentheses && *token != Token::Comma && keyword(token) != Keyword::AS {
            verb = keyword(token);
        }
        match token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            Token::EOF => return None,
            _ => {}
        }
        follows_parentheses = depth == 0 && *token == Token::RParen;
    }
    matches!(verb, Keyword::INSERT | Keyword::UPDATE | Keyword::DELETE).then_some(verb)
}

impl StatementParser<'_> {
    /// Returns whether INSERT, UPDATE or DELETE is next, possibly after WITH.
    pub(super) fn write_follows(&self) -> bool {
        let tokens = (self.parser.index()..).map(|index| &self.parser.token_at(index).token);
        write_verb(tokens).is_some()
    }

    /// Parses a query. With FOR UPDATE, it locks rows as a statement that changes them does.
    pub(super) fn parse_select(&mut self) -> Result<Statement, SqlError> {
        let start = self.parser.index();
        let mut query = self.parser.parse_query()?;
        if !self.has_locked_since(start) {
            return Ok(Statement::Query(query));
        }
        Ok(match locking(&mut query) {
            Some(write) => Statement::Table(Box::new(TableCommand::Write(Box::new(write)))),
            None => {
                with_locking_parts(Some(query.clone()), None).unwrap_or(Statement::Query(query))
            }
        })
    }

    /// Returns whether the tokens from a position on may have FOR UPDATE, in a dialect that locks rows.
    fn has_locked_since(&self, start: usize) -> bool {
        let is_for = |index| {
            let token = &self.parser.token_at(index).token;
            matches!(token, Token::Word(word) if word.keyword == Keyword::FOR)
        };
        self.is_postgres && (start..self.parser.index()).any(is_for)
    }

    pub(super) fn parse_write(&mut self) -> Result<Statement, SqlError> {
        let start = self.parser.index();
        let write = self.parse_write_clauses()?;
        if self.has_locked_since(start)
            && let Some(statement) = with_locking_parts(None, Some(write.clone()))
        {
            return Ok(statement);
        }
        let is_plain = matches!(write.verb, Verb::Insert(_, None))
            && write.returning.is_empty()
            && !write.overrides_identity;
        Ok(match is_plain.then(|| write.insert()).flatten() {
            Some(insert) => Statement::Insert(vec![insert]),
            None => Statement::Table(Box::new(TableCommand::Write(Box::new(write)))),
        })
    }

    pub(super) fn parse_write_clauses(&mut self) -> Result<Write, SqlError> {
        let with = self.parse_with()?;
        let mut write = if self.accept("INSERT") {
            self.parse_insert_and_conflict()?
        } else if self.accept("UPDATE") {
            self.parse_update()?
        } else {
            self.expect("DELETE")?;
            self.parse_delete()?
        };
        write.with = with;
        if self.accept("RETURNING") {
            write.returning = self.parser.parse_projection()?;
        }
        Ok(write)
    }

    fn parse_with(&mut self) -> Result<Option<With>, SqlError> {
        if !self.accept("WITH") {
            return Ok(None);
        }
        Ok(Some(With {
            with_token: self.parser.get_current_token().clone().into(),
            recursive: self.accept("RECURSIVE"),
            cte_tables: self.parser.parse_comma_separated(Parser::parse_cte)?,
        }))
    }

    fn parse_update(&mut self) -> Result<Write, SqlError> {
        let mut write = self.parse_target(Verb::Update)?;
        self.parse_assignments(&mut write)?;
        self.parse_selection("FROM", write)
    }

    fn parse_delete(&mut self) -> Result<Write, SqlError> {
        self.expect("FROM")?;
        let write = self.parse_target(Verb::Delete)?;
        self.parse_selection("USING", write)
    }

    /// Parses the table of a write. If it has a schema, its last part is returned as its alias.
    pub(super) fn parse_written_table(&mut self) -> Result<(Ident, Option<Ident>), SqlError> {
        let mut parts = self.parse_parts()?;
        let table = own_name(&parts)?;
        let alias = parts.pop().filter(|last| last.value != table.value);
        Ok((table, alias))
    }

    /// Parses `[ONLY] table [[AS] alias]`.
    fn parse_target(&mut self, verb: Verb) -> Result<Write, SqlError> {
        // No table inherits from another, so ONLY changes nothing.
        let [_, second] = self.parser.peek_tokens();
        let ends = [Keyword::SET, Keyword::AS, Keyword::USING, Keyword::WHERE, Keyword::RETURNING];
        let is_name =
            |token: &Token| matches!(token, Token::Word(it) if !ends.contains(&it.keyword));
        if is_name(&second) {
            self.accept("ONLY");
        }
        let (table, alias) = self.parse_written_table()?;
        let mut write = Write { alias, ..Write::new(verb, table) };
        let is_clause = self.next_is("ORDER") || self.next_is("LIMIT");
        if self.accept("AS") || (is_name(&self.parser.peek_token_ref().token) && !is_clause) {
            write.alias = Some(self.parser.parse_identifier()?);
        }
        Ok(write)
    }

    fn parse_assignments(&mut self, write: &mut Write) -> Result<(), SqlError> {
        self.expect("SET")?;
        write.assignments = self.parser.parse_comma_separated(Parser::parse_assignment)?;
        Ok(())
    }

    /// Parses the other tables, which follow the word `from`, and WHERE.
    fn parse_selection(&mut self, from: &str, mut write: Write) -> Result<Write, SqlError> {
        if self.accept(from) {
            write.from = self.parser.parse_comma_separated(Parser::parse_table_and_joins)?;
        }
        if self.accept("WHERE") {
            write.filter = Some(self.parser.parse_expr()?);
        }
        if self.next_is("ORDER") || self.next_is("LIMIT") {
            let help = "choose the rows with a subquery, as in WHERE id IN (SELECT … LIMIT 10)";
            return Err(self.refusal("ORDER BY or LIMIT in UPDATE or DELETE", help));
        }
        Ok(write)
    }

    fn parse_insert_and_conflict(&mut self) -> Result<Write, SqlError> {
        let (insert, mut write) = self.parse_aliased_insert()?;
        let mut conflict = None;
        if self.conflict_follows() {
            conflict = Some(Box::new(self.parse_conflict_target()?));
            if !self.accept("NOTHING") {
                self.expect("UPDATE")?;
                self.parse_assignments(&mut write)?;
                write.filter =
                    self.accept("WHERE").then(|| self.parser.parse_expr()).transpose()?;
            }
        }
        if let Some(conflict) = conflict.as_ref().filter(|_| insert.overwrite) {
            let message = "INSERT OVERWRITE cannot have ON CONFLICT";
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, conflict.span, message));
        }
        Ok(Write { verb: Verb::Insert(Box::new(insert), conflict), ..write })
    }

    /// Returns whether ON CONFLICT is next, with the semicolon that the tokens have before it.
    pub(super) fn conflict_follows(&self) -> bool {
        matches!(self.parser.peek_tokens(), [Token::SemiColon, Token::Word(word)]
            if word.keyword == Keyword::ON)
    }

    /// Parses `ON CONFLICT [target] DO`.
    fn parse_conflict_target(&mut self) -> Result<OnConflict, SqlError> {
        let span = self.parser.next_token().span;
        self.expect("ON")?;
        self.expect("CONFLICT")?;
        let (mut columns, mut constraint) = (Vec::<Ident>::new(), None);
        if self.accept("ON") {
            self.expect("CONSTRAINT")?;
            constraint = Some(self.parser.parse_identifier()?);
        } else if self.parser.peek_token_ref().token == Token::LParen {
            columns = self.parse_names_in_parentheses()?;
        }
        if self.next_is("WHERE") {
            return Err(self.refusal("WHERE before DO in ON CONFLICT", "write it after SET"));
        }
        self.expect("DO")?;
        Ok(OnConflict { span, columns, constraint })
    }
}
