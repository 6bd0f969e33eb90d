//! The accessors of SQL/JSON paths, in lax mode. Filters, methods and arithmetic are refused.

use datafusion::common::{Result, exec_err};

use super::{Kind, element, elements, member, members};

enum Accessor<'a> {
    Member(&'a str),
    AllMembers,
    /// -1 is the last element.
    Element(i64),
    AllElements,
}

/// Returns the values that a path selects in a valid document.
pub(super) fn select<'a>(document: &'a str, path: &str) -> Result<Vec<&'a str>> {
    let Some(accessors) = parse(path) else {
        return exec_err!(
            "the JSON path '{path}' is not supported: only .key, .*, [n], [last] and [*] may follow $"
        );
    };
    Ok(accessors.iter().fold(vec![document], |values, accessor| {
        values.into_iter().flat_map(|value| accessor.apply(value)).collect()
    }))
}

fn parse(path: &str) -> Option<Vec<Accessor<'_>>> {
    let path = path.trim();
    let mut rest = path.strip_prefix("lax ").unwrap_or(path).trim_start().strip_prefix('$')?;
    let mut accessors = Vec::new();
    while !rest.is_empty() {
        let (accessor, after) = first_accessor(rest.trim_start())?;
        accessors.push(accessor);
        rest = after;
    }
    Some(accessors)
}

/// Returns the accessor at the start of a text, and the rest of the text.
fn first_accessor(text: &str) -> Option<(Accessor<'_>, &str)> {
    if let Some(rest) = text.strip_prefix(".*") {
        return Some((Accessor::AllMembers, rest));
    }
    if let Some(quoted) = text.strip_prefix(".\"") {
        let (key, rest) = quoted.split_once('"')?;
        return (!key.contains('\\')).then_some((Accessor::Member(key), rest));
    }
    if let Some(name) = text.strip_prefix('.') {
        let end = name.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let (key, rest) = name.split_at(end.unwrap_or(name.len()));
        let is_name = key.starts_with(|letter: char| !letter.is_ascii_digit());
        return is_name.then_some((Accessor::Member(key), rest));
    }
    let (subscript, rest) = text.strip_prefix('[')?.split_once(']')?;
    let accessor = match subscript.trim() {
        "*" => Accessor::AllElements,
        "last" => Accessor::Element(-1),
        index => Accessor::Element(index.parse::<u32>().ok()?.into()),
    };
    Some((accessor, rest))
}

impl Accessor<'_> {
    /// A member accessor looks into the elements of an array. A subscript treats any other value as an
    /// array of one element.
    fn apply<'a>(&self, value: &'a str) -> Vec<&'a str> {
        let is_array = Kind::of(value) == Kind::Array;
        let items = || if is_array { elements(value).collect() } else { vec![value] };
        match *self {
            Self::Member(key) => items().into_iter().filter_map(|item| member(item, key)).collect(),
            Self::AllMembers => {
                let objects = items().into_iter().filter(|item| Kind::of(item) == Kind::Object);
                objects.flat_map(members).map(|(_, value)| value).collect()
            }
            Self::Element(index) if is_array => element(value, index).into_iter().collect(),
            Self::Element(1..) => Vec::new(),
            Self::Element(_) | Self::AllElements => items(),
        }
    }
}
