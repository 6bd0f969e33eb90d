//! The subset of Markdown that the manual's tests read: fenced blocks, headings and inline links.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use libtest_mimic::Failed;

use super::root;

/// Fences whose content is not run. Any other fence is an error, so that a typo cannot turn an
/// example off.
const PLAIN_FENCES: &[&str] = &[
    "console",
    "csv",
    "ini",
    "jinja",
    "json",
    "python",
    "rust",
    "sh",
    "sql service",
    "text",
    "toml",
    "typescript",
    "yaml",
];

/// The dialects in which an example must work, unless its fence names one.
pub(super) const DIALECTS: [&str; 2] = ["default", "postgres"];

/// A Markdown file, split into fenced blocks and prose.
pub(super) struct Page {
    /// Relative to the repository's root.
    pub(super) path: PathBuf,
    blocks: Vec<Block>,
    /// The lines outside of fenced blocks, with their line numbers.
    prose: Vec<(usize, String)>,
}

/// A fenced code block.
struct Block {
    /// The line number of the opening fence.
    line: usize,
    /// What follows the opening backticks, such as `sql plan`.
    info: String,
    text: String,
    /// Whether only blank lines separate it from the previous block.
    is_adjacent: bool,
}

/// A block of SQL.
pub(super) struct Example {
    /// The line number of the opening fence.
    pub(super) line: usize,
    pub(super) sql: String,
    /// False for `sql plan`.
    pub(super) runs: bool,
    /// The only dialect in which it works, as in `sql default`.
    pub(super) dialect: Option<&'static str>,
    /// The `output` block that follows it.
    pub(super) output: Option<String>,
}

impl Page {
    pub(super) fn read(path: &Path) -> Result<Self, String> {
        let text = std::fs::read_to_string(root().join(path));
        Self::parse(path, &text.map_err(|error| format!("{}: {error}", path.display()))?)
    }

    fn parse(path: &Path, text: &str) -> Result<Self, String> {
        let mut page = Self { path: path.into(), blocks: Vec::new(), prose: Vec::new() };
        let mut lines = (1..).zip(text.lines());
        let mut is_adjacent = false;
        while let Some((number, line)) = lines.next() {
            let content = line.trim();
            let Some(mark) = ["```", "~~~"].into_iter().find(|mark| content.starts_with(mark))
            else {
                is_adjacent &= content.is_empty();
                page.prose.push((number, line.to_owned()));
                continue;
            };
            let info = content.trim_start_matches(['`', '~']);
            let closing = content.strip_suffix(info).unwrap_or(mark);
            let mut text = String::new();
            loop {
                match lines.next() {
                    None => return Err(format!("{}: unclosed fence", page.place(number))),
                    Some((_, line)) if line.trim() == closing => break,
                    Some((_, line)) => text.extend([line, "\n"]),
                }
            }
            let info = info.trim().to_owned();
            page.blocks.push(Block { line: number, info, text, is_adjacent });
            is_adjacent = true;
        }
        Ok(page)
    }

    /// Formats a line number as `path:line`.
    pub(super) fn place(&self, line: usize) -> String {
        format!("{}:{line}", self.path.display())
    }

    /// Returns the SQL examples, or an error for an unknown fence or a stray `output` block.
    pub(super) fn examples(&self) -> Result<Vec<Example>, String> {
        let mut examples: Vec<Example> = Vec::new();
        let mut previous = "";
        for Block { line, info, text, is_adjacent } in &self.blocks {
            let place = self.place(*line);
            let marked =
                |dialect| Some((info.strip_suffix(dialect)?.strip_suffix(' ')?, Some(dialect)));
            let (kind, dialect) = DIALECTS.into_iter().find_map(marked).unwrap_or((info, None));
            match (kind, examples.last_mut()) {
                ("sql" | "sql plan", _) => {
                    let runs = kind == "sql";
                    examples.push(Example {
                        line: *line,
                        sql: text.clone(),
                        runs,
                        dialect,
                        output: None,
                    });
                }
                ("output", Some(example)) if *is_adjacent && previous == "sql" => {
                    example.output = Some(text.clone());
                }
                ("output", _) => {
                    return Err(format!("{place}: `output` must directly follow an `sql` block"));
                }
                (plain, _) if PLAIN_FENCES.contains(&plain) => {}
                (unknown, _) => {
                    let plain = PLAIN_FENCES.join(", ");
                    return Err(format!(
                        "{place}: unknown fence '{unknown}'; use sql, sql plan, output, {plain}"
                    ));
                }
            }
            previous = kind;
        }
        Ok(examples)
    }

    /// Returns the targets of the inline links, with their line numbers.
    pub(super) fn links(&self) -> Vec<(usize, String)> {
        let mut links = Vec::new();
        for (number, line) in &self.prose {
            let without_code: String = line.split('`').step_by(2).collect();
            let targets = without_code.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
            links.extend(targets.map(|(target, _)| (*number, target.to_owned())));
        }
        links
    }

    /// Returns the anchors that GitHub derives from the headings.
    pub(super) fn anchors(&self) -> BTreeSet<String> {
        let mut anchors = BTreeSet::new();
        for (_, line) in self.prose.iter().filter(|(_, line)| line.starts_with('#')) {
            let mut slug = line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
            slug.retain(|c| c.is_alphanumeric() || matches!(c, '-' | '_'));
            let (mut anchor, mut repeats) = (slug.clone(), 0);
            while !anchors.insert(anchor) {
                repeats += 1;
                anchor = format!("{slug}-{repeats}");
            }
        }
        anchors
    }
}

/// A page that would hide an example from the test is refused.
pub(super) fn fences_are_checked() -> Result<(), Failed> {
    let examples = |text| Page::parse(Path::new("page.md"), text)?.examples();
    for text in [
        "```sql foo\nSELECT 1;\n```",
        "```\nSELECT 1;\n```",
        "```sql\nSELECT 1;",
        "```sql plan\nSELECT 1;\n```\n```output\n1\n```",
        "```sql\nSELECT 1;\n```\nprose\n```output\n1\n```",
    ] {
        assert!(examples(text).is_err(), "accepted {text:?}");
    }
    let found = examples("- item\n  ```sql\n  SELECT 1;\n  ```\n\n  ```output\n1\n  ```")?;
    assert_eq!(found[0].output.as_deref(), Some("1\n"));
    Ok(())
}
