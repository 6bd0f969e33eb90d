//! Parsing of CREATE SECRET and DROP SECRET.

use rainstorm_core::secret::MASK;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::syntax::{CreateMode, SecretCommand, SecretValue, Statement};

const NAME_LENGTH_MAX: usize = 128;

impl StatementParser<'_> {
    /// Parses what follows `CREATE SECRET`. No error quotes a token, which may be the value.
    pub(super) fn parse_create_secret(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        let keyword = self.parser.get_current_token().span;
        if mode.temporary {
            return Err(unsupported(keyword, "temporary secrets are not supported"));
        }
        let mode = self.parse_if_not_exists(mode);
        let name = self.parse_secret_name()?;
        let has_as = self.accept("AS");
        let value = self.parser.next_token();
        match value.token {
            Token::SingleQuotedString(text) if text == MASK => {
                let message = format!("the value of secret '{name}' is masked");
                Err(SqlError::at(SqlErrorCode::InvalidStatement, keyword, message))
            }
            Token::SingleQuotedString(text) if has_as && self.at_end() => {
                let value = SecretValue(text);
                Ok(Statement::Secret(SecretCommand::Create { name, value, mode }))
            }
            _ => {
                let message = "expected CREATE SECRET name AS 'value'";
                Err(SqlError::at(SqlErrorCode::Parse, keyword, message))
            }
        }
    }

    /// Parses what follows `DROP SECRET`.
    pub(super) fn parse_drop_secret(&mut self) -> Result<Statement, SqlError> {
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let name = self.parse_secret_name()?;
        Ok(Statement::Secret(SecretCommand::Drop { name, if_exists }))
    }

    fn parse_secret_name(&mut self) -> Result<String, SqlError> {
        let token = self.parser.next_token();
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
        match token.token {
            Token::Word(word)
                if (1..=NAME_LENGTH_MAX).contains(&word.value.len())
                    && word.value.chars().all(is_allowed) =>
            {
                Ok(word.value.to_ascii_lowercase())
            }
            _ => {
                let message = format!(
                    "expected the name of a secret: up to {NAME_LENGTH_MAX} letters, digits, \
                     '_' and '-'"
                );
                Err(SqlError::at(SqlErrorCode::Parse, token.span, message))
            }
        }
    }
}
