//! Reads a lookup from its tokens. Anything unusual is left to the planner.

use rainstorm_parser::prepared::{Value, ValueType};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::{KeyValue, Lookup, Shape};

pub(super) fn lookup(tokens: &[&Token], parameters: &[Value]) -> Option<Lookup> {
    let mut parser = Parser { tokens, parameters, qualifier: None };
    parser.keyword(Keyword::SELECT)?;
    let mut selected = vec![parser.item()?];
    while parser.token(&Token::Comma).is_some() {
        selected.push(parser.item()?);
    }
    parser.keyword(Keyword::FROM)?;
    let first = parser.name()?;
    let second = parser.token(&Token::Period).map_or(Some(None), |()| parser.name().map(Some))?;
    let view = second.map_or_else(|| first.to_owned(), |name| format!("{first}.{name}"));
    let _optional = parser.keyword(Keyword::AS);
    let visible = parser.name().or(second).unwrap_or(first);
    let (mut compared, mut values) = (Vec::new(), Vec::new());
    while parser.keyword(if compared.is_empty() { Keyword::WHERE } else { Keyword::AND }).is_some()
    {
        parser.qualifier();
        compared.push(parser.name()?.to_owned());
        parser.token(&Token::Eq)?;
        values.push(parser.value()?);
    }
    let mut limit = usize::MAX;
    if !compared.is_empty() && parser.keyword(Keyword::LIMIT).is_some() {
        let KeyValue::Integer(count @ 1..) = parser.simple_value()? else { return None };
        limit = usize::try_from(count).ok()?;
    }
    let Parser { tokens: [], qualifier, .. } = parser else { return None };
    if qualifier.is_some_and(|name| !name.eq_ignore_ascii_case(visible)) {
        return None;
    }
    let qualifier = qualifier.map(str::to_owned);
    Some(Lookup { shape: Shape { selected, view, qualifier, compared }, values, limit })
}

struct Parser<'a> {
    /// The tokens that have not been read.
    tokens: &'a [&'a Token],
    parameters: &'a [Value],
    qualifier: Option<&'a str>,
}

impl<'a> Parser<'a> {
    /// Reads a token if `accept` returns something for it.
    fn read<T>(&mut self, accept: impl FnOnce(&'a Token) -> Option<T>) -> Option<T> {
        let (first, rest) = self.tokens.split_first()?;
        accept(first).inspect(|_| self.tokens = rest)
    }

    fn token(&mut self, wanted: &Token) -> Option<()> {
        self.read(|token| (token == wanted).then_some(()))
    }

    fn keyword(&mut self, wanted: Keyword) -> Option<()> {
        self.read(|token| matches!(token, Token::Word(it) if it.keyword == wanted).then_some(()))
    }

    fn name(&mut self) -> Option<&'a str> {
        self.read(|token| match token {
            Token::Word(word)
                if word.keyword == Keyword::NoKeyword || !is_reserved(&word.value) =>
            {
                Some(word.value.as_str())
            }
            _ => None,
        })
    }

    /// Reads `name.`, unless an earlier column had another qualifier.
    fn qualifier(&mut self) {
        if let [Token::Word(word), Token::Period, rest @ ..] = self.tokens
            && self.qualifier.is_none_or(|earlier| earlier == word.value)
        {
            (self.qualifier, self.tokens) = (Some(word.value.as_str()), rest);
        }
    }

    #[expect(clippy::option_option, reason = "the inner one is the item of `Shape::selected`")]
    fn item(&mut self) -> Option<Option<(String, Option<String>)>> {
        self.qualifier();
        if self.token(&Token::Mul).is_some() {
            return Some(None);
        }
        let name = self.name()?.to_owned();
        let alias = match self.keyword(Keyword::AS) {
            Some(()) => Some(self.name()?.to_owned()),
            None => None,
        };
        Some(Some((name, alias)))
    }

    /// Reads a value, which drivers often cast to its own type.
    fn value(&mut self) -> Option<KeyValue> {
        if self.keyword(Keyword::CAST).is_some() {
            self.token(&Token::LParen)?;
            let value = self.simple_value()?;
            self.keyword(Keyword::AS)?;
            self.type_of(&value)?;
            return self.token(&Token::RParen).map(|()| value);
        }
        let value = self.simple_value()?;
        if self.token(&Token::DoubleColon).is_some() {
            self.type_of(&value)?;
        }
        Some(value)
    }

    fn simple_value(&mut self) -> Option<KeyValue> {
        if self.keyword(Keyword::DATE).is_some() {
            return self.string().map(KeyValue::Date);
        }
        if let Some(text) = self.string() {
            return Some(KeyValue::String(text));
        }
        let (is_negative, parameters) = (self.token(&Token::Minus).is_some(), self.parameters);
        self.read(|token| match token {
            Token::Number(digits, false) => {
                let value: i64 = digits.parse().ok()?;
                Some(KeyValue::Integer(if is_negative { -value } else { value }))
            }
            Token::Placeholder(name) if !is_negative => {
                let number: usize = name.strip_prefix('$')?.parse().ok()?;
                of_parameter(parameters.get(number.checked_sub(1)?)?)
            }
            _ => None,
        })
    }

    /// Reads a string that can contain neither an escape nor a variable.
    fn string(&mut self) -> Option<String> {
        self.read(|token| match token {
            Token::SingleQuotedString(text) if !text.contains('\\') && !text.contains("${") => {
                Some(text.clone())
            }
            _ => None,
        })
    }

    /// Reads a type to which a cast leaves the value unchanged.
    fn type_of(&mut self, value: &KeyValue) -> Option<()> {
        use Keyword::{BIGINT, DATE, INT, INTEGER, SMALLINT, STRING, TEXT, VARCHAR};
        self.read(|token| {
            let Token::Word(word) = token else { return None };
            let fits = match (word.keyword, value) {
                (SMALLINT, KeyValue::Integer(value)) => i16::try_from(*value).is_ok(),
                (INT | INTEGER, KeyValue::Integer(value)) => i32::try_from(*value).is_ok(),
                (BIGINT, KeyValue::Integer(_))
                | (STRING | TEXT | VARCHAR, KeyValue::String(_))
                | (DATE, KeyValue::Date(_)) => true,
                _ => false,
            };
            fits.then_some(())
        })
    }
}

/// Returns whether a keyword is WHERE, a literal, or a function without parentheses.
fn is_reserved(keyword: &str) -> bool {
    let keyword = keyword.to_ascii_uppercase();
    matches!(&*keyword, "WHERE" | "TRUE" | "FALSE" | "NULL" | "UNKNOWN" | "USER" | "SESSION_USER")
        || keyword.starts_with("CURRENT_")
        || keyword.starts_with("LOCALTIME")
}

fn of_parameter(value: &Value) -> Option<KeyValue> {
    let Value::Scalar(kind, Some(text)) = value else { return None };
    match kind {
        ValueType::SmallInt => text.parse::<i16>().ok().map(|it| KeyValue::Integer(it.into())),
        ValueType::Int => text.parse::<i32>().ok().map(|it| KeyValue::Integer(it.into())),
        ValueType::BigInt => text.parse().ok().map(KeyValue::Integer),
        ValueType::Unknown | ValueType::String => Some(KeyValue::String(text.clone())),
        ValueType::Date => Some(KeyValue::Date(text.clone())),
        _ => None,
    }
}
