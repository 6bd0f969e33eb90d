//! Parsing of the statements about users and their API tokens. No error quotes the statement, which
//! may have a password.

use std::ops::RangeInclusive;
use std::time::Duration;

use rainstorm_base::units::parse_duration;
use rainstorm_core::secret::MASK;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token};

use super::StatementParser;
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::syntax::{CreateMode, Statement};
use crate::users::TokenAction;
use crate::users::{Password, Role, UserCommand};

/// The longest name that PostgreSQL's clients send.
const NAME_LENGTH_MAX: usize = 63;
const LIFETIMES: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_hours(24 * 36_500);
const CREATE: &str = "expected CREATE USER name PASSWORD '…' [ROLE none | reader | writer | admin]";
const ALTER: &str = "expected ALTER USER name [PASSWORD '…'] [ROLE none | reader | writer | admin]";

impl StatementParser<'_> {
    /// Parses what follows `CREATE USER`.
    pub(super) fn parse_create_user(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        let keyword = self.parser.get_current_token().span;
        if mode != CreateMode::default() {
            return Err(unsupported(keyword, "a user cannot be temporary or replaced"));
        }
        let if_not_exists = self.parse_if_not_exists(mode).if_not_exists;
        let name = self.parse_plain_name("user")?;
        let (Some(password), role) = self.parse_user_clauses(keyword, CREATE)? else {
            return Err(SqlError::at(SqlErrorCode::Parse, keyword, CREATE));
        };
        let role = role.unwrap_or_default();
        Ok(Statement::User(UserCommand::Create { name, password, role, if_not_exists }))
    }

    /// Parses what follows `ALTER USER`.
    pub(super) fn parse_alter_user(&mut self) -> Result<Statement, SqlError> {
        let keyword = self.parser.get_current_token().span;
        let name = self.parse_plain_name("user")?;
        match self.parse_user_clauses(keyword, ALTER)? {
            (None, None) => Err(SqlError::at(SqlErrorCode::Parse, keyword, ALTER)),
            (password, role) => Ok(Statement::User(UserCommand::Alter { name, password, role })),
        }
    }

    /// Parses what follows `DROP USER`.
    pub(super) fn parse_drop_user(&mut self) -> Result<Statement, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let name = self.parse_plain_name("user")?;
        Ok(Statement::User(UserCommand::Drop { name, if_exists }))
    }

    /// Parses what follows `CREATE TOKEN`.
    pub(super) fn parse_create_token(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        let keyword = self.parser.get_current_token().span;
        if mode != CreateMode::default() {
            return Err(unsupported(keyword, "a token cannot be temporary or replaced"));
        }
        let name = self.parse_plain_name("token")?;
        // RESTRICTED may come before, between or after the other clauses.
        let is_restricted = self.accept("RESTRICTED");
        let user = self.parse_token_owner()?;
        let is_restricted = is_restricted || self.accept("RESTRICTED");
        let mut lifetime = None;
        if self.accept("EXPIRES") {
            self.expect("IN")?;
            let token = self.parser.next_token();
            if let Token::SingleQuotedString(text) = &token.token {
                lifetime = parse_duration(text).filter(|it| LIFETIMES.contains(it));
            }
            let message = "expected a duration from '1 s' to '36500 d'";
            lifetime.ok_or_else(|| SqlError::at(SqlErrorCode::Parse, token.span, message))?;
        }
        let action = if is_restricted || self.accept("RESTRICTED") {
            TokenAction::CreateRestricted { name, lifetime }
        } else {
            TokenAction::Create { name, lifetime }
        };
        Ok(Statement::User(UserCommand::Token { action, user }))
    }

    /// Parses what follows `DROP TOKEN`.
    pub(super) fn parse_drop_token(&mut self) -> Result<Statement, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let action = TokenAction::Drop { name: self.parse_plain_name("token")?, if_exists };
        Ok(Statement::User(UserCommand::Token { action, user: self.parse_token_owner()? }))
    }

    /// Parses what follows `SHOW TOKENS`.
    pub(super) fn parse_show_tokens(&mut self) -> Result<Statement, SqlError> {
        let user = self.parse_token_owner()?;
        Ok(Statement::User(UserCommand::Token { action: TokenAction::Show, user }))
    }

    fn parse_token_owner(&mut self) -> Result<Option<String>, SqlError> {
        self.accept("FOR").then(|| self.parse_plain_name("user")).transpose()
    }

    /// Parses PASSWORD and ROLE, in any order, up to the end of the statement.
    fn parse_user_clauses(
        &mut self,
        keyword: Span,
        expected: &str,
    ) -> Result<(Option<Password>, Option<Role>), SqlError> {
        let malformed = || SqlError::at(SqlErrorCode::Parse, keyword, expected);
        let (mut password, mut role) = (None, None);
        self.accept("WITH");
        while !self.at_end() {
            if password.is_none() && self.accept("PASSWORD") {
                let Token::SingleQuotedString(text) = self.parser.next_token().token else {
                    return Err(malformed());
                };
                if text.is_empty() || text == MASK {
                    let message = "the password is empty or masked";
                    return Err(SqlError::at(SqlErrorCode::InvalidStatement, keyword, message));
                }
                password = Some(Password(text));
            } else if role.is_none() && self.accept("ROLE") {
                let Token::Word(word) = self.parser.next_token().token else {
                    return Err(malformed());
                };
                role = Some(Role::named(&word.value).ok_or_else(malformed)?);
            } else {
                return Err(malformed());
            }
        }
        Ok((password, role))
    }

    pub(super) fn parse_plain_name(&mut self, of: &str) -> Result<String, SqlError> {
        let token = self.parser.next_token();
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-.@".contains(c);
        match token.token {
            Token::Word(word)
                if (1..=NAME_LENGTH_MAX).contains(&word.value.len())
                    && word.value.chars().all(is_allowed) =>
            {
                Ok(word.value.to_ascii_lowercase())
            }
            _ => {
                let message = format!(
                    "expected the name of a {of}: up to {NAME_LENGTH_MAX} letters, digits, '_', \
                     '-', '.' and '@'"
                );
                Err(SqlError::at(SqlErrorCode::Parse, token.span, message))
            }
        }
    }
}
