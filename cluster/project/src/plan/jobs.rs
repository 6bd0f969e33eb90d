//! Compares the named jobs with what the cluster has stored under their names.

use rainstorm_catalog::{Catalog, Relation, TableDefinition};
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_sql_service::dialects::DIALECT;
use rainstorm_sql_service::{JobFit, JobStanding, ProjectHost, SubmittedJob, moved_tables};

use super::views::{has_same_columns, is_same_function, is_same_view};
use super::{Action, Change, Owners, Plan};
use crate::declaration::{Declaration, Project};
use crate::object::{Kind, Object};
use crate::problem::{Problems, Result};
use crate::statement::{FOLLOWING, is_same_sql};

/// A job that is to be started.
pub(crate) struct JobStart {
    pub(crate) object: Object,
    /// Whether it starts from the beginning even if it has a checkpoint.
    pub(crate) is_fresh: bool,
}

pub(crate) fn job_request(declaration: &Declaration) -> ExecuteRequest {
    let job_name = declaration.object.name.clone();
    ExecuteRequest { job_name, detached: true, ..declaration.place.sql().request() }
}

impl Plan {
    pub(super) async fn compare_jobs(
        &mut self,
        host: &ProjectHost,
        project: &Project,
        owners: &Owners,
    ) -> Result<()> {
        for declaration in project.of_kind(Kind::Job) {
            let Declaration { object, place, .. } = declaration;
            let placed = |failed| place.place(failed, true);
            let exists = host.has_job(&object.name).await.map_err(placed)?;
            if exists {
                owners.check_own(project, declaration)?;
            }
            let request = job_request(declaration);
            let standing = host.examine_job(&self.result, &request).await.map_err(placed)?;
            let mut change =
                if exists { change_of(&request, standing) } else { Change::new(Action::Created) };
            if change.action != Action::Unchanged {
                let (sql, catalog) = (place.sql(), self.result.clone());
                if host.plan(move |planner| sql.runs_once(&catalog, planner)).await?? {
                    change.reasons.push(format!("it runs once and then ends; {FOLLOWING}"));
                }
                self.jobs
                    .push(JobStart { object: object.clone(), is_fresh: change.loss.is_some() });
            }
            self.objects.insert(object.clone());
            self.changes.insert(object.clone(), change);
        }
        for job in
            owners.own.iter().filter(|own| own.kind == Kind::Job && !self.objects.contains(own))
        {
            if host.has_job(&job.name).await? {
                self.dropped_jobs.push(job.name.clone());
                let output = "its output so far stays".to_owned();
                let loss = Some("its state, its checkpoints and its savepoints".to_owned());
                self.changes
                    .insert(job.clone(), Change { output, loss, ..Change::new(Action::Dropped) });
            }
        }
        Ok(())
    }

    /// Finds the jobs that must stop for a step. Fails for one that the plan does not start again or drop.
    pub(super) fn find_jobs_to_stop(
        &mut self,
        host: &ProjectHost,
        project: &Project,
    ) -> Result<()> {
        for (object, table) in &self.checked_tables {
            let Some(stored) = table.managed() else { continue };
            let is_rewritten = self.result.exact_table(&table.name).and_then(|new| new.managed());
            let is_rewritten = is_rewritten.is_some_and(|new| new.url() != stored.url());
            let (mut jobs, verb) = if is_rewritten {
                (host.users_of(stored.url()), "uses")
            } else {
                (host.writers_of(stored.url()), "writes")
            };
            jobs.retain(|job| !self.dropped_jobs.contains(job));
            for job in &jobs {
                let change = self.changes.get_mut(&Object::new(Kind::Job, job));
                let Some(change) = change.filter(|change| change.action != Action::Unchanged)
                else {
                    let message =
                        format!("cannot change {object}: job {job} {verb} table '{}'", table.name);
                    let problem = match project.declaration(object) {
                        Some(declaration) => declaration.place.problem(message),
                        None => Problems::new(message),
                    };
                    return Err(problem.with_help("stop that job first"));
                };
                change.reasons.push(format!("it is stopped before {object} changes"));
            }
            self.stopped_jobs.insert(object.clone(), jobs);
        }
        Ok(())
    }
}

