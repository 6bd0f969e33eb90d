//! Collects the warnings that the master and the workers have about the input of a job.

use rainstorm_base::log_target::EVENTS;
use rainstorm_jobs::codec::reports::decode_note;
use rainstorm_proto::master::InputNote;

use super::Job;

impl Job {
    pub(super) fn record_input_notes(&self, notes: Vec<InputNote>) {
        if notes.is_empty() {
            return;
        }
        let known = &mut self.status().input_notes;
        for (topic, note) in notes.into_iter().map(decode_note) {
            known.add(topic, note);
        }
        self.changes.send_replace(());
    }

    /// Returns whether a warning is waiting for more of the input to be read.
    pub fn suspects_input(&self) -> bool {
        self.status().input_notes.has_suspicions()
    }

    /// Logs and returns the new warnings about the input. Suspicions count if `has_read_enough`.
    pub fn take_input_warnings(&self, has_read_enough: bool) -> Vec<String> {
        let warnings = self.status().input_notes.take_warnings(has_read_enough);
        for warning in &warnings {
            self.warn(warning.clone());
        }
        warnings
    }

    /// Logs a warning about the input and keeps it for the job's clients, unless it is known.
    #[doc(hidden)]
    pub fn warn(&self, warning: String) {
        let warnings = &mut self.status().warnings;
        if !warnings.contains(&warning) {
            tracing::warn!(target: EVENTS, job_id = %self.id, "{warning}");
            warnings.push(warning);
        }
    }

    /// Returns the warnings about the input that follow the first `known` ones.
    #[doc(hidden)]
    pub fn warnings_after(&self, known: usize) -> Vec<String> {
        self.status().warnings.iter().skip(known).cloned().collect()
    }

    /// Records the warnings about the servers of its sources.
    pub(crate) fn record_server_warnings(&self, warnings: Vec<String>) {
        for warning in warnings {
            self.warn(warning);
        }
        self.status().has_server_warnings = true;
    }

    /// Returns whether the servers of its sources have been asked for their warnings.
    #[doc(hidden)]
    pub fn has_server_warnings(&self) -> bool {
        self.status().has_server_warnings
    }
}
