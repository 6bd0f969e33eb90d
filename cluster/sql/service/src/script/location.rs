//! Decides where a script keeps its checkpoints.

use object_store::path::Path;
use rainstorm_core::storage::s3::Options;
use rainstorm_jobs::location::{Locations, Start, steps_in_sdfs};
use rainstorm_proto::client::execute_event::Event;

use super::ScriptRun;
use crate::events::{Events, Stop, send};

/// The place of a script's checkpoints.
pub(super) struct Location {
    /// `execution.checkpointing.dir` and the `s3.*` settings.
    settings: Options,
    /// The directory that has a checkpoint store for each step.
    pub(super) steps: Path,
    /// Whether the script asks for S3, but continues from checkpoints in SDFS.
    is_held_back: bool,
}

impl Location {
    /// Returns the location of a script that has not been admitted yet.
    pub(super) fn new(name: &str, settings: &Options) -> Self {
        Self { settings: settings.clone(), steps: steps_in_sdfs(name), is_held_back: false }
    }
}

impl ScriptRun {
    fn locations(&self) -> &Locations {
        &self.scripts.planner.locations
    }

    /// Chooses the directory of a script that holds its name.
    pub(super) async fn choose_location(&mut self) -> Result<(), Stop> {
        let start = match (self.is_resumed, self.restore) {
            (true, _) => Start::Resumed,
            (false, Some(_)) => Start::Restored,
            (false, None) => Start::New,
        };
        let (locations, settings) = (self.locations(), &self.location.settings);
        let steps = locations.choose(&self.name, settings, start).await?;
        let requested = locations.requested(&self.name, settings);
        self.location.is_held_back = requested.is_some_and(|(_, requested)| requested != steps);
        self.location.steps = steps;
        Ok(())
    }

    /// Claims the directory once nothing can refuse the script, because it stops the job if another
    /// cluster runs it.
    pub(super) async fn claim_location(&self) -> Result<(), Stop> {
        if self.is_resumed {
            return Ok(());
        }
        Ok(self.locations().claim(&self.name, &self.location.steps).await?)
    }

    /// Deletes what an unnamed script that has finished still has on S3.
    pub(super) async fn release_location(&self) {
        if !self.named
            && self.location.steps != steps_in_sdfs(&self.name)
            && let Err(error) = self.scripts.node.job_records().remove(&self.name).await
        {
            tracing::warn!(job_id = self.name, %error, "cannot clean up a finished script");
        }
    }

    /// Warns if `execution.checkpointing.dir` does not apply.
    pub(super) async fn warn_of_location(&self, events: &Events) -> Result<(), Stop> {
        let is_in_sdfs = self.location.steps == steps_in_sdfs(&self.name);
        if is_in_sdfs && Locations::is_ignored(&self.location.settings) {
            let text = "execution.checkpointing.dir has no effect without credentials for its \
                        service: checkpoints are stored in SDFS";
            return send(events, Event::Warning(text.to_owned())).await;
        }
        if !self.location.is_held_back {
            return Ok(());
        }
        let text = format!(
            "job {} keeps its checkpoints in SDFS, where it started; to move them, start it from \
             a savepoint under another name",
            self.name
        );
        send(events, Event::Warning(text)).await
    }
}
