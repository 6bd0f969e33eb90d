//! Makes the changes of a plan.
//!
//! Nothing records how far it has come. Each step leaves a cluster from which a new plan leads to the same
//! end, and an object is recorded as part of the project from before its creation until after its removal.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_catalog::text_sql;
use rainstorm_proto::client::{ExecuteRequest, Restore};
use rainstorm_proto::current::projects::Outcome;
use rainstorm_sql_service::{JobFit, ProjectHost, WAIT};

use crate::declaration::Project;
use crate::object::Kind;
use crate::plan::{Action, JobStart, Owners, Plan, Step, job_request, record_of};
use crate::problem::{Problems, Result};
use crate::statement::Sql;

/// How often the tables of a source are checked while they are copied.
const COPY_INTERVAL: Duration = Duration::from_millis(200);

/// Applies a project, and returns what has happened.
pub(crate) async fn apply(host: &ProjectHost, project: &Arc<Project>) -> Result<Outcome> {
    let _turn = host.take_turn().await?;
    let name = &project.request.name;
    let owners = Arc::new(Owners::read(host, project).await?);
    let first = Plan::make(host, project, &owners).await?;
    check_losses(&first, project)?;
    let outcome = first.outcome(project);
    if !first.objects.is_subset(&owners.own) {
        host.store_project(name, &record_of(owners.own.union(&first.objects))).await?;
    }
    for job in &first.dropped_jobs {
        host.report(format!("dropping job {job}")).await?;
        host.stop_job(job).await?;
        let sql = Sql::new(format!("DROP JOB IF EXISTS {}", text_sql(job)), &project.settings);
        host.execute(sql.request()).await?;
    }
    run(host, &first, &first.before).await?;
    let has_waited = await_copies(host, project).await?;
    let mut rest = first;
    let objects = rest.objects.clone();
    // The rest was planned with assumed directories for the new tables.
    if has_waited || !rest.before.is_empty() {
        rest = Plan::make(host, project, &Arc::new(Owners::read(host, project).await?)).await?;
        check_losses(&rest, project)?;
        if let Some(step) = rest.before.first() {
            return Err(Problems::new(format!(
                "{} has changed in the meantime; apply the project again",
                step.object
            )));
        }
    }
    if !rest.switch.is_empty() {
        host.switch(&rest.base, &rest.staged, &rest.switch, &rest.versions).await?;
    }
    run(host, &rest, &rest.after).await?;
    for job in &rest.jobs {
        start_job(host, project, job).await?;
    }
    if objects != owners.own {
        host.store_project(name, &record_of(&objects)).await?;
    }
    Ok(outcome)
}

fn check_losses(plan: &Plan, project: &Project) -> Result<()> {
    let allowed = &project.request.allowed_losses;
    Problems::check(plan.changes.iter().filter_map(|(object, change)| {
        let loss = change.loss.as_ref()?;
        let cause = if change.action == Action::Dropped { "dropping" } else { "changing" };
        let problem = Problems::new(format!("{cause} {object} loses {loss}")).with_help(&format!(
            "`rainstorm plan` says why; to accept it, add --allow-loss {}",
            object.name
        ));
        (!allowed.iter().any(|name| name.eq_ignore_ascii_case(&object.name))).then_some(problem)
    }))
}

async fn run(host: &ProjectHost, plan: &Plan, steps: &[Step]) -> Result<()> {
    for (index, Step { object, sql }) in steps.iter().enumerate() {
        if index == 0 || steps[index - 1].object != *object {
            for job in plan.stopped_jobs.get(object).into_iter().flatten() {
                host.report(format!("stopping job {job} until an apply has finished")).await?;
                host.stop_job(job).await?;
            }
            host.report(format!("applying {} {}", object.kind.name(), object.name)).await?;
        }
        host.execute(sql.request()).await.map_err(|failed| sql.place(failed))?;
    }
    Ok(())
}

/// Waits for the first copies of the project's mirrored tables, which an interrupted run may have begun.
/// Returns whether there were any.
async fn await_copies(host: &ProjectHost, project: &Project) -> Result<bool> {
    let mut reported = None;
    loop {
        let catalog = host.catalog().await?;
        let sources = project
            .of_kind(Kind::Source)
            .filter_map(|source| catalog.source_named(&source.object.name));
        let tables: Vec<_> =
            sources.flat_map(|source| catalog.tables_of_source(&source.record.id)).collect();
        let uncopied =
            tables.iter().find(|table| table.generation().is_some_and(|id| id.number == 0));
        let Some(name) = uncopied.map(|table| table.name.clone()) else {
            return Ok(reported.is_some());
        };
        if reported.replace(name.clone()).as_ref() != Some(&name) {
            host.report(format!("waiting for the copy of {name}, whose state SHOW SOURCES has"))
                .await?;
        }
        host.pause(COPY_INTERVAL).await?;
    }
}

async fn start_job(host: &ProjectHost, project: &Project, job: &JobStart) -> Result<()> {
    let JobStart { object, is_fresh } = job;
    let Some(declaration) = project.declaration(object) else { return Ok(()) };
    let placed = |failed| declaration.place.place(failed, true);
    let mut request = job_request(declaration);
    let catalog = host.catalog().await?;
    // The plan has checked it with definitions that did not exist yet.
    let standing = host.examine_job(&catalog, &request).await.map_err(placed)?;
    if let (JobFit::Refused(reason), false) = (&standing.fit, is_fresh) {
        return Err(declaration.place.problem(format!("{object} is left as it is: {reason}")));
    }
    host.report(format!("starting job {}", object.name)).await?;
    if host.has_job(&object.name).await? {
        host.stop_job(&object.name).await?;
    }
    let fresh = *is_fresh || standing.fit == JobFit::NoCheckpoint;
    if !fresh {
        host.forget_definitions(&object.name).await?;
    }
    request.variables.insert(WAIT.to_owned(), String::new());
    let request =
        ExecuteRequest { fresh, restore: (!fresh).then_some(Restore { epoch: 0 }), ..request };
    host.execute(request).await.map(drop).map_err(placed)
}
