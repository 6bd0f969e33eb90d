//! The text of one statement, before and after its parameters are bound.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use rainstorm_core::condition::Condition;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

use super::{Value, ValueType};
use crate::error::{SqlError, SqlErrorCode, SqlErrors};
use crate::parse;
use crate::types::text_sql;

/// The highest number of a parameter.
const PARAMETERS_MAX: usize = 65_535;
/// The tokens of a longer text count against the memory limit, each with this size.
const UNCOUNTED_BYTES: usize = 256 << 10;
const TOKEN_BYTES: usize = 100;

/// One statement, or a part of one such as the query of a cursor.
#[derive(Debug, Clone)]
pub struct StatementText {
    text: String,
    /// The number of characters before it in the text that was split.
    start: usize,
    /// Each token with its bytes in `text`.
    tokens: Vec<(Token, Range<usize>)>,
    /// Counts the tokens of a long text against the memory limit.
    memory: Option<Arc<Reservation>>,
}

/// A statement in which literals have replaced the parameters. The default has no positions, and
/// stands for SQL that the client did not write.
#[derive(Debug, Clone, Default)]
pub struct BoundText {
    /// The SQL.
    pub text: String,
    start: usize,
    /// The characters of each literal in `text`, and the length of the text that it replaced.
    literals: Vec<(Range<usize>, usize)>,
}

fn reserve_for(text: &str) -> Result<Option<Arc<Reservation>>, SqlError> {
    if text.len() <= UNCOUNTED_BYTES {
        return Ok(None);
    }
    let bytes = parse::estimated_tokens(text) * TOKEN_BYTES;
    let memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("Parsing", bytes);
    memory.map(Arc::new).map(Some).map_err(|_| {
        let message = format!(
            "parsing this script would take about {} MiB, for which there is no room within --memory-limit",
            bytes >> 20
        );
        SqlError::at(SqlErrorCode::OutOfMemory, Span::empty(), message).with_help("use COPY, or several shorter statements")
    })
}

impl StatementText {
    /// Returns an INSERT … VALUES with only its first row.
    #[doc(hidden)]
    pub fn up_to_first_row(&self) -> Option<Self> {
        let is_values =
            |token: &Token| matches!(token, Token::Word(word) if word.keyword == Keyword::VALUES);
        let mut depth = 0;
        let mut rows =
            self.tokens.iter().enumerate().skip_while(|(_, (token, _))| !is_values(token));
        let (last, (_, bytes)) = rows.find(|(_, (token, _))| {
            depth += i32::from(*token == Token::LParen) - i32::from(*token == Token::RParen);
            depth == 0 && *token == Token::RParen
        })?;
        Some(Self {
            text: self.text[..bytes.end].to_owned(),
            start: self.start,
            tokens: self.tokens[..=last].to_vec(),
            memory: None,
        })
    }

    /// Splits a text into its statements.
    ///
    /// # Errors
    /// If a string, a quoted name or a comment is not closed, if an escape is invalid, or if the memory limit has no
    /// room for the tokens.
    pub fn split(text: &str) -> Result<Vec<Self>, SqlErrors> {
        let memory = reserve_for(text)?;
        let mut cursor = Cursor { text, location: Location::new(1, 1), bytes: 0, characters: 0 };
        let statements = parse::split(text)?.into_iter().filter_map(|tokens| {
            let first = cursor.advance(tokens.first()?.span.start);
            let start = cursor.characters;
            let mut offset = |location| cursor.advance(location) - first;
            let tokens: Vec<_> = tokens
                .into_iter()
                .map(|it| (it.token, offset(it.span.start)..offset(it.span.end)))
                .collect();
            Some(Self {
                text: text[first..cursor.bytes].to_owned(),
                start,
                tokens,
                memory: memory.clone(),
            })
        });
        Ok(statements.collect())
    }

    /// Returns the text as it was written.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the number of characters before it in the text that was split.
    #[doc(hidden)]
    #[must_use]
    pub fn start(&self) -> usize {
        self.start
    }

    /// Returns whether it begins with a keyword of DDL.
    #[doc(hidden)]
    #[must_use]
    pub fn defines(&self) -> bool {
        use Keyword::{ALTER, COMMENT, CREATE, DO, DROP, GRANT, REVOKE};
        matches!(self.keyword(0), CREATE | ALTER | DROP | GRANT | REVOKE | COMMENT | DO)
    }

