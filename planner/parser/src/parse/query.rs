//! Parsing of INSERT, statement sets and EXPLAIN.

use sqlparser::ast::{Expr, Ident};
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{StatementParser, snippet};
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::syntax::{Insert, PipelineCommand, PipelineName, Statement, TableCommand};
use crate::syntax::{Verb, Write};

impl StatementParser<'_> {
    /// Parses what follows the word INSERT in a statement set.
    fn parse_insert(&mut self) -> Result<Insert, SqlError> {
        let (insert, write) = self.parse_aliased_insert()?;
        if write.overrides_identity {
            return Err(self.refusal("OVERRIDING in a statement set", "run the INSERT by itself"));
        }
        if self.conflict_follows() || self.next_is("RETURNING") {
            let feature = "ON CONFLICT or RETURNING in a statement set";
            return Err(self.refusal(feature, "run the INSERT by itself"));
        }
        Ok(insert)
    }

    /// Parses what follows the word INSERT, to the end of its query. Also returns the clauses that [`Insert`] lacks.
    pub(super) fn parse_aliased_insert(&mut self) -> Result<(Insert, Write), SqlError> {
        let overwrite = self.accept("OVERWRITE");
        if !overwrite {
            self.expect("INTO")?;
        }
        self.accept("TABLE");
        let (table, implied) = match self.peek_catalog(3) {
            Some(_) => (self.parse_any_name()?, None),
            None => self.parse_written_table()?,
        };
        let alias =
            self.accept("AS").then(|| self.parser.parse_identifier()).transpose()?.or(implied);
        let partition = if self.accept("PARTITION") { self.parse_partition()? } else { Vec::new() };
        let columns = if self.columns_follow() {
            self.parser.next_token();
            let columns = self.parser.parse_comma_separated(Parser::parse_identifier)?;
            if self.parser.peek_token_ref().token == Token::Period {
                let message = "a field of a ROW in the column list of INSERT is not supported";
                let error = unsupported(self.parser.peek_token_ref().span, message);
                return Err(error.with_help("write the whole column"));
            }
            self.parser.expect_token(&Token::RParen)?;
            columns
        } else {
            Vec::new()
        };
        let overrides_identity = self.accept("OVERRIDING");
        if overrides_identity {
            self.expect("SYSTEM")?;
            self.expect("VALUE")?;
        }
        if self.next_is("TABLE") {
            let span = self.parser.peek_token_ref().span;
            let error = unsupported(span, "TABLE as a query is not supported");
            return Err(error.with_help("write SELECT * FROM the table"));
        }
        let source = if self.parser.parse_keywords(&[Keyword::DEFAULT, Keyword::VALUES]) {
            // Name resolution fills a row without values.
            snippet::one_row(Vec::new())
        } else {
            self.parser.parse_query()?
        };
        let options = Vec::new();
        let write = Write { alias, overrides_identity, ..Write::new(Verb::Update, table.clone()) };
        Ok((Insert { table, options, columns, partition, overwrite, source }, write))
    }

    pub(super) fn parse_partition(&mut self) -> Result<Vec<(Ident, Expr)>, SqlError> {
        self.parser.expect_token(&Token::LParen)?;
        let partition = self.parser.parse_comma_separated(|parser| {
            let name = parser.parse_identifier()?;
            parser.expect_token(&Token::Eq)?;
            Ok((name, parser.parse_expr()?))
        })?;
        self.parser.expect_token(&Token::RParen)?;
        Ok(partition)
    }

    /// Distinguishes a column list from a parenthesized query.
    fn columns_follow(&self) -> bool {
        let [first, second] = self.parser.peek_tokens();
        first == Token::LParen
            && matches!(second, Token::Word(word)
                if !matches!(word.keyword, Keyword::SELECT | Keyword::WITH | Keyword::VALUES))
    }

    /// Parses what follows EXECUTE or BEGIN: the INSERTs of a statement set up to its END.
    pub(super) fn parse_statement_set(&mut self, first: &str) -> Result<Statement, SqlError> {
        if first == "EXECUTE" && self.write_follows() {
            return self.parse_write();
        }
        if first == "EXECUTE" && ["SELECT", "WITH", "VALUES"].iter().any(|it| self.next_is(it)) {
            return Ok(Statement::Query(self.parser.parse_query()?));
        }
        let span = self.parser.get_current_token().span;
        self.expect("STATEMENT")?;
        self.expect("SET")?;
        if first == "EXECUTE" {
            self.expect("BEGIN")?;
        }
        let mut inserts = Vec::new();
        loop {
            while self.parser.consume_token(&Token::SemiColon) {}
            if self.accept("END") {
                break;
            }
            self.expect("INSERT")?;
            inserts.push(self.parse_insert()?);
            if !self.next_is("END") {
                self.parser.expect_token(&Token::SemiColon)?;
            }
        }
        if inserts.is_empty() {
            let message = "a statement set needs at least one INSERT";
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message));
        }
        Ok(Statement::Insert(inserts))
    }

    pub(super) fn parse_job_name(&mut self) -> Result<String, SqlError> {
        let next = self.parser.peek_token_ref();
        Ok(match &next.token {
            Token::SingleQuotedString(_) => self.parse_text(next.span.end)?.value,
            _ => self.parse_name()?.value,
        })
    }

    /// Parses `[MATERIALIZED VIEW | SINK | SOURCE | JOB] name`.
    fn parse_pipeline_name(&mut self) -> Result<PipelineName, SqlError> {
        let [first, second] = self.parser.peek_tokens();
        let has_kind = matches!(second, Token::Word(_) | Token::SingleQuotedString(_));
        if matches!(first, Token::SingleQuotedString(_)) || has_kind && self.accept("JOB") {
            return self.parse_job_name().map(PipelineName::Job);
        }
        if has_kind && self.accept("SOURCE") {
            return self.parse_name().map(PipelineName::Source);
        }
        if has_kind && !self.accept("SINK") {
            self.accept("MATERIALIZED");
            self.expect("VIEW")?;
        }
        self.parse_name().map(PipelineName::Any)
    }

    /// Parses RESET WATERMARK, if that follows the name of a view or a job.
    pub(super) fn parse_reset_watermark(&mut self, name: PipelineName) -> Option<Statement> {
        let is_found = super::tokens::is_word(self.parser.peek_nth_token_ref(1), "WATERMARK")
            && self.accept("RESET")
            && self.accept("WATERMARK");
        is_found.then(|| super::pipeline::statement(PipelineCommand::ResetWatermark(name)))
    }

    pub(super) fn parse_explain(&mut self) -> Result<Statement, SqlError> {
        if self.accept("STATUS") {
            return Ok(super::pipeline::statement(PipelineCommand::Status(
                self.parse_pipeline_name()?,
            )));
        }
        let analyzes = self.accept("ANALYZE");
        if analyzes && self.accept("JOB") {
            return Ok(Statement::AnalyzeJob(self.parse_job_name()?));
        }
        let explained = if analyzes { Statement::Analyze } else { Statement::Explain };
        // Flink shows changelog modes only on request. We always do.
        if self.accept("CHANGELOG_MODE") {
            let _ = self.parser.consume_token(&Token::Comma);
        }
        let details = ["ESTIMATED_COST", "JSON_EXECUTION_PLAN", "PLAN_ADVICE"];
        if let Some(detail) = details.iter().find(|detail| self.next_is(detail)) {
            let message = format!("EXPLAIN {detail} is not supported");
            return Err(unsupported(self.parser.peek_token_ref().span, message));
        }
        if self.accept("PLAN") {
            self.expect("FOR")?;
        }
        let token = self.parser.peek_token();
        match self.parse_statement()? {
            statement @ (Statement::Insert(_) | Statement::Query(_)) => {
                Ok(explained(Box::new(statement)))
            }
            Statement::Table(command)
                if matches!(*command, TableCommand::Write(_) | TableCommand::With(_)) =>
            {
                Ok(explained(Box::new(Statement::Table(command))))
            }
            statement
                if !analyzes
                    && (statement.replacement().is_some() || statement.new_view().is_some()) =>
            {
                Ok(explained(Box::new(statement)))
            }
            _ => Err(SqlError::at(
                SqlErrorCode::Unsupported,
                token.span,
                format!("EXPLAIN {} is not supported", token.token),
            )
            .with_help("EXPLAIN takes a SELECT, INSERT, UPDATE or DELETE")),
        }
    }
}
