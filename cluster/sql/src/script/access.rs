//! Checks the owners of jobs, which the planner does not know, and logs DDL with its user.

use rainstorm_engine::Error;
use rainstorm_engine::connector::maintenance::Maintenance;
use rainstorm_planner::catalog::{Change, Namespace};
use rainstorm_planner::script::Step;
use rainstorm_planner::statement::SecretCommand;
use rainstorm_planner::user::{User, UserCommand};
use rainstorm_proto::client::{ExecuteRequest, Failed};

use super::Scripts;
use crate::events::Stop;
use crate::planning::Planned;
use crate::users::logged_name;
use crate::{job_names, sql_state};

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
        let given = Some(&request.job_name).filter(|name| !name.is_empty());
        for step in &planned.steps {
            match step {
                Step::StopJob { name } | Step::AlterJob { name, .. } => {
                    let jobs = self.jobs.list().into_iter();
                    for job in jobs.filter(|job| job.id == *name || job.name == *name) {
                        self.check_owner(user, &job.name, false).await?;
                    }
                }
                Step::Job(job) => {
                    for name in [given, planned.job_name.as_ref(), job.name.as_ref()] {
                        let Some(name) = name else { continue };
                        job_names::check(name)?;
                        self.check_owner(user, name, true).await?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that the user owns the script of this name, or that it `may_be_new` and is.
    async fn check_owner(&self, user: &User, name: &str, may_be_new: bool) -> Result<(), Stop> {
        let record = self.node.job_records().read(name).await?;
        let is_new = record.submission.is_none() && record.last_run.is_none();
        if record.owner() == user.as_owner() || (may_be_new && is_new) {
            return Ok(());
        }
        let message = format!("permission denied: user '{}' does not own job {name}", user.name());
        let sql_state = sql_state::PERMISSION_DENIED.to_owned();
        Err(Stop::Failed(Failed { message, sql_state, ..Failed::default() }))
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
