//! Compares expressions in the Flink dialect with the answers of a real Flink in `tests/flink`.
//!
//! The manual must list exactly the expressions that differ. Flink's bugs are not copied, and other
//! differences must be rare.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use libtest_mimic::{Failed, Trial};
use rainstorm_testing::Cluster;
use serde::Deserialize;

use super::client::Client;
use super::program::{expect_contains, program, repository, trial};

const PAGE: &str = "docs/sql/flink-differences.md";
/// The heading after which the page lists the differences that are not bugs of Flink.
const OTHER_HEADING: &str = "## Other expressions";
const OTHER_PERCENT_MAX: usize = 2;
/// Separates an expression from the rows that it is computed over.
const FROM_VALUES: &str = " FROM (VALUES";
/// The number of constants that one query evaluates.
const QUERY_WIDTH: usize = 25;

/// The values of an expression as strings, one for each row.
type Rows = Vec<Option<String>>;

/// A line of a file in `tests/flink/answers`.
#[derive(Deserialize)]
struct Answer {
    zone: String,
    sql: String,
    /// `None` if Flink fails.
    rows: Option<Rows>,
    /// Whether Flink cannot even plan the expression. Rainstorm may accept more than Flink does.
    #[serde(default)]
    refused: bool,
}

impl Answer {
    fn is_constant(&self) -> bool {
        self.rows.is_some() && !self.sql.contains(FROM_VALUES)
    }

    /// Returns whether both have the same rows, or both fail.
    fn matches(&self, found: &Result<Rows, String>) -> bool {
        let sorted = |rows: &Rows| {
            let mut rows = rows.clone();
            rows.sort();
            rows
        };
        self.rows.as_ref().map(sorted) == found.as_ref().ok().map(sorted)
    }
}

pub(crate) fn trials() -> Vec<Trial> {
    let families = families().into_iter().map(|family| {
        trial(format!("flink::{family}"), move || differs_only_as_documented(family))
    });
    families.chain([Trial::test("flink::differences_are_rare", differences_are_rare)]).collect()
}

fn families() -> Vec<String> {
    let files = fs::read_dir(repository().join("tests/flink/answers")).expect("the answers");
    let names = files.map(|file| file.expect("a file").file_name().to_string_lossy().into_owned());
    let mut families: Vec<_> = names.map(|name| name.replace(".jsonl", "")).collect();
    families.sort();
    families
}

/// Returns the answers of a family to the expressions that Flink can plan.
fn answers(family: &str) -> Result<Vec<Answer>, Failed> {
    let text =
        fs::read_to_string(repository().join(format!("tests/flink/answers/{family}.jsonl")))?;
    let all: Vec<Answer> = text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    Ok(all.into_iter().filter(|answer| !answer.refused).collect())
}

fn page() -> Result<String, Failed> {
    Ok(fs::read_to_string(repository().join(PAGE))?)
}

/// Returns the lines of the `text` blocks in a part of the page.
fn listed(page: &str) -> BTreeSet<String> {
    let blocks = page.split("```text\n").skip(1);
    let lines = blocks.flat_map(|block| block.lines().take_while(|line| *line != "```"));
    lines.map(str::to_owned).collect()
}

fn differences_are_rare() -> Result<(), Failed> {
    let mut all = Vec::new();
    for family in families() {
        all.extend(answers(&family)?.into_iter().map(|answer| answer.sql));
    }
    let page = page()?;
    let documented = listed(&page);
    if let Some(unknown) = documented.iter().find(|line| !all.contains(line)) {
        return Err(format!("{PAGE} lists {unknown}, which Flink has not answered").into());
    }
    let (bugs, others) = page.split_once(OTHER_HEADING).ok_or("a heading is missing")?;
    let [bugs, others] =
        [bugs, others].map(listed).map(|part| all.iter().filter(|sql| part.contains(*sql)).count());
    if others * 100 > all.len() * OTHER_PERCENT_MAX {
        return Err(format!("{others} of {} expressions differ", all.len()).into());
    }
    for count in [all.len() - bugs - others, bugs, others] {
        let percent = 100.0 * count as f64 / all.len() as f64;
        expect_contains(&page, &format!("| {count} | {percent:.1} % |"))?;
    }
    Ok(())
}

async fn differs_only_as_documented(family: String) -> Result<(), Failed> {
    let (answers, documented) = (answers(&family)?, listed(&page()?));
    let cluster = Cluster::local(program, &["--workers", "1"]).await;
    let mut client = Client::start(&cluster)?;
    let mut differences = BTreeMap::new();
    let mut pending = groups(&answers);
    while let Some(group) = pending.pop() {
        let found = evaluate(&mut client, group).await?;
        if found.is_err() && group.len() > 1 {
            pending.extend(group.chunks(group.len().div_ceil(5)));
            continue;
        }
        for (index, answer) in group.iter().enumerate() {
            let found = found.clone().map(|mut columns| columns.swap_remove(index));
            if !answer.matches(&found) {
                let Answer { zone, rows, .. } = answer;
                differences
                    .insert(&answer.sql, format!("in {zone}, Flink has {rows:?}, we {found:?}"));
            }
        }
    }
    let new = differences.iter().filter(|(sql, _)| !documented.contains(**sql));
    let gone = answers.iter().map(|answer| &answer.sql);
    let gone = gone.filter(|sql| documented.contains(*sql) && !differences.contains_key(sql));
    let problems: Vec<String> = new
        .map(|(sql, how)| format!("{sql}\n    {how}"))
        .chain(gone.map(|sql| format!("{sql}\n    matches; remove it from {PAGE}")))
        .collect();
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n").into()) }
}

/// Splits answers into groups that one query can evaluate.
fn groups(answers: &[Answer]) -> Vec<&[Answer]> {
    let alike = |a: &Answer, b: &Answer| a.zone == b.zone && a.is_constant() && b.is_constant();
    answers.chunk_by(alike).flat_map(|run| run.chunks(QUERY_WIDTH)).collect()
}

/// Returns the rows of each expression, or the error message. A crash fails the test.
async fn evaluate(
    client: &mut Client<'_>,
    group: &[Answer],
) -> Result<Result<Vec<Rows>, String>, Failed> {
    let (mut items, mut from) = (Vec::new(), "");
    for (index, Answer { sql, .. }) in group.iter().enumerate() {
        let (expression, rest) = sql.split_at(sql.find(FROM_VALUES).unwrap_or(sql.len()));
        items.push(format!("CAST(({expression}) AS STRING) AS v{index}"));
        from = rest;
    }
    let query = format!("SELECT {}{from}", items.join(", "));
    let zone = format!("table.local-time-zone={}", group[0].zone);
    let command = ["sql", "-c", &query, "--format", "json"];
    let settings = ["--set", "table.sql-dialect=flink", "--set", &zone];
    let ended = client.run(&[&command[..], &settings].concat()).await?;
    if ended.stderr.contains("panicked") || ended.code.is_none() {
        return Err(format!("{query}\ncrashed: {}", ended.stderr).into());
    }
    if ended.code != Some(0) {
        return Ok(Err(ended.stderr));
    }
    let rows: Vec<BTreeMap<String, Option<String>>> =
        ended.stdout.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let column = |index: usize| {
        rows.iter().map(|row| row.get(&format!("v{index}")).cloned().flatten()).collect()
    };
    Ok(Ok((0..group.len()).map(column).collect()))
}
