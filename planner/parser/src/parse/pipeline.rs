//! Parsing of the statements about sinks and shared sources.

use sqlparser::ast::Ident;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::SqlError;
use crate::syntax::{
    CreateMode, CreateSink, PipelineCommand, RemoteTable, SourceCommand, Statement, TableName,
    ViewCommand,
};

pub(super) fn statement(command: PipelineCommand) -> Statement {
    Statement::Materialized(Box::new(ViewCommand::Pipeline(Box::new(command))))
}

impl StatementParser<'_> {
    pub(super) fn parse_create_sink(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        if mode.temporary {
            return Err(self.refusal("a temporary sink", "use INSERT INTO"));
        }
        let (mode, name) = (self.parse_if_not_exists(mode), self.parse_name()?);
        self.expect("FROM")?;
        let from = self.parse_errors()?.map_or_else(|| self.parse_any_name(), Ok)?;
        let mut key = Vec::new();
        if self.accept("PRIMARY") {
            self.expect("KEY")?;
            self.parser.expect_token(&Token::LParen)?;
            key = self.parser.parse_comma_separated(Parser::parse_identifier)?;
            self.parser.expect_token(&Token::RParen)?;
        }
        let mut options = Vec::new();
        if self.accept("PARTITIONED") {
            self.expect("BY")?;
            options.push(self.parse_transforms()?);
        }
        let freshness = self.accept("FRESHNESS").then(|| self.parse_freshness()).transpose()?;
        self.expect("WITH")?;
        options.extend(self.parse_options()?);
        let create = CreateSink { name, mode, from, key, freshness, options };
        Ok(statement(PipelineCommand::CreateSink(create)))
    }

    pub(super) fn parse_alter_sink(&mut self) -> Result<Statement, SqlError> {
        let sink = self.parse_table_name()?;
        if let Some(statement) = self.parse_move(&sink, Some("sink"))? {
            return Ok(statement);
        }
        let suspends = self.accept("SUSPEND");
        if !suspends && !self.accept("RESUME") {
            let expected = "SUSPEND, RESUME, RENAME TO, SET SCHEMA or OWNER TO";
            return Ok(self.parser.expected(expected, self.parser.peek_token())?);
        }
        Ok(statement(PipelineCommand::SuspendSink(sink, suspends)))
    }

    pub(super) fn parse_drop_sink(&mut self) -> Result<Statement, SqlError> {
        let sink = self.parse_table_name()?;
        self.parse_cascade();
        Ok(statement(PipelineCommand::DropSink(sink)))
    }

    pub(super) fn parse_create_source(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        if mode.temporary || mode.or_replace {
            return Err(self.refusal("OR REPLACE or TEMPORARY for a source", "use ALTER SOURCE"));
        }
        let if_not_exists = self.parse_if_not_exists(mode).if_not_exists;
        let source = TableName { name: self.parse_schema_name()?, if_exists: false };
        self.expect("WITH")?;
        let options = self.parse_options()?;
        self.expect("FOR")?;
        let command =
            SourceCommand::Create { if_not_exists, options, tables: self.parse_remote_tables()? };
        Ok(statement(PipelineCommand::Source(source, command)))
    }

    pub(super) fn parse_alter_source(&mut self) -> Result<Statement, SqlError> {
        let source = self.parse_table_name()?;
        let command = if self.accept("ADD") {
            SourceCommand::Add(self.parse_remote_tables()?)
        } else if self.accept("DROP") {
            SourceCommand::Remove(self.parse_tables(Self::parse_name)?, self.parse_cascade())
        } else if self.accept("REFRESH") {
            SourceCommand::Refresh(if self.at_end() {
                Vec::new()
            } else {
                self.parse_tables(Self::parse_name)?
            })
        } else if self.accept("SET") {
            SourceCommand::Set(self.parse_options()?)
        } else if self.accept("ALTER") {
            self.expect("TABLE")?;
            let table = self.parse_name()?;
            self.expect("SET")?;
            SourceCommand::SetTable(table, self.parse_options()?)
        } else {
            let expected = "ADD TABLE, ALTER TABLE, DROP TABLE, REFRESH TABLE or SET";
            return Ok(self.parser.expected(expected, self.parser.peek_token())?);
        };
        Ok(statement(PipelineCommand::Source(source, command)))
    }

    pub(super) fn parse_drop_source(&mut self) -> Result<Statement, SqlError> {
        let source = self.parse_table_name()?;
        Ok(statement(PipelineCommand::Source(source, SourceCommand::Drop(self.parse_cascade()))))
    }

    pub(super) fn parse_flush(&mut self) -> Result<Statement, SqlError> {
        if !self.accept("SOURCE") {
            return Ok(Statement::Materialized(Box::new(ViewCommand::Flush)));
        }
        Ok(statement(PipelineCommand::Source(self.parse_table_name()?, SourceCommand::Flush)))
    }

    pub(super) fn parse_verify(&mut self) -> Result<Statement, SqlError> {
        if self.accept("SOURCE") {
            let source = self.parse_table_name()?;
            return Ok(statement(PipelineCommand::Source(
                source,
                SourceCommand::Verify(self.accept("REPAIR")),
            )));
        }
        let is_sink = self.accept("SINK");
        if !is_sink {
            if !self.accept("MATERIALIZED") {
                return Ok(self
                    .parser
                    .expected("SOURCE, MATERIALIZED VIEW or SINK", self.parser.peek_token())?);
            }
            self.expect("VIEW")?;
        }
        let name = self.parse_name()?;
        let repairs = self.accept("REPAIR");
        let deletes_extra_rows = is_sink && repairs && self.accept("DELETE");
        if deletes_extra_rows {
            self.expect("EXTRA")?;
            self.expect("ROWS")?;
        }
        Ok(statement(PipelineCommand::Verify { name, is_sink, repairs, deletes_extra_rows }))
    }

    /// Parses what follows SHOW, if it is about drafts, sinks or sources.
    pub(super) fn parse_show_pipeline(&mut self) -> Result<Option<Statement>, SqlError> {
        let is_second = |word| super::tokens::is_word(self.parser.peek_nth_token_ref(1), word);
        let (is_source, is_sink) = (is_second("SOURCE"), is_second("SINK"));
        let command = if self.accept("DIFF") {
            PipelineCommand::Diff(self.parse_name()?)
        } else if self.accept("HISTORY") {
            PipelineCommand::ShowHistory(self.parse_name()?)
        } else if self.accept("SINKS") {
            PipelineCommand::ShowSinks
        } else if self.accept("SOURCES") {
            PipelineCommand::ShowSources
        } else if (is_source || is_sink) && self.accept("CREATE") {
            self.parser.next_token();
            if is_sink {
                return Ok(Some(Statement::ShowCreate(self.parse_name()?)));
            }
            PipelineCommand::Source(self.parse_table_name()?, SourceCommand::ShowCreate)
        } else {
            return Ok(None);
        };
        Ok(Some(statement(command)))
    }

    fn parse_remote_tables(&mut self) -> Result<Option<Vec<RemoteTable>>, SqlError> {
        if self.accept("ALL") {
            return self.expect("TABLES").map(|()| None);
        }
        self.parse_tables(Self::parse_remote_table).map(Some)
    }

    fn parse_remote_table(&mut self) -> Result<RemoteTable, SqlError> {
        let (first, mut schema) = (self.parser.parse_identifier()?, None);
        let name: Ident = if self.parser.consume_token(&Token::Period) {
            schema = Some(first);
            self.parser.parse_identifier()?
        } else {
            first
        };
        let alias = self.accept("AS").then(|| self.parser.parse_identifier()).transpose()?;
        let options = if self.accept("WITH") { self.parse_options()? } else { Vec::new() };
        Ok(RemoteTable { options, schema, name, alias })
    }

    /// Parses TABLE or TABLES and a list, which may be in parentheses.
    fn parse_tables<T>(
        &mut self,
        table: fn(&mut Self) -> Result<T, SqlError>,
    ) -> Result<Vec<T>, SqlError> {
        if !self.accept("TABLES") {
            self.expect("TABLE")?;
        }
        let is_enclosed = self.parser.consume_token(&Token::LParen);
        let mut tables = vec![table(self)?];
        while self.parser.consume_token(&Token::Comma) {
            tables.push(table(self)?);
        }
        if is_enclosed {
            self.parser.expect_token(&Token::RParen)?;
        }
        Ok(tables)
    }
}
