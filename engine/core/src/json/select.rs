//! Follows the steps of a path that a [`Finder`](super::finder::Finder) does not take.

use std::fmt::Write;
use std::ops::Range;

use super::path::{Path, Step};
use super::scan::{Kind, elements, members};
use super::string::has_content;
use super::write::{keep_last_by_key, range_in, separate};

/// No more matches are collected once they take this many bytes.
pub const MATCHES_BYTES_MAX: usize = 100_000_000;

/// Holds the buffers that are reused from one document to the next.
#[derive(Debug, Default)]
pub struct Selector {
    /// A result that is not a part of the document.
    result: String,
    /// The keys and values of the open objects, as ranges of those objects.
    members: Vec<[Range<usize>; 2]>,
}

impl Selector {
    /// Returns the value of a path, given the value at its place. As in Flink, a path that can have
    /// several matches returns an array of them. Returns `None` if a value is missing.
    #[inline]
    pub fn select<'a>(&'a mut self, path: &Path, at_place: Option<&'a str>) -> Option<&'a str> {
        if path.rest.is_empty() { at_place } else { self.follow(path, at_place) }
    }

    fn follow<'a>(&'a mut self, path: &Path, mut value: Option<&'a str>) -> Option<&'a str> {
        self.result.clear();
        // Whether a missing value gives an empty array of matches, as it does past an array's end.
        let mut may_be_empty = path.is_lax;
        for (index, step) in path.rest.iter().enumerate() {
            value = match step {
                Step::Key(key) => value.and_then(|object| member(object, key)),
                Step::Indexes(at) if at.len() == 1 => {
                    let found = value.and_then(|array| element(array, at[0]));
                    may_be_empty |= found.is_none() && value.map(Kind::of) == Some(Kind::Array);
                    found
                }
                Step::Length => {
                    let length = self.length(value?)?;
                    let _ = write!(self.result, "{length}");
                    return Some(&self.result);
                }
                _ => {
                    let needs_array = matches!(step, Step::Indexes(_) | Step::Slice(..));
                    let value =
                        value.filter(|value| !needs_array || Kind::of(value) == Kind::Array);
                    let Some(value) = value else { return may_be_empty.then_some("[]") };
                    self.result.push('[');
                    self.collect(value, &path.rest[index..]);
                    self.result.push(']');
                    return Some(&self.result);
                }
            };
        }
        value
    }

    /// Appends the matches of `steps` in a value to the result.
    fn collect(&mut self, value: &str, steps: &[Step]) {
        if self.result.len() > MATCHES_BYTES_MAX {
            return;
        }
        let Some((step, rest)) = steps.split_first() else {
            separate(&mut self.result);
            return self.result.push_str(value);
        };
        match step {
            Step::Key(key) => member(value, key).into_iter().for_each(|it| self.collect(it, rest)),
            Step::Indexes(indexes) => {
                let found = indexes.iter().filter_map(|index| element(value, *index));
                found.for_each(|element| self.collect(element, rest));
            }
            Step::Slice(from, to) if Kind::of(value) == Kind::Array => {
                let count = elements(value).count();
                let bound = |index: i64| from_start(index, || count).unwrap_or(0);
                let found = elements(value).take(to.map_or(count, bound));
                found.skip(from.map_or(0, bound)).for_each(|element| self.collect(element, rest));
            }
            Step::Wildcard => self.collect_in_children(value, rest),
            Step::Descendants => {
                self.collect(value, rest);
                self.collect_in_children(value, steps);
            }
            Step::Slice(..) | Step::Length => {}
        }
    }

    fn collect_in_children(&mut self, value: &str, steps: &[Step]) {
        match Kind::of(value) {
            Kind::Array => elements(value).for_each(|element| self.collect(element, steps)),
            Kind::Object => {
                let open = self.open(value);
                for index in open.clone() {
                    self.collect(&value[self.members[index][1].clone()], steps);
                }
                self.members.truncate(open.start);
            }
            _ => {}
        }
    }

    fn length(&mut self, value: &str) -> Option<usize> {
        match Kind::of(value) {
            Kind::Array => Some(elements(value).count()),
            Kind::Object => {
                let open = self.open(value);
                self.members.truncate(open.start);
                Some(open.len())
            }
            _ => None,
        }
    }

    /// Pushes the members of an object in their order, one for each key. Returns their indexes.
    fn open(&mut self, object: &str) -> Range<usize> {
        let first = self.members.len();
        let ranges = |(key, value)| [range_in(object, key), range_in(object, value)];
        self.members.extend(members(object).map(ranges));
        let end = first + keep_last_by_key(object, &mut self.members[first..]);
        self.members.truncate(end);
        self.members[first..].sort_unstable_by_key(|[key, _]| key.start);
        first..end
    }
}

/// Returns the value of the last member with a key, if `value` is an object.
pub fn member<'a>(value: &'a str, key: &str) -> Option<&'a str> {
    let members = members(Some(value).filter(|value| Kind::of(value) == Kind::Object)?);
    members.filter(|(name, _)| has_content(name, key)).last().map(|(_, value)| value)
}

/// Returns an element, if `value` is an array. A negative index counts from the end.
pub fn element(value: &str, index: i64) -> Option<&str> {
    let array = Some(value).filter(|value| Kind::of(value) == Kind::Array)?;
    elements(array).nth(from_start(index, || elements(array).count())?)
}

fn from_start(index: i64, count: impl FnOnce() -> usize) -> Option<usize> {
    usize::try_from(if index < 0 { index + count() as i64 } else { index }).ok()
}
