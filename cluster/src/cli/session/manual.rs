//! `\h STATEMENT`: shows the section of the manual that has a statement's syntax.

use crate::cli::execute::Outcome;
use crate::cli::output::write_text;
use crate::cli::stderr::write_stderr;

macro_rules! pages {
    ($($name:literal),*) => {
        [$(($name, include_str!(concat!("docs/", $name, ".md")))),*]
    };
}

/// The pages that have the syntax of statements, the general one first.
const PAGES: [(&str, &str); 17] = pages!(
    "sql/statements",
    "sql/queries",
    "sql/changing-rows",
    "sql/transactions",
    "sql/indexes",
    "sql/schemas",
    "sql/migrations",
    "guides/materialized-views",
    "guides/replacing-views",
    "guides/sinks",
    "guides/sources",
    "guides/subscriptions",
    "guides/verify",
    "connectors/iceberg",
    "operations/users",
    "operations/grants",
    "operations/secrets"
);

/// The text below a heading.
#[derive(Default)]
struct Section {
    page: &'static str,
    heading: &'static str,
    /// The lines of its blocks of syntax.
    syntax: Vec<&'static str>,
    /// The syntax and the prose, without the examples.
    text: String,
}

pub(super) fn show(statement: &str) -> Outcome {
    let Some(text) = explanation(statement) else {
        write_stderr(&format!("error: there is no help for '{statement}'; try \\h CREATE TABLE\n"));
        return Outcome::Failed;
    };
    write_text(&text).map_or(Outcome::OutputClosed, |()| Outcome::Finished)
}

fn explanation(statement: &str) -> Option<String> {
    let wanted = statement.to_uppercase();
    let words: Vec<&str> = wanted.split_whitespace().collect();
    let sections: Vec<Section> = PAGES.into_iter().flat_map(sections).collect();
    let is_titled = |section: &&Section| section.heading == words.join(" ");
    let has_syntax =
        |section: &&Section| section.syntax.iter().any(|line| is_syntax_of(line, &words));
    let is_named = |section: &&Section| section.text.contains(&format!("`{}", words.join(" ")));
    let find = |is_wanted: &dyn Fn(&&Section) -> bool| sections.iter().find(is_wanted);
    let Section { page, text, .. } =
        find(&is_titled).or_else(|| find(&has_syntax)).or_else(|| find(&is_named))?;
    Some(format!("{}\n\nSee docs/{page}.md.\n", text.trim()))
}

/// Returns whether a line of syntax begins with these keywords, ignoring the optional ones between them.
fn is_syntax_of(line: &str, words: &[&str]) -> bool {
    let line = line.trim_start_matches("[WITH …] ");
    let head = line.split(|letter: char| letter.is_lowercase()).next().unwrap_or(line);
    let mut keywords = head.split(|letter: char| !letter.is_alphabetic());
    words.first().is_some_and(|first| line.trim_start_matches(['{', '[']).starts_with(first))
        && words.iter().all(|word| keywords.any(|keyword| keyword == *word))
}

fn sections((page, markdown): (&'static str, &'static str)) -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    // The language of the enclosing block of code.
    let mut block = None;
    for line in markdown.lines() {
        if let Some(language) = line.strip_prefix("```") {
            block = block.is_none().then_some(language);
        } else if block.is_none() && line.starts_with('#') {
            sections.push(Section {
                page,
                heading: line.trim_start_matches(['#', ' ']),
                ..Section::default()
            });
        } else if let Some(section) = sections.last_mut() {
            match block {
                Some("text") => {
                    section.syntax.push(line);
                    section.text.extend([line, "\n"]);
                }
                None if line.is_empty() && section.text.ends_with("\n\n") => {}
                None => section.text.extend([&without_links(line), "\n"]),
                Some(_) => {}
            }
        }
    }
    sections
}

/// Replaces each `[text](target)` with its text.
fn without_links(mut line: &str) -> String {
    let mut plain = String::new();
    while let Some((before, rest)) = line.split_once("](")
        && let Some(((prose, text), (_, after))) = before.rsplit_once('[').zip(rest.split_once(')'))
    {
        plain.extend([prose, text]);
        line = after;
    }
    plain + line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_is_explained_by_the_section_with_its_syntax() {
        let cases = [
            ("create  table", "WATERMARK FOR column"),
            ("CREATE MATERIALIZED VIEW", "docs/guides/materialized-views.md"),
            ("create index", "[UNIQUE] INDEX"),
            ("drop table", "PURGE"),
            ("insert", "{INTO | OVERWRITE}"),
            ("select", "docs/sql/queries.md"),
            ("update", "docs/sql/changing-rows.md"),
            ("grant", "GRANT privileges ON"),
            ("stop job", "cancels a job"),
        ];
        for (statement, expected) in cases {
            let text = explanation(statement).unwrap();
            assert!(text.contains(expected) && !text.contains("]("), "{statement}: {text}");
        }
        assert_eq!(explanation("make coffee"), None);
    }
}
