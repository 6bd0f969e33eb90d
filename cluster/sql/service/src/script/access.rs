//! Checks what the planner cannot: the owners of jobs, and privileges that are lost later. Also logs
//! DDL with its user.

use std::collections::BTreeSet;

use rainstorm_catalog::{Change, Difference, Namespace};
use rainstorm_core::Error;
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_core::secret::SecretKeys;
use rainstorm_jobs::record::JobRecord;
use rainstorm_planner::Needs;
use rainstorm_planner::steps::{PipelineId, PipelineStep, Step};
use rainstorm_planner::syntax::SecretCommand;
use rainstorm_planner::users::{RESTRICTED, TokenAction, USER, User, UserCommand, name_of};
use rainstorm_proto::client::{ExecuteRequest, Job};

use super::{ScriptRun, Scripts};
use crate::events::Stop;
use crate::job_names;
use crate::planning::{Planned, VIEW_VARIABLE};
use crate::users::{check_owner, denied, logged_name};

impl Scripts {
    /// Refuses a script that would change the job of another user, store a password, or turn a
    /// restricted token into other credentials.
    pub(super) async fn authorize(
        &self,
        request: &ExecuteRequest,
        planned: &Planned,
        is_resumed: bool,
    ) -> Result<(), Stop> {
        let manages_users = |it: &Step| matches!(it, Step::User(it) if *it != UserCommand::Show);
        if request.detached && planned.steps.iter().any(manages_users) {
            let message = "a submitted script cannot manage users, because its text is stored; use \
                           `rainstorm sql` or `rainstorm run`";
            return Err(Error::Invalid(message.to_owned()).into());
        }
        let creates_secret = |it: &Step| matches!(it, Step::Secret(SecretCommand::Create { .. }));
        if request.detached
            && !is_resumed
            && !SecretKeys::installed().is_empty()
            && planned.steps.iter().any(creates_secret)
        {
            let message = "a submitted script cannot create a secret, because its text is stored \
                           without encryption; use `rainstorm sql` or `rainstorm run`";
            return Err(Error::Invalid(message.to_owned()).into());
        }
        if request.variables.contains_key(RESTRICTED) && planned.steps.iter().any(changes_logins) {
            return Err(denied(
                "a restricted token, such as the console's, cannot create tokens, change passwords \
                 or manage users; log in with a password, as with `rainstorm sql` or psql",
            ));
        }
        if !is_resumed {
            self.check_python(request, &planned.steps).await?;
        }
        let Some(user) = planned.user.as_ref().filter(|it| it.as_owner().is_some()) else {
            return Ok(());
        };
        let records = self.node.job_records();
        let given = Some(&request.job_name).filter(|name| !name.is_empty());
        let mut names = BTreeSet::new();
        for step in &planned.steps {
            match step {
                Step::StopJob { name }
                | Step::AlterJob { name, .. }
                | Step::Pipeline(PipelineStep::ResetWatermark(PipelineId::Job(name))) => {
                    let jobs = self.listed_as(name);
                    if jobs.is_empty() {
                        // By the time that the step runs, the name could be another's.
                        return Err(Error::Invalid(format!("there is no job {name}")).into());
                    }
                    self.check_owns(Some(user), name, &jobs).await?;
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
            if has_run(&record) {
                check_owner(user, name, &record)?;
            }
        }
        Ok(())
    }

    /// Checks the Python functions that a script creates.
    async fn check_python(&self, request: &ExecuteRequest, steps: &[Step]) -> Result<(), Stop> {
        for step in steps {
            let Step::Pipeline(PipelineStep::CheckPython(function)) = step else { continue };
            if request.variables.contains_key(RESTRICTED) {
                return Err(denied(
                    "a restricted token, such as the console's, cannot create a Python function; log in \
                     with a password, as with `rainstorm sql` or psql",
                ));
            }
            Box::pin(rainstorm_runtime::python::check(function, &self.node.connectors)).await?;
        }
        Ok(())
    }

    /// Lists the jobs that have this id, or belong to the script of this name.
    pub(super) fn listed_as(&self, name: &str) -> Vec<Job> {
        let mut jobs = self.jobs.list();
        jobs.retain(|job| job.id == name || job.name == name);
        jobs
    }

    /// Checks that a user is an admin, or owns the script `name` and the `jobs` that are listed as
    /// that. A job without a record, such as a query, belongs to the user who started it.
    pub(super) async fn check_owns(
        &self,
        user: Option<&User>,
        name: &str,
        jobs: &[Job],
    ) -> Result<(), Stop> {
        let Some(user) = user.filter(|it| it.as_owner().is_some()) else { return Ok(()) };
        let records = self.node.job_records();
        for job in jobs {
            let record = records.read(&job.name).await?;
            if has_run(&record) || job.user != user.name() {
                check_owner(user, &job.name, &record)?;
            }
        }
        let record = records.read(name).await?;
        if has_run(&record) { check_owner(user, name, &record) } else { Ok(()) }
    }

    /// Returns the name of the user who sent a script, or who owns the view that it maintains.
    pub(super) async fn started_by(&self, request: &ExecuteRequest) -> Option<String> {
        let name = |identity: &str| name_of(identity).to_owned();
        let Some(view) = request.variables.get(VIEW_VARIABLE) else {
            return request.variables.get(USER).map(String::as_str).map(name);
        };
        // The name is only shown, so the job runs without it if the catalog cannot be read.
        let snapshot = self.planner.catalog.snapshot().await.ok()?;
        snapshot.catalog.owner(Namespace::Relation, view).map(name)
    }
}

impl ScriptRun {
    /// Runs the steps of a script until its user loses a privilege that they need.
    pub(super) async fn while_permitted(
        &self,
        needs: &Needs,
        steps: impl Future<Output = Result<(), Stop>>,
    ) -> Result<(), Stop> {
        if needs.is_empty() {
            return steps.await;
        }
        let login = self.session.user.as_ref().map(|user| user.identity.as_str());
        let transaction = self.session.transaction().map(|open| open.id.clone());
        let revoked = self.scripts.planner.until_revoked(needs, login, transaction.as_deref());
        // The privileges are checked before any further row is sent.
        tokio::select! {
            biased;
            revoked = Box::pin(revoked) => revoked,
            ended = steps => ended,
        }
    }
}

fn has_run(record: &JobRecord) -> bool {
    record.submission.is_some() || record.last_run.is_some()
}

/// Returns whether a step changes who can log in, except by dropping a token.
fn changes_logins(step: &Step) -> bool {
    let Step::User(command) = step else { return false };
    !matches!(
        command,
        UserCommand::Show
            | UserCommand::Token { action: TokenAction::Show | TokenAction::Drop { .. }, .. }
    )
}

/// Returns whether a script has changed or dropped an object of the shared catalog, or its grants.
pub(super) fn may_remove_privileges(planned: &Planned) -> bool {
    planned.shared_catalog().is_some_and(|before| {
        let differences = planned.catalog().differences_since(&before.catalog);
        differences.into_iter().any(|difference| difference.change != Some(Change::Created))
    })
}

/// Logs what a script has changed in the shared catalog, and the other DDL that it is about to run.
/// The SQL is left out, because it may have passwords.
pub(super) fn log_ddl(planned: &Planned) {
    let before = planned.shared_catalog().map(|shared| &shared.catalog);
    let differences = before.into_iter().flat_map(|it| planned.catalog().differences_since(it));
    let defined = differences.map(|Difference { namespace, name, change, .. }| {
        let verb = match change {
            Some(Change::Created) => "created",
            Some(Change::Altered) => "altered",
            Some(Change::Dropped) => "dropped",
            None => "has other grants or another owner",
        };
        format!("{} {name} {verb}", namespace.name())
    });
    let requested = planned.steps.iter().filter_map(|step| {
        Some(match step {
            Step::Secret(SecretCommand::Create { name, .. }) => format!("CREATE SECRET {name}"),
            Step::Secret(SecretCommand::Drop { name, .. }) => format!("DROP SECRET {name}"),
            Step::View(step) => format!("{:?} of materialized view {}", step.action, step.name),
            Step::Pipeline(PipelineStep::Draft { draft, explains: false, .. }) => {
                format!("build of draft {}", draft.name)
            }
            Step::Pipeline(PipelineStep::Apply(id)) => format!("APPLY of draft {id}"),
            Step::Pipeline(PipelineStep::SetHistory(it, _)) => {
                format!("SET HISTORY of {}", it.name)
            }
            Step::Pipeline(PipelineStep::CreateExternal { table, .. }) => {
                format!("CREATE TABLE {}", table.name)
            }
            Step::Pipeline(PipelineStep::Verify(verify)) if verify.repairs => {
                format!("REPAIR of {}", verify.name)
            }
            Step::Pipeline(PipelineStep::ResetWatermark(id)) => {
                format!("RESET WATERMARK of {id:?}")
            }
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
