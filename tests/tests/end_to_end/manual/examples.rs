//! Plans and runs the SQL examples of a page.
//!
//! The `sql` blocks of a page run in order as one script, in a directory that holds only a copy of
//! `sql-examples/`. An `output` block is the expected standard output of the block before it.
//!
//! An `sql plan` block is planned but not run. It sees the definitions of all earlier blocks; an
//! `sql` block sees only those of earlier `sql` blocks.
//!
//! A page is checked in each dialect, without the blocks that name another, such as `sql default`.

use std::path::Path;

use libtest_mimic::Failed;
use rainstorm_planner::script::Script;
use rainstorm_planner::session::Session;
use rainstorm_planner::settings::TimelineUse;
use rainstorm_testing::Cluster;

use super::markdown::{DIALECTS, Example, Page};
use super::{files_under, report, root, with_planner};
use crate::program::program;

/// A query that runs after each block, so that the script's output can be split by block.
const SEPARATOR_QUERY: &str = "SELECT 0 AS end_of_example;";
const SEPARATOR_HEADER: &str = "end_of_example";
/// The lines that the separator prints after its header: a rule, its row and the row count.
const SEPARATOR_LINES: usize = 3;

pub(super) async fn check(page: &Page) -> Result<(), Failed> {
    for dialect in DIALECTS {
        let mut examples = page.examples()?;
        examples.retain(|example| example.dialect.is_none_or(|only| only == dialect));
        check_in(dialect, page, examples).await.map_err(|failed| {
            format!("in the dialect {dialect}: {}", failed.message().unwrap_or_default())
        })?;
    }
    Ok(())
}

async fn check_in(dialect: &str, page: &Page, mut examples: Vec<Example>) -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    if examples.iter().any(|example| !example.runs) {
        plan(dialect, page, &examples, cluster.here())?;
    }
    examples.retain(|example| example.runs);
    if examples.is_empty() {
        return Ok(());
    }
    copy_sql_examples(cluster.here())?;
    let printed = cluster.script(&script(&examples), &["--dialect", dialect]).await?;
    compare(page, &examples, &printed)
}

fn plan(dialect: &str, page: &Page, examples: &[Example], directory: &Path) -> Result<(), String> {
    with_planner(|planner| {
        let mut session = Session::default();
        session.settings.use_timeline(TimelineUse::Writes);
        let text = format!("SET 'table.sql-dialect' = '{dialect}'");
        planner
            .plan(&mut session, &Script { text, ..Script::default() })
            .map_err(|errors| errors.to_string())?;
        for example in examples {
            let script = Script {
                text: example.sql.clone(),
                base_directory: directory.display().to_string(),
                ..Script::default()
            };
            let planned = planner.plan(&mut session, &script);
            planned.map_err(|errors| format!("{}: {errors}", page.place(example.line)))?;
        }
        Ok(())
    })
}

fn copy_sql_examples(directory: &Path) -> std::io::Result<()> {
    for file in files_under(Path::new("sql-examples")) {
        let copy = directory.join(&file);
        std::fs::create_dir_all(copy.parent().expect("the file is in a directory"))?;
        std::fs::copy(root().join(file), copy)?;
    }
    Ok(())
}

/// Joins the blocks. Each keeps its line numbers, so errors point into the page.
fn script(examples: &[Example]) -> String {
    let mut script = String::new();
    for Example { line, sql, .. } in examples {
        let padding = "\n".repeat(line - script.matches('\n').count());
        script.extend([padding.as_str(), sql.as_str(), ";", SEPARATOR_QUERY]);
    }
    script
}

fn compare(page: &Page, examples: &[Example], printed: &str) -> Result<(), Failed> {
    let mut lines = printed.lines();
    let mut problems = Vec::new();
    for Example { line, output, .. } in examples {
        let found: Vec<_> = lines.by_ref().take_while(|it| it.trim() != SEPARATOR_HEADER).collect();
        let found = found.join("\n");
        if lines.nth(SEPARATOR_LINES - 1).is_none() {
            problems.push(format!("{}: the script ended inside this block", page.place(*line)));
        } else if let Some(expected) = output
            && cells(expected) != cells(&found)
        {
            problems
                .push(format!("{}\n-- expected\n{expected}-- found\n{found}", page.place(*line)));
        }
    }
    report(&problems)
}

/// Drops blank lines, rules and padding. The width of a streamed column depends on timing.
fn cells(output: &str) -> Vec<Vec<&str>> {
    let has_content = |line: &&str| !line.chars().all(|c| matches!(c, '-' | '+' | ' '));
    output.lines().filter(has_content).map(|line| line.split_whitespace().collect()).collect()
}
