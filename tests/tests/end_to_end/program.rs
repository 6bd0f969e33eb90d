//! The program under test, and the parts that tests are made of.

use std::path::{Path, PathBuf};

use libtest_mimic::{Failed, Trial};
use rainstorm_base::test_size;
use rainstorm_testing::Cluster;
use tokio::process::{Child, Command};

/// The first argument that makes this executable the program.
pub(crate) const AS_PROGRAM: &str = "program";

pub(crate) fn program() -> Command {
    let mut command = Command::new(std::env::current_exe().expect("the running executable"));
    command.arg(AS_PROGRAM).env("NO_COLOR", "1");
    command
}

/// Starts a node with the default name and data directory, and returns it with its address.
pub(crate) async fn serving(cluster: &Cluster, arguments: &[&str]) -> (Child, String) {
    rainstorm_testing::serving(cluster.command(arguments)).await
}

/// Makes a test of an asynchronous function.
pub(crate) fn trial<F>(name: impl Into<String>, test: impl FnOnce() -> F + Send + 'static) -> Trial
where
    F: Future<Output = Result<(), Failed>>,
{
    Trial::test(name.into(), move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(test())
    })
}

/// Returns the variants of the case with this number. The quick form has only the variant that
/// `RAINSTORM_VARIANT` selects, and reports the others as ignored. Consecutive cases run in different variants.
pub(crate) fn variants(case: usize, trials: Vec<Trial>) -> Vec<Trial> {
    if test_size::is_long() {
        return trials;
    }
    let first = test_size::variable("RAINSTORM_VARIANT").unwrap_or(0) as usize;
    let chosen = (first + case) % trials.len();
    let mark = |(number, trial): (usize, Trial)| trial.with_ignored_flag(number != chosen);
    trials.into_iter().enumerate().map(mark).collect()
}

/// Fails a test unless two texts are equal, and shows both.
pub(crate) fn expect_equal(found: &str, expected: &str) -> Result<(), Failed> {
    if found == expected {
        return Ok(());
    }
    Err(format!("-- expected\n{expected}\n-- found\n{found}").into())
}

/// Fails a test unless `text` contains `part`.
pub(crate) fn expect_contains(text: &str, part: &str) -> Result<(), Failed> {
    if text.contains(part) {
        return Ok(());
    }
    Err(format!("expected to find {part:?} in\n{text}").into())
}

/// Returns the repository's root.
pub(crate) fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ lies in the repository").into()
}
