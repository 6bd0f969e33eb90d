//! Two habits that make the code hard to read may only become rarer. Lower a limit when its count falls.

use crate::sources;

const MAX_TUPLE_BINDINGS: usize = 2946;
const MAX_PRONOUN_COMMENTS: usize = 906;

const PRONOUNS: [&str; 9] = ["It", "Its", "They", "Their", "That", "Those", "These", "One", "What"];

/// Counts the statements that bind a tuple pattern to a tuple expression, also over several lines.
fn tuple_bindings(text: &str) -> usize {
    let is_binding = |statement: &&str| {
        let Some((_, value)) = statement.split_once('=') else { return false };
        statement.starts_with('(') && is_tuple(value.trim_start())
    };
    text.split("    let ").skip(1).filter(is_binding).count()
}

/// Returns whether code begins with a parenthesized list of several values.
fn is_tuple(code: &str) -> bool {
    let mut depth = 0;
    for character in code.strip_prefix('(').unwrap_or_default().chars() {
        match character {
            ',' if depth == 0 => return true,
            ')' if depth == 0 => return false,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }
    false
}

fn pronoun_comments(text: &str) -> usize {
    let mut count = 0;
    let mut is_in_comment = false;
    for line in text.lines().map(str::trim_start) {
        let comment = line.strip_prefix("///").or_else(|| line.strip_prefix("//!"));
        let word = comment.and_then(|comment| comment.trim_start().split([' ', ',', '\'']).next());
        count += usize::from(!is_in_comment && word.is_some_and(|word| PRONOUNS.contains(&word)));
        is_in_comment = comment.is_some();
    }
    count
}

fn assert_at_most(limit: usize, count: fn(&str) -> usize, advice: &str) {
    let total: usize = sources().iter().map(|(_, text)| count(text)).sum();
    assert!(total <= limit, "the count has risen from {limit} to {total}: {advice}");
}

#[test]
fn tuple_bindings_do_not_increase() {
    assert_at_most(MAX_TUPLE_BINDINGS, tuple_bindings, "give each value a `let` of its own");
}

#[test]
fn doc_comments_that_begin_with_a_pronoun_do_not_increase() {
    let advice = format!("begin a doc comment with a noun or a verb, not with one of {PRONOUNS:?}");
    assert_at_most(MAX_PRONOUN_COMMENTS, pronoun_comments, &advice);
}

#[test]
fn only_a_written_tuple_counts_as_a_tuple_binding() {
    for (statement, expected) in [
        ("let (a, mut b) = (f(1), 2);", 1),
        ("let (a, b): (u8, u8) =\n(1, 2);", 1),
        ("let (a, b) = split(1, 2);", 0),
        ("let (a, b) = (self.split)(1, 2);", 0),
        ("let pair = (1, 2);", 0),
    ] {
        assert_eq!(tuple_bindings(&format!("    {statement}")), expected, "{statement}");
    }
}

#[test]
fn only_the_first_word_of_a_doc_comment_counts() {
    assert_eq!(pronoun_comments("/// Its rows.\nrows: u8,\n  /// Those of a job."), 2);
    assert_eq!(pronoun_comments("/// Items of a job.\n/// It has many.\n\n// It waits."), 0);
}
