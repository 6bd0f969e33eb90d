//! Keeps a script that is restored, or resumed by a new leader, from applying a write twice.
//!
//! Only jobs have checkpoints. So a write is skipped if a later job had started, and it runs if an
//! earlier job had not finished. Otherwise nothing tells whether it has been committed.

use rainstorm_core::Error;
use rainstorm_jobs::RestorePoint;
use rainstorm_planner::steps::Step;

use crate::events::Stop;
use crate::planning::is_durable;
use crate::script::ScriptRun;

impl ScriptRun {
    /// Refuses to continue a run that may or may not have committed one of its writes.
    pub(in crate::script) async fn check_writes_once(&self, steps: &[Step]) -> Result<(), Stop> {
        let has_checkpoints = !self.durable_steps.is_empty();
        let is_restored = self.restore.is_some() || self.from.is_some();
        // The other statements of a session continue nothing.
        if !(self.is_resumed || (is_restored && has_checkpoints)) {
            return Ok(());
        }
        let is_latest =
            self.from.is_none() && !matches!(self.restore, Some(RestorePoint::Epoch(_)));
        let mut jobs = 0;
        for step in steps {
            match step {
                Step::Job(job) => {
                    jobs += 1;
                    let has_finished = self.restored.get(&jobs).is_some_and(|it| it.last);
                    if is_latest && is_durable(job) && job.bounded && !has_finished {
                        return Ok(());
                    }
                }
                Step::Write(write) if !self.has_passed(jobs).await? => {
                    return Err(Error::Invalid(format!(
                        "job '{}' cannot continue: its last run may or may not have committed the {} \
                         of table '{}'; check the table, then remove that statement or start over \
                         with --fresh",
                        self.name,
                        write.kind.verb(),
                        write.table.name
                    ))
                    .into());
                }
                _ => {}
            }
        }
        Ok(())
    }
}
