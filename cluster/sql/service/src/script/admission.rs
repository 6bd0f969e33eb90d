//! The checks before any step of a script starts: it has something to run, its name is free, and
//! the checkpoints that it restores exist and fit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use object_store::path::Path;
use rainstorm_core::connector::named;
use rainstorm_core::{Epoch, Error, ErrorKind};
use rainstorm_jobs::record::{JobRecord, LastRun};
use rainstorm_jobs::{CheckpointRef, CheckpointStore, Failure, RestorePoint, restore};
use rainstorm_planner::steps::CreatedTable;
use rainstorm_planner::steps::{JobPlan, Step};
use rainstorm_planner::users::User;

use super::ScriptRun;
use super::tables::created_by;
use crate::events::Stop;
use crate::job_names;
use crate::planning::is_durable;

/// How long to wait for the previous run of a name to clean up after its jobs.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(1);
/// How many job names an error message lists.
const NAMED_MAX: usize = 10;

/// Refuses a new table that no request could name, because it would not be in the shared catalog.
fn check_logs(steps: &[Step], has_session: bool) -> Result<(), Stop> {
    for CreatedTable { table, .. } in created_by(steps) {
        let has_log =
            named(&table.connector).and_then(|connector| connector.log().log_directory()).is_some();
        if has_log && (table.temporary || !has_session) {
            return Err(invalid(format!(
                "table '{}' receives rows by its name, so it must be in the catalog: create it \
                 with `rainstorm sql`, without TEMPORARY; scripts can then read it",
                table.name
            )));
        }
    }
    Ok(())
}

fn plans_of(steps: &[Step]) -> Vec<&JobPlan> {
    let plans = steps.iter().filter_map(|step| match step {
        Step::Job(plan) => Some(plan.as_ref()),
        _ => None,
    });
    plans.collect()
}

/// Refuses the steps that a script cannot run without a session or without its client.
fn check_steps(steps: &[Step], has_session: bool, is_detached: bool) -> Result<(), Stop> {
    if !has_session && steps.iter().any(|step| matches!(step, Step::View(_))) {
        return Err(invalid(
            "a materialized view belongs to the catalog, and a script changes only its own \
             definitions: use `rainstorm sql`"
                .to_owned(),
        ));
    }
    let changes_pipeline = |step: &Step| matches!(step, Step::Pipeline(step) if super::pipeline::changes_catalog(step));
    if !has_session && steps.iter().any(changes_pipeline) {
        let message = "views and sources belong to the catalog, and a script changes only its own \
                       definitions: use `rainstorm sql`";
        return Err(invalid(message.to_owned()));
    }
    check_logs(steps, has_session)?;
    if is_detached && !plans_of(steps).into_iter().any(is_durable) {
        let reason = if steps.iter().any(|step| matches!(step, Step::Write(_))) {
            "the script changes rows without a job; use `rainstorm run` or `rainstorm sql`"
        } else {
            "the script has no INSERT"
        };
        return Err(invalid(format!("nothing to submit: {reason}")));
    }
    Ok(())
}

/// Returns why a script with these steps cannot be submitted, whatever jobs the cluster has.
#[doc(hidden)]
pub fn submission_refusal(steps: &[Step]) -> Option<String> {
    let mut names = plans_of(steps).into_iter().filter_map(|plan| plan.name.as_deref());
    let checked =
        check_steps(steps, false, true).and_then(|()| names.try_for_each(job_names::check));
    Some(checked.err()?.into_failure()?.message)
}

