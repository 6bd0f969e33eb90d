//! Parsing of SHOW, DESCRIBE and USE.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::names::is_own_catalog;
use super::{StatementParser, external};
use crate::error::{SqlError, unsupported};
use crate::syntax::{CatalogCommand, ExternalCommand, NameFilter, Show, Statement};

impl StatementParser<'_> {
    pub(super) fn parse_show(&mut self) -> Result<Statement, SqlError> {
        if self.accept("MATERIALIZED") {
            return self.parse_show_materialized();
        }
        if let Some(listing) = self.parse_catalog_listing()? {
            return Ok(listing);
        }
        if self.accept("CREATE") {
            if self.accept("CATALOG") {
                let name = self.parser.parse_identifier()?;
                return Ok(external::statement(name, ExternalCommand::ShowCreate));
            }
            self.accept("MATERIALIZED");
            if !self.accept("TABLE") && !self.accept("VIEW") {
                return self.unsupported_or_expected("TABLE or VIEW");
            }
            return Ok(Statement::ShowCreate(self.parse_name()?));
        }
        if self.accept("CURRENT") {
            if self.accept("CATALOG") {
                return Ok(Statement::Show(Show::CurrentCatalog));
            }
            self.expect("DATABASE")?;
            return Ok(Statement::Show(Show::CurrentDatabase));
        }
        if self.accept("COLUMNS") {
            if !self.accept("IN") {
                self.expect("FROM")?;
            }
            let describe = Statement::Describe(self.parse_any_name()?);
            return self.parse_name_filter(describe);
        }
        let show = self.parse_listed()?;
        if matches!(show, Show::Jobs | Show::Members) {
            return Ok(Statement::Show(show));
        }
        if !matches!(show, Show::Catalogs | Show::Settings)
            && (self.accept("FROM") || self.accept("IN"))
        {
            if show == Show::Databases {
                return self.parse_databases_of();
            }
            if show == Show::Tables
                && let Some((catalog, name)) = self.parse_external_database()?
            {
                let tables = external::statement(catalog, ExternalCommand::List(Some(name)));
                return self.parse_name_filter(tables);
            }
            let schema = self.parse_schema_name()?;
            return self.parse_name_filter(CatalogCommand::ShowIn(show, schema).into());
        }
        self.parse_name_filter(Statement::Show(show))
    }

    /// Parses what follows `word`, which is DESCRIBE or DESC.
    pub(super) fn parse_describe(&mut self, word: &str) -> Result<Statement, SqlError> {
        let _ = self.parser.parse_keyword(Keyword::TABLE);
        let [_, name] = self.parser.peek_tokens();
        let how = ["EXTENDED", "FORMATTED"].into_iter().find(|how| self.next_is(how));
        if let (Some(how), Token::Word(_)) = (how, name) {
            let span = self.parser.peek_token_ref().span;
            let message = format!("{word} {how} is not supported");
            return Err(unsupported(span, message));
        }
        Ok(Statement::Describe(self.parse_any_name()?))
    }

    fn parse_listed(&mut self) -> Result<Show, SqlError> {
        let functions = if self.accept("USER") { Show::UserFunctions } else { Show::Functions };
        let kinds = [
            ("TABLES", Show::Tables),
            ("VIEWS", Show::Views),
            ("FUNCTIONS", functions),
            ("CATALOGS", Show::Catalogs),
            ("DATABASES", Show::Databases),
            ("JOBS", Show::Jobs),
            ("MEMBERS", Show::Members),
            ("SETTINGS", Show::Settings),
        ];
        match kinds.into_iter().find(|(word, _)| self.accept(word)) {
            Some((_, show)) => Ok(show),
            None => self.unsupported_or_expected(
                "TABLES, VIEWS, COLUMNS, FUNCTIONS, JOBS, MEMBERS, SETTINGS or CREATE",
            ),
        }
    }

    /// Parses an optional `[NOT] {LIKE | ILIKE} 'pattern'`.
    pub(super) fn parse_name_filter(
        &mut self,
        statement: Statement,
    ) -> Result<Statement, SqlError> {
        if self.at_end() {
            return Ok(statement);
        }
        let negated = self.parser.parse_keyword(Keyword::NOT);
        let is_ilike = self.accept("ILIKE");
        if !is_ilike {
            self.expect("LIKE")?;
        }
        let pattern = self.parser.parse_literal_string()?;
        // Built-in functions have no declared spelling.
        let ignores_case =
            is_ilike || matches!(statement, Statement::Show(Show::Functions | Show::UserFunctions));
        Ok(Statement::Filtered(Box::new(statement), NameFilter { pattern, negated, ignores_case }))
    }

    /// Parses what follows the word USE.
    pub(super) fn parse_use(&mut self) -> Result<Statement, SqlError> {
        if !self.accept("CATALOG") {
            return Ok(CatalogCommand::Use(self.parse_schema_name()?).into());
        }
        let name = self.parser.parse_identifier()?;
        if is_own_catalog(&name) {
            return Ok(Statement::Use);
        }
        let error = unsupported(name.span, "USE of another catalog is not supported");
        Err(error.with_help(format!("name its tables as {}.database.table", name.value)))
    }
}
