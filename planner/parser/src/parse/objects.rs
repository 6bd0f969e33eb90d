//! Parsing of the statements about sequences, types and extensions, and of DO.

use rainstorm_catalog::SequenceOptions;
use sqlparser::keywords::Keyword::{EXISTS, IF, NOT};
use sqlparser::tokenizer::{Span, Token};

use super::tokens::is_word;
use super::{Source, StatementParser, span_of, split};
use crate::error::{SqlError, unsupported};
use crate::syntax::{CreateMode, Given, ObjectCommand, SequenceClauses, Statement, TableCommand};

/// The extensions that migrations create for functions which are built in here.
const EXTENSIONS: [&str; 4] = ["uuid-ossp", "pgcrypto", "plpgsql", "pg_stat_statements"];

impl From<ObjectCommand> for Statement {
    fn from(command: ObjectCommand) -> Self {
        Self::Table(Box::new(TableCommand::Object(Box::new(command))))
    }
}

impl StatementParser<'_> {
    /// Parses what follows CREATE SEQUENCE.
    pub(super) fn parse_create_sequence(
        &mut self,
        mode: CreateMode,
    ) -> Result<Statement, SqlError> {
        let (mode, name) = (self.parse_if_not_exists(mode), self.parse_name()?);
        Ok(ObjectCommand::CreateSequence { name, mode, clauses: self.parse_sequence_clauses()? }
            .into())
    }

    /// Parses what follows ALTER SEQUENCE.
    pub(super) fn parse_alter_sequence(&mut self) -> Result<Statement, SqlError> {
        let name = self.parse_table_name()?;
        match self.parse_move(&name, Some("sequence"))? {
            Some(statement) => Ok(statement),
            None => Ok(ObjectCommand::AlterSequence(name, self.parse_sequence_clauses()?).into()),
        }
    }

    pub(super) fn parse_sequence_clauses(&mut self) -> Result<SequenceClauses, SqlError> {
        let mut clauses = SequenceClauses::default();
        while self.parse_sequence_clause(&mut clauses)? {}
        Ok(clauses)
    }

    /// Parses one option of a sequence. Returns `false` if none is next.
    pub(super) fn parse_sequence_clause(
        &mut self,
        clauses: &mut SequenceClauses,
    ) -> Result<bool, SqlError> {
        match () {
            () if self.accept("AS") => {
                let refusal =
                    self.refusal("a sequence of this type", "use smallint, integer or bigint");
                let data_type = super::types::parse_type(&mut self.parser)?;
                clauses.bits = Some(SequenceOptions::bits_of(&data_type).ok_or(refusal)?);
            }
            () if self.accept("INCREMENT") => clauses.increment = Some(self.parse_integer("BY")?),
            () if self.accept("START") => clauses.start = Some(self.parse_integer("WITH")?),
            () if self.accept("MINVALUE") => clauses.min = Given::Value(self.parse_integer("")?),
            () if self.accept("MAXVALUE") => clauses.max = Given::Value(self.parse_integer("")?),
            () if self.accept("CACHE") => clauses.cache = Some(self.parse_integer("")?),
            () if self.accept("CYCLE") => clauses.cycles = Some(true),
            () if self.accept("RESTART") => {
                let has_value = self.next_is("WITH")
                    || matches!(
                        self.parser.peek_token_ref().token,
                        Token::Number(..) | Token::Minus
                    );
                clauses.restart = if has_value {
                    Given::Value(self.parse_integer("WITH")?)
                } else {
                    Given::Default
                };
            }
            () if self.accept("NO") => match () {
                () if self.accept("MINVALUE") => clauses.min = Given::Default,
                () if self.accept("MAXVALUE") => clauses.max = Given::Default,
                () => clauses.cycles = self.expect("CYCLE").map(|()| Some(false))?,
            },
            () if self.accept("OWNED") => {
                self.expect("BY")?;
                let parts = if self.accept("NONE") { Vec::new() } else { self.parse_parts()? };
                clauses.owned_by = Some(parts.into_iter().map(|part| part.value).collect());
            }
            () if self.accept("SEQUENCE") => {
                self.expect("NAME")?;
                clauses.name = self.parse_parts()?.pop().map(|name| name.value);
            }
            () => return Ok(false),
        }
        Ok(true)
    }

    /// Parses an integer, which an optional word may precede.
    fn parse_integer(&mut self, word: &str) -> Result<i64, SqlError> {
        self.accept(word);
        let sign = if self.parser.consume_token(&Token::Minus) { "-" } else { "" };
        let token = self.parser.next_token();
        match &token.token {
            Token::Number(digits, _) if let Ok(number) = format!("{sign}{digits}").parse() => {
                Ok(number)
            }
            _ => Ok(self.parser.expected("an integer of 64 bits", token)?),
        }
    }

    /// Parses what follows CREATE TYPE.
    pub(super) fn parse_create_type(&mut self) -> Result<Statement, SqlError> {
        if !self.is_postgres {
            return Err(
                self.refusal("CREATE TYPE in this dialect", "SET 'table.sql-dialect' = 'postgres'")
            );
        }
        let name = self.parse_name()?;
        if !(self.accept("AS") && self.accept("ENUM")) {
            return Err(self.refusal("a type that is not an enum", "use a built-in type, or ROW"));
        }
        self.parser.expect_token(&Token::LParen)?;
        let labels = self.parser.parse_comma_separated0(
            sqlparser::parser::Parser::parse_literal_string,
            Token::RParen,
        )?;
        self.parser.expect_token(&Token::RParen)?;
        Ok(ObjectCommand::CreateEnum { name, labels }.into())
    }

    /// Parses what follows ALTER TYPE.
    pub(super) fn parse_alter_type(&mut self) -> Result<Statement, SqlError> {
        let object = self.parse_table_name()?;
        if !is_word(self.parser.peek_nth_token_ref(1), "VALUE") {
            return match self.parse_move(&object, Some("type"))? {
                Some(statement) => Ok(statement),
                None => self.unsupported_or_expected("ADD VALUE, RENAME, OWNER TO or SET SCHEMA"),
            };
        }
        let adds = self.accept("ADD");
        if !adds {
            self.expect("RENAME")?;
        }
        self.expect("VALUE")?;
        let if_not_exists = adds && self.parser.parse_keywords(&[IF, NOT, EXISTS]);
        let (name, label) = (object.name, self.parser.parse_literal_string()?);
        if !adds {
            self.expect("TO")?;
            return Ok(ObjectCommand::RenameLabel {
                name,
                label,
                to: self.parser.parse_literal_string()?,
            }
            .into());
        }
        let is_after = self.accept("AFTER");
        let other = (is_after || self.accept("BEFORE"))
            .then(|| self.parser.parse_literal_string())
            .transpose()?;
        Ok(ObjectCommand::AddLabel {
            name,
            label,
            if_not_exists,
            beside: other.map(|other| (other, is_after)),
        }
        .into())
    }

    /// Parses what follows DROP SEQUENCE or DROP TYPE.
    pub(super) fn parse_drop_object(&mut self, kind: &'static str) -> Result<Statement, SqlError> {
        let object = self.parse_table_name()?;
        Ok(ObjectCommand::Drop { kind, object, cascades: self.parse_cascade() }.into())
    }

    /// Parses what follows ALTER INDEX.
    pub(super) fn parse_alter_index(&mut self) -> Result<Statement, SqlError> {
        let index = self.parse_table_name()?;
        self.expect("RENAME")?;
        self.expect("TO")?;
        Ok(ObjectCommand::RenameIndex { index, to: self.parser.parse_identifier()? }.into())
    }

    /// Parses what follows CREATE EXTENSION.
    pub(super) fn parse_create_extension(&mut self) -> Result<Statement, SqlError> {
        self.parse_if_not_exists(CreateMode::default());
        let name = self.parser.parse_identifier()?;
        if !EXTENSIONS.contains(&name.value.as_str()) {
            return Err(unsupported(
                name.span,
                format!("the extension '{}' is not supported", name.value),
            ));
        }
        self.accept("WITH");
        if self.accept("SCHEMA") {
            self.parser.parse_identifier()?;
        }
        let message = "there are no extensions, but gen_random_uuid, uuid_generate_v4 and pg_stat_statements are built in";
        Ok(ObjectCommand::Accepted(message.to_owned()).into())
    }

    /// Parses what follows DO, which must be `BEGIN statement; … [EXCEPTION WHEN condition THEN NULL;] END`.
    pub(super) fn parse_block(&mut self) -> Result<Statement, SqlError> {
        let help =
            "DO can only run CREATE, ALTER and DROP, with EXCEPTION WHEN condition THEN NULL";
        let refusal = self.refusal("PL/pgSQL", help);
        let body = match self.parser.next_token().token {
            Token::SingleQuotedString(text) => text,
            Token::DollarQuotedString(text) => text.value,
            _ => return Err(refusal),
        };
        let _ = self.accept("LANGUAGE") && self.accept("PLPGSQL");
        let mut statements = split(&body).map_err(|_| refusal.clone())?;
        let has_end =
            statements.pop().is_some_and(|last| matches!(&last[..], [end] if is_word(end, "END")));
        let has_begin =
            statements.first_mut().is_some_and(|first| is_word(&first.remove(0), "BEGIN"));
        let handler =
            statements.pop_if(|last| last.first().is_some_and(|first| is_word(first, "EXCEPTION")));
        let words: Vec<_> =
            handler.iter().flatten().map(|token| token.to_string().to_lowercase()).collect();
        let ignored = match &words[..] {
            [] => Some(Vec::new()),
            [_, when, conditions @ .., then, null]
                if [when, then, null] == ["when", "then", "null"] =>
            {
                Some(conditions.iter().filter(|word| *word != "or").cloned().collect())
            }
            _ => None,
        };
        let defines = |tokens: &Vec<_>| {
            tokens.first().is_some_and(|first| {
                ["CREATE", "ALTER", "DROP"].iter().any(|verb| is_word(first, verb))
            })
        };
        match (ignored, statements.first().zip(statements.last())) {
            (Some(ignored), Some((first, last)))
                if has_begin && has_end && statements.iter().all(defines) =>
            {
                let span = Span::new(span_of(first).start, span_of(last).end);
                Ok(ObjectCommand::Block { sql: Source::new(&body).slice(span).to_owned(), ignored }
                    .into())
            }
            _ => Err(refusal),
        }
    }
}
