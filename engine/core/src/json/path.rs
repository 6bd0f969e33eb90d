//! Parses JSON paths. The syntax is Flink's: a mode, and a path of the Jayway JsonPath library.

use super::finder::Child;
use super::string::characters;

/// The maximum number of steps, which are followed recursively.
const STEPS_MAX: usize = 200;

/// Precedes the mode of a path that follows the SQL standard and not Flink, as in PostgreSQL.
#[doc(hidden)]
pub const STANDARD: &str = "standard ";

/// A compiled path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Path {
    /// Whether a missing value is an empty result and not an error.
    pub is_lax: bool,
    /// Whether it has the prefix [`STANDARD`].
    #[doc(hidden)]
    pub is_standard: bool,
    /// The first steps, which a [`Finder`](super::finder::Finder) takes while it validates.
    pub place: Vec<Child>,
    /// The other steps.
    pub(super) rest: Vec<Step>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// `.key` or `['key']`.
    Key(String),
    /// `[0]` or `[0, -1]`. Negative indexes count from the end.
    Indexes(Vec<i64>),
    /// `[from:to]`, without `to` itself.
    Slice(Option<i64>, Option<i64>),
    /// `.*` or `[*]`.
    Wildcard,
    /// `..`: the value itself and all arrays and objects in it. Another step follows.
    Descendants,
    /// `.length()`, as the last step.
    Length,
}

impl Step {
    /// Returns whether the step leads to at most one value.
    fn is_definite(&self) -> bool {
        match self {
            Self::Key(_) | Self::Length => true,
            Self::Indexes(indexes) => indexes.len() == 1,
            Self::Slice(..) | Self::Wildcard | Self::Descendants => false,
        }
    }
}

/// Why a path cannot be compiled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PathError {
    /// Holds what was expected.
    Malformed(&'static str),
    /// Holds the name of the feature.
    Unsupported(&'static str),
}

impl Path {
    /// Compiles a path. Without a mode, it is strict unless it follows the standard.
    pub fn parse(text: &str) -> Result<Self, PathError> {
        let is_standard = text.starts_with(STANDARD);
        let text = text.trim_start_matches(STANDARD).trim();
        let (is_lax, text) = match text.split_once(char::is_whitespace) {
            Some((mode, path)) if mode.eq_ignore_ascii_case("lax") => (true, path.trim_start()),
            Some((mode, path)) if mode.eq_ignore_ascii_case("strict") => (false, path.trim_start()),
            _ => (is_standard, text),
        };
        let mut parser = Parser { rest: text, steps: Vec::new() };
        if !parser.accept("$") && !parser.accept("@") {
            parser.step_after_period()?;
        }
        while !parser.rest.is_empty() {
            parser.step()?;
        }
        Ok(Self { is_standard, ..Self::new(is_lax, parser.steps) })
    }

    /// Returns whether it selects at most one value, and not an array of all matches.
    #[doc(hidden)]
    pub fn is_definite(&self) -> bool {
        self.rest.iter().all(Step::is_definite)
    }

    /// Returns the path to a member of the root.
    pub fn of_key(key: &str) -> Self {
        Self::new(false, vec![Step::Key(key.to_owned())])
    }

    /// Returns the path to an element of the root.
    pub fn of_index(index: i64) -> Self {
        Self::new(false, vec![Step::Indexes(vec![index])])
    }

    fn new(is_lax: bool, mut rest: Vec<Step>) -> Self {
        // If a path can have several matches, a missing element differs from a missing member.
        let is_definite = rest.iter().all(Step::is_definite);
        let child = |step: &Step| match step {
            Step::Key(key) => Some(Child::Key(key.clone())),
            Step::Indexes(indexes) if is_definite => {
                usize::try_from(indexes[0]).ok().map(Child::Index)
            }
            _ => None,
        };
        let place: Vec<Child> = rest.iter().map_while(child).collect();
        rest.drain(..place.len());
        Self { is_lax, is_standard: false, place, rest }
    }
}

struct Parser<'a> {
    rest: &'a str,
    steps: Vec<Step>,
}

