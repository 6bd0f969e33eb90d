//! Parsing of the statements about schemas, and of those that move an object or change its owner.

use sqlparser::keywords::Keyword;

use super::{StatementParser, external};
use crate::error::{SqlError, unsupported};
use crate::syntax::{
    CatalogCommand, CreateMode, Destination, ExternalCommand, Object, Statement, TableName,
};

impl From<CatalogCommand> for Statement {
    fn from(command: CatalogCommand) -> Self {
        Self::Catalog(Box::new(command))
    }
}

impl StatementParser<'_> {
    /// Consumes the word SCHEMA, or DATABASE, which is Flink's word. In PostgreSQL that is another thing.
    pub(super) fn accept_schema(&mut self) -> bool {
        self.accept("SCHEMA") || (!self.is_postgres && self.accept("DATABASE"))
    }

    /// Parses what follows CREATE SCHEMA.
    pub(super) fn parse_create_schema(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        if mode != CreateMode::default() {
            let span = self.parser.get_current_token().span;
            return Err(unsupported(span, "a schema cannot be temporary or replaced"));
        }
        let if_not_exists = self.parse_if_not_exists(mode).if_not_exists;
        if let Some((catalog, name)) = self.parse_external_database()? {
            return Ok(external::statement(catalog, ExternalCommand::CreateDatabase(name)));
        }
        let name =
            (!self.next_is("AUTHORIZATION")).then(|| self.parse_schema_name()).transpose()?;
        let owner = self.accept("AUTHORIZATION").then(|| self.parse_grantee()).transpose()?;
        let Some(name) = name.or_else(|| owner.clone()).filter(|_| self.at_end()) else {
            return Err(
                self.refusal("this clause of CREATE SCHEMA", "only AUTHORIZATION may follow")
            );
        };
        Ok(CatalogCommand::CreateSchema { name, if_not_exists, owner }.into())
    }

    /// Parses what follows DROP SCHEMA.
    pub(super) fn parse_drop_schema(&mut self) -> Result<Statement, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let name = self.parse_schema_name()?;
        Ok(CatalogCommand::DropSchema { name, if_exists, cascades: self.parse_cascade() }.into())
    }

    /// Parses what follows ALTER SCHEMA.
    pub(super) fn parse_alter_schema(&mut self) -> Result<Statement, SqlError> {
        let name = self.parse_schema_name()?;
        if self.parser.parse_keywords(&[Keyword::RENAME, Keyword::TO]) {
            return Ok(CatalogCommand::RenameSchema { name, to: self.parse_schema_name()? }.into());
        }
        if !self.parser.parse_keywords(&[Keyword::OWNER, Keyword::TO]) {
            return self.unsupported_or_expected("RENAME TO or OWNER TO");
        }
        Ok(CatalogCommand::SetOwner { object: Object::Schema(name), owner: self.parse_grantee()? }
            .into())
    }

    /// Parses what follows ALTER VIEW.
    pub(super) fn parse_alter_view(&mut self) -> Result<Statement, SqlError> {
        let view = self.parse_table_name()?;
        let refused =
            |parser: &Self| parser.refusal("this form of ALTER VIEW", "use CREATE OR REPLACE VIEW");
        self.parse_move(&view, Some("view"))?.ok_or_else(|| refused(self))
    }

    /// Parses RENAME TO, SET SCHEMA or OWNER TO, if one of them is next.
    pub(super) fn parse_move(
        &mut self,
        relation: &TableName,
        kind: Option<&'static str>,
    ) -> Result<Option<Statement>, SqlError> {
        let relation = relation.clone();
        let to = if self.parser.parse_keywords(&[Keyword::RENAME, Keyword::TO]) {
            let (name, short) = self.parse_written_table()?;
            if let Some(short) = short.filter(|_| !is_beside(&name.value, &relation.name.value)) {
                let error = unsupported(name.span, "RENAME TO cannot change the schema");
                return Err(error.with_help(format!("write RENAME TO {short}, and use SET SCHEMA")));
            }
            Destination::Name(name)
        } else if self.parser.parse_keywords(&[Keyword::SET, Keyword::SCHEMA]) {
            Destination::Schema(self.parse_schema_name()?)
        } else if self.parser.parse_keywords(&[Keyword::OWNER, Keyword::TO]) {
            let (object, owner) = (Object::Relation(relation), self.parse_grantee()?);
            return Ok(Some(CatalogCommand::SetOwner { object, owner }.into()));
        } else {
            return Ok(None);
        };
        Ok(Some(CatalogCommand::Move { relation, kind, to }.into()))
    }
}

/// Returns whether two names are written with the same schema.
fn is_beside(one: &str, other: &str) -> bool {
    one.split_once('.').zip(other.split_once('.')).is_some_and(|(one, other)| one.0 == other.0)
}
