//! The shape of a statement: its text without the literals that a cached plan takes as parameters.
//!
//! Such a *hole* is a literal or a parameter that is an operand in WHERE, ON, HAVING, SET or VALUES, and not
//! an argument of a function. The shape keeps its *form*, such as the digits of a decimal, because that
//! decides its type. Zero and a few other values have rules of their own, and so are no holes.

use std::fmt::Write as _;
use std::ops::Range;

use rainstorm_core::postgres::uuid::canonical_uuid;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::text::parameter_number;
use super::{StatementText, Value, ValueType};

/// A longer statement has no shape.
const TEXT_BYTES_MAX: usize = 16 << 10;
const HOLES_MAX: usize = 64;
/// Stands for a digit in a form.
const DIGIT: char = '#';
/// The form of a string that is nothing but text. No other type can be read from it.
const TEXT: &str = "\u{e000}##";

/// A statement that may have a cached plan.
#[derive(Debug)]
pub struct Shape<'a> {
    statement: &'a StatementText,
    parameters: &'a [Value],
    /// Equal for the statements that differ only in the values of their holes.
    pub key: String,
    #[doc(hidden)]
    pub holes: Vec<Hole>,
}

#[derive(Debug)]
#[doc(hidden)]
pub struct Hole {
    bytes: Range<usize>,
    /// The type of its parameter or its quotes. `None` for a number.
    kind: Option<ValueType>,
    pub(crate) form: String,
    #[doc(hidden)]
    pub value: String,
}

/// What the tokens within a pair of parentheses are.
#[derive(Debug, Clone, Copy, Default)]
struct Level {
    /// Whether its literals may be holes.
    has_holes: bool,
    /// Whether it has the arguments of a function, or is within such.
    is_in_call: bool,
}

impl<'a> Shape<'a> {
    /// Returns `None` unless the statement is a short query, INSERT, UPDATE or DELETE.
    pub fn of(statement: &'a StatementText, parameters: &'a [Value]) -> Option<Self> {
        use Keyword::{DELETE, INSERT, SELECT, UPDATE, WITH};
        let text = statement.text();
        let is_candidate = matches!(statement.keyword(0), SELECT | WITH | INSERT | UPDATE | DELETE)
            && text.len() <= TEXT_BYTES_MAX
            && !text.contains("${");
        is_candidate.then_some(())?;
        let (key, holes) = (String::with_capacity(text.len() + 32), Vec::new());
        let mut shape = Self { statement, parameters, key, holes };
        let (mut outer, mut level, mut copied) = (Vec::new(), Level::default(), 0);
        for (position, (token, bytes)) in statement.located_tokens().iter().enumerate() {
            match token {
                Token::Word(word) => level.has_holes = level.has_holes_after(word.keyword),
                Token::LParen | Token::LBracket => {
                    outer.push(level);
                    level.is_in_call |= *token == Token::LBracket || shape.is_call(position);
                }
                Token::RParen | Token::RBracket => level = outer.pop()?,
                _ if level.has_holes
                    && !level.is_in_call
                    && let Some(hole) = shape.hole(position) =>
                {
                    let (before, Hole { kind, form, .. }) =
                        (&text[copied..hole.bytes.start], &hole);
                    write!(shape.key, "{}\0{before}{kind:?}{form}\0", before.len()).ok()?;
                    copied = hole.bytes.end;
                    shape.holes.push(hole);
                }
                _ if let Some(number) = parameter_number(token) => {
                    let (before, value) = (&text[copied..bytes.end], parameters.get(number - 1)?);
                    write!(shape.key, "{}\0{before}{value:?}\0", before.len()).ok()?;
                    copied = bytes.end;
                }
                _ => {}
            }
        }
        write!(shape.key, "{}\0{}", text.len() - copied, &text[copied..]).ok()?;
        (shape.holes.len() <= HOLES_MAX && shape.key.len() <= 2 * TEXT_BYTES_MAX).then_some(shape)
    }

    /// Returns a key that only the same statement has.
    pub fn exact_key(&self) -> String {
        let values: Vec<_> = self.holes.iter().map(|hole| &hole.value).collect();
        format!("{values:?}{}", self.key)
    }

    /// Returns whether it has any hole.
    pub fn has_holes(&self) -> bool {
        !self.holes.is_empty()
    }

    /// Returns the words of the statement, among which are the names that it uses.
    pub fn words(&self) -> impl Iterator<Item = &str> {
        self.statement.tokens().filter_map(|token| match token {
            Token::Word(word) => Some(word.value.as_str()),
            _ => None,
        })
    }

    fn token(&self, position: Option<usize>) -> Option<&Token> {
        self.statement.located_tokens().get(position?).map(|(token, _)| token)
    }