fn change_of(
    request: &ExecuteRequest,
    JobStanding { submitted, definitions, fit }: JobStanding,
) -> Change {
    let mut reasons = submitted.as_ref().map_or_else(
        || vec!["it has not been submitted".to_owned()],
        |submitted| differences(submitted, request, &definitions),
    );
    let is_running = submitted.as_ref().is_some_and(|job| job.is_running);
    let rewritten = submitted
        .iter()
        .flat_map(|job| moved_tables(&job.definitions, &definitions))
        .find(|(name, _)| definitions.exact_table(name).is_some());
    let has_finished = submitted.is_some_and(|job| job.has_finished) && !is_running;
    if reasons.is_empty() && (is_running || has_finished) {
        return Change::default();
    }
    let is_resumed = reasons.is_empty();
    reasons.extend(is_resumed.then(|| "it has stopped".to_owned()));
    let obstacle = match fit {
        _ if has_finished => "it has finished".to_owned(),
        JobFit::NoCheckpoint if is_running => "it has no checkpoint yet".to_owned(),
        JobFit::NoCheckpoint => return Change { reasons, ..Change::new(Action::Created) },
        // The advice at its end is for `submit`.
        JobFit::Refused(reason) => {
            let cause = reason.split(". Undo the change").next().unwrap_or_default();
            format!("it cannot continue from its checkpoint: {cause}")
        }
        JobFit::Fits if let Some((table, _)) = rewritten => {
            format!("it cannot continue from its checkpoint, because table '{table}' is rewritten")
        }
        JobFit::Fits if is_resumed => {
            let output = "its output so far stays, and it continues from its checkpoint".to_owned();
            return Change { output, ..Change::altered(reasons) };
        }
        JobFit::Fits => {
            let output =
                "its output so far stays, and the change applies to the rows after its last checkpoint".to_owned();
            return Change { reasons, output, ..Change::new(Action::StateKept) };
        }
    };
    reasons.push(obstacle);
    Change {
        action: Action::Rebuilt,
        reasons,
        cost: "reads its inputs from the beginning".to_owned(),
        output:
            "its output so far stays, and is written again unless its target replaces rows by key"
                .to_owned(),
        loss: Some("its state and its positions".to_owned()),
    }
}

fn differences(
    submitted: &SubmittedJob,
    wanted: &ExecuteRequest,
    definitions: &Catalog,
) -> Vec<String> {
    let mut reasons = Vec::new();
    if !is_same_sql(&submitted.request.text, &wanted.text) {
        reasons.push("its query changes".to_owned());
    }
    let settings = |request: &ExecuteRequest| {
        let mut settings = request.settings.clone();
        settings.retain(|key, value| key != DIALECT || value != "default");
        settings
    };
    if settings(&submitted.request) != settings(wanted) {
        reasons.push("its settings change".to_owned());
    }
    let old = &submitted.definitions;
    let relations =
        definitions.relations().filter(|new| match (old.exact_relation(new.name()), new) {
            (Some(Relation::View(old)), Relation::View(new)) => !is_same_view(old, new),
            (Some(Relation::Table(old)), Relation::Table(new)) => !reads_alike(old, new),
            (Some(old), new) => old.kind().name() != new.kind().name(),
            (None, _) => false,
        });
    let functions = definitions
        .functions()
        .filter(|new| old.function(&new.name).is_some_and(|old| !is_same_function(old, new)));
    let names =
        relations.map(Relation::name).chain(functions.map(|function| function.name.as_str()));
    reasons.extend(names.map(|name| format!("it uses '{name}', which changes")));
    reasons
}

/// Returns whether a running job has no reason to restart with another definition of a table. It follows the
/// new versions of views and of mirrored tables by itself.
fn reads_alike(old: &TableDefinition, new: &TableDefinition) -> bool {
    let has_successors = new.is_materialized_view() || new.mirror().is_some();
    has_same_columns(old, new) && (has_successors || is_same_sql(&old.to_sql(), &new.to_sql()))
}
