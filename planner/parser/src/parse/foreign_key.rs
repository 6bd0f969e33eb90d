//! Parsing of FOREIGN KEY and REFERENCES.

use rainstorm_catalog::{Deferral, ForeignKey, ReferentialAction};
use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword::{DEFERRABLE, ENFORCED, NOT, ON, VALID};
use sqlparser::tokenizer::Token;

use super::StatementParser;
use super::tokens::is_word;
use crate::error::SqlError;
use crate::syntax::{ForeignKeyClause, TableOption};

impl StatementParser<'_> {
    /// Parses REFERENCES and its clauses, for some columns.
    pub(super) fn parse_references(
        &mut self,
        name: Option<&Ident>,
        columns: &[Ident],
    ) -> Result<TableOption, SqlError> {
        let span = self.parser.peek_token_ref().span;
        self.expect("REFERENCES")?;
        let values = |names: &[Ident]| names.iter().map(|name| name.value.clone()).collect();
        let table = values(&self.parse_parts()?);
        let has_list = self.parser.peek_token_ref().token == Token::LParen;
        let mut key = ForeignKey {
            name: name.map_or_default(|name| name.value.clone()),
            columns: values(columns),
            referenced: if has_list {
                values(&self.parse_names_in_parentheses()?)
            } else {
                Vec::new()
            },
            ..ForeignKey::default()
        };
        let mut is_acknowledged = false;
        loop {
            match () {
                () if self.accept("MATCH") => {
                    key.matches_fully =
                        self.accept("FULL") || self.expect("SIMPLE").map(|()| false)?;
                }
                () if self.parser.parse_keyword(ON) => {
                    let event = if self.accept("UPDATE") {
                        &mut key.on_update
                    } else {
                        self.expect("DELETE").map(|()| &mut key.on_delete)?
                    };
                    *event = self.parse_referential_action()?;
                }
                () if self.accept("DEFERRABLE") => {
                    if key.deferral == Deferral::NotDeferrable {
                        key.deferral = Deferral::InitiallyImmediate;
                    }
                }
                () if self.accept("INITIALLY") => {
                    if self.accept("DEFERRED") {
                        key.deferral = Deferral::InitiallyDeferred;
                    } else {
                        self.expect("IMMEDIATE")?;
                    }
                }
                () if self.parser.parse_keywords(&[NOT, ENFORCED]) => is_acknowledged = true,
                () if self.parser.parse_keywords(&[NOT, DEFERRABLE])
                    || self.parser.parse_keywords(&[NOT, VALID])
                    || self.accept("ENFORCED") => {}
                () => {
                    return Ok(TableOption::foreign_key(
                        &ForeignKeyClause { key, table, is_acknowledged },
                        span,
                    ));
                }
            }
        }
    }

    fn parse_referential_action(&mut self) -> Result<ReferentialAction, SqlError> {
        let is_next = |action: &ReferentialAction| {
            action
                .sql()
                .split(' ')
                .enumerate()
                .all(|(ahead, word)| is_word(self.parser.peek_nth_token_ref(ahead), word))
        };
        let Some(action) = ReferentialAction::ALL.into_iter().find(is_next) else {
            return self
                .unsupported_or_expected("NO ACTION, RESTRICT, CASCADE, SET NULL or SET DEFAULT");
        };
        action.sql().split(' ').for_each(|_| self.parser.advance_token());
        Ok(action)
    }
}
