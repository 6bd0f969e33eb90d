//! `rainstorm test`, `plan` and `apply`.

mod changes;
mod directory;
mod junit;
mod suite;

use rainstorm_proto::current::projects::project_event::Event;
use rainstorm_proto::current::projects::{Outcome, ProjectRequest};
use tonic::{Code, Status};

use self::directory::{drawn, request_of};
use crate::cli::args::{Plan, PlanFormat, Target, Test};
use crate::cli::connect::{ClusterClient, connect_or_start, connect_running, owner};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::login::is_url;
use crate::cli::output::{write_results, write_text};
use crate::cli::progress::ProgressLine;
use crate::cli::stderr::write_stderr;

/// Compares a project with the cluster, and makes the changes if it `applies`.
pub(crate) async fn plan(plan: &Plan, applies: bool, context: &Context) -> Result<()> {
    let request = ProjectRequest {
        applies,
        allowed_losses: plan.allow_loss.clone(),
        kept_states: plan.keep_state.clone(),
        adopts: plan.adopt,
        ..request_of(&plan.project)?
    };
    let outcome = send(&plan.project.target, &request, context).await?;
    match plan.format {
        PlanFormat::Text => write_text(&changes::text(&request, &outcome.changes))?,
        PlanFormat::Json => write_results(changes::json(&request, &outcome.changes).as_bytes())?,
    }
    if !applies && outcome.changes.iter().any(changes::is_change) {
        Err(CliError::HasChanges)
    } else {
        Ok(())
    }
}

/// Runs the tests of a project, or writes the declarations that they need.
pub(crate) async fn test(test: &Test, context: &Context) -> Result<()> {
    if !test.declare {
        return Box::pin(suite::run(test, context)).await;
    }
    // Adopting lets the plan describe a source that was created by hand.
    let request = ProjectRequest { adopts: true, ..request_of(&test.project)? };
    let mirrors = send(&test.project.target, &request, context).await?.mirrors;
    if mirrors.is_empty() {
        write_stderr("note: the project has no source\n");
    }
    for file in mirrors {
        let path = test.project.directory.join(file.name);
        let unwritable = |error| CliError::io(format!("cannot write {}", path.display()), error);
        std::fs::write(&path, file.text).map_err(unwritable)?;
        write_text(&format!("{}\n", path.display()))?;
    }
    Ok(())
}

async fn send(target: &Target, request: &ProjectRequest, context: &Context) -> Result<Outcome> {
    if target.master.as_deref().is_some_and(is_url) {
        return Err(CliError::new(
            "this command has no login: give it the HOST:PORT of a node, and the cluster key",
        ));
    }
    let mut connection = if target.master.is_none() && owner(&target.data)?.is_some() {
        connect_running(target, context).await?
    } else {
        connect_or_start(target, false, context).await?
    };
    let outcome = context.interrupt.begin().or_interrupted(follow(&mut connection, request)).await;
    let has_jobs =
        outcome.iter().flat_map(|outcome| &outcome.changes).any(|change| change.kind == "job");
    if request.applies && has_jobs && connection.is_embedded() {
        write_stderr(
            "note: the jobs stop with this embedded cluster; `rainstorm local` starts a lasting one\n",
        );
    }
    connection.close().await;
    outcome
}

/// Shows the progress of a request until it ends.
async fn follow(connection: &mut ClusterClient, request: &ProjectRequest) -> Result<Outcome> {
    let failed = |status: Status| match status.code() {
        Code::Unimplemented => CliError::new("projects need a cluster of release 0.5 or later"),
        _ => CliError::status(&status),
    };
    let mut events = connection.projects.run(request.clone()).await.map_err(failed)?.into_inner();
    let mut progress = ProgressLine::new();
    let mut build = String::new();
    loop {
        let event = events.message().await.map_err(failed)?;
        let event =
            event.ok_or_else(|| CliError::new("lost the master; run the command again"))?.event;
        if !matches!(event, Some(Event::Build(_))) {
            progress.clear();
        }
        match event {
            Some(Event::Build(read)) => {
                if build != read.job_id {
                    build.clone_from(&read.job_id);
                    progress.start(&build, true);
                }
                progress.show(&read);
            }
            Some(Event::Progress(text)) => write_stderr(&format!("{text}\n")),
            Some(Event::Warning(text)) => write_stderr(&format!("warning: {text}\n")),
            Some(Event::Outcome(outcome)) => return Ok(outcome),
            Some(Event::Failure(failure)) => {
                write_stderr(&drawn(request, &failure.problems));
                return Err(CliError::Reported);
            }
            None => {}
        }
    }
}
