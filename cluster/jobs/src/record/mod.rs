//! The durable record of a named script: its SQL, its settings and the status of its jobs.
//!
//! ```text
//! jobs/<name>/_record     the JobRecord, as JSON, changed by compare-and-swap
//! jobs/<name>/steps/<n>/  the checkpoint store of the script's n-th job
//! ```
//!
//! The checkpoint store is separate because its `head` is the commit point of every checkpoint, and
//! the jobs of one script commit independently.

mod migration;
mod resume;
mod store;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use rainstorm_proto::client::{ExecuteRequest, Job};
use serde::{Deserialize, Serialize};

pub use self::store::JobRecords;
use crate::json;

/// The newest format. Format 2 adds [`Definitions`], and format 3 an owner. The lowest format that
/// suffices is written.
const FORMAT: u16 = 3;

/// Everything that is stored about a named script, apart from its checkpoints.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JobRecord {
    #[serde(default = "json::first_format")]
    format: u16,
    /// The script last submitted under the name. `None` if it only ran with a client attached.
    pub submission: Option<Submission>,
    /// The settings and progress of the last run, submitted or not.
    pub last_run: Option<LastRun>,
    /// The last known status of each job, by job id.
    pub jobs: BTreeMap<String, Job>,
    #[serde(default, skip_serializing_if = "Definitions::is_empty")]
    definitions: Definitions,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
}

impl Default for JobRecord {
    fn default() -> Self {
        let (format, definitions) = (json::first_format(), Definitions::default());
        Self {
            format,
            submission: None,
            last_run: None,
            jobs: BTreeMap::new(),
            definitions,
            owner: None,
        }
    }
}

impl JobRecord {
    /// Returns the definitions that the last run was started with.
    #[must_use]
    pub fn definitions(&self) -> &Definitions {
        &self.definitions
    }

    /// Sets the definitions that a run starts with.
    pub fn set_definitions(&mut self, definitions: Definitions) {
        self.definitions = definitions;
        self.choose_format();
    }

    /// Returns the identity of the user who started the last run, or `None` if an admin did.
    #[must_use]
    pub fn owner(&self) -> Option<&str> {
        self.owner.as_deref()
    }

    /// Sets the owner.
    pub fn set_owner(&mut self, owner: Option<&str>) {
        self.owner = owner.map(str::to_owned);
        self.choose_format();
    }

    fn choose_format(&mut self) {
        self.format = match &self.owner {
            Some(_) => 3,
            None if self.definitions.is_empty() => json::first_format(),
            None => 2,
        };
    }

    /// Returns the submission if the leader has to keep it running.
    pub(crate) fn active_submission(&self) -> Option<&Submission> {
        self.submission.as_ref().filter(|it| it.desired_state == DesiredState::Running)
    }
}

/// What the meaning of a script depends on, apart from its text and its settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Definitions {
    /// The objects of the shared catalog that it uses, in the catalog's format.
    pub catalog: String,
    /// The columns and options that were inferred from files, as the SQL service encodes them.
    pub inferred: String,
}

impl Definitions {
    /// Returns whether the script is self-contained.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.catalog.is_empty() && self.inferred.is_empty()
    }
}

/// A script that runs without a client.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Submission {
    /// Distinguishes this script from others that were submitted under the same name.
    pub id: String,
    /// Whether a new leader resumes the script.
    pub desired_state: DesiredState,
    /// The SQL, with its variables and settings.
    pub request: ExecuteRequest,
    /// For each step, the latest checkpoint of the run that this submission replaced. The script
    /// must not resume from these.
    pub abandoned_checkpoints: BTreeMap<usize, u64>,
}

/// What the leader does with a submitted script.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DesiredState {
    /// Keep it running. A script that cannot be resumed is suspended and retried.
    Running,
    /// It has finished, failed or been cancelled. Its SQL is kept.
    Stopped,
}

/// The settings of a script's last run, and how far that run got.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LastRun {
    /// The settings at the start, without those that the script sets itself.
    pub settings: BTreeMap<String, String>,
    /// For each step, the final checkpoint of the last run that finished. A later checkpoint
    /// belongs to an unfinished run.
    pub finished: BTreeMap<usize, u64>,
}
