//! Removes `[default_catalog.]default_database.` and `[rainstorm.]public.` in front of names.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{is_name, is_word, schema};
use crate::error::{SqlError, unsupported};
use crate::syntax::{DEFAULT_CATALOG, DEFAULT_DATABASE};

/// Removes the qualifiers from the tokens of a statement.
///
/// # Errors
/// If a WITH query hides the table that a qualified name means.
pub(super) fn unqualify(tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>, SqlError> {
    let schemas = schema::qualifiers(&tokens);
    if schemas.is_empty() && !tokens.iter().any(|token| is_name(token, DEFAULT_DATABASE)) {
        return Ok(tokens);
    }
    let is_period = |index: usize| tokens.get(index).is_some_and(|it| it.token == Token::Period);
    let is_first = |index: usize| index == 0 || !is_period(index - 1);
    let is_part = |index: usize, name| is_period(index + 1) && is_name(&tokens[index], name);
    // A table or an alias may have the database's name.
    let is_taken = (0..tokens.len()).any(|index| {
        is_name(&tokens[index], DEFAULT_DATABASE) && is_first(index) && !is_period(index + 1)
    });
    let (mut kept, mut scopes) = (Vec::with_capacity(tokens.len()), WithScopes::default());
    let mut index = 0;
    while let Some(token) = tokens.get(index) {
        let skipped = match is_first(index) {
            true if is_part(index, DEFAULT_CATALOG) && is_part(index + 2, DEFAULT_DATABASE) => 4,
            true if is_part(index, DEFAULT_DATABASE) && !is_taken => 2,
            _ => schemas.get(&index).copied().unwrap_or(0),
        };
        index += skipped;
        if skipped == 0 {
            scopes.advance(&tokens, index);
            kept.push(token.clone());
            index += 1;
        } else if let Some(name) = tokens.get(index).filter(|name| scopes.defines(name)) {
            let message = format!(
                "a qualified name is not supported where the WITH query '{}' hides its table",
                name.token
            );
            return Err(unsupported(name.span, message).with_help("rename the WITH query"));
        }
    }
    Ok(kept)
}

/// Tracks the WITH queries that are visible at a token.
#[derive(Default)]
struct WithScopes<'a> {
    /// For each open parenthesis, the name of the WITH query that it defines.
    open: Vec<Option<&'a str>>,
    /// The visible names, each with the number of parentheses around its WITH.
    visible: Vec<(&'a str, usize)>,
}

impl<'a> WithScopes<'a> {
    fn advance(&mut self, tokens: &'a [TokenWithSpan], index: usize) {
        match tokens[index].token {
            Token::LParen => self.open.push(defined_name(&tokens[..index])),
            Token::RParen => {
                let defined = self.open.pop().flatten();
                let depth = self.open.len();
                self.visible.retain(|(_, around)| *around <= depth);
                self.visible.extend(defined.map(|name| (name, depth)));
            }
            Token::SemiColon => self.visible.clear(),
            _ => {}
        }
    }

    fn defines(&self, token: &TokenWithSpan) -> bool {
        self.visible.iter().any(|(name, _)| is_name(token, name))
    }
}

/// Returns the name if the tokens end with `WITH name [(columns)] AS` or `, name [(columns)] AS`.
fn defined_name(before: &[TokenWithSpan]) -> Option<&str> {
    let mut before = before.split_last().filter(|(last, _)| is_word(last, "AS"))?.1;
    if before.last()?.token == Token::RParen {
        before = &before[..before.iter().rposition(|token| token.token == Token::LParen)?];
    }
    let [.., lead, TokenWithSpan { token: Token::Word(name), .. }] = before else { return None };
    (is_word(lead, "WITH") || lead.token == Token::Comma).then_some(&name.value)
}
