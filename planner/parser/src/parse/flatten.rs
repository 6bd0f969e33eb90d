//! Rewrites nested comments and the `\'` of `E'…'` strings into forms that every scanner knows.
//!
//! A comment may contain an unmatched `/*`, as in `/* reads logs/*.csv */`. So comments nest only in a
//! text that is invalid otherwise, because it has a `*/` outside comments or a quote that is not closed.
//! Hints never nest.

use std::borrow::Cow;
use std::collections::BTreeSet;

/// Returns a text with the same meaning and the same positions, in which no comment nests and no
/// backslash escapes a quote.
pub(crate) fn flatten(text: &str) -> Cow<'_, str> {
    if !text.contains("\\'") && text.matches("/*").nth(1).is_none() {
        return Cow::Borrowed(text);
    }
    let mut flat = Cow::Borrowed(text);
    for (start, replacement) in Scan::of(text).replacements {
        flat.to_mut().replace_range(start..start + replacement.len(), replacement);
    }
    flat
}

/// Returns whether later lines may turn the end of a text into a comment. That is so if a line ends with
/// what looks like a comment inside an open one.
pub(super) fn may_end_in_comment(text: &str) -> bool {
    Scan::of(text).has_open_comment
}

/// One pass over a text.
#[derive(Default)]
struct Scan<'a> {
    text: &'a str,
    nests: bool,
    /// Byte offsets, each with the ASCII text that overwrites as many bytes.
    replacements: Vec<(usize, &'static str)>,
    /// The offsets of the `/*` that no `*/` matches if comments nest.
    unmatched: BTreeSet<usize>,
    is_invalid: bool,
    has_open_comment: bool,
}

impl<'a> Scan<'a> {
    fn of(text: &'a str) -> Self {
        let flat = Self { text, ..Self::default() }.run();
        if flat.is_invalid { Self { text, nests: true, ..Self::default() }.run() } else { flat }
    }

    fn run(mut self) -> Self {
        let mut offset = 0;
        while offset < self.text.len() {
            let end = self.token_end(offset);
            self.is_invalid |= end.is_none();
            offset = end.unwrap_or(self.text.len());
        }
        self
    }

    /// Returns the end of the token that begins at `start`, or `None` if it is not closed.
    fn token_end(&mut self, start: usize) -> Option<usize> {
        let rest = &self.text[start..];
        match rest.as_bytes() {
            [b'-', b'-', ..] => self.after("\n", start).or(Some(self.text.len())),
            [b'/', b'*', b'+', ..] => self.after("*/", start + 2),
            [b'/', b'*', ..] => self.comment_end(start),
            [b'*', b'/', next @ ..] if next.first() != Some(&b'*') => {
                self.is_invalid = true;
                Some(start + 2)
            }
            [b'\'' | b'"' | b'`', ..] => self.after(&rest[..1], start + 1),
            [b'E' | b'e', b'\'', ..] if !self.text[..start].ends_with('.') => {
                self.escape_string_end(start + 2)
            }
            [b'$', ..] => {
                let tag_end = 1 + length_of(&rest[1..], is_name_part);
                if rest[tag_end..].starts_with('$') {
                    self.after(&rest[..=tag_end], start + tag_end + 1)
                } else {
                    Some(start + tag_end)
                }
            }
            _ => {
                let word = length_of(rest, |c| is_name_part(c) || c == '$');
                Some(start + word.max(rest.chars().next()?.len_utf8()))
            }
        }
    }

    /// Returns the offset after the next occurrence of a delimiter.
    fn after(&self, delimiter: &str, from: usize) -> Option<usize> {
        self.text[from..].find(delimiter).map(|distance| from + distance + delimiter.len())
    }

    fn escape_string_end(&mut self, mut offset: usize) -> Option<usize> {
        loop {
            match self.text.as_bytes().get(offset..)? {
                [] => return None,
                [b'\\', b'\'', ..] => {
                    self.replacements.push((offset, "''"));
                    offset += 2;
                }
                [b'\\', ..] | [b'\'', b'\'', ..] => offset += 2,
                [b'\'', ..] => return Some(offset + 1),
                _ => offset += 1,
            }
        }
    }

    fn comment_end(&mut self, start: usize) -> Option<usize> {
        if self.nests
            && !self.unmatched.contains(&start)
            && let Some(end) = self.nested_end(start)
        {
            return Some(end);
        }
        let end = self.after("*/", start + 2)?;
        let content = &self.text[start + 2..end - 2];
        let has_inner = || {
            let mut openings = content.match_indices("/*");
            openings.any(|(offset, _)| content[..offset].ends_with(char::is_whitespace))
        };
        let ends_line = self.text[end..].trim_start_matches([' ', '\t', '\r']).starts_with('\n');
        self.has_open_comment |= ends_line && has_inner();
        Some(end)
    }

    /// Returns the end of the `*/` that matches the `/*` at `start`, and hides the delimiters between.
    fn nested_end(&mut self, start: usize) -> Option<usize> {
        let mut open = vec![start];
        let mut inner = Vec::new();
        let mut offset = start + 2;
        while let Some(pair) = self.text.as_bytes().get(offset..offset + 2) {
            match pair {
                b"/*" => open.push(offset),
                b"*/" => open.truncate(open.len() - 1),
                _ => {
                    offset += 1;
                    continue;
                }
            }
            if open.is_empty() {
                self.replacements.extend(inner);
                return Some(offset + 2);
            }
            inner.push((offset, "  "));
            offset += 2;
        }
        self.unmatched.extend(open);
        None
    }
}

fn is_name_part(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Returns the number of bytes of the leading characters that belong to a class.
fn length_of(text: &str, belongs: impl Fn(char) -> bool) -> usize {
    text.find(|c| !belongs(c)).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inner_comments_and_escaped_quotes_are_rewritten_in_place() {
        for (text, flat) in [
            ("/* a /* é */ c */ x", "/* a    é    c */ x"),
            ("/* a /* b */ it's */ 'x'", "/* a    b    it's */ 'x'"),
            ("/* a/*.csv */ x /*/**/*/", "/* a/*.csv */ x /*    */"),
            (r"E'\'' e'\\' E'''\'/*'", r"E'''' e'\\' E'''''/*'"),
        ] {
            assert_eq!(flatten(text), flat);
        }
    }

    #[test]
    fn a_text_that_is_valid_without_nesting_is_unchanged() {
        for text in [
            "/* a /* b */ SELECT 1 /* c */",
            "/* logs/*.csv */ SELECT 2*/* c */3 FROM '**/a.csv' -- */",
            "/* a /* b */ SELECT $x$ */ ' $x$, a$b$, $1",
            "t /*+ OPTIONS('path' = 'a/*.csv') */ /* b */",
            r"SELECT date'\', 'a\', t.e'\', $$E'\'$$",
        ] {
            assert_eq!(flatten(text), text);
        }
    }

    #[test]
    fn a_line_that_ends_with_an_inner_comment_waits_for_the_outer_one() {
        assert!(may_end_in_comment("/*\n/* why */\nDELETE FROM t;\n"));
        assert!(!may_end_in_comment("/*\n/* why */\nDELETE FROM t;\n*/ SELECT 1;"));
        assert!(!may_end_in_comment("/* logs/*.csv */\nSELECT 1;"));
        assert!(!may_end_in_comment("/* a /* b */ SELECT 1;\n"));
    }
}
