//! Combines the warnings that the workers of a job have about its input.

use rainstorm_base::log_target::EVENTS;
use rainstorm_engine::format::notes::Note;
use rainstorm_proto::master::InputNote;
use rainstorm_proto::master::input_note::Text;

use super::Job;

impl Job {
    pub(super) fn record_input_notes(&self, notes: Vec<InputNote>) {
        let known = &mut self.status().input_notes;
        for InputNote { topic, text } in notes {
            let note = match text {
                Some(Text::Warning(text)) => Note::Warning(text),
                Some(Text::Suspicion(text)) => Note::Suspicion(text),
                None => Note::Settled,
            };
            known.add(topic, note);
        }
    }

    /// Returns whether a warning is waiting for more of the input to be read.
    pub fn suspects_input(&self) -> bool {
        self.status().input_notes.has_suspicions()
    }

    /// Logs and returns the new warnings about the input. Suspicions count if `has_read_enough`.
    pub fn take_input_warnings(&self, has_read_enough: bool) -> Vec<String> {
        let warnings = self.status().input_notes.take_warnings(has_read_enough);
        for warning in &warnings {
            tracing::warn!(target: EVENTS, job_id = %self.id, "{warning}");
        }
        warnings
    }
}
