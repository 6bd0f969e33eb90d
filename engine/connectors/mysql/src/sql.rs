//! MySQL's tokens: splits a text into them, and writes names and strings.

use rainstorm_core::connector::upstream::RemoteName;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Token {
    /// A keyword, a number, or a name without quotes.
    Word(String),
    /// A string or a name, without its quotes and escapes.
    Quoted(String),
    Symbol(char),
}

impl Token {
    pub(crate) fn is(&self, keyword: &str) -> bool {
        matches!(self, Self::Word(word) if word.eq_ignore_ascii_case(keyword))
    }

    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Word(text) | Self::Quoted(text) => Some(text),
            Self::Symbol(_) => None,
        }
    }
}

/// The parts of a session's `sql_mode` that decide how a statement is read.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SqlMode(pub(crate) u64);

impl SqlMode {
    /// Returns whether a statement fails rather than replace a value that does not fit.
    pub(crate) fn is_strict(self) -> bool {
        const STRICT_TRANS_OR_ALL_TABLES: u64 = 3 << 21;
        self.0 & STRICT_TRANS_OR_ALL_TABLES != 0
    }

    fn has_escapes_in(self, quote: char) -> bool {
        const ANSI_QUOTES: u64 = 1 << 2;
        const NO_BACKSLASH_ESCAPES: u64 = 1 << 20;
        let is_string = quote == '\'' || (quote == '"' && self.0 & ANSI_QUOTES == 0);
        is_string && self.0 & NO_BACKSLASH_ESCAPES == 0
    }
}

/// Splits a text into tokens. The content of a `/*! … */` comment counts, because the server runs it.
pub(crate) fn tokenize(mut text: &str, mode: SqlMode) -> Vec<Token> {
    let is_in_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii();
    let (mut tokens, mut is_in_comment) = (Vec::new(), false);
    while let Some(first) = text.chars().next() {
        let after = |end| text.split_once(end).map_or("", |(_, rest)| rest);
        let is_dashes = text.strip_prefix("--").is_some_and(|it| !it.starts_with(|c| c > ' '));
        text = if let Some(rest) = text.strip_prefix("/*!") {
            is_in_comment = true;
            rest.trim_start_matches(|c: char| c.is_ascii_digit())
        } else if let Some(rest) = text.strip_prefix("/*") {
            rest.split_once("*/").map_or("", |(_, rest)| rest)
        } else if is_in_comment && text.starts_with("*/") {
            is_in_comment = false;
            &text[2..]
        } else if first == '#' || is_dashes {
            after('\n')
        } else if matches!(first, '\'' | '"' | '`') {
            let (content, rest) = unquote(&text[1..], first, mode);
            tokens.push(Token::Quoted(content));
            rest
        } else if is_in_word(first) {
            let (word, rest) = text.split_at(text.find(|c| !is_in_word(c)).unwrap_or(text.len()));
            tokens.push(Token::Word(word.to_owned()));
            rest
        } else {
            tokens.extend((first > ' ').then_some(Token::Symbol(first)));
            &text[1..]
        };
    }
    tokens
}

/// Returns the content up to the closing quote, and the text after it.
fn unquote(text: &str, quote: char, mode: SqlMode) -> (String, &str) {
    let (mut content, mut rest) = (String::new(), text.chars());
    while let Some(next) = rest.next() {
        if next == '\\' && mode.has_escapes_in(quote) {
            content.extend(rest.next().map(|escaped| match escaped {
                '0' => '\0',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            }));
        } else if next != quote {
            content.push(next);
        } else if rest.as_str().starts_with(quote) {
            content.extend(rest.next());
        } else {
            break;
        }
    }
    (content, rest.as_str())
}

/// The tokens that have not been read yet.
#[derive(Clone, Copy)]
pub(crate) struct Tokens<'a>(pub(crate) &'a [Token]);

impl<'a> Tokens<'a> {
    /// Skips these keywords, which spaces separate, if they come next.
    pub(crate) fn skip(&mut self, keywords: &str) -> bool {
        let mut rest = self.0.iter();
        let is_next = keywords.split(' ').all(|word| rest.next().is_some_and(|it| it.is(word)));
        if is_next {
            self.0 = rest.as_slice();
        }
        is_next
    }

    pub(crate) fn skip_any(&mut self, choices: &[&str]) -> bool {
        choices.iter().any(|keywords| self.skip(keywords))
    }

    pub(crate) fn skip_symbol(&mut self, symbol: char) -> bool {
        let is_next = self.0.first() == Some(&Token::Symbol(symbol));
        self.0 = &self.0[usize::from(is_next)..];
        is_next
    }

    /// Returns the tokens after the first occurrence of these keywords.
    pub(crate) fn after(self, keywords: &str) -> Option<Self> {
        (0..self.0.len()).find_map(|start| {
            let mut rest = Self(&self.0[start..]);
            rest.skip(keywords).then_some(rest)
        })
    }

    pub(crate) fn has(self, keywords: &str) -> bool {
        self.after(keywords).is_some()
    }

    /// Reads a word, a name or a string.
    pub(crate) fn text(&mut self) -> Option<&'a str> {
        let text = self.0.first()?.text()?;
        self.0 = &self.0[1..];
        Some(text)
    }

    /// Reads the name of a table, which is in `database` unless it says otherwise.
    pub(crate) fn table(&mut self, database: &str) -> Option<RemoteName> {
        let first = self.text()?;
        let (schema, table) =
            if self.skip_symbol('.') { (first, self.text()?) } else { (database, first) };
        Some(RemoteName { schema: schema.to_owned(), table: table.to_owned() })
    }

    /// Splits the tokens at the commas outside parentheses.
    pub(crate) fn items(self) -> impl Iterator<Item = Self> {
        let mut depth = 0;
        let is_separator = move |token: &Token| {
            depth +=
                i32::from(*token == Token::Symbol('(')) - i32::from(*token == Token::Symbol(')'));
            depth == 0 && *token == Token::Symbol(',')
        };
        self.0.split(is_separator).map(Self)
    }
}

pub(crate) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

pub(crate) fn table_name(name: &RemoteName) -> String {
    format!("{}.{}", identifier(&name.schema), identifier(&name.table))
}

/// Returns a string literal that needs no escapes.
pub(crate) fn literal(text: &str) -> String {
    format!("_utf8mb4 X'{}'", hex::encode(text))
}

/// Returns whether two names are those of one column.
pub(crate) fn is_same_column(one: &str, other: &str) -> bool {
    one == other || one.to_lowercase() == other.to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str, mode: u64) -> Vec<String> {
        let tokens = tokenize(text, SqlMode(mode));
        tokens.iter().filter_map(Token::text).map(str::to_owned).collect()
    }

    #[test]
    fn only_comments_that_the_server_runs_have_tokens() {
        let text = "/*/ a */ b -- c\n# d\n/*!80000 e */ f--g";
        assert_eq!(texts(text, 0), ["b", "e", "f", "g"]);
    }

    #[test]
    fn a_backslash_escapes_as_the_mode_says() {
        assert_eq!(texts(r"'a\'b''c' `d\``e`", 0), ["a'b'c", r"d\`e"]);
        assert_eq!(texts(r"'a\' b", 1 << 20), [r"a\", "b"]);
        assert_eq!(texts(r#""a\" b"#, 1 << 2), [r"a\", "b"]);
    }
}