    /// Returns whether the PostgreSQL port reads it in PostgreSQL's dialect, because it queries the catalog.
    #[doc(hidden)]
    #[must_use]
    pub fn is_catalog_query(&self) -> bool {
        let tokens: Vec<_> = self.tokens().cloned().map(TokenWithSpan::wrap).collect();
        parse::is_catalog_query(&tokens, true)
    }

    /// Returns the tokens, without whitespace and comments.
    pub fn tokens(&self) -> impl Iterator<Item = &Token> {
        self.tokens.iter().map(|(token, _)| token)
    }

    /// Returns each token with its bytes in the text.
    pub(super) fn located_tokens(&self) -> &[(Token, Range<usize>)] {
        &self.tokens
    }

    /// Returns the keyword at a position among the tokens, or `NoKeyword`.
    #[must_use]
    pub fn keyword(&self, index: usize) -> Keyword {
        match self.tokens.get(index) {
            Some((Token::Word(word), _)) => word.keyword,
            _ => Keyword::NoKeyword,
        }
    }

    /// Returns whether it is a query, which changes nothing.
    #[must_use]
    pub fn is_query(&self) -> bool {
        let is_query =
            ["SELECT", "WITH", "VALUES", "SUBSCRIBE"].iter().any(|it| self.is_word(0, it));
        (is_query && !self.changes_rows()) || self.tokens().next() == Some(&Token::LParen)
    }

    /// Returns INSERT, UPDATE or DELETE if it is such a statement, possibly after WITH.
    #[doc(hidden)]
    #[must_use]
    pub fn write_verb(&self) -> Option<Keyword> {
        parse::write_verb(self.tokens())
    }

    /// Returns whether it is INSERT, UPDATE or DELETE, or has one in its WITH clause.
    #[doc(hidden)]
    #[must_use]
    pub fn changes_rows(&self) -> bool {
        let tokens = self.tokens.iter().map(|(token, _)| token);
        self.write_verb().is_some() || parse::has_writing_with(tokens)
    }

    /// Returns whether it is PREPARE, EXECUTE or DEALLOCATE.
    #[doc(hidden)]
    #[must_use]
    pub fn names_statement(&self) -> bool {
        parse::named_verb(self.tokens()).is_some()
    }

    /// Returns the tokens that may be its parameters. Those in PREPARE belong to another statement.
    fn own_tokens(&self) -> &[(Token, Range<usize>)] {
        if self.keyword(0) == Keyword::PREPARE { &[] } else { &self.tokens }
    }