    /// Returns whether the parenthesis at a position follows the name of a function or a type.
    fn is_call(&self, position: usize) -> bool {
        use Keyword::{
            AND, BETWEEN, CAST, EXISTS, FROM, HAVING, IN, JOIN, NOT, ON, OR, VALUES, WHERE,
        };
        let Some(Token::Word(word)) = self.token(position.checked_sub(1)) else { return false };
        let groups =
            [AND, BETWEEN, CAST, EXISTS, FROM, HAVING, IN, JOIN, NOT, ON, OR, VALUES, WHERE];
        !groups.contains(&word.keyword)
    }

    /// Returns whether an operand can begin at a position.
    fn begins_operand(&self, position: usize) -> bool {
        use Keyword::{AND, BETWEEN, DATE, TIMESTAMP, TIMESTAMPTZ};
        use Token::{Comma, Div, Eq, Gt, GtEq, LParen, Lt, LtEq, Minus, Mod, Mul, Neq, Plus};
        match self.token(position.checked_sub(1)) {
            Some(Token::Word(word)) => {
                [AND, BETWEEN, DATE, TIMESTAMP, TIMESTAMPTZ].contains(&word.keyword)
            }
            Some(token) => [Eq, Neq, Lt, LtEq, Gt, GtEq, Plus, Minus, Mul, Div, Mod, LParen, Comma]
                .contains(token),
            None => false,
        }
    }

    fn hole(&self, position: usize) -> Option<Hole> {
        let tokens = self.statement.located_tokens();
        let (token, mut bytes) = (&tokens[position].0, tokens[position].1.clone());
        let (kind, value) = match token {
            Token::Number(digits, false) => {
                let is_negative =
                    tokens[position - 1].0 == Token::Minus && self.begins_operand(position - 1);
                if is_negative {
                    bytes.start = tokens[position - 1].1.start;
                }
                (None, if is_negative { format!("-{digits}") } else { digits.clone() })
            }
            // Other quotes have escapes.
            Token::SingleQuotedString(text)
                if self.statement.text()[bytes.start..].starts_with('\'') =>
            {
                (Some(ValueType::Unknown), text.clone())
            }
            _ => match self.parameters.get(parameter_number(token)? - 1)? {
                Value::Scalar(kind, Some(text)) if has_free_text(*kind) => {
                    (Some(*kind), text.clone())
                }
                _ => return None,
            },
        };
        let is_string = matches!(kind, Some(ValueType::Unknown | ValueType::String));
        let form = form_of(&value).filter(|form| is_string || form != TEXT)?;
        self.begins_operand(position).then_some(Hole { bytes, kind, form, value })
    }

    /// Returns a value of each hole's form, which differs from all values of the statement and from the others.
    #[doc(hidden)]
    pub fn samples(&self) -> Option<Vec<String>> {
        let mut samples: Vec<String> = Vec::new();
        for hole in &self.holes {
            let is_free = |sample: &String| {
                !samples.contains(sample)
                    && !self.statement.text().contains(sample.trim_start_matches('-'))
                    && self.holes.iter().all(|hole| hole.value != *sample)
            };
            samples
                .push((0..4 * HOLES_MAX).map(|number| filled(&hole.form, number)).find(is_free)?);
        }
        Some(samples)
    }

    /// Returns the SQL of the statement with these values in its holes.
    #[doc(hidden)]
    pub fn with_values(&self, values: &[String]) -> Option<String> {
        let (text, mut sql, mut copied) = (self.statement.text(), String::new(), 0);
        for (hole, value) in self.holes.iter().zip(values) {
            let literal = match hole.kind {
                Some(kind) => Value::Scalar(kind, Some(value.clone())).literal().ok()?,
                None => value.clone(),
            };
            write!(sql, "{} {literal} ", &text[copied..hole.bytes.start]).ok()?;
            copied = hole.bytes.end;
        }
        sql.push_str(&text[copied..]);
        Some(StatementText::split(&sql).ok()?.first()?.bind(self.parameters).ok()?.text)
    }
}

impl Level {
    fn has_holes_after(self, keyword: Keyword) -> bool {
        use Keyword::{
            FETCH, FOR, FROM, GROUP, HAVING, JOIN, LIMIT, OFFSET, ON, ORDER, QUALIFY, RETURNING,
            SELECT, SET, VALUES, WHERE, WINDOW,
        };
        match keyword {
            WHERE | ON | HAVING | SET | VALUES => true,
            SELECT | FROM | JOIN | GROUP | ORDER | LIMIT | OFFSET | FETCH | FOR | RETURNING
            | WINDOW | QUALIFY => false,
            _ => self.has_holes,
        }
    }
}

/// Returns whether the literal of a parameter has its text as it is.
fn has_free_text(kind: ValueType) -> bool {
    !matches!(kind, ValueType::Boolean | ValueType::Bytes | ValueType::Interval | ValueType::Time)
}

