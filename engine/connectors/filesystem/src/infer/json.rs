//! Infers the columns of JSON files.
//!
//! It has a scanner of its own, because it needs the digits of numbers and the order of keys, and
//! must accept NaN and a sample that ends anywhere. The reader reports malformed records.

use std::collections::BTreeMap;

use rainstorm_core::wording::identifier_sql;
use rainstorm_formats::Kind;

use super::sample::Text;

/// A value that is nested more deeply becomes a STRING.
const TYPE_DEPTH_MAX: usize = 10;
/// A record that is nested more deeply is ignored.
const SCAN_DEPTH_MAX: usize = 128;
/// A nested object with more keys becomes a MAP.
const ROW_FIELDS_MAX: usize = 200;

/// Among more keys, other spellings are not looked for, which would take quadratic time.
const SPELLED_FIELDS_MAX: usize = 1000;

/// The structure of some JSON values.
enum Shape {
    Scalar(Kind),
    Array(Box<Shape>),
    Object(Fields),
}

const NULL: Shape = Shape::Scalar(Kind::Null);

/// The keys of objects, each with its rank of first appearance.
#[derive(Default)]
struct Fields(BTreeMap<String, (usize, Shape)>);

impl Fields {
    fn add(&mut self, key: String, shape: Shape) {
        let rank = self.0.len();
        self.0.entry(key).or_insert((rank, NULL)).1.merge(shape);
    }

    fn merge(&mut self, other: Self) {
        let spellings: Vec<_> = other.0.keys().map(|key| self.spelling(key, &other)).collect();
        let mut fields: Vec<_> = other.0.into_iter().zip(spellings).collect();
        fields.sort_unstable_by_key(|((_, (rank, _)), _)| *rank);
        for ((key, (_, shape)), known) in fields {
            self.add(known.unwrap_or(key), shape);
        }
    }

    /// Returns the known key that a new key of `object` stands for, because it differs only in
    /// letter case. Keys of one object stay apart.
    fn spelling(&self, key: &str, object: &Self) -> Option<String> {
        if self.0.contains_key(key) || self.0.len() > SPELLED_FIELDS_MAX {
            return None;
        }
        let letters = |key: &str| key.to_lowercase();
        let is_twin = |other: &&String| other.len() == key.len() && letters(other) == letters(key);
        let known = self.0.keys().find(is_twin)?;
        (object.0.keys().filter(is_twin).count() == 1).then(|| known.clone())
    }

    fn in_order(self) -> impl Iterator<Item = (String, Shape)> {
        let mut fields: Vec<_> = self.0.into_iter().collect();
        fields.sort_unstable_by_key(|(_, (rank, _))| *rank);
        fields.into_iter().map(|(key, (_, shape))| (key, shape))
    }
}

impl Shape {
    /// Values of different structure become a STRING, which keeps their JSON text.
    fn merge(&mut self, other: Self) {
        match (self, other) {
            (_, Self::Scalar(Kind::Null)) => {}
            (own @ Self::Scalar(Kind::Null), other) => *own = other,
            (Self::Scalar(own), Self::Scalar(other)) => *own = own.merge(other),
            (Self::Array(own), Self::Array(other)) => own.merge(*other),
            (Self::Object(own), Self::Object(other)) => own.merge(other),
            (own, _) => *own = Self::Scalar(Kind::Text),
        }
    }

    fn sql(self, depth: usize) -> String {
        match self {
            Self::Scalar(kind) => kind.sql().to_owned(),
            _ if depth >= TYPE_DEPTH_MAX => Kind::Text.sql().to_owned(),
            Self::Array(element) => format!("ARRAY<{}>", element.sql(depth + 1)),
            Self::Object(fields) if fields.0.is_empty() => Kind::Text.sql().to_owned(),
            Self::Object(fields)
                if fields.0.len() > ROW_FIELDS_MAX || fields.0.contains_key("") =>
            {
                let mut value = NULL;
                fields.in_order().for_each(|(_, shape)| value.merge(shape));
                format!("MAP<STRING, {}>", value.sql(depth + 1))
            }
            Self::Object(fields) => {
                let field = |(key, shape): (String, Self)| {
                    format!("{} {}", identifier_sql(&key), shape.sql(depth + 1))
                };
                format!("ROW<{}>", fields.in_order().map(field).collect::<Vec<_>>().join(", "))
            }
        }
    }
}

/// Returns the names and types of the columns, in the order in which their keys first appear.
pub(super) fn columns(texts: &[Text]) -> Vec<(String, String)> {
    let mut columns = Fields::default();
    for text in texts {
        let mut scanner = Scanner { rest: &text.content };
        // Records may be the elements of an array.
        let is_between = |it: char| it.is_whitespace() || matches!(it, '[' | ',' | ']');
        loop {
            scanner.rest = scanner.rest.trim_start_matches(is_between);
            let start = scanner.rest;
            match scanner.value(0) {
                Some(Shape::Object(fields)) => columns.merge(fields),
                _ if scanner.rest.is_empty() => break,
                // An indented line is inside the malformed record.
                _ => scanner.rest = start.find("\n{").map_or("", |end| &start[end..]),
            }
        }
    }
    columns.in_order().map(|(key, shape)| (key, shape.sql(0))).collect()
}

/// Each method returns `None` if the input is malformed or ends early.
struct Scanner<'a> {
    rest: &'a str,
}

impl<'a> Scanner<'a> {
    fn accept(&mut self, mark: char) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest.strip_prefix(mark).map(|rest| self.rest = rest).is_some()
    }

    fn value(&mut self, depth: usize) -> Option<Shape> {
        if depth > SCAN_DEPTH_MAX {
            None
        } else if self.accept('{') {
            let mut fields = Fields::default();
            self.list('}', |scanner| {
                scanner.rest = scanner.rest.trim_ascii_start();
                let key = serde_json::from_str(scanner.string()?).ok()?;
                scanner.accept(':').then_some(())?;
                fields.add(key, scanner.value(depth + 1)?);
                Some(())
            })?;
            Some(Shape::Object(fields))
        } else if self.accept('[') {
            let mut element = NULL;
            self.list(']', |scanner| scanner.value(depth + 1).map(|it| element.merge(it)))?;
            Some(Shape::Array(Box::new(element)))
        } else if self.rest.starts_with('"') {
            Some(Shape::Scalar(Kind::of_string(self.string()?.trim_matches('"'))))
        } else {
            self.word().map(Shape::Scalar)
        }
    }

    /// Scans the items of an array or an object, and its closing bracket.
    fn list(&mut self, end: char, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        let mut is_first = true;
        while !self.accept(end) {
            (std::mem::take(&mut is_first) || self.accept(',')).then_some(())?;
            item(self)?;
        }
        Some(())
    }

    /// Scans a string, and returns it with its quotes and escapes.
    fn string(&mut self) -> Option<&'a str> {
        let mut is_escaped = false;
        let length = self.rest.strip_prefix('"')?.bytes().position(|byte| {
            let ends = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            ends
        });
        let (string, rest) = self.rest.split_at(length.map_or(self.rest.len(), |it| it + 2));
        self.rest = rest;
        length.map(|_| string)
    }

    fn word(&mut self) -> Option<Kind> {
        let end = self.rest.find(|it: char| !it.is_ascii_alphanumeric() && !"+-.".contains(it));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        match word {
            "null" => Some(Kind::Null),
            "true" | "false" => Some(Kind::Boolean),
            "NaN" | "Infinity" | "-Infinity" => Some(Kind::Double),
            _ => Kind::of_number(word, '.'),
        }
    }
}