impl Parser<'_> {
    fn accept(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_start();
    }

    fn step(&mut self) -> Result<(), PathError> {
        if self.steps.len() >= STEPS_MAX {
            return Err(PathError::Unsupported("more than 200 steps"));
        }
        if self.accept("..") {
            self.steps.push(Step::Descendants);
        } else if !self.accept(".") && !self.rest.starts_with('[') {
            return Err(PathError::Malformed("a period or a bracket"));
        }
        self.step_after_period()
    }

    fn step_after_period(&mut self) -> Result<(), PathError> {
        let step = if self.accept("[") {
            self.subscript()?
        } else if self.accept("*") {
            Step::Wildcard
        } else if self.rest.starts_with('"') {
            Step::Key(self.quoted()?)
        } else {
            self.name()?
        };
        self.steps.push(step);
        Ok(())
    }

    fn name(&mut self) -> Result<Step, PathError> {
        let end = self.rest.find(['.', '[']).unwrap_or(self.rest.len());
        let (name, rest) = self.rest.split_at(end);
        self.rest = rest;
        match name {
            "length()" | "size()"
                if rest.is_empty() && self.steps.iter().all(Step::is_definite) =>
            {
                Ok(Step::Length)
            }
            "length()" | "size()" => Err(PathError::Unsupported("length() at this place")),
            "" => Err(PathError::Malformed("a key")),
            _ if name.contains('?') && name.contains('(') => {
                Err(PathError::Unsupported("a filter"))
            }
            _ if name.contains('(') => Err(PathError::Unsupported("a function")),
            _ if name.contains(' ') => Err(PathError::Malformed("quotes around a key with spaces")),
            _ => Ok(Step::Key(name.to_owned())),
        }
    }

    /// Parses what follows an opening bracket.
    fn subscript(&mut self) -> Result<Step, PathError> {
        self.skip_spaces();
        let step = if self.accept("*") {
            Step::Wildcard
        } else if self.accept("?") {
            return Err(PathError::Unsupported("a filter"));
        } else if self.rest.starts_with(['\'', '"']) {
            Step::Key(self.quoted()?)
        } else {
            self.indexes()?
        };
        self.skip_spaces();
        match step {
            _ if self.accept("]") => Ok(step),
            Step::Key(_) if self.accept(",") => Err(PathError::Unsupported("a list of keys")),
            Step::Slice(..) if self.accept(":") => Err(PathError::Unsupported("a slice step")),
            _ => Err(PathError::Malformed("a closing bracket")),
        }
    }

    fn indexes(&mut self) -> Result<Step, PathError> {
        const NO_INDEX: PathError = PathError::Malformed("an index, a quoted key or *");
        let first = self.integer();
        if self.accept(":") {
            return Ok(Step::Slice(first, self.integer()));
        }
        let mut indexes = vec![first.ok_or(NO_INDEX)?];
        while self.accept(",") {
            indexes.push(self.integer().ok_or(NO_INDEX)?);
        }
        Ok(Step::Indexes(indexes))
    }

    /// Parses an index, which may have DuckDB's form `#-1`.
    fn integer(&mut self) -> Option<i64> {
        self.skip_spaces();
        let text =
            self.rest.strip_prefix('#').filter(|it| it.starts_with('-')).unwrap_or(self.rest);
        let rest = text.trim_start_matches(|it: char| it == '-' || it.is_ascii_digit());
        let integer = text[..text.len() - rest.len()].parse().ok()?;
        self.rest = rest.trim_start();
        Some(integer)
    }

    /// Parses a key in single or double quotes.
    fn quoted(&mut self) -> Result<String, PathError> {
        let mut rest = self.rest.chars();
        let (quote, mut string) = (rest.next(), String::from('"'));
        loop {
            match rest.next() {
                None => return Err(PathError::Malformed("a closing quote")),
                found if found == quote => break,
                Some('\\') => string.extend(std::iter::once('\\').chain(rest.next())),
                Some(other) => string.push(other),
            }
        }
        self.rest = rest.as_str();
        string.push('"');
        Ok(characters(&string).collect())
    }
}
