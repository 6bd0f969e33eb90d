//! Recognizes an INSERT of literals and parameters by its tokens.

use std::borrow::Cow;
use std::iter::Peekable;

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::{Shape, ValuesInsert};
use crate::prepared::{Value, ValueType};

/// A value as text, with the type of its parameter or literal. `None` is NULL.
#[derive(Debug)]
pub(super) struct Literal<'a> {
    pub(super) kind: ValueType,
    pub(super) text: Option<Cow<'a, str>>,
}

pub(super) fn insert<'a>(
    tokens: impl Iterator<Item = &'a Token>,
    parameters: &'a [Value],
) -> Option<ValuesInsert<'a>> {
    let mut parser = Parser { tokens: tokens.peekable(), parameters };
    parser.keyword(Keyword::INSERT)?;
    parser.keyword(Keyword::INTO)?;
    let mut names = vec![parser.name()?];
    if parser.accept(&Token::Period) {
        let (name, quote) = parser.name()?;
        names[0] = (format!("{}.{name}", names[0].0), quote.and(names[0].1));
    }
    if parser.accept(&Token::LParen) {
        parser.list(&mut names, Parser::name)?;
    }
    parser.keyword(Keyword::VALUES)?;
    let (mut values, mut width) = (Vec::new(), None);
    while width.is_none() || parser.accept(&Token::Comma) {
        parser.accept(&Token::LParen).then_some(())?;
        let count = parser.list(&mut values, Parser::value)?;
        (*width.get_or_insert(count) == count).then_some(())?;
    }
    let is_whole = parser.tokens.next().is_none();
    is_whole.then_some(ValuesInsert { shape: Shape(names), values, width: width? })
}

struct Parser<'a, I: Iterator<Item = &'a Token>> {
    tokens: Peekable<I>,
    parameters: &'a [Value],
}

impl<'a, I: Iterator<Item = &'a Token>> Parser<'a, I> {
    fn accept(&mut self, token: &Token) -> bool {
        self.tokens.next_if_eq(&token).is_some()
    }

    fn keyword(&mut self, wanted: Keyword) -> Option<()> {
        matches!(self.tokens.next()?, Token::Word(word) if word.keyword == wanted).then_some(())
    }

    fn name(&mut self) -> Option<(String, Option<char>)> {
        let Token::Word(word) = self.tokens.next()? else { return None };
        Some((word.value.clone(), word.quote_style))
    }

    /// Parses items up to a closing parenthesis, and returns their number.
    fn list<T>(&mut self, items: &mut Vec<T>, item: fn(&mut Self) -> Option<T>) -> Option<usize> {
        let before = items.len();
        while items.len() == before || self.accept(&Token::Comma) {
            items.push(item(self)?);
        }
        self.accept(&Token::RParen).then_some(items.len() - before)
    }

    fn value(&mut self) -> Option<Literal<'a>> {
        match self.tokens.peek().copied()? {
            Token::Placeholder(name) => {
                self.tokens.next();
                let index = name.strip_prefix('$')?.parse::<usize>().ok()?.checked_sub(1)?;
                let Value::Scalar(kind, text) = self.parameters.get(index)? else { return None };
                Some(Literal { kind: *kind, text: text.as_deref().map(Cow::Borrowed) })
            }
            Token::Word(word) if word.keyword == Keyword::CAST => self.cast(),
            _ => self.literal(),
        }
    }

    fn literal(&mut self) -> Option<Literal<'a>> {
        let is_negative = self.accept(&Token::Minus);
        let (kind, text) = match self.tokens.next()? {
            Token::Number(digits, false) => {
                let kind = match digits {
                    _ if digits.contains(['e', 'E']) => ValueType::Double,
                    _ if digits.contains('.') => ValueType::Decimal,
                    _ => ValueType::BigInt,
                };
                let text = if is_negative { format!("-{digits}").into() } else { digits.into() };
                return Some(Literal { kind, text: Some(text) });
            }
            _ if is_negative => return None,
            Token::SingleQuotedString(text) => (ValueType::Unknown, Some(text)),
            Token::Word(word) if word.keyword == Keyword::NULL => (ValueType::Unknown, None),
            Token::Word(word) if matches!(word.keyword, Keyword::TRUE | Keyword::FALSE) => {
                (ValueType::Boolean, Some(&word.value))
            }
            Token::Word(word) if word.quote_style.is_none() => {
                let times = [ValueType::Date, ValueType::Timestamp, ValueType::Instant];
                let Token::SingleQuotedString(text) = self.tokens.next()? else { return None };
                (ValueType::named(&word.value, &times)?, Some(text))
            }
            _ => return None,
        };
        Some(Literal { kind, text: text.map(Cow::from) })
    }

    /// Parses the casts that binding makes of parameters, which another master sends as text.
    fn cast(&mut self) -> Option<Literal<'a>> {
        use ValueType::{BigInt, Boolean, Date, Double, Float, Int, SmallInt, String, Unknown};
        self.tokens.next();
        self.accept(&Token::LParen).then_some(())?;
        let Literal { kind, text } = self.literal()?;
        self.keyword(Keyword::AS)?;
        let types: &[ValueType] = match (kind, &text) {
            (Unknown, None) => &[SmallInt, Int, BigInt, Float, Double, Boolean, String, Date],
            (Unknown, Some(_)) => &[Float, Double],
            (BigInt, _) => &[SmallInt, Int, BigInt],
            _ => return None,
        };
        let (name, None) = self.name()? else { return None };
        self.accept(&Token::RParen)
            .then_some(Literal { kind: ValueType::named(&name, types)?, text })
    }
}
