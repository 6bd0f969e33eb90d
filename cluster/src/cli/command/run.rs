//! `rainstorm run` and `rainstorm submit`.

use std::path::Path;
use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_planner::prepared::StatementText;
use rainstorm_proto::client::{ExecuteRequest, Job, ListJobsRequest};
use rainstorm_sql_service::WAIT;

use crate::cli::args::{JobOptions, Run, ScriptOptions, Submit};
use crate::cli::connect::{ClusterClient, connect_or_start, connect_running};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::execute::{Outcome, ResultView, execute};
use crate::cli::output::write_results;
use crate::cli::request::{resume_command, script_request};
use crate::cli::stderr::write_stderr;

/// The setting that names a job if `--name` is absent.
const JOB_NAME: &str = "pipeline.name";
/// How often `submit --wait` asks a later leader for its jobs.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How many times in a row it may fail to reach one.
const RECONNECTS_MAX: usize = 20;
const OWN_TABLES: &str = "note: the script's tables exist only in its job; to query one by name, \
                          run its CREATE TABLE in `rainstorm sql`\n";

/// Runs a script and shows its results.
pub(crate) async fn run(run: Run, context: &Context) -> Result<()> {
    let mut request = request(&run.file, &run.job, &run.script)?;
    name_after(&run.file, &mut request);
    let mut connection = connect_or_start(&run.target, true, context).await?;
    let mut view = ResultView::new(run.format, &run.file.display().to_string(), false);
    view.set_resume_command(resume_command(std::env::args(), &request.text));
    let outcome = execute(&mut connection, request, &mut view, &context.interrupt).await;
    connection.close().await;
    outcome.into_result()
}

/// Starts a script's job and prints its id.
pub(crate) async fn submit(submit: Submit, context: &Context) -> Result<()> {
    let mut request =
        ExecuteRequest { detached: true, ..request(&submit.file, &submit.job, &submit.script)? };
    name_after(&submit.file, &mut request);
    if submit.wait {
        request.variables.insert(WAIT.to_owned(), String::new());
    }
    let has_tables = creates_table(&request.text);
    let mut connection = connect_running(&submit.target, context).await?;
    let mut view = ResultView::new(submit.format, &submit.file.display().to_string(), false);
    match execute(&mut connection, request, &mut view, &context.interrupt).await {
        Outcome::Lost => {
            write_stderr("note: lost the master; waiting for the next leader\n");
            let waiting = Box::pin(await_jobs(&mut connection, &view, context));
            context.interrupt.begin().or_interrupted(waiting).await?;
        }
        Outcome::Cancelled if let (true, Some(job)) = (submit.wait, view.jobs().first()) => {
            write_stderr(&format!(
                "note: job {job} continues; `rainstorm cancel {job}` stops it\n"
            ));
            return Err(CliError::Interrupted);
        }
        outcome => outcome.into_result()?,
    }
    if has_tables {
        write_stderr(OWN_TABLES);
    }
    write_results(format!("{}\n", view.jobs().first().map_or("", String::as_str)).as_bytes())
}

/// Waits under later leaders for the jobs that the first has named after the script itself.
async fn await_jobs(
    connection: &mut ClusterClient,
    view: &ResultView,
    context: &Context,
) -> Result<()> {
    let mut failures = 0;
    loop {
        SystemClock.sleep(POLL_INTERVAL).await;
        let Ok(listed) = connection.client.list_jobs(ListJobsRequest::default()).await else {
            failures += 1;
            match connection.reconnect(context).await {
                Err(error) if failures >= RECONNECTS_MAX => return Err(error),
                _ => continue,
            }
        };
        failures = 0;
        if have_results(&listed.into_inner().jobs, view)? {
            return Ok(());
        }
    }
}

fn have_results(listed: &[Job], view: &ResultView) -> Result<bool> {
    // A job that has started before its predecessor belongs to an earlier run.
    let mut since = 0;
    let mut are_ready = true;
    for id in &view.jobs()[1..] {
        let own = listed.iter().filter(|job| job.id == *id && job.started_ms >= since);
        let Some(job) = own.max_by_key(|job| job.started_ms) else { return Ok(false) };
        if ["failed", "cancelled", "suspended"].contains(&job.state.as_str()) {
            let reason =
                if job.error.is_empty() { String::new() } else { format!(": {}", job.error) };
            return Err(CliError::new(format!("job {id} is {}{reason}", job.state)));
        }
        are_ready &= job.state == "finished" || (!view.is_bounded(id) && job.epoch > 0);
        since = job.started_ms;
    }
    Ok(are_ready)
}

/// Returns whether a script creates a table without calling it TEMPORARY.
fn creates_table(script: &str) -> bool {
    StatementText::split(script).unwrap_or_default().iter().any(|statement| {
        let words = statement.tokens().take(2).map(|token| token.to_string().to_uppercase());
        words.eq(["CREATE", "TABLE"])
    })
}

/// Reads a script, and builds the request that runs it.
pub(super) fn request(
    file: &Path,
    job: &JobOptions,
    options: &ScriptOptions,
) -> Result<ExecuteRequest> {
    let read = |error| CliError::io(format!("cannot read {}", file.display()), error);
    let text = std::fs::read_to_string(file).map_err(read)?;
    let absolute = std::path::absolute(file).map_err(read)?;
    let directory = absolute.parent().map_or_default(Path::to_path_buf);
    Ok(ExecuteRequest {
        text,
        job_name: job.name.clone().unwrap_or_default(),
        restore: job.start.restore(),
        from: job.start.from.clone().unwrap_or_default(),
        fresh: job.start.fresh,
        ..script_request(options, &directory)
    })
}

/// Names the job after its script, unless it already has a name. An interrupted script then finds
/// its checkpoints, and does not silently start from the beginning.
fn name_after(file: &Path, request: &mut ExecuteRequest) {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    let name = stem.chars().map(plain).collect::<String>();
    if request.job_name.is_empty() && !name.is_empty() {
        request.settings.entry(JOB_NAME.to_owned()).or_insert(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_named_after_its_script_unless_something_else_names_it() {
        let mut request = ExecuteRequest::default();
        name_after(Path::new("a/my copy.v2.sql"), &mut request);
        assert_eq!(request.settings[JOB_NAME], "my-copy-v2");
        name_after(Path::new("other.sql"), &mut request);
        assert_eq!(request.settings[JOB_NAME], "my-copy-v2");
        let mut named = ExecuteRequest { job_name: "mine".into(), ..ExecuteRequest::default() };
        name_after(Path::new("other.sql"), &mut named);
        assert!(named.settings.is_empty());
    }
}
