//! Every example runs, prints its documented output, and prints the same on a second run.

use libtest_mimic::{Failed, Trial};
use rainstorm_testing::Cluster;

use super::program::{expect_equal, program, repository, trial};

pub(crate) fn trials() -> Vec<Trial> {
    let mut files = ["sql-examples", "sql-examples/shop"]
        .into_iter()
        .flat_map(|folder| std::fs::read_dir(repository().join(folder)).expect("the examples"))
        .map(|entry| entry.expect("an entry of a folder").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "sql"))
        .collect::<Vec<_>>();
    files.sort();
    let name = |path: &std::path::Path| format!("example::{}", path.display());
    files.into_iter().map(|path| trial(name(&path), move || runs_twice(path))).collect()
}

async fn runs_twice(path: std::path::PathBuf) -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let file = path.to_str().expect("a path of plain characters");
    let text = std::fs::read_to_string(&path)?;
    let run = async || {
        let printed = cluster.run(["run", file]).await.success()?;
        match text.lines().find_map(|line| line.strip_prefix("--   rainstorm fs cat ")) {
            Some(result) => cluster.run(["fs", "cat", result]).await.success(),
            None => Ok(printed),
        }
    };
    let first = run().await?;
    if first.trim().is_empty() {
        return Err("the example prints nothing".into());
    }
    if let Some((_, said)) = text.split_once("-- It prints:\n") {
        let lines = said.split_inclusive('\n').map(|line| line.strip_prefix("-- ").unwrap_or(line));
        expect_equal(&first, &lines.collect::<String>())?;
    }
    let second = run().await?;
    expect_equal(&cells(&second), &cells(&first))
}

/// Drops the padding of tables: a stream's columns are wider if its first rows are shown before the others are known.
fn cells(output: &str) -> String {
    let rows = output.lines().filter(|line| !line.starts_with("--"));
    let rows = rows.map(|row| row.split_whitespace().collect::<Vec<_>>().join(" "));
    rows.collect::<Vec<_>>().join("\n")
}
