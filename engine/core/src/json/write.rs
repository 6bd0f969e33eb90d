//! Writes JSON as Flink does: without whitespace, and with the keys of each object in order.

use std::ops::Range;

use super::number::write_normalized;
use super::scan::{Kind, elements, members};
use super::string::{compare, requote};

/// Rewrites valid values in Flink's form. Of equal keys, the last is kept.
#[derive(Debug, Default)]
pub struct Normalizer {
    /// The keys and values of the open objects, as ranges of the value that is being written.
    members: Vec<[Range<usize>; 2]>,
}

impl Normalizer {
    pub fn write(&mut self, value: &str, out: &mut String) {
        self.write_part(value, value, out);
    }

    fn write_part(&mut self, whole: &str, part: &str, out: &mut String) {
        match Kind::of(part) {
            Kind::Null | Kind::Boolean => out.push_str(part),
            Kind::Number => write_normalized(part, out),
            Kind::String => requote(part, out),
            Kind::Array => {
                out.push('[');
                for element in elements(part) {
                    separate(out);
                    self.write_part(whole, element, out);
                }
                out.push(']');
            }
            Kind::Object => self.write_object(whole, part, out),
        }
    }

    fn write_object(&mut self, whole: &str, object: &str, out: &mut String) {
        let first = self.members.len();
        let ranges = |(key, value)| [range_in(whole, key), range_in(whole, value)];
        self.members.extend(members(object).map(ranges));
        let count = keep_last_by_key(whole, &mut self.members[first..]);
        out.push('{');
        for index in first..first + count {
            let [key, value] = self.members[index].clone();
            separate(out);
            requote(&whole[key], out);
            out.push(':');
            self.write_part(whole, &whole[value], out);
        }
        out.push('}');
        self.members.truncate(first);
    }
}

/// Builds an object from members that come in any order. It can be used again afterwards.
#[derive(Debug, Default)]
pub struct ObjectBuilder {
    text: String,
    /// The keys and values, as ranges of `text`.
    members: Vec<[Range<usize>; 2]>,
}

impl ObjectBuilder {
    /// Adds a member. `key` appends a JSON string, and `value` a JSON value.
    pub fn add(&mut self, key: impl FnOnce(&mut String), value: impl FnOnce(&mut String)) {
        let start = self.text.len();
        key(&mut self.text);
        let middle = self.text.len();
        value(&mut self.text);
        self.members.push([start..middle, middle..self.text.len()]);
    }

    /// Returns a key that has been added twice, as a JSON string.
    pub fn duplicate_key(&mut self) -> Option<&str> {
        sort_by_key(&self.text, &mut self.members);
        let keys = self.members.iter().map(|[key, _]| &self.text[key.clone()]);
        keys.clone().zip(keys.skip(1)).find(|(key, next)| key == next).map(|(key, _)| key)
    }

    /// Appends the object. Of equal keys, the last is kept.
    pub fn finish(&mut self, out: &mut String) {
        let count = keep_last_by_key(&self.text, &mut self.members);
        out.push('{');
        for [key, value] in self.members.drain(..).take(count) {
            separate(out);
            out.extend([&self.text[key], ":", &self.text[value]]);
        }
        out.push('}');
        self.text.clear();
    }
}

/// Appends a comma, unless an array or object has just been opened.
pub fn separate(out: &mut String) {
    if !out.ends_with(['[', '{']) {
        out.push(',');
    }
}

/// Returns the position of a slice of `whole`.
pub fn range_in(whole: &str, part: &str) -> Range<usize> {
    let start = part.as_ptr().addr() - whole.as_ptr().addr();
    start..start + part.len()
}

/// Sorts members by key, and then by position.
fn sort_by_key(text: &str, members: &mut [[Range<usize>; 2]]) {
    members.sort_unstable_by(|[left, _], [right, _]| {
        compare(&text[left.clone()], &text[right.clone()]).then(left.start.cmp(&right.start))
    });
}

/// Moves one member for each key to the front, in key order, and returns their number. Of members
/// with equal keys, the first key and the last value are kept.
pub(super) fn keep_last_by_key(text: &str, members: &mut [[Range<usize>; 2]]) -> usize {
    sort_by_key(text, members);
    let mut count = 0;
    for index in 0..members.len() {
        let key = |[key, _]: &[Range<usize>; 2]| &text[key.clone()];
        let is_same = |next| compare(key(&members[index]), key(next)).is_eq();
        if members.get(index + 1).is_some_and(is_same) {
            members[index + 1][0] = members[index][0].clone();
        } else {
            members.swap(count, index);
            count += 1;
        }
    }
    count
}
