//! Parsing of the statements about materialized views.

use std::time::Duration;

use sqlparser::ast::Expr;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Span, Token};

use super::StatementParser;
use super::interval::length_ms;
use crate::error::{SqlError, SqlErrorCode};
use crate::statement::{CreateMode, CreateView, Statement, TableName, ViewAlteration, ViewCommand};

/// The smallest FRESHNESS.
const FRESHNESS_MIN_MS: i64 = 10;

fn statement(command: ViewCommand) -> Statement {
    Statement::Materialized(Box::new(command))
}

impl StatementParser<'_> {
    /// Parses the word after MATERIALIZED. TABLE is Flink's.
    fn parse_view_word(&mut self) -> Result<(), SqlError> {
        if self.accept("TABLE") { Ok(()) } else { self.expect("VIEW") }
    }

    fn parse_view_name(&mut self) -> Result<TableName, SqlError> {
        self.parse_view_word()?;
        self.parse_table_name()
    }

    pub(super) fn parse_create_materialized(
        &mut self,
        mode: CreateMode,
    ) -> Result<Statement, SqlError> {
        if mode.temporary {
            return Err(self.refusal("a temporary materialized view", "use CREATE TEMPORARY VIEW"));
        }
        if mode.or_replace {
            return Err(self.refusal("CREATE OR REPLACE of a materialized view", "drop it first"));
        }
        self.parse_view_word()?;
        let (mode, name) = (self.parse_if_not_exists(mode), self.parse_name()?);
        let mut columns = Vec::new();
        if self.parser.consume_token(&Token::LParen) {
            if self.next_is("PRIMARY") || self.next_is("CONSTRAINT") {
                let help = "its key is derived from its query";
                return Err(self.refusal("a PRIMARY KEY on a materialized view", help));
            }
            columns = self.parser.parse_comma_separated(Parser::parse_identifier)?;
            self.parser.expect_token(&Token::RParen)?;
        }
        let comment = self.parse_comment()?;
        if let Some(word) = ["PARTITIONED", "WITH"].into_iter().find(|word| self.next_is(word)) {
            let help = "to choose where rows are stored, create a table and INSERT INTO it";
            return Err(self.refusal(&format!("{word} on a materialized view"), help));
        }
        let freshness = self.accept("FRESHNESS").then(|| self.parse_freshness()).transpose()?;
        if self.accept("REFRESH_MODE") {
            self.parser.expect_token(&Token::Eq)?;
            if !self.accept("CONTINUOUS") {
                return Err(self.refusal("a REFRESH_MODE other than CONTINUOUS", "remove it"));
            }
        }
        self.expect("AS")?;
        let start = self.parser.peek_token_ref().span.start;
        let query = self.parser.parse_query()?;
        let query_sql = self.source.slice(Span::new(start, self.end)).to_owned();
        let view = CreateView { name, mode, columns, query, query_sql, comment };
        Ok(statement(ViewCommand::Create(view, freshness)))
    }

    fn parse_freshness(&mut self) -> Result<Duration, SqlError> {
        self.parser.expect_token(&Token::Eq)?;
        let span = self.parser.peek_token_ref().span;
        let length = match self.parser.parse_expr()? {
            Expr::Interval(interval) => length_ms(&interval),
            _ => None,
        };
        let length = length.filter(|length| *length >= FRESHNESS_MIN_MS).ok_or_else(|| {
            let message = "FRESHNESS must be an interval of at least 0.01 seconds, without months";
            SqlError::at(SqlErrorCode::InvalidStatement, span, message)
                .with_help("write FRESHNESS = INTERVAL '5' SECOND")
        })?;
        Ok(Duration::from_millis(length as u64))
    }

    /// Parses an optional CASCADE or RESTRICT, and returns whether it is CASCADE.
    pub(super) fn parse_cascade(&mut self) -> bool {
        !self.accept("RESTRICT") && self.accept("CASCADE")
    }

    pub(super) fn parse_drop_materialized(&mut self) -> Result<Statement, SqlError> {
        let view = self.parse_view_name()?;
        Ok(statement(ViewCommand::Drop { view, cascades: self.parse_cascade() }))
    }

    pub(super) fn parse_alter_materialized(&mut self) -> Result<Statement, SqlError> {
        let view = self.parse_view_name()?;
        if let Some(statement) = self.parse_move(&view, Some("materialized view"))? {
            return Ok(statement);
        }
        let alterations = [
            ("SUSPEND", ViewAlteration::Suspend),
            ("RESUME", ViewAlteration::Resume),
            ("REFRESH", ViewAlteration::Refresh),
        ];
        match alterations.into_iter().find(|(word, _)| self.accept(word)) {
            Some((_, ViewAlteration::Refresh)) => Ok(self.parse_force(view)),
            Some((_, alteration)) => Ok(statement(ViewCommand::Alter(view, alteration))),
            None => Ok(self.parser.expected(
                "SUSPEND, RESUME, REFRESH, RENAME TO, SET SCHEMA or OWNER TO",
                self.parser.peek_token(),
            )?),
        }
    }

    pub(super) fn parse_refresh(&mut self) -> Result<Statement, SqlError> {
        self.expect("MATERIALIZED")?;
        self.parse_view_word()?;
        // Readers are never blocked.
        self.accept("CONCURRENTLY");
        let view = TableName { name: self.parse_name()?, if_exists: false };
        Ok(self.parse_force(view))
    }

    /// Parses the optional FORCE that ends a REFRESH.
    fn parse_force(&mut self, view: TableName) -> Statement {
        let is_forced = self.accept("FORCE");
        let refresh =
            if is_forced { ViewAlteration::ForcedRefresh } else { ViewAlteration::Refresh };
        statement(ViewCommand::Alter(view, refresh))
    }

    pub(super) fn parse_show_materialized(&mut self) -> Result<Statement, SqlError> {
        if !self.accept("TABLES") {
            self.expect("VIEWS")?;
        }
        self.parse_name_filter(statement(ViewCommand::Show))
    }

    pub(super) fn flush() -> Statement {
        statement(ViewCommand::Flush)
    }

    pub(super) fn parse_subscribe(&mut self) -> Result<Statement, SqlError> {
        self.accept("TO");
        Ok(statement(ViewCommand::Subscribe(self.parse_name()?)))
    }
}
