//! Compares objects with columns that were inferred from a sample.
//!
//! It has a scanner of its own, because the decoders accept numbers such as `007` that are not
//! valid JSON. It validates nothing, and gives up on an object that it cannot follow.

use std::ops::Range;

use arrow::datatypes::{DataType, Fields};
use memchr::memchr2;
use rainstorm_core::wording::shortened;

use crate::field::type_name;
use crate::json::edit::Edited;
use crate::{Kind, SAMPLE_HINT};
use rainstorm_core::json::string::unquoted;

/// What is expected of a value.
enum Shape {
    /// It is not read, or its type changes no value.
    Any,
    /// With the name of the type.
    Scalar(Kind, String),
    Array(Box<Shape>),
    Map(Box<Shape>),
    Row(Vec<(String, Shape)>),
}

impl Shape {
    /// `read` is `declared` without the fields that the query does not use.
    fn of(declared: &DataType, read: &DataType) -> Self {
        match (declared, read) {
            (DataType::Struct(declared), DataType::Struct(read)) => {
                Self::Row(Self::of_fields(declared, read))
            }
            (DataType::List(declared), DataType::List(read)) => {
                Self::Array(Box::new(Self::of(declared.data_type(), read.data_type())))
            }
            (DataType::Map(entries, _), _) => {
                let DataType::Struct(entry) = entries.data_type() else { return Self::Any };
                Self::Map(Box::new(Self::of(entry[1].data_type(), entry[1].data_type())))
            }
            _ => Kind::of_column(read)
                .map_or(Self::Any, |kind| Self::Scalar(kind, type_name(read).unwrap_or_default())),
        }
    }

    fn of_fields(declared: &Fields, read: &Fields) -> Vec<(String, Self)> {
        let shapes = declared.iter().map(|field| {
            let read = read.find(field.name());
            let shape = read.map(|(_, read)| Self::of(field.data_type(), read.data_type()));
            (field.name().clone(), shape.unwrap_or(Self::Any))
        });
        shapes.collect()
    }
}

/// The inferred columns of a file.
pub(super) struct InferredColumns(Shape);

/// Where some objects deviate from the sample.
#[derive(Default)]
pub(super) struct Deviations {
    /// The first object with a key that has no column or field, and that key.
    pub(super) unknown_key: Option<(usize, String)>,
    /// The values that their types would change, in order.
    misfits: Vec<Misfit>,
}

struct Misfit {
    object: usize,
    range: Range<usize>,
    reason: String,
}

impl InferredColumns {
    /// Checks the values of the columns `read`. The keys `foreseen` need no column.
    pub(super) fn new(declared: &Fields, read: &Fields, foreseen: &[String]) -> Self {
        let mut columns = Shape::of_fields(declared, read);
        columns.extend(foreseen.iter().map(|key| (key.clone(), Shape::Any)));
        Self(Shape::Row(columns))
    }

    /// Compares the objects that have the indexes `suspects`, or else all.
    pub(super) fn compare(&self, objects: &[&[u8]], suspects: Option<&[usize]>) -> Deviations {
        let (mut found, mut buffer) = (Deviations::default(), String::new());
        for object in suspects.map_or_else(|| (0..objects.len()).collect(), <[usize]>::to_vec) {
            let Ok(text) = std::str::from_utf8(objects[object]) else { continue };
            Scanner { text, at: 0, object, found: &mut found, buffer: &mut buffer }
                .value(&self.0, "");
        }
        found
    }
}

impl Deviations {
    pub(super) fn has_misfits(&self) -> bool {
        !self.misfits.is_empty()
    }

    fn of(&self, object: usize) -> impl Iterator<Item = &Misfit> {
        let first = self.misfits.partition_point(|misfit| misfit.object < object);
        self.misfits[first..].iter().take_while(move |misfit| misfit.object == object)
    }

    /// Describes the first misfit of an object.
    pub(super) fn reason(&self, object: usize) -> Option<&String> {
        self.of(object).next().map(|misfit| &misfit.reason)
    }

    /// Replaces each misfit with an array, which the decoder treats as any other invalid value.
    pub(super) fn invalidate(&self, objects: &[&[u8]]) -> Edited {
        Edited::of(objects, |object, text, editor| {
            self.of(object).for_each(|misfit| editor.replace(&text[misfit.range.clone()], &["[]"]));
        })
    }
}

/// Scans one object. Its methods return `None` on unexpected input.
struct Scanner<'a> {
    text: &'a str,
    at: usize,
    object: usize,
    found: &'a mut Deviations,
    buffer: &'a mut String,
}

impl<'a> Scanner<'a> {
    /// Scans the value of the field `name`.
    fn value(&mut self, shape: &Shape, name: &str) -> Option<()> {
        match (shape, self.peek()?) {
            (Shape::Row(fields), b'{') => self.row(fields),
            (Shape::Array(element), b'[') => self.list(|this| this.value(element, name)),
            (Shape::Map(value), b'{') => self.list(|this| {
                this.token()?;
                this.value(value, name)
            }),
            (Shape::Scalar(kind, expected), _) => {
                let value = self.token()?;
                if value != "null" && !kind.keeps(value.trim_matches('"'), '.') {
                    let found = shortened(value);
                    let reason = format!(
                        "field '{name}': expected {expected}, found {found}; {SAMPLE_HINT}"
                    );
                    let range = self.at - value.len()..self.at;
                    self.found.misfits.push(Misfit { object: self.object, range, reason });
                }
                Some(())
            }
            _ => self.token().map(drop),
        }
    }

    fn row(&mut self, fields: &[(String, Shape)]) -> Option<()> {
        // Keys mostly have the order of the fields.
        let mut next = 0;
        self.list(|this| {
            let key = this.token().filter(|key| key.starts_with('"'))?;
            let key = unquoted(key, this.buffer);
            let Some(index) = (next..fields.len()).chain(0..next).find(|at| fields[*at].0 == key)
            else {
                this.found.unknown_key.get_or_insert_with(|| (this.object, key.to_owned()));
                return this.token().map(drop);
            };
            next = index + 1;
            this.value(&fields[index].1, &fields[index].0)
        })
    }

    /// Scans the items of an array or an object, with its brackets.
    fn list(&mut self, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.at += 1;
        while !matches!(self.peek()?, b'}' | b']') {
            item(self)?;
        }
        self.at += 1;
        Some(())
    }

    /// Skips whitespace, commas and colons, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.at)? {
                b' ' | b'\t' | b'\r' | b'\n' | b',' | b':' => self.at += 1,
                byte => return Some(*byte),
            }
        }
    }

    /// Scans a key or a whole value, and returns its text.
    fn token(&mut self) -> Option<&'a str> {
        self.peek()?;
        let (begin, mut depth) = (self.at, 0_usize);
        loop {
            let first = self.peek()?;
            self.at += 1;
            let rest = &self.text.as_bytes()[self.at..];
            match first {
                b'"' => self.at += string_length(rest)?,
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth = depth.checked_sub(1)?,
                _ => {
                    self.at +=
                        rest.iter().position(|it| matches!(it, 0..=b' ' | b',' | b'}' | b']'))?;
                }
            }
            if depth == 0 {
                return self.text.get(begin..self.at);
            }
        }
    }
}

/// Returns the length of a string after its opening quote.
fn string_length(rest: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        at += memchr2(b'"', b'\\', rest.get(at..)?)?;
        if rest[at] == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}