impl ScriptRun {
    /// Claims the name and finds the checkpoints, or refuses the script.
    pub(crate) async fn admit(&mut self, steps: &[Step]) -> Result<(), Stop> {
        check_steps(steps, !self.session.name.is_empty(), self.detached)?;
        let plans = plans_of(steps);
        if (self.fresh || self.from.is_some()) && self.restore.is_some() {
            return Err(invalid("--restore cannot be combined with --fresh or --from".to_owned()));
        }
        let own = |plan: &&JobPlan| plan.name.clone().filter(|_| self.given_name.is_none());
        let names: Vec<_> = plans.iter().map(own).collect();
        let names: Vec<_> = names.iter().map(Option::as_deref).collect();
        names.iter().flatten().try_for_each(|name| job_names::check(name))?;
        self.job_ids = job_names::ids(&self.name, &names);
        // Queries store nothing under their name, so any number of them may share it.
        if plans.iter().any(|plan| is_durable(plan)) {
            let timeout = self.scripts.node.clock.sleep(CLAIM_TIMEOUT);
            self.claim = Some(self.scripts.jobs.claim(&self.name, &self.job_ids, timeout).await?);
            self.choose_location().await?;
        }
        self.find_restore_points(&plans).await?;
        self.check_writes_once(steps).await?;
        self.claim_location().await?;
        if self.claim.is_some() && self.named && !self.detached {
            // It replaces a suspended script of its name, which the next leader must not resume.
            self.scripts.node.job_records().stop(&self.name, None).await?;
        }
        Ok(())
    }

    /// Decides where each step's job starts. A finished step only repeats its last commit, an
    /// interrupted one resumes, and one that never started runs from the beginning.
    async fn find_restore_points(&mut self, plans: &[&JobPlan]) -> Result<(), Stop> {
        let jobs = plans.iter().zip(1..).filter(|(plan, _)| is_durable(plan));
        let steps: Vec<_> = jobs.map(|(plan, number)| (number, plan.bounded)).collect();
        let numbers: Vec<_> = steps.iter().map(|(number, _)| *number).collect();
        if let Some(epoch) = self.savepoint_as_checkpoint(plans, &steps).await? {
            (self.from, self.restore) = (None, Some(RestorePoint::Epoch(epoch)));
        }
        if !self.named || numbers.is_empty() {
            return match self.restore {
                // Statements of a session need not all be INSERTs.
                Some(_) if self.session.name.is_empty() || !numbers.is_empty() => {
                    self.check_restorable(&numbers).await
                }
                _ => Ok(()),
            };
        }
        let records = self.scripts.node.job_records();
        let kept = records.read(&self.name).await?.last_run;
        match self.restore {
            Some(restore) => {
                self.check_restorable(&numbers).await?;
                self.restore_points = self.started_steps(restore, &steps).await?;
            }
            None if self.fresh || self.from.is_some() => {
                for number in &numbers {
                    let latest = self.checkpoint_at(*number, RestorePoint::Latest).await?;
                    let unfinished = latest.filter(|checkpoint| !checkpoint.last);
                    self.abandoned.extend(unfinished.map(|checkpoint| (*number, checkpoint)));
                }
            }
            None => self.check_finished(&numbers, kept.as_ref()).await?,
        }
        for (number, point) in self.restore_points.clone() {
            if let Some(checkpoint) = self.checkpoint_at(number, point).await? {
                // A resumed job may run with its stored graph, so it is checked when it starts.
                if !self.is_resumed {
                    self.check_fit(number, plans[number - 1], point, &checkpoint).await?;
                }
                self.restored.insert(number, checkpoint);
            }
        }
        let remember_settings = |record: &mut JobRecord| {
            record.last_run.get_or_insert_default().settings.clone_from(&self.settings);
            record.set_definitions(self.definitions.clone());
            if !self.is_resumed {
                record.set_owner(self.session.user.as_ref().and_then(User::as_owner));
            }
        };
        records.update(&self.name, remember_settings).await?;
        self.first_bounded = steps.iter().find(|(_, bounded)| *bounded).map(|(number, _)| *number);
        self.durable_steps = numbers;
        Ok(())
    }

    /// Returns the number of the savepoint to start from, if the script restores it like one of its
    /// own checkpoints. A script with several jobs can use a savepoint only in this way, because a
    /// savepoint covers one job.
    async fn savepoint_as_checkpoint(
        &self,
        plans: &[&JobPlan],
        steps: &[(usize, bool)],
    ) -> Result<Option<Epoch>, Stop> {
        let Some(path) = &self.from else { return Ok(None) };
        if let [(number, _)] = steps {
            return Ok(self.own_savepoint(path, *number, plans[number - 1]).await?);
        }
        let is_of =
            |number: &usize| Path::from(path.as_str()).prefix_matches(&self.directory(*number));
        if let Some(number) = steps.iter().map(|(number, _)| *number).find(is_of)
            && let Some(epoch) = self.own_savepoint(path, number, plans[number - 1]).await?
            && let point = RestorePoint::Epoch(epoch)
            && self.started_steps(point, steps).await?.get(&number) == Some(&point)
        {
            return Ok(Some(epoch));
        }
        Err(invalid(format!(
            "a savepoint covers one job, but the script has {} separate INSERTs: it can resume \
             only under its own name, from a savepoint of the step at which it stopped",
            steps.len()
        )))
    }

