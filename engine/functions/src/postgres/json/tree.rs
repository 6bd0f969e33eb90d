//! A `jsonb` value as a tree, and its canonical text.

use std::collections::BTreeMap;

use datafusion::common::Result;
use rainstorm_core::json::scan::{Kind, elements, members, validated};
use rainstorm_core::json::string::{quote, unquoted};
use rainstorm_core::postgres::number::{plain_decimal, without_trailing_zeros};

use crate::postgres::row::invalid_input;
use crate::values::format::json_string;

/// The key of a member after its length, by which keys are ordered first.
pub(super) type Key = (usize, String);

pub(super) fn key(name: &str) -> Key {
    (name.len(), name.to_owned())
}

#[derive(Debug, Clone)]
pub(super) enum Tree {
    /// The canonical text of a value.
    Scalar(String),
    Array(Vec<Self>),
    Object(BTreeMap<Key, Self>),
}

/// Returns a document without the whitespace around it.
pub(super) fn valid(document: &str) -> Result<&str> {
    validated(document).ok_or_else(|| invalid_input("json", document))
}

/// Returns the characters of a JSON string.
pub(super) fn plain(string: &str) -> String {
    unquoted(string, &mut String::new()).to_owned()
}

/// Converts an index, which counts from the end if it is negative.
pub(super) fn position(index: i64, length: usize) -> Option<usize> {
    usize::try_from(if index < 0 { index + length as i64 } else { index }).ok()
}

impl Tree {
    pub(super) fn parse(document: &str) -> Result<Self> {
        Self::of(valid(document)?)
    }

    fn of(value: &str) -> Result<Self> {
        Ok(match Kind::of(value) {
            Kind::Array => Self::Array(elements(value).map(Self::of).collect::<Result<_>>()?),
            Kind::Object => {
                let mut object = BTreeMap::new();
                for (name, value) in members(value) {
                    object.insert(key(&plain(name)), Self::of(value)?);
                }
                Self::Object(object)
            }
            Kind::String => Self::Scalar(json_string(&plain(value))),
            Kind::Number => {
                Self::Scalar(plain_decimal(value).ok_or_else(|| invalid_input("numeric", value))?)
            }
            Kind::Null | Kind::Boolean => Self::Scalar(value.to_owned()),
        })
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        self.write(None, &mut text);
        text
    }

    /// Writes it on one line, or at a depth with one line for each value.
    pub(super) fn write(&self, depth: Option<usize>, out: &mut String) {
        let (brackets, values): (_, Vec<_>) = match self {
            Self::Scalar(text) => return out.push_str(text),
            Self::Array(values) => (['[', ']'], values.iter().map(|value| (None, value)).collect()),
            Self::Object(members) => {
                (['{', '}'], members.iter().map(|((_, name), value)| (Some(name), value)).collect())
            }
        };
        let line = |depth: usize| format!("\n{}", "    ".repeat(depth));
        let inner = depth.map(|depth| depth + 1);
        out.push(brackets[0]);
        for (index, (name, value)) in values.into_iter().enumerate() {
            if index > 0 {
                out.push_str(if depth.is_some() { "," } else { ", " });
            }
            out.extend(inner.map(line));
            if let Some(name) = name {
                quote(name, out);
                out.push_str(": ");
            }
            value.write(inner, out);
        }
        out.extend(depth.map(line));
        out.push(brackets[1]);
    }

    /// Returns whether it has all that another value has.
    pub(super) fn contains(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Scalar(own), Self::Scalar(other)) if Kind::of(own) == Kind::Number => {
                without_trailing_zeros(own) == without_trailing_zeros(other)
            }
            (Self::Scalar(own), Self::Scalar(other)) => own == other,
            (Self::Array(own), Self::Array(others)) => {
                others.iter().all(|other| own.iter().any(|own| own.contains(other)))
            }
            (Self::Object(own), Self::Object(others)) => others
                .iter()
                .all(|(key, other)| own.get(key).is_some_and(|own| own.contains(other))),
            _ => false,
        }
    }

    /// Returns whether it is this string.
    pub(super) fn is_string(&self, text: &str) -> bool {
        matches!(self, Self::Scalar(own) if *own == json_string(text))
    }

    /// Returns whether a string is one of its keys, one of its elements, or itself.
    pub(super) fn has(&self, text: &str) -> bool {
        match self {
            Self::Object(members) => members.contains_key(&key(text)),
            Self::Array(values) => values.iter().any(|value| value.is_string(text)),
            Self::Scalar(_) => self.is_string(text),
        }
    }

    /// Returns the value at a path.
    pub(super) fn at(&mut self, path: &[&str]) -> Option<&mut Self> {
        path.iter().try_fold(self, |tree, step| match tree {
            Self::Object(members) => members.get_mut(&key(step)),
            Self::Array(values) => {
                let index = position(step.parse().ok()?, values.len())?;
                values.get_mut(index)
            }
            Self::Scalar(_) => None,
        })
    }

    pub(super) fn strip_nulls(&mut self) {
        match self {
            Self::Object(members) => {
                members.retain(|_, value| !matches!(value, Self::Scalar(text) if text == "null"));
                members.values_mut().for_each(Self::strip_nulls);
            }
            Self::Array(values) => values.iter_mut().for_each(Self::strip_nulls),
            Self::Scalar(_) => {}
        }
    }

    /// Removes the zeros at the end of its numbers.
    pub(super) fn trim_numbers(&mut self) {
        match self {
            Self::Object(members) => members.values_mut().for_each(Self::trim_numbers),
            Self::Array(values) => values.iter_mut().for_each(Self::trim_numbers),
            Self::Scalar(text) if Kind::of(text) == Kind::Number => {
                text.truncate(without_trailing_zeros(text).len());
            }
            Self::Scalar(_) => {}
        }
    }

    /// Merges two objects, or else concatenates two values as arrays.
    pub(super) fn concatenated(self, other: Self) -> Self {
        let elements = |tree| if let Self::Array(values) = tree { values } else { vec![tree] };
        match (self, other) {
            (Self::Object(mut own), Self::Object(others)) => {
                own.extend(others);
                Self::Object(own)
            }
            (own, other) => Self::Array([elements(own), elements(other)].concat()),
        }
    }
}
