//! Parsing of DROP and UNDROP.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::SqlError;
use crate::syntax::{Drop, ObjectCommand, ObjectKind, Statement, TableCommand, ViewCommand};

impl StatementParser<'_> {
    /// Parses what follows the word DROP.
    pub(super) fn parse_any_drop(&mut self) -> Result<Statement, SqlError> {
        match () {
            () if self.accept("INDEX") => self.parse_drop_index(),
            () if self.accept("SEQUENCE") => self.parse_drop_object("sequence"),
            () if self.accept("TYPE") => self.parse_drop_object("type"),
            () if self.accept("SECRET") => self.parse_drop_secret(),
            () if self.accept("USER") => self.parse_drop_user(),
            () if self.accept("SINK") => self.parse_drop_sink(),
            () if self.accept("SOURCE") => self.parse_drop_source(),
            () if self.accept("CATALOG") => self.parse_drop_catalog(),
            () if self.accept("ROLE") => self.parse_drop_role(),
            () if self.accept("JOB") => self.parse_drop_job(),
            () if self.accept("TOKEN") => self.parse_drop_token(),
            () if self.accept("MATERIALIZED") => self.parse_drop_materialized(),
            () if self.accept_schema() => self.parse_drop_schema(),
            () => self.parse_drop(),
        }
    }

    /// Parses what follows the word UNDROP.
    pub(super) fn parse_undrop(&mut self) -> Result<Statement, SqlError> {
        self.expect("TABLE")?;
        Ok(ObjectCommand::Undrop(self.parse_name()?).into())
    }

    fn parse_drop(&mut self) -> Result<Statement, SqlError> {
        let temporary = self.accept("TEMPORARY");
        self.accept("SYSTEM");
        let kind = self.parse_object_kind()?;
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let name = self.parse_name()?;
        // Functions are not overloaded, so the parameters select nothing.
        if kind == ObjectKind::Function && self.parser.peek_token_ref().token == Token::LParen {
            self.parse_parameters()?;
        }
        let drop = Drop { kind, name, if_exists, temporary };
        // PURGE may stand before or after CASCADE.
        let is_table = kind == ObjectKind::Table;
        let (purges, cascades) = (is_table && self.accept("PURGE"), self.parse_cascade());
        Ok(if purges || is_table && self.accept("PURGE") {
            Statement::Table(Box::new(TableCommand::Purge { drop, cascades }))
        } else if cascades {
            Statement::Materialized(Box::new(ViewCommand::DropWithDependents(drop)))
        } else {
            Statement::Drop(drop)
        })
    }

    fn parse_object_kind(&mut self) -> Result<ObjectKind, SqlError> {
        if self.accept("TABLE") {
            Ok(ObjectKind::Table)
        } else if self.accept("VIEW") {
            Ok(ObjectKind::View)
        } else if self.accept("FUNCTION") {
            Ok(ObjectKind::Function)
        } else {
            self.unsupported_or_expected("TABLE, VIEW or FUNCTION")
        }
    }
}