    /// Refuses a checkpoint that does not fit the step's job, or a chosen one whose rows have been
    /// removed from a table.
    async fn check_fit(
        &self,
        number: usize,
        plan: &JobPlan,
        point: RestorePoint,
        checkpoint: &CheckpointRef,
    ) -> Result<(), Error> {
        let store = self.checkpoints(number);
        let Some(held) = store.head().await? else { return Ok(()) };
        let manifest = store.manifest(checkpoint).await?;
        let graph = restore::with_stored_ids(&plan.graph, &manifest);
        restore::check_semantics(&graph, self.semantics[number - 1], &manifest)?;
        restore::check(&graph, &held.head, &manifest)?;
        if point == RestorePoint::Latest {
            return Ok(());
        }
        let job = held.head.writes_as(&self.job_ids[number - 1]);
        self.scripts.runner.check_tables(&graph, &job, &manifest).await
    }

    /// Refuses a savepoint that does not fit. Returns its number if the job restores it like one of
    /// its own checkpoints, which rolls back what the job has written since.
    async fn own_savepoint(
        &self,
        path: &str,
        number: usize,
        plan: &JobPlan,
    ) -> Result<Option<Epoch>, Error> {
        let manifest = restore::read_savepoint(&*self.scripts.node.files, path).await?;
        let graph = restore::with_stored_ids(&plan.graph, &manifest);
        restore::check_semantics(&graph, self.semantics[number - 1], &manifest)?;
        let saved = restore::savepoint(&graph, path, manifest.clone())?.checkpoint;
        let store = self.checkpoints(number);
        let is_own = store.path_of(&saved) == Path::from(path);
        let Some(held) = store.head().await?.filter(|_| is_own) else { return Ok(None) };
        restore::check_not_rolled_back(&graph, &held.head, saved.epoch)?;
        let fits = restore::check(&graph, &held.head, &manifest).is_ok();
        // A resumed job passed this check when it was submitted.
        if !fits && !self.is_resumed {
            restore::check_nothing_repeats(&graph, &held.head, &manifest)?;
        }
        Ok(fits.then_some(Epoch(saved.epoch)))
    }

    /// Refuses to start from the beginning if the last run took a checkpoint but did not finish.
    async fn check_finished(
        &self,
        numbers: &[usize],
        record: Option<&LastRun>,
    ) -> Result<(), Stop> {
        let mut latest = None;
        let mut finished = true;
        for number in numbers {
            let Some(checkpoint) = self.checkpoint_at(*number, RestorePoint::Latest).await? else {
                // Either the last run ended before this step, or the step is new.
                finished &= latest.is_none() || record.is_some();
                continue;
            };
            latest = Some(checkpoint.epoch);
            finished &= match record {
                Some(record) => record.finished.get(number) == Some(&checkpoint.epoch),
                None => checkpoint.last,
            };
        }
        let Some(epoch) = latest.filter(|_| !finished) else { return Ok(()) };
        Err(invalid(format!(
            "job '{}' did not finish and has checkpoint {epoch}: \
             resume from it with --restore, or start over with --fresh",
            self.name
        )))
    }

    /// Returns whether a step's job finished under an earlier leader, which then moved on to a
    /// later step. Such a job keeps its saved status.
    pub(super) fn has_already_finished(&self, number: usize) -> bool {
        self.is_resumed
            && self.restored.keys().any(|later| *later > number)
            && self.scripts.jobs.had_finished(self.job_ids[number - 1].as_str())
    }

    async fn checkpoint_at(
        &self,
        number: usize,
        point: RestorePoint,
    ) -> Result<Option<CheckpointRef>, Error> {
        let store = self.checkpoints(number);
        match point {
            RestorePoint::Epoch(epoch) => store.find(epoch).await.map(Some),
            RestorePoint::Latest => {
                let head = store.head().await?;
                Ok(head.and_then(|held| held.head.checkpoints.last().copied()))
            }
        }
    }

