//! Runs the tests of a project, each on an embedded cluster of its own.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_node::embedded::{Cluster, Config};
use rainstorm_planner::STACK_BYTES;
use rainstorm_project::{TEST_SUFFIX, TestCase, TestSuite};
use rainstorm_proto::current::projects::ProjectRequest;

use super::directory::{drawn, files_in, request_of, shown_path};
use super::junit::{self, TestResult};
use crate::cli::args::Test;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_text;
use crate::cli::stderr::write_stderr;

/// How often `--watch` looks at the files.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn run(test: &Test, context: &Context) -> Result<()> {
    let work = async {
        loop {
            let before = versions(test);
            match Box::pin(run_once(test)).await {
                Err(error @ (CliError::Failed { .. } | CliError::Reported)) if test.watch => {
                    let _ = error.report();
                }
                Ok(()) if test.watch => {}
                outcome => return outcome,
            }
            write_stderr("waiting for changes; Ctrl-C stops\n");
            while versions(test) == before {
                SystemClock.sleep(WATCH_INTERVAL).await;
            }
        }
    };
    context.interrupt.begin().or_interrupted(work).await
}

/// Returns the files of a project with their times and sizes, except the report that the tests write.
fn versions(test: &Test) -> Vec<(PathBuf, Option<SystemTime>, u64)> {
    let report = test.junit.as_deref().and_then(Path::file_name);
    let files = files_in(&test.project.directory).unwrap_or_default().into_iter();
    let version = |path: PathBuf| {
        let metadata = path.metadata().ok()?;
        Some((path, metadata.modified().ok(), metadata.len()))
    };
    files.filter(|path| path.file_name() != report).filter_map(version).collect()
}

async fn run_once(test: &Test) -> Result<()> {
    // An earlier report must not outlast a run that fails before its tests.
    if let Some(path) = test.junit.as_ref().filter(|path| path.is_file()) {
        std::fs::remove_file(path)
            .map_err(|error| CliError::io(format!("cannot write {}", path.display()), error))?;
    }
    let request = request_of(&test.project)?;
    let suite = read(&request)?;
    let is_wanted = |case: &&TestCase| {
        test.only.as_ref().is_none_or(|text| case.name.contains(text) || case.file.contains(text))
    };
    let mut results = Vec::new();
    for case in suite.cases.iter().filter(is_wanted) {
        let result = Box::pin(run_case(&request, &suite, case)).await?;
        let verdict = if result.failure.is_some() { "FAILED" } else { "ok" };
        write_text(&format!("{verdict:<6}  {}:{}  {}\n", result.file, result.line, result.name))?;
        result.failure.as_deref().map(write_text).transpose()?;
        results.push(result);
    }
    if results.is_empty() {
        let wanted = test.only.as_ref().map_or_else(
            || format!("in files named *{TEST_SUFFIX}"),
            |text| format!("with '{text}'"),
        );
        return Err(CliError::new(format!(
            "{} has no tests {wanted}",
            test.project.directory.display()
        )));
    }
    if let Some(path) = &test.junit {
        let unwritable = |error| CliError::io(format!("cannot write {}", path.display()), error);
        std::fs::write(path, junit::report(&request.name, &results)).map_err(unwritable)?;
    }
    let failed = results.iter().filter(|result| result.failure.is_some()).count();
    write_text(&format!("{} passed, {failed} failed\n", results.len() - failed))?;
    if failed > 0 { Err(CliError::Reported) } else { Ok(()) }
}

/// Reads the suite on a thread with a stack for deep plans.
fn read(request: &ProjectRequest) -> Result<TestSuite> {
    let thread = std::thread::Builder::new().name("planning".to_owned()).stack_size(STACK_BYTES);
    let owned = request.clone();
    let started = thread.spawn(|| TestSuite::read(owned));
    let read =
        started.map_err(|error| CliError::io("cannot start a planning thread", error))?.join();
    read.map_err(|_| CliError::new("the planner failed; this is a bug"))?.map_err(|problems| {
        write_stderr(&drawn(request, &problems));
        CliError::Reported
    })
}

async fn run_case(
    request: &ProjectRequest,
    suite: &TestSuite,
    case: &TestCase,
) -> Result<TestResult> {
    let started = SystemClock.instant();
    let data = tempfile::tempdir()
        .map_err(|error| CliError::io("cannot create a temporary directory", error))?;
    let clock = TestSuite::clock_of(case);
    let config = Config {
        slots: Some(1),
        clock: Arc::clone(&clock) as _,
        ..Config::new(data.path().join("data"))
    };
    let cluster = Cluster::start(config).await.map_err(|error| CliError::from_error(&error))?;
    let master =
        cluster.master().ok_or_else(|| CliError::new("the embedded cluster has no leader"))?;
    let (problems, warnings) = suite.run(case, &master, &clock).await;
    drop(master);
    cluster.stop().await;
    let warnings = warnings.iter().flat_map(|warning| ["warning: ", warning, "\n"]);
    Ok(TestResult {
        name: case.name.clone(),
        file: shown_path(request, &case.file),
        line: case.line,
        time: SystemClock.instant().since(started),
        failure: (!problems.is_empty())
            .then(|| drawn(request, &problems) + &warnings.collect::<String>()),
    })
}
