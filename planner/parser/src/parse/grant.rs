//! Parsing of the statements about roles and privileges.

use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::syntax::Privilege;
use crate::syntax::{CatalogCommand, CreateMode, Grant, Granted, Listing, Statement};

/// The privileges for features that do not exist. They are accepted and have no effect.
const IGNORED: [&str; 3] = ["REFERENCES", "TRIGGER", "MAINTAIN"];
const SEQUENCES: &str = "a sequence needs only INSERT on a table that uses it; for other uses, write GRANT … ON sequence_name";
const FUNCTIONS: &str = "every user may call every SQL function, and EXECUTE on a Python function is granted by its name";
const DATABASE: &str = "every user may connect, and all other privileges are on schemas and tables";

impl StatementParser<'_> {
    /// Parses what follows CREATE ROLE.
    pub(super) fn parse_create_role(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        let keyword = self.parser.get_current_token().span;
        if mode != CreateMode::default() {
            return Err(unsupported(keyword, "a role cannot be temporary or replaced"));
        }
        let if_not_exists = self.parse_if_not_exists(mode).if_not_exists;
        let name = self.parse_grantee()?;
        self.accept("WITH");
        while self.accept("NOLOGIN") || self.accept("INHERIT") {}
        if !self.at_end() {
            // The rest may have a password, so the error does not quote it.
            let error = unsupported(keyword, "a role is a group, and has no options");
            return Err(
                error.with_help("for a login, write CREATE USER name PASSWORD '…' ROLE none")
            );
        }
        Ok(CatalogCommand::CreateRole { name, if_not_exists }.into())
    }

    /// Parses what follows DROP ROLE.
    pub(super) fn parse_drop_role(&mut self) -> Result<Statement, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        Ok(CatalogCommand::DropRole { name: self.parse_grantee()?, if_exists }.into())
    }

    /// Parses what follows SHOW, if it lists schemas, roles or privileges.
    pub(super) fn parse_catalog_listing(&mut self) -> Result<Option<Statement>, SqlError> {
        let listing = if self.accept("SCHEMAS") {
            if self.accept("FROM") || self.accept("IN") {
                return self.parse_databases_of().map(Some);
            }
            Listing::Schemas
        } else if self.accept("ROLES") {
            Listing::Roles
        } else if self.accept("GRANTS") {
            Listing::Grants
        } else if self.accept("PRIVILEGES") {
            Listing::Privileges(self.accept("FOR").then(|| self.parse_grantee()).transpose()?)
        } else {
            return Ok(None);
        };
        self.parse_name_filter(CatalogCommand::Show(listing).into()).map(Some)
    }

    /// Parses what follows GRANT or REVOKE.
    pub(super) fn parse_grant(&mut self, is_granted: bool) -> Result<Statement, SqlError> {
        let words = self.parse_privilege_words()?;
        if !self.accept("ON") {
            let roles = Granted::Roles(words.into_iter().map(lower_case).collect());
            return self.parse_grantees(is_granted, vec![Privilege::Member], roles);
        }
        let on = if self.accept("ALL") {
            let unrestricted = self.parse_class()?;
            self.expect("IN")?;
            self.expect("SCHEMA")?;
            let schemas = self.parse_list(Self::parse_schema_name)?;
            unrestricted.unwrap_or(Granted::RelationsIn(schemas))
        } else if self.accept("SCHEMA") {
            Granted::Schemas(self.parse_list(Self::parse_schema_name)?)
        } else if self.accept("DATABASE") {
            self.parse_list(Self::parse_name).map(|_| Granted::Unrestricted(DATABASE))?
        } else if self.accept("SEQUENCE") {
            self.parse_list(Self::parse_name).map(|_| Granted::Unrestricted(SEQUENCES))?
        } else if self.accept("FUNCTION") {
            Granted::Functions(self.parse_list(Self::parse_function_name)?)
        } else {
            self.accept("MATERIALIZED");
            let _ = self.accept("TABLE") || self.accept("VIEW");
            Granted::Relations(self.parse_list(Self::parse_name)?)
        };
        self.parse_grantees(is_granted, privileges(&words, &on)?, on)
    }

    /// Parses what follows ALTER DEFAULT.
    pub(super) fn parse_default_privileges(&mut self) -> Result<Statement, SqlError> {
        self.expect("PRIVILEGES")?;
        let (mut owners, mut schemas) = (Vec::new(), Vec::new());
        loop {
            if self.accept("FOR") {
                let _ = self.accept("ROLE") || self.accept("USER");
                owners.extend(self.parse_list(Self::parse_grantee)?);
            } else if self.parser.parse_keywords(&[Keyword::IN, Keyword::SCHEMA]) {
                schemas.extend(self.parse_list(Self::parse_schema_name)?);
            } else {
                break;
            }
        }
        let is_granted = !self.accept("REVOKE");
        if is_granted {
            self.expect("GRANT")?;
        }
        let words = self.parse_privilege_words()?;
        self.expect("ON")?;
        let on = self.parse_class()?.unwrap_or(Granted::Future { owners, schemas });
        self.parse_grantees(is_granted, privileges(&words, &on)?, on)
    }

    /// Parses the name of a function, and any types of its parameters, which tell nothing.
    fn parse_function_name(&mut self) -> Result<Ident, SqlError> {
        let name = self.parse_name()?;
        if self.parser.peek_token_ref().token == Token::LParen {
            self.parse_parameters()?;
        }
        Ok(name)
    }

    /// Parses TABLES, or the word for other objects, which it returns.
    fn parse_class(&mut self) -> Result<Option<Granted>, SqlError> {
        if self.accept("SEQUENCES") {
            Ok(Some(Granted::Unrestricted(SEQUENCES)))
        } else if self.accept("FUNCTIONS") || self.accept("ROUTINES") {
            Ok(Some(Granted::Unrestricted(FUNCTIONS)))
        } else if self.accept("TABLES") {
            Ok(None)
        } else {
            self.unsupported_or_expected("TABLES")
        }
    }

    /// Parses a list of privileges or of roles.
    fn parse_privilege_words(&mut self) -> Result<Vec<Ident>, SqlError> {
        if ["GRANT", "ADMIN"].iter().any(|word| self.next_is(word))
            && self.parser.peek_nth_token_ref(1).to_string().eq_ignore_ascii_case("OPTION")
        {
            return Err(self.refusal("the option to pass on a privilege", "make a role the owner"));
        }
        let words = self.parse_list(|it| Ok(it.parser.parse_identifier()?))?;
        self.accept("PRIVILEGES");
        if self.parser.peek_token_ref().token == Token::LParen {
            return Err(
                self.refusal("a privilege on columns", "grant it on a view of those columns")
            );
        }
        Ok(words)
    }

    fn parse_grantees(
        &mut self,
        is_granted: bool,
        privileges: Vec<Privilege>,
        on: Granted,
    ) -> Result<Statement, SqlError> {
        self.expect(if is_granted { "TO" } else { "FROM" })?;
        let grantees = self.parse_list(Self::parse_grantee)?;
        if self.next_is("WITH") {
            return Err(self.refusal("the option to pass on a privilege", "make a role the owner"));
        }
        // No grant depends on another.
        self.parse_cascade();
        Ok(CatalogCommand::Grant(Grant { is_granted, privileges, on, grantees }).into())
    }

    /// Parses the name of a user or a role.
    pub(super) fn parse_grantee(&mut self) -> Result<Ident, SqlError> {
        let span = self.parser.peek_token_ref().span;
        Ok(Ident::with_span(span, self.parse_plain_name("user or role")?))
    }

    fn parse_list(
        &mut self,
        parse: impl Fn(&mut Self) -> Result<Ident, SqlError>,
    ) -> Result<Vec<Ident>, SqlError> {
        let mut names = vec![parse(self)?];
        while self.parser.consume_token(&Token::Comma) {
            names.push(parse(self)?);
        }
        Ok(names)
    }
}

fn lower_case(mut name: Ident) -> Ident {
    name.value.make_ascii_lowercase();
    name
}

/// Returns the privileges that a list of words names on some objects.
fn privileges(words: &[Ident], on: &Granted) -> Result<Vec<Privilege>, SqlError> {
    let (all, kind) = match on {
        Granted::Unrestricted(_) => return Ok(Vec::new()),
        Granted::Schemas(_) => (Privilege::ON_SCHEMAS, "a schema"),
        Granted::Functions(_) => (&[Privilege::Execute][..], "a function"),
        _ => (Privilege::ON_RELATIONS, "a table or view"),
    };
    let mut named = Vec::new();
    for word in words {
        let name = word.value.to_uppercase();
        let meant: Vec<_> = all.iter().filter(|it| name == "ALL" || name == it.name()).collect();
        if meant.is_empty() && !IGNORED.contains(&name.as_str()) {
            let known: Vec<_> = all.iter().map(|privilege| privilege.name()).collect();
            let message = format!("{name} is not a privilege on {kind}");
            let error = SqlError::at(SqlErrorCode::InvalidStatement, word.span, message);
            return Err(error.with_help(format!("use {} or ALL", known.join(", "))));
        }
        named.extend(meant);
    }
    Ok(named)
}
