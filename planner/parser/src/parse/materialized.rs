//! Parsing of the statements about materialized views.

use std::time::Duration;

use rainstorm_catalog::Materialization;
use rainstorm_core::connector::view_errors;
use sqlparser::ast::{Expr, Ident, Query};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::interval::length_ms;
use super::tokens::is_word;
use super::{StatementParser, pipeline};
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::syntax::{
    CreateMode, CreateView, PipelineCommand, PipelineName, Replacement, Statement, TableName,
    ViewAlteration, ViewCommand, ViewSetting,
};

/// The smallest FRESHNESS.
const FRESHNESS_MIN_MS: i64 = 10;

fn statement(command: ViewCommand) -> Statement {
    Statement::Materialized(Box::new(command))
}

/// Removes KEEP STATE from the end of a statement about a materialized view, where it would be taken
/// for an alias. Returns whether it was there.
pub(super) fn take_keep_state(tokens: &mut Vec<TokenWithSpan>) -> bool {
    let is_blank = |token: &TokenWithSpan| matches!(token.token, Token::Whitespace(_));
    let words = || tokens.iter().enumerate().filter(|(_, token)| !is_blank(token));
    let mut last = words().rev();
    let (Some((_, state)), Some((_, keep)), Some((end, _))) =
        (last.next(), last.next(), last.next())
    else {
        return false;
    };
    let is_there = is_word(state, "STATE")
        && is_word(keep, "KEEP")
        && words().take(5).any(|(_, token)| is_word(token, "MATERIALIZED"));
    if is_there {
        tokens.truncate(end + 1);
    }
    is_there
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
        self.parse_view_word()?;
        let (mode, name) = (self.parse_if_not_exists(mode), self.parse_name()?);
        let mut original = self.accept("REPLACES").then(|| self.parse_name()).transpose()?;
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
        let mut error_limit = self.parse_on_error()?;
        let freshness = self.accept("FRESHNESS").then(|| self.parse_freshness()).transpose()?;
        if self.accept("REFRESH_MODE") {
            self.parser.expect_token(&Token::Eq)?;
            if !self.accept("CONTINUOUS") {
                return Err(self.refusal("a REFRESH_MODE other than CONTINUOUS", "remove it"));
            }
        }
        if original.is_none() && self.accept("REPLACES") {
            original = Some(self.parse_name()?);
        }
        let (keeps_state, query, query_sql) = self.parse_view_query(&mut error_limit)?;
        let create = CreateView { name, mode, columns, query, query_sql, comment };
        if mode.or_replace && original.is_some() {
            let message = "CREATE OR REPLACE of a draft is not supported";
            return Err(unsupported(create.name.span, message).with_help("drop the draft first"));
        } else if mode.or_replace || original.is_some() {
            let replacement = Replacement { create, freshness, original, keeps_state, error_limit };
            return Ok(pipeline::statement(PipelineCommand::Replace(replacement)));
        } else if keeps_state {
            let message = "KEEP STATE needs OR REPLACE or REPLACES";
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, create.name.span, message));
        }
        Ok(statement(match error_limit {
            Some(limit) => ViewCommand::CreateOnError(create, freshness, limit),
            None => ViewCommand::Create(create, freshness),
        }))
    }

    /// Parses `[ON ERROR {SKIP [LIMIT n] | FAIL}]`, and returns the number of errors that the view may have.
    fn parse_on_error(&mut self) -> Result<Option<u64>, SqlError> {
        if !self.accept("ON") {
            return Ok(None);
        }
        self.expect("ERROR")?;
        if self.accept("FAIL") {
            return Ok(Some(0));
        } else if !self.accept("SKIP") {
            return Ok(self.parser.expected("SKIP or FAIL", self.parser.peek_token())?);
        }
        let limit = self.accept("LIMIT").then(|| self.parser.parse_literal_uint()).transpose()?;
        Ok(Some(limit.unwrap_or(Materialization::DEFAULT_ERROR_LIMIT)))
    }

    /// Parses `ERRORS(view)` if that follows, and returns the name under which it is planned.
    pub(super) fn parse_errors(&mut self) -> Result<Option<Ident>, SqlError> {
        if self.parser.peek_nth_token_ref(1).token != Token::LParen || !self.accept("ERRORS") {
            return Ok(None);
        }
        self.parser.next_token();
        let view = self.parse_name()?;
        self.parser.expect_token(&Token::RParen)?;
        Ok(Some(Ident { value: view_errors::name_for(&view.value), ..view }))
    }

    /// Parses `[KEEP STATE] AS query`, with ON ERROR on either side of KEEP STATE. Also returns the text of the query.
    fn parse_view_query(
        &mut self,
        error_limit: &mut Option<u64>,
    ) -> Result<(bool, Box<Query>, String), SqlError> {
        if error_limit.is_none() {
            *error_limit = self.parse_on_error()?;
        }
        let keeps_state = self.accept("KEEP");
        if keeps_state {
            self.expect("STATE")?;
        }
        if error_limit.is_none() {
            *error_limit = self.parse_on_error()?;
        }
        self.expect("AS")?;
        let start = self.parser.peek_token_ref().span.start;
        let query = self.parser.parse_query()?;
        let text = self.source.slice(Span::new(start, self.end)).to_owned();
        Ok((keeps_state || self.keeps_state, query, text))
    }

    /// Parses what follows the name in ALTER MATERIALIZED VIEW, if it changes the view's definition.
    fn parse_view_change(&mut self, view: &TableName) -> Result<Option<PipelineCommand>, SqlError> {
        let view = view.clone();
        if self.next_is("AS") || self.next_is("KEEP") || self.next_is("ON") {
            let mut error_limit = None;
            let (keeps_state, query, query_sql) = self.parse_view_query(&mut error_limit)?;
            // Without OR REPLACE the view must exist, unless IF NOT EXISTS stands for IF EXISTS.
            let mode = CreateMode { if_not_exists: view.if_exists, ..CreateMode::default() };
            let (name, columns) = (view.name, Vec::new());
            let create = CreateView { name, mode, columns, query, query_sql, comment: None };
            let replacement =
                Replacement { create, freshness: None, original: None, keeps_state, error_limit };
            return Ok(Some(PipelineCommand::Replace(replacement)));
        } else if self.accept("APPLY") {
            return Ok(Some(PipelineCommand::Apply(view)));
        } else if !self.accept("SET") {
            return Ok(None);
        }
        let setting = if self.accept("FRESHNESS") {
            ViewSetting::Freshness(self.parse_freshness()?)
        } else if self.accept("PARALLELISM") {
            let _ = self.parser.consume_token(&Token::Eq);
            ViewSetting::Parallelism(self.parser.parse_literal_uint()?)
        } else if self.accept("POOL") {
            let _ = self.parser.consume_token(&Token::Eq);
            let span = self.parser.peek_token_ref().span;
            let name = self.parser.parse_identifier()?.value;
            ViewSetting::Pool(name.parse().map_err(|expected| {
                SqlError::at(
                    SqlErrorCode::InvalidStatement,
                    span,
                    format!("invalid pool: {expected}"),
                )
            })?)
        } else if let Some(limit) = self.parse_on_error()? {
            ViewSetting::ErrorLimit(limit)
        } else {
            let expected = "FRESHNESS, HISTORY, ON ERROR, PARALLELISM, POOL or SCHEMA";
            return Ok(self.parser.expected(expected, self.parser.peek_token())?);
        };
        Ok(Some(PipelineCommand::Configure(view, setting)))
    }

    pub(super) fn parse_freshness(&mut self) -> Result<Duration, SqlError> {
        let _ = self.parser.consume_token(&Token::Eq);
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
        if let Some(statement) = self.parse_reset_watermark(PipelineName::Any(view.name.clone())) {
            return Ok(statement);
        }
        if let Some(statement) = self.parse_history(&view)? {
            return Ok(statement);
        }
        if let Some(command) = self.parse_view_change(&view)? {
            return Ok(pipeline::statement(command));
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
                "AS, APPLY, SUSPEND, RESUME, REFRESH, RENAME TO, SET or OWNER TO",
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
}

/// Removes PostgreSQL's `WITH [NO] DATA` from the end of a statement about a materialized view, which always
/// has its rows. Returns whether it was there.
pub(super) fn take_with_data(tokens: &mut Vec<sqlparser::tokenizer::TokenWithSpan>) -> bool {
    let is_about_view = tokens.iter().take(4).any(|token| is_word(token, "MATERIALIZED"));
    let ends_with = |words: &&[&str]| {
        words.len() < tokens.len()
            && words.iter().rev().zip(tokens.iter().rev()).all(|(word, token)| is_word(token, word))
    };
    let clause = [&["WITH", "DATA"][..], &["WITH", "NO", "DATA"]]
        .into_iter()
        .find(ends_with)
        .filter(|_| is_about_view);
    clause.inspect(|words| tokens.truncate(tokens.len() - words.len())).is_some()
}