    /// Records that all steps have finished, so that the next run under this name needs no
    /// `--fresh`.
    pub(crate) async fn record_finished(&self) -> Result<(), Stop> {
        self.release_location().await;
        if self.durable_steps.is_empty() {
            return Ok(());
        }
        let mut finished = BTreeMap::new();
        for number in &self.durable_steps {
            if let Some(checkpoint) = self.checkpoint_at(*number, RestorePoint::Latest).await? {
                finished.insert(*number, checkpoint.epoch);
            }
        }
        let run = LastRun { settings: self.settings.clone(), finished };
        let records = self.scripts.node.job_records();
        Ok(records.update(&self.name, |record| record.last_run = Some(run.clone())).await?)
    }

    /// Returns the steps that the last run had started, with their restore points. The list ends at
    /// the first interrupted step that is bounded, because unbounded steps run concurrently with
    /// later ones. `steps` says for each step whether it is bounded.
    async fn started_steps(
        &self,
        restore: RestorePoint,
        steps: &[(usize, bool)],
    ) -> Result<BTreeMap<usize, RestorePoint>, Stop> {
        let mut started = BTreeMap::new();
        let mut interrupted = Vec::new();
        let mut last_started = 0;
        for (number, bounded) in steps {
            started.insert(*number, RestorePoint::Latest);
            last_started = *number;
            let last = self.checkpoint_at(*number, RestorePoint::Latest).await?;
            if !last.is_some_and(|checkpoint| checkpoint.last) {
                interrupted.push(*number);
                if *bounded {
                    break;
                }
            }
        }
        if let RestorePoint::Epoch(epoch) = restore {
            if let [one, other, ..] = interrupted.as_slice() {
                return Err(invalid(format!(
                    "jobs {} and {} ran concurrently, so checkpoint {} is ambiguous: use \
                     --restore without a number to resume each from its latest checkpoint",
                    self.job_ids[one - 1],
                    self.job_ids[other - 1],
                    epoch.0,
                )));
            }
            started.insert(interrupted.first().copied().unwrap_or(last_started), restore);
        }
        Ok(started)
    }

    /// Refuses to restore if no step has a checkpoint, as with a new data directory or a mistyped
    /// name.
    async fn check_restorable(&self, numbers: &[usize]) -> Result<(), Stop> {
        for number in numbers {
            if has_checkpoint(&self.checkpoints(*number)).await? {
                return Ok(());
            }
        }
        let found = self.restorable().await?;
        let there_are = match found.as_slice() {
            [] => "no job has one".to_owned(),
            [one] => format!("job '{one}' has one"),
            several => format!("these jobs have one: '{}'", several.join("', '")),
        };
        let text = format!("job '{}' has no checkpoint to restore; {there_are}", self.name);
        Err(invalid(text))
    }

    /// Returns some names of jobs that have checkpoints.
    async fn restorable(&self) -> Result<Vec<String>, Stop> {
        let failed = |error| Error::storage("list checkpoints", error);
        let store = &self.scripts.node.files;
        let jobs = store.list_with_delimiter(Some(&Path::from("jobs"))).await.map_err(failed)?;
        let mut found = Vec::new();
        for job in jobs.common_prefixes {
            let steps = store.list_with_delimiter(Some(&job.clone().join("steps"))).await;
            for step in steps.map_err(failed)?.common_prefixes {
                let store = Arc::clone(store);
                let checkpoints = CheckpointStore::new(store, step, &self.scripts.node.writer);
                if has_checkpoint(&checkpoints).await? {
                    found.extend(job.filename().map(str::to_owned));
                    break;
                }
            }
            if found.len() == NAMED_MAX {
                break;
            }
        }
        Ok(found)
    }
}

async fn has_checkpoint(checkpoints: &CheckpointStore) -> Result<bool, Error> {
    let head = checkpoints.head().await?;
    Ok(head.is_some_and(|held| !held.head.checkpoints.is_empty()))
}

fn invalid(text: String) -> Stop {
    Failure::new(ErrorKind::Invalid, text).into()
}
