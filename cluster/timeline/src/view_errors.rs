//! The errors of a view: a second relation, which commits with the view at the same timestamps.
//!
//! It is recorded as a view that follows the ticks of the first. Its checkpoints have its counts in the place
//! of a manifest.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Following, Timestamp};
use rainstorm_core::connector::view_errors::{self, ErrorCounts};
use rainstorm_macros::boxed;
use rainstorm_relation::ErrorChanges;

use crate::state::State;
use crate::state::record::{Checkpoint, Entries, Entry, Input, ViewSpec};
use crate::state::relation::Relation;
use crate::timeline::Timeline;

/// The view's own period decides when both relations tick.
const PERIOD_MS: u64 = 24 * 60 * 60 * 1000;

impl Timeline {
    /// Adds the errors of a view to the timeline, unless they are there or the view is not.
    ///
    /// # Errors
    /// If the record cannot be stored.
    #[doc(hidden)]
    #[boxed]
    pub async fn define_errors(&self, view: &str) -> Result<()> {
        let entries = self.shared().state.entries_to_define_errors(view);
        if entries.is_empty() { Ok(()) } else { self.commit(entries, ()).await.map(drop) }
    }

    /// Returns the numbers of a view's errors at its last checkpoint.
    #[doc(hidden)]
    pub fn error_counts(&self, view: &str) -> ErrorCounts {
        self.shared().state.error_counts(view)
    }
}

impl State {
    /// Returns the errors of a view, if they have been defined or read.
    pub(crate) fn errors_of(&self, view: &str) -> Option<&Relation> {
        self.relations.get(&view_errors::url_for(view)?)
    }

    pub(crate) fn error_counts(&self, view: &str) -> ErrorCounts {
        let checkpoint = self.errors_of(view).and_then(|errors| errors.stored.checkpoint.as_ref());
        checkpoint.and_then(|last| serde_json::from_str(&last.manifest).ok()).unwrap_or_default()
    }

    pub(crate) fn entries_to_define_errors(&self, url: &str) -> Entries {
        let is_defined = self.errors_of(url).is_some_and(|errors| errors.stored.view.is_some());
        let Some(Relation { stored, .. }) = self.relations.get(url).filter(|_| !is_defined) else {
            return Vec::new();
        };
        let errors = view_errors::relation_for(&stored.definition.name, url).map(Arc::new);
        let Some((view, errors)) = stored.view.as_ref().zip(errors) else { return Vec::new() };
        let input = Input { relation: Arc::clone(&stored.definition), following: Following::Ticks };
        let inputs = if view.inputs.is_empty() { Vec::new() } else { vec![input] };
        let spec = ViewSpec { inputs, period_ms: PERIOD_MS, uses_clock: false };
        let manifest = manifest_of(ErrorCounts::default());
        let checkpoint = stored.checkpoint.as_ref().map(|last| Checkpoint { manifest, ..*last });
        let define = Entry::Define { definition: Arc::clone(&errors), foreign: 0, rows: 0 };
        [define, Entry::View { spec, checkpoint }]
            .map(|entry| (errors.url().to_owned(), entry))
            .into()
    }

    /// Returns the entry that must precede a checkpoint of a view, if its errors are defined.
    pub(crate) fn errors_entry(
        &self,
        view: &str,
        tick: Option<Timestamp>,
        number: u64,
        changes: ErrorChanges,
    ) -> Option<(String, Entry)> {
        let errors = self.errors_of(view).filter(|errors| errors.stored.view.is_some())?;
        let manifest = manifest_of(self.error_counts(view).after(changes.counts));
        let entry =
            Entry::Checkpoint { tick, number, manifest, parts: changes.parts, is_restless: false };
        Some((errors.handle.url.clone(), entry))
    }
}

fn manifest_of(counts: ErrorCounts) -> Arc<str> {
    serde_json::json!(counts).to_string().into()
}