    fn is_word(&self, index: usize, wanted: &str) -> bool {
        matches!(self.tokens.get(index), Some((Token::Word(word), _))
            if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted))
    }

    /// Returns the value of the string at a position among the tokens, and its number of tokens, which
    /// is 1.
    ///
    /// # Errors
    /// None: [`split`](Self::split) reports an invalid escape.
    pub fn string(&self, index: usize) -> Result<Option<(String, usize)>, SqlErrors> {
        Ok(match self.tokens.get(index) {
            Some((Token::SingleQuotedString(text), _)) => Some((text.clone(), 1)),
            _ => None,
        })
    }

    /// Estimates its memory.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        2 * self.text.len() + size_of_val(&self.tokens[..])
    }

    /// Returns the part that consists of these tokens, unless there are none.
    #[must_use]
    pub fn part(&self, tokens: Range<usize>) -> Option<Self> {
        let tokens = self.tokens.get(tokens)?;
        let (first, last) = (tokens.first()?.1.start, tokens.last()?.1.end);
        let moved = |(token, bytes): &(Token, Range<usize>)| {
            (token.clone(), bytes.start - first..bytes.end - first)
        };
        Some(Self {
            text: self.text[first..last].to_owned(),
            start: self.start + self.text[..first].chars().count(),
            tokens: tokens.iter().map(moved).collect(),
            memory: self.memory.clone(),
        })
    }

    /// Returns the highest number of a parameter, or 0.
    #[must_use]
    pub fn parameter_count(&self) -> usize {
        self.own_tokens().iter().filter_map(|(token, _)| parameter_number(token)).max().unwrap_or(0)
    }

    /// Returns the numbers of the parameters that count rows, as in `LIMIT $1`.
    pub fn row_counts(&self) -> impl Iterator<Item = usize> {
        let counts = self.tokens().enumerate().filter(|(index, _)| self.counts_rows(*index));
        counts.filter_map(|(_, token)| parameter_number(token))
    }

    fn counts_rows(&self, index: usize) -> bool {
        let before = index.checked_sub(1).map(|before| self.keyword(before));
        matches!(before, Some(Keyword::LIMIT | Keyword::OFFSET | Keyword::FIRST | Keyword::NEXT))
    }

    /// Replaces each parameter with its value. Drivers that write values into the SQL themselves
    /// use `E'…'` and `'\x…'::bytea`, so these are replaced too.
    ///
    /// # Errors
    /// If a parameter has no value, or a value is invalid.
    pub fn bind(&self, values: &[Value]) -> Result<BoundText, SqlErrors> {
        let mut bound = BoundText { start: self.start, ..BoundText::default() };
        let (mut index, mut copied, mut characters) = (0, 0, 0);
        while index < self.own_tokens().len() {
            let Some((literal, count)) = self.literal(index, values)? else {
                index += 1;
                continue;
            };
            let bytes = self.tokens[index].1.start..self.tokens[index + count - 1].1.end;
            // The spaces keep the literal from joining the tokens beside it.
            let (before, literal) = (&self.text[copied..bytes.start], format!(" {literal} "));
            let start = characters + before.chars().count();
            characters = start + literal.chars().count();
            (index, copied) = (index + count, bytes.end);
            bound.literals.push((start..characters, self.text[bytes].chars().count()));
            bound.text.extend([before, &literal]);
        }
        bound.text.push_str(&self.text[copied..]);
        Ok(bound)
    }

    /// Returns the literal that replaces the tokens at a position, and their number.
    fn literal(
        &self,
        index: usize,
        values: &[Value],
    ) -> Result<Option<(String, usize)>, SqlErrors> {
        if let Some(number) = parameter_number(&self.tokens[index].0) {
            return Ok(Some((self.parameter(index, number, values)?, 1)));
        }
        let (Token::SingleQuotedString(text), bytes) = &self.tokens[index] else { return Ok(None) };
        let is_cast = matches!(self.tokens.get(index + 1), Some((Token::DoubleColon, _)));
        let is_bytes = is_cast && self.is_word(index + 2, "BYTEA");
        let Some(digits) = text.strip_prefix("\\x").filter(|_| is_bytes) else {
            let has_escapes = self.text[bytes.start..].starts_with(['E', 'e']);
            return Ok(has_escapes.then(|| (text_sql(text), 1)));
        };
        let literal = Value::Scalar(ValueType::Bytes, Some(digits.to_owned())).literal();
        let invalid = |_| error(SqlErrorCode::Type, "invalid digits in a BYTEA literal".to_owned());
        Ok(Some((literal.map_err(invalid)?, 3)))
    }

    fn parameter(&self, index: usize, number: usize, values: &[Value]) -> Result<String, SqlError> {
        let value = values.get(number - 1).ok_or_else(|| {
            error(SqlErrorCode::UnknownVariable, format!("parameter ${number} has no value"))
        })?;
        let is_count = self.counts_rows(index);
        let literal =
            if is_count { value.row_count(self.keyword(index - 1)) } else { value.literal() };
        literal.map_err(|reason| {
            error(
                SqlErrorCode::Constant(Condition::InvalidText),
                format!("invalid value of parameter ${number}: {reason}"),
            )
        })
    }
}

impl BoundText {
    /// Returns a text in which nothing was replaced.
    #[must_use]
    pub fn verbatim(text: &str) -> Self {
        Self { text: text.to_owned(), ..Self::default() }
    }

    /// Returns whether the name of a column contains a literal. The name of an expression is its
    /// text, so it would change with the values.
    #[must_use]
    pub fn is_in_name(&self, name: &str) -> bool {
        let (mut characters, mut read) = (self.text.chars(), 0);
        self.literals.iter().any(|(range, _)| {
            let literal: String =
                characters.by_ref().take(range.end - read).skip(range.start - read).collect();
            read = range.end;
            // A column may be named like a number or a boolean.
            literal.contains(['\'', '(']) && name.contains(literal.trim())
        })
    }

