//! Parsing of ALTER, and of the other statements that maintain a table.

use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use super::table::Elements;
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::settings::PARALLELISM_MAX;
use crate::syntax::{Alteration, MaintenanceClause, Statement, TableCommand, TableName};

const REPLACE: &str = "create another table and copy the rows; if the table has a 'path', \
    CREATE OR REPLACE TABLE keeps its files";

fn maintain(table: TableName, clause: MaintenanceClause) -> Statement {
    Statement::Table(Box::new(TableCommand::Maintain(table, clause)))
}

impl StatementParser<'_> {
    /// Parses what follows ALTER TABLE.
    pub(super) fn parse_alter_table(&mut self) -> Result<Statement, SqlError> {
        let table = self.parse_table_name()?;
        if let Some(statement) = self.parse_move(&table, None)? {
            return Ok(statement);
        }
        if let Some(statement) = self.parse_history(&table)? {
            return Ok(statement);
        }
        if let Some(statement) = self.parse_constraint_change(&table)? {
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
        if !is_column && !self.accept("TABLE") && !self.accept("VIEW") {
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
        let table = self.parse_table_name()?;
        if self.next_is("RESTART") {
            return Err(
                self.refusal("TRUNCATE … RESTART IDENTITY", "drop the table and create it again")
            );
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

    /// Parses `[COLUMN] a, DROP [COLUMN] b` or Flink's `(a, b)`.
    fn parse_dropped_columns(&mut self) -> Result<Vec<Ident>, SqlError> {
        let is_list = self.parser.consume_token(&Token::LParen);
        let mut columns = Vec::new();
        while columns.is_empty() || self.parser.consume_token(&Token::Comma) {
            self.accept("DROP");
            self.accept("COLUMN");
            if self.next_is("IF") {
                return Err(self.refusal("DROP COLUMN IF EXISTS", "leave out IF EXISTS"));
            }
            columns.push(self.parser.parse_identifier()?);
        }
        if is_list {
            self.parser.expect_token(&Token::RParen)?;
        }
        Ok(columns)
    }

    fn parse_alteration(&mut self) -> Result<Alteration, SqlError> {
        if self.accept("ADD") {
            return self.parse_additions();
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
            if self.accept("WATERMARK") {
                return Ok(Alteration::DropWatermark);
            }
            if self.next_is("PRIMARY") {
                return Err(self.refusal("ALTER TABLE … DROP of a constraint", REPLACE));
            }
            return self.parse_dropped_columns().map(Alteration::DropColumns);
        }
        if self.accept("SET") {
            return Ok(Alteration::Set(self.parse_options()?));
        }
        if self.accept("RESET") {
            self.parser.expect_token(&Token::LParen)?;
            let mut keys = vec![self.parse_option_key()?];
            while self.parser.consume_token(&Token::Comma) {
                keys.push(self.parse_option_key()?);
            }
            self.parser.expect_token(&Token::RParen)?;
            return Ok(Alteration::Reset(keys));
        }
        if self.accept("RENAME") {
            return Err(self.refusal("ALTER TABLE … RENAME of a column", "rename it in a view"));
        }
        if self.next_is("PARTITION") {
            return Err(self.refusal("ALTER TABLE … PARTITION", "leave out the PARTITION clause"));
        }
        if let Some(word) = ["ALTER", "CHANGE"].into_iter().find(|word| self.next_is(word)) {
            return Err(self.refusal(&format!("ALTER TABLE … {word} COLUMN"), REPLACE));
        }
        let expected = "ADD, MODIFY, DROP, SET, RESET, RENAME, COMPACT or REPAIR";
        Ok(self.parser.expected(expected, self.parser.peek_token())?)
    }

    /// Parses `a INT`, `(a INT, b INT)` or `a INT, ADD b INT`, which follow ADD.
    fn parse_additions(&mut self) -> Result<Alteration, SqlError> {
        let mut elements = Elements::default();
        loop {
            let _ = self.accept("COLUMN") || self.accept("COLUMNS");
            let is_list = self.parser.consume_token(&Token::LParen);
            self.parse_addition(&mut elements)?;
            while is_list && !self.parser.consume_token(&Token::RParen) {
                self.parser.expect_token(&Token::Comma)?;
                self.parse_addition(&mut elements)?;
            }
            if !self.parser.consume_token(&Token::Comma) {
                return Ok(Alteration::Add(elements.columns, elements.watermark));
            }
            self.accept("ADD");
        }
    }

    fn parse_addition(&mut self, elements: &mut Elements) -> Result<(), SqlError> {
        let refused = [
            ("PARTITION", "PARTITION", "INSERT creates partitions, and REPAIR adopts their files"),
            ("DISTRIBUTION", "DISTRIBUTION", "use PARTITIONED BY"),
            ("IF", "IF NOT EXISTS", "leave out IF NOT EXISTS"),
        ];
        if let Some((_, name, help)) = refused.into_iter().find(|(word, ..)| self.next_is(word)) {
            return Err(self.refusal(&format!("ALTER TABLE … ADD {name}"), help));
        }
        let key = self.refusal(
            "a PRIMARY KEY among new columns",
            "use ALTER TABLE … ADD PRIMARY KEY by itself",
        );
        if self.next_is("PRIMARY") {
            return Err(key);
        }
        self.parse_element(elements)?;
        if self.next_is("FIRST") || self.next_is("AFTER") {
            let help = "columns are added at the end";
            return Err(self.refusal("ALTER TABLE … ADD with FIRST or AFTER", help));
        }
        if let Some(default) =
            elements.constraints.iter().find(|it| it.defaulted_column().is_some())
        {
            let error =
                unsupported(default.key_span, "ALTER TABLE … ADD with DEFAULT is not supported");
            return Err(error.with_help("add the column without it, and fill it with UPDATE"));
        }
        if !elements.primary_key.is_empty() {
            return Err(key);
        }
        let Some(constraint) = elements.constraints.first() else { return Ok(()) };
        if constraint.unique_constraint().is_some() {
            let error =
                unsupported(constraint.key_span, "UNIQUE among new columns is not supported");
            return Err(error.with_help("use ALTER TABLE … ADD UNIQUE by itself"));
        }
        let message = "ALTER TABLE … ADD with CHECK or an identity is not supported";
        Err(unsupported(constraint.key_span, message).with_help(REPLACE))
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
