//! Checks the owners of jobs, which the planner does not know, and logs DDL with its user.

use std::collections::BTreeSet;

use rainstorm_engine::Error;
use rainstorm_engine::connector::maintenance::Maintenance;
use rainstorm_planner::catalog::{Change, Namespace};
use rainstorm_planner::script::Step;
use rainstorm_planner::statement::SecretCommand;
use rainstorm_planner::user::UserCommand;
use rainstorm_proto::client::ExecuteRequest;

use super::Scripts;
use crate::events::Stop;
use crate::job_names;
use crate::planning::Planned;
use crate::users::{check_owner, logged_name};

impl Scripts {
    /// Refuses a script that would change the job of another user, or store a password.
    pub(super) async fn authorize(
        &self,
        request: &ExecuteRequest,
        planned: &Planned,
    ) -> Result<(), Stop> {
        let manages_users = |it: &Step| matches!(it, Step::User(it) if *it != UserCommand::Show);
        if request.detached && planned.steps.iter().any(manages_users) {
            let message = "a submitted script cannot manage users, because its text is stored; use \
                           `rainstorm sql` or `rainstorm run`";
            return Err(Error::Invalid(message.to_owned()).into());
        }
        let Some(user) = planned.user.as_ref().filter(|it| it.as_owner().is_some()) else {
            return Ok(());
        };
        let records = self.node.job_records();
        let given = Some(&request.job_name).filter(|name| !name.is_empty());
        let mut names = BTreeSet::new();
        for step in &planned.steps {
            match step {
                Step::StopJob { name } | Step::AlterJob { name, .. } => {
                    let mut jobs = self.jobs.list();
                    jobs.retain(|job| job.id == *name || job.name == *name);
                    if jobs.is_empty() {
                        // By the time that the step runs, the name could be another's.
                        return Err(Error::Invalid(format!("there is no job {name}")).into());
                    }
                    for job in jobs {
                        check_owner(user, &job.name, &records.read(&job.name).await?)?;
                    }
                }
                Step::Job(job) => {
                    names.extend([given, planned.job_name.as_ref(), job.name.as_ref()]);
                }
                Step::Batch { .. } | Step::Maintain(..) => {
                    names.extend([given, planned.job_name.as_ref()]);
                }
                _ => {}
            }
        }
        for name in names.into_iter().flatten() {
            job_names::check(name)?;
            let record = records.read(name).await?;
            if record.submission.is_some() || record.last_run.is_some() {
                check_owner(user, name, &record)?;
            }
        }
        Ok(())
    }
}

/// Logs what a script has changed in the shared catalog, and the other DDL that it is about to run.
/// The SQL is left out, because it may have passwords.
pub(super) fn log_ddl(planned: &Planned) {
    let defined = planned.catalog_changes().into_iter().map(|(namespace, name, change)| {
        let kind = if namespace == Namespace::Function { "function" } else { "relation" };
        match change {
            Change::Created => format!("{kind} {name} created"),
            Change::Altered => format!("{kind} {name} altered"),
            Change::Dropped => format!("{kind} {name} dropped"),
        }
    });
    let requested = planned.steps.iter().filter_map(|step| {
        Some(match step {
            Step::Secret(SecretCommand::Create { name, .. }) => format!("CREATE SECRET {name}"),
            Step::Secret(SecretCommand::Drop { name, .. }) => format!("DROP SECRET {name}"),
            Step::View(step) => format!("{:?} of materialized view {}", step.action, step.name),
            Step::Purge(purge) => format!("PURGE of {}", purge.directory),
            Step::StopJob { name } => format!("STOP JOB {name}"),
            Step::AlterJob { name, .. } => format!("ALTER JOB {name}"),
            Step::Maintain(_, Maintenance::ShowPartitions(_)) => return None,
            Step::Maintain(sink, operation) => format!("{operation:?} of {}", sink.table),
            _ => return None,
        })
    });
    for change in defined.chain(requested) {
        tracing::info!(user = logged_name(planned.user.as_ref()), change, "DDL");
    }
}
