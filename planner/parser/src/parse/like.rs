//! Parsing of the LIKE clause of CREATE TABLE.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::{SqlError, SqlErrorCode};
use crate::syntax::{LikeFeature, LikeStrategy, TableOption};

impl StatementParser<'_> {
    /// Parses the table after LIKE, and adds the strategies that follow it to `options`.
    pub(super) fn parse_like(&mut self, options: &mut Vec<TableOption>) -> Result<Ident, SqlError> {
        let name = self.parse_name()?;
        if !self.parser.consume_token(&Token::LParen) {
            return Ok(name);
        }
        while !self.parser.consume_token(&Token::RParen) {
            let option = self.parse_like_option()?;
            if options.iter().any(|known| known.key == option.key) {
                let message = format!("{} is given twice", option.key);
                return Err(SqlError::at(SqlErrorCode::InvalidStatement, option.key_span, message));
            }
            options.push(option);
            let _ = self.parser.consume_token(&Token::Comma);
        }
        Ok(name)
    }

    fn parse_like_option(&mut self) -> Result<TableOption, SqlError> {
        let first = self.parser.peek_token();
        let Some(strategy) = LikeStrategy::EACH.into_iter().find(|it| self.accept(it.word()))
        else {
            return Ok(self.parser.expected("INCLUDING, EXCLUDING or OVERWRITING", first)?);
        };
        let second = self.parser.peek_token();
        let allowed = LikeFeature::EACH.into_iter().filter(|feature| feature.allows(strategy));
        let Some(feature) = allowed.clone().find(|it| self.accept(it.word())) else {
            let words: Vec<_> = allowed.map(LikeFeature::word).collect();
            return Ok(self.parser.expected(&format!("one of {}", words.join(", ")), second)?);
        };
        let (key, value) = (feature.key(), strategy.word().to_owned());
        Ok(TableOption { key, value, key_span: second.span, value_span: first.span })
    }
}
