//! Checks the manual against the product: its SQL examples, its links and its generated references.
//!
//! Run with `cargo test --test end_to_end manual`.

mod examples;
mod functions;
mod links;
mod markdown;
mod options;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use libtest_mimic::{Failed, Trial};
use rainstorm_core::time::{ClockRef, SystemClock};
use rainstorm_planner::Planner;

use self::markdown::Page;
use super::program::trial;

/// Directories that hold no documentation.
const IGNORED_DIRECTORIES: &[&str] = &[".git", "node_modules", "rainstorm-data", "target"];

pub(crate) fn trials() -> Vec<Trial> {
    let mut trials = vec![
        Trial::test("manual::links_resolve", links::resolve),
        Trial::test("manual::every_page_is_linked", links::reach_every_page),
        Trial::test("manual::functions_match_the_registry", functions::match_the_registry),
        Trial::test("manual::options_match_the_declarations", options::match_the_declarations),
        Trial::test("manual::fences_are_checked", markdown::fences_are_checked),
    ];
    let is_manual = |path: &PathBuf| path.starts_with("docs") || path == Path::new("README.md");
    for path in markdown_files().into_iter().filter(is_manual) {
        let name = format!("manual::examples::{}", path.display());
        trials.push(trial(name, move || async move { examples::check(&Page::read(&path)?).await }));
    }
    trials
}

/// Returns the root of the checkout whose pages are tested.
fn root() -> PathBuf {
    if let Some(root) = std::env::var_os("INSTA_WORKSPACE_ROOT") {
        return root.into();
    }
    let package = std::env::var_os("CARGO_MANIFEST_DIR");
    let package = package.map_or_else(|| PathBuf::from(env!("CARGO_MANIFEST_DIR")), PathBuf::from);
    package.parent().expect("tests/ is inside the repository").into()
}

/// Lists the repository's Markdown files, relative to its root.
fn markdown_files() -> Vec<PathBuf> {
    let mut files = files_under(Path::new(""));
    files.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    files
}

/// Lists the files below a directory in sorted order. All paths are relative to the root.
fn files_under(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(root().join(directory)).expect("a directory of the repository") {
        let entry = entry.expect("a directory entry");
        let path = directory.join(entry.file_name());
        if !entry.path().is_dir() {
            files.push(path);
        } else if !IGNORED_DIRECTORIES.iter().any(|ignored| entry.file_name() == *ignored) {
            files.extend(files_under(&path));
        }
    }
    files.sort();
    files
}

/// Calls `work` with a planner, on a thread with the stack size that planning needs.
fn with_planner<T: Send>(work: impl FnOnce(&Planner) -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(rainstorm_planner::STACK_BYTES);
        let running = thread.spawn_scoped(scope, || {
            let clock: ClockRef = Arc::new(SystemClock);
            work(&Planner::new(&clock))
        });
        running.expect("a new thread").join().expect("planning does not panic")
    })
}

/// Checks that a generated page has this text, or writes it if `RAINSTORM_UPDATE_DOCS` is 1.
fn check_generated(page: &str, text: &str) -> Result<(), Failed> {
    let path = root().join(page);
    if std::env::var_os("RAINSTORM_UPDATE_DOCS").is_some_and(|value| value == "1") {
        return Ok(std::fs::write(path, text)?);
    }
    if std::fs::read_to_string(path)? != text {
        return Err(format!("{page} is out of date; rerun with RAINSTORM_UPDATE_DOCS=1").into());
    }
    Ok(())
}

/// Fails a test with all of its problems, if it found any.
fn report(problems: &[String]) -> Result<(), Failed> {
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n").into()) }
}