    /// Maps a line and a column to the number of a character in the text that was split, from 1.
    #[must_use]
    pub fn position(&self, line: usize, column: usize) -> Option<usize> {
        let character =
            character_at(&self.text, line, column).filter(|_| !self.text.is_empty())? - 1;
        let (mut added, mut removed) = (0, 0);
        for (literal, parameter) in self.literals.iter().take_while(|it| it.0.start <= character) {
            if literal.contains(&character) {
                added += character - literal.start;
            } else {
                (added, removed) = (added + literal.len(), removed + parameter);
            }
        }
        Some(self.start + character + removed - added + 1)
    }
}

/// Returns the variables with which each `${NAME}` in a text stands for itself. Data may contain
/// such text.
#[must_use]
pub fn literal_variables(text: &str) -> BTreeMap<String, String> {
    let names = text.match_indices("${").filter_map(|(start, _)| parse::variable(&text[start..]));
    names.map(|name| (name.to_owned(), format!("${{{name}}}"))).collect()
}

/// Returns the number of the character at a line and a column. All three count from 1.
#[must_use]
pub fn character_at(text: &str, line: usize, column: usize) -> Option<usize> {
    let before = text.split_inclusive('\n').take(line.checked_sub(1)?);
    Some(before.map(|line| line.chars().count()).sum::<usize>() + column.max(1))
}

fn error(code: SqlErrorCode, message: String) -> SqlError {
    SqlError::at_location(code, Location::empty(), message)
}

pub(super) fn parameter_number(token: &Token) -> Option<usize> {
    let Token::Placeholder(name) = token else { return None };
    name.strip_prefix('$')?.parse().ok().filter(|number| (1..=PARAMETERS_MAX).contains(number))
}

/// Converts ascending locations to byte offsets in one pass.
struct Cursor<'a> {
    text: &'a str,
    location: Location,
    bytes: usize,
    characters: usize,
}

impl Cursor<'_> {
    fn advance(&mut self, to: Location) -> usize {
        while self.location < to
            && let Some(next) = self.text[self.bytes..].chars().next()
        {
            self.location = parse::next_place(self.location, next);
            self.bytes += next.len_utf8();
            self.characters += 1;
        }
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one(text: &str) -> StatementText {
        StatementText::split(text).unwrap().pop().unwrap()
    }

    fn int(text: &str) -> Value {
        Value::Scalar(ValueType::Int, Some(text.to_owned()))
    }

    #[test]
    fn statements_keep_their_text() {
        let text =
            "-- é;\nSELECT 'ü;' /* ; */ AS \"a;\" ;; BEGIN STATEMENT SET; INSERT x; END; $$;$$";
        let statements = StatementText::split(text).unwrap();
        let texts: Vec<_> = statements.iter().map(StatementText::text).collect();
        let set = "BEGIN STATEMENT SET; INSERT x; END";
        assert_eq!(texts, ["SELECT 'ü;' /* ; */ AS \"a;\"", set, "$$;$$"]);
    }

    #[test]
    fn only_tokens_are_parameters() {
        let statement = one("SELECT '$3', a$3, -$2 /* $3 */ LIMIT $1");
        assert_eq!(statement.parameter_count(), 2);
        let bound = statement.bind(&[int("7"), int("-1")]).unwrap();
        assert_eq!(bound.text, "SELECT '$3', a$3, - CAST(-1 AS INT)  /* $3 */ LIMIT  7 ");
        let error = statement.bind(&[int("7")]).unwrap_err().to_string();
        assert_eq!(error, "parameter $2 has no value");
    }

    #[test]
    fn positions_refer_to_the_text_that_was_split() {
        let text = "SELECT 'é';\nDECLARE c FOR SELECT $1, x,\n $1, y";
        let query = one(text).part(3..11).unwrap();
        let bound = query.bind(&[int("12345")]).unwrap();
        let rest = |line, column| -> String {
            text.chars().skip(bound.position(line, column).unwrap() - 1).take(2).collect()
        };
        let column_of = |line: usize, of| bound.text.lines().nth(line).unwrap().find(of).unwrap();
        assert_eq!(rest(1, 1), "SE");
        assert_eq!(rest(1, column_of(0, 'x') + 1), "x,");
        assert_eq!(rest(2, column_of(1, '5') + 1), "$1");
        assert_eq!(rest(2, column_of(1, 'y') + 1), "y");
    }
}