/// Returns the form of a value, unless it must be part of the shape.
fn form_of(value: &str) -> Option<String> {
    let (sign, digits) = value.split_at(usize::from(value.starts_with('-')));
    let (whole, fraction) =
        digits.split_once('.').map_or((digits, None), |(whole, it)| (whole, Some(it)));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_digits(whole) && fraction.is_none_or(is_digits) {
        return Some(format!("{sign}{}", number_form(whole, fraction)?));
    }
    if let Some(uuid) = canonical_uuid(value) {
        return (uuid == value).then(|| "########-####-4###-8###-############".to_owned());
    }
    let is_plain = !value.is_empty() && value.trim() == value && !value.contains(['\\', '\0']);
    is_plain.then(|| time_form(value).unwrap_or_else(|| TEXT.to_owned()))
}

/// An integer has the form of the least type that holds it. A decimal keeps its digits and its outer zeros.
fn number_form(whole: &str, fraction: Option<&str>) -> Option<String> {
    let Some(fraction) = fraction else {
        let form = match whole.parse::<i64>().ok().filter(|_| !whole.starts_with('0'))? {
            ..=0x7FFF => "2####",
            0x8000..=0x7FFF_FFFF => "1#########",
            _ => "1##################",
        };
        return Some(form.to_owned());
    };
    let text = format!("{whole}.{fraction}");
    let inner =
        text.find(|it| !"0.".contains(it))?..=text.rfind(|it| !"0.".contains(it))?.max(whole.len());
    let mask = |(position, character)| {
        if character != '.' && inner.contains(&position) { DIGIT } else { character }
    };
    (text.len() <= 30).then(|| text.char_indices().map(mask).collect())
}

/// Returns the form of `2026-01-31`, which `12:00:00`, a fraction and an offset may follow.
fn time_form(value: &str) -> Option<String> {
    const WRITTEN: &str = "0000-00-00 00:00:00";
    const FORM: &str = "197#-0#-1# 1#:3#:2#";
    let (time, rest) = value.split_at_checked(value.len().min(WRITTEN.len()))?;
    let fits = |(own, wanted): (u8, u8)| own == wanted || wanted == b'0' && own.is_ascii_digit();
    let is_time = [10, WRITTEN.len()].contains(&time.len())
        && time.bytes().zip(WRITTEN.bytes()).all(fits)
        && ("1900".."2200").contains(&&time[..4]);
    let digits =
        rest.strip_prefix('.').map_or(0, |it| it.bytes().take_while(u8::is_ascii_digit).count());
    let fraction =
        if digits > 0 { format!(".{}", DIGIT.to_string().repeat(digits)) } else { String::new() };
    let offset = &rest[fraction.len()..];
    (is_time && !offset.contains(DIGIT))
        .then(|| format!("{}{fraction}{offset}", &FORM[..time.len()]))
}

/// Fills a form with the digits 1 to 9, differently for each small number.
fn filled(form: &str, mut number: usize) -> String {
    let digit = |character: char| {
        if character != DIGIT {
            return character;
        }
        let digit = b'9' - (number % 9) as u8;
        number /= 9;
        char::from(digit)
    };
    form.chars().map(digit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holes(sql: &str) -> Vec<String> {
        let statements = StatementText::split(sql).unwrap();
        let parameters = [Value::Scalar(ValueType::BigInt, Some("7".to_owned()))];
        Shape::of(&statements[0], &parameters)
            .unwrap()
            .holes
            .into_iter()
            .map(|it| it.value)
            .collect()
    }

    #[test]
    fn only_operands_of_conditions_and_assignments_are_holes() {
        let query = "SELECT 1, a + 2 FROM t WHERE a IN (3, -4) AND b BETWEEN $1 AND 5 - 6 AND round(c, 8) = 0
            AND d LIKE 'x' AND e = 'y' AND f = (SELECT 9 FROM u WHERE g < 1.50) ORDER BY 1 LIMIT 10";
        assert_eq!(holes(query), ["3", "-4", "7", "5", "6", "y", "1.50"]);
        assert_eq!(holes("UPDATE t SET a = a + -1 WHERE b = 'x ' RETURNING a + 2"), ["-1"]);
        assert_eq!(
            holes("INSERT INTO t (a) VALUES (1, DATE '2026-01-01', E'x', now())"),
            ["1", "2026-01-01"]
        );
    }

    #[test]
    fn values_with_other_types_have_other_forms() {
        let values = [
            "1",
            "40000",
            "3000000000",
            "-1",
            "1.5",
            "1.0",
            "1.50",
            "0.05",
            "10.5",
            "x",
            "2026-01-01",
        ];
        let mut forms: Vec<_> = values.into_iter().map(|value| form_of(value).unwrap()).collect();
        forms.sort();
        forms.dedup();
        assert_eq!(forms.len(), values.len());
        assert_eq!(form_of("20.05"), form_of("13.99"));
        for value in ["0", "0.0", "007", "99999999999999999999", "", " x"] {
            assert_eq!(form_of(value), None, "{value}");
        }
    }
}
