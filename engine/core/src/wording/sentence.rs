//! Matches library messages against patterns with `{}` placeholders, and fills in templates with
//! the captured parts.

use super::with_sql_types;

/// The replacement for a matched message.
pub enum Rewrite<T: 'static> {
    /// A template. `{0}` is the first capture with SQL type names, `{0r}` the raw capture, `{0u}`
    /// in upper case, `{0q}` without its quotes, and `{0c}` the last part of a dotted name.
    Words(&'static str),
    /// A function of the captures. It returns `None` to reject the match.
    Made(fn(&[&str]) -> Option<T>),
}

/// Matches `message` against `pattern` and returns the capture of each `{}`. The pattern may match
/// anywhere in the message. A `{}` at its end captures the rest.
#[must_use]
pub fn holes<'m>(pattern: &str, message: &'m str) -> Option<Vec<&'m str>> {
    let mut pieces = pattern.split("{}");
    let (_, mut rest) = message.split_once(pieces.next()?)?;
    let mut found = Vec::new();
    for piece in pieces {
        let (hole, after) = match piece {
            "" => (rest.trim_end_matches('.'), ""),
            piece => rest.split_once(piece)?,
        };
        found.push(hole);
        rest = after;
    }
    Some(found)
}

/// Fills in a template of [`Rewrite::Words`] with captures.
#[must_use]
pub fn filled(words: &str, holes: &[&str]) -> String {
    let mut out = String::with_capacity(words.len());
    let mut rest = words;
    while let Some((before, after)) = rest.split_once('{') {
        let Some((which, after)) = after.split_once('}') else { break };
        out.push_str(before);
        let digits = which.trim_end_matches(char::is_alphabetic);
        let hole = digits.parse::<usize>().ok().and_then(|index| holes.get(index).copied());
        out.push_str(&shown(hole.unwrap_or_default(), &which[digits.len()..]));
        rest = after;
    }
    out.push_str(rest);
    out
}

fn shown(hole: &str, how: &str) -> String {
    match how {
        "r" => hole.to_owned(),
        "u" => hole.to_uppercase(),
        "q" => hole.trim_matches(['"', '`', '\'']).to_owned(),
        "c" => with_sql_types(hole.rsplit_once('.').map_or(hole, |(_, name)| name)),
        _ => with_sql_types(hole),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_are_what_differs_between_messages() {
        assert_eq!(holes("cast {} to {}", "Error: cast 1 to Int8."), Some(vec!["1", "Int8"]));
        assert_eq!(holes("field {} not found", "field a not found in b"), Some(vec!["a"]));
        assert_eq!(holes("no holes", "there are no holes here"), Some(vec![]));
        assert_eq!(holes("cast {} to {}", "something else"), None);
    }

    #[test]
    fn words_show_holes_as_they_say() {
        let holes = ["Int64", "t.a", "\"x\""];
        assert_eq!(filled("{0} {0r} {0u} {1c} {2q}!", &holes), "BIGINT Int64 INT64 a x!");
    }
}
