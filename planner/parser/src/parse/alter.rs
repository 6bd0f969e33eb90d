//! Parsing of ALTER, and of the other statements that maintain a table.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::settings::PARALLELISM_MAX;
use crate::syntax::{Alteration, MaintenanceClause, Statement, TableCommand, TableName};
use crate::syntax::{Elements, PipelineName};

const REPLACE: &str = "create another table and copy the rows; if the table has a 'path', \
    CREATE OR REPLACE TABLE keeps its files";

fn maintain(table: TableName, clause: MaintenanceClause) -> Statement {
    Statement::Table(Box::new(TableCommand::Maintain(table, clause)))
}

impl StatementParser<'_> {
    /// Parses what follows ALTER TABLE.
    pub(super) fn parse_alter_table(&mut self) -> Result<Statement, SqlError> {
        let table = self.parse_changed_table()?;
        if let Some(statement) = self.parse_move(&table, None)? {
            return Ok(statement);
        }
        if let Some(statement) = self.parse_history(&table)? {
            return Ok(statement);
        }

        if let Some(clause) = self.parse_maintenance()? {
            return Ok(maintain(table, clause));
        }
        let alteration = Box::new(self.parse_alteration()?);
        Ok(Statement::Table(Box::new(TableCommand::Alter(table, alteration))))
    }

    /// Parses what follows COMMENT.
    pub(super) fn parse_comment_on(&mut self) -> Result<Statement, SqlError> {
        self.expect("ON")?;
        let is_column = self.accept("COLUMN");
        self.accept("MATERIALIZED");
        if !is_column && !["TABLE", "VIEW", "TYPE", "SEQUENCE"].iter().any(|kind| self.accept(kind))
        {
            return self.unsupported_or_expected("TABLE, VIEW or COLUMN");
        }
        let mut names = self.parse_parts()?;
        let column = is_column.then(|| names.pop()).flatten();
        let Some(relation) = crate::parse::names::joined(&names) else {
            return Ok(self
                .parser
                .expected("the name of a table or view", self.parser.peek_token())?);
        };
        self.expect("IS")?;
        let text =
            (!self.accept("NULL")).then(|| self.parser.parse_literal_string()).transpose()?;
        let text = text.filter(|text| !text.is_empty());
        Ok(Statement::Table(Box::new(TableCommand::Comment { relation, column, text })))
    }

    /// Parses what follows TRUNCATE.
    pub(super) fn parse_truncate(&mut self) -> Result<Statement, SqlError> {
        self.accept("TABLE");
        let table = self.parse_changed_table()?;
        let restarts = self.accept("RESTART");
        if restarts || self.accept("CONTINUE") {
            self.expect("IDENTITY")?;
        }
        let cascades = self.parse_cascade();
        if restarts || cascades {
            return Ok(crate::syntax::ObjectCommand::Truncate { table, restarts, cascades }.into());
        }
        if self.next_is("PARTITION") {
            return Err(self.refusal("TRUNCATE … PARTITION", "use ALTER TABLE … DROP PARTITION"));
        }
        Ok(maintain(table, MaintenanceClause::Truncate))
    }

    /// Parses what follows SHOW PARTITIONS.
    pub(super) fn parse_show_partitions(&mut self) -> Result<Statement, SqlError> {
        let table = TableName { name: self.parse_name()?, if_exists: false };
        let partition = if self.accept("PARTITION") { self.parse_partition()? } else { Vec::new() };
        Ok(maintain(table, MaintenanceClause::ShowPartitions(partition)))
    }

    pub(super) fn parse_table_name(&mut self) -> Result<TableName, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        Ok(TableName { name: self.parse_name()?, if_exists })
    }

    /// Like [`parse_table_name`](Self::parse_table_name). ONLY changes nothing, because no table inherits.
    fn parse_changed_table(&mut self) -> Result<TableName, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let _ = self.is_postgres && self.accept("ONLY");
        Ok(TableName { name: self.parse_name()?, if_exists })
    }

    fn parse_maintenance(&mut self) -> Result<Option<MaintenanceClause>, SqlError> {
        if self.accept("COMPACT") {
            return Ok(Some(MaintenanceClause::Compact));
        }
        if self.accept("REPAIR") {
            return Ok(Some(MaintenanceClause::Repair));
        }
        let words = [Keyword::DROP, Keyword::IF, Keyword::EXISTS, Keyword::PARTITION];
        let if_exists = self.parser.parse_keywords(&words);
        if !if_exists && !self.parser.parse_keywords(&[Keyword::DROP, Keyword::PARTITION]) {
            return Ok(None);
        }
        let mut partitions = vec![self.parse_partition()?];
        while self.parser.consume_token(&Token::Comma) {
            self.expect("PARTITION")?;
            partitions.push(self.parse_partition()?);
        }
        Ok(Some(MaintenanceClause::DropPartitions { partitions, if_exists }))
    }

    fn parse_alteration(&mut self) -> Result<Alteration, SqlError> {
        if self.action_follows() {
            return self.parse_actions().map(Alteration::Actions);
        }
        if self.accept("MODIFY") {
            let span = self.parser.get_current_token().span;
            let is_list = self.parser.consume_token(&Token::LParen);
            let mut elements = Elements::default();
            if self.next_is("WATERMARK") {
                self.parse_watermark(&mut elements)?;
            }
            let is_alone = !is_list || self.parser.consume_token(&Token::RParen);
            let Some((time, expr)) = elements.watermark.filter(|_| is_alone) else {
                let message = "ALTER TABLE … MODIFY of a column or a key is not supported";
                return Err(unsupported(span, message).with_help(REPLACE));
            };
            return Ok(Alteration::ModifyWatermark(time, expr));
        }
        if self.accept("DROP") {
            return self.expect("WATERMARK").map(|()| Alteration::DropWatermark);
        }
        if self.accept("SET") {
            return Ok(Alteration::Set(self.parse_options()?));
        }
        if self.accept("RESET") {
            if self.next_is("WATERMARK") {
                let help =
                    "each reader has its own watermark: use ALTER MATERIALIZED VIEW or ALTER JOB";
                return Err(self.refusal("RESET WATERMARK of a table", help));
            }
            self.parser.expect_token(&Token::LParen)?;
            let mut keys = vec![self.parse_option_key()?];
            while self.parser.consume_token(&Token::Comma) {
                keys.push(self.parse_option_key()?);
            }
            self.parser.expect_token(&Token::RParen)?;
            return Ok(Alteration::Reset(keys));
        }
        if self.next_is("PARTITION") {
            return Err(self.refusal("ALTER TABLE … PARTITION", "leave out the PARTITION clause"));
        }
        if self.next_is("CHANGE") {
            return Err(
                self.refusal("ALTER TABLE … CHANGE COLUMN", "use RENAME COLUMN and ALTER COLUMN")
            );
        }
        let expected = "ADD, MODIFY, DROP, SET, RESET, RENAME, COMPACT or REPAIR";
        Ok(self.parser.expected(expected, self.parser.peek_token())?)
    }

    /// Returns the refusal of a feature that begins at the next token.
    pub(super) fn refusal(&self, feature: &str, help: &str) -> SqlError {
        let span = self.parser.peek_token_ref().span;
        unsupported(span, format!("{feature} is not supported")).with_help(help)
    }

    fn accept_text(&mut self, wanted: &str) -> bool {
        let token = &self.parser.peek_token_ref().token;
        let found = matches!(token, Token::SingleQuotedString(text) if text == wanted);
        if found {
            self.parser.next_token();
        }
        found
    }

    pub(super) fn parse_alter_job(&mut self) -> Result<Statement, SqlError> {
        let name = self.parse_job_name()?;
        if let Some(statement) = self.parse_reset_watermark(PipelineName::Job(name.clone())) {
            return Ok(statement);
        }
        if !self.accept("SET") || !(self.accept("PARALLELISM") || self.accept_text("parallelism")) {
            return self.unsupported_or_expected("SET PARALLELISM = a number");
        }
        self.parser.expect_token(&Token::Eq)?;
        let token = self.parser.next_token();
        let (Token::Number(digits, _) | Token::SingleQuotedString(digits)) = &token.token else {
            return Ok(self.parser.expected("a number of tasks", token)?);
        };
        if let Ok(parallelism @ 1..=PARALLELISM_MAX) = digits.parse() {
            return Ok(Statement::AlterJob { name, parallelism: parallelism as usize });
        }
        let message = format!("parallelism must be between 1 and {PARALLELISM_MAX}, not {digits}");
        Err(SqlError::at(SqlErrorCode::InvalidStatement, token.span, message))
    }

    /// Parses what follows `DROP JOB`.
    pub(super) fn parse_drop_job(&mut self) -> Result<Statement, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        Ok(Statement::DropJob { name: self.parse_job_name()?, if_exists })
    }

    /// Parses what follows the word STOP.
    pub(super) fn parse_stop_job(&mut self) -> Result<Statement, SqlError> {
        self.expect("JOB")?;
        let name = self.parse_job_name()?;
        if self.next_is("WITH") {
            let help = "the job keeps its last checkpoint; `rainstorm savepoint` takes a savepoint";
            return Err(self.refusal("STOP JOB … WITH", help));
        }
        Ok(Statement::StopJob(name))
    }
}
