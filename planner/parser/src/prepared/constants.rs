//! The text of a statement without its constants, as `pg_stat_statements` shows it.

use std::fmt::Write as _;

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementText;

/// The rest of a longer text is left out.
const TEXT_BYTES_MAX: usize = 4096;

impl StatementText {
    /// Returns a query or a write with a numbered parameter in place of each constant, or `None` for any other
    /// statement. Of the rows of VALUES, it has only the first.
    #[doc(hidden)]
    #[must_use]
    pub fn without_constants(&self) -> Option<String> {
        use Keyword::{DELETE, INSERT, SELECT, UPDATE, WITH};
        matches!(self.keyword(0), SELECT | WITH | INSERT | UPDATE | DELETE).then_some(())?;
        let mut text = String::new();
        let mut constants = 0;
        let mut end = None;
        let mut further_rows = FurtherRows::default();
        for (token, bytes) in self.located_tokens() {
            let has_space = end.replace(bytes.end).is_some_and(|end| end < bytes.start);
            if further_rows.has(token) {
                continue;
            }
            text.extend(has_space.then_some(' '));
            if is_constant(token, &self.text()[bytes.clone()]) {
                constants += 1;
                write!(text, "${constants}").ok()?;
            } else {
                text.push_str(&self.text()[bytes.clone()]);
            }
            if text.len() > TEXT_BYTES_MAX {
                break;
            }
        }
        Some(text)
    }
}

/// Strings have many kinds of token, but each ends with its quote.
fn is_constant(token: &Token, text: &str) -> bool {
    matches!(token, Token::Number(..) | Token::Placeholder(_) | Token::DollarQuotedString(_))
        || text.ends_with('\'')
}

/// Finds the tokens of the rows of VALUES that follow the first.
#[derive(Default)]
struct FurtherRows {
    /// Within VALUES, the number of open parentheses.
    depth: Option<usize>,
    has_first_row: bool,
}

impl FurtherRows {
    fn has(&mut self, token: &Token) -> bool {
        let is_further = self.has_first_row;
        match (self.depth, token) {
            (None, Token::Word(word)) if word.keyword == Keyword::VALUES => self.depth = Some(0),
            (Some(depth), Token::LParen) => self.depth = Some(depth + 1),
            (Some(depth @ 1..), Token::RParen) => {
                self.depth = Some(depth - 1);
                self.has_first_row |= depth == 1;
            }
            (None | Some(1..), _) | (Some(0), Token::Comma) => {}
            (Some(0), _) => {
                *self = Self::default();
                return false;
            }
        }
        is_further
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constants_comments_and_further_rows_are_left_out() {
        let shown = |sql| StatementText::split(sql).unwrap()[0].without_constants();
        for (sql, expected) in [
            (
                "select a,\n  f(E'x') -- why\n from t where b = $1 limit 5",
                "select a, f($1) from t where b = $2 limit $3",
            ),
            (
                "INSERT INTO t VALUES (1, f('a')), (2, $$b$$) RETURNING \"c\"",
                "INSERT INTO t VALUES ($1, f($2)) RETURNING \"c\"",
            ),
            ("SELECT * FROM (VALUES (1), (2)) v, u", "SELECT * FROM (VALUES ($1)) v, u"),
        ] {
            assert_eq!(shown(sql).unwrap(), expected);
        }
        assert_eq!(shown("CREATE USER ann PASSWORD 'secret'"), None);
    }
}
