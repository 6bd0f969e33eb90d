//! Defines views, and connects their jobs with the ticks.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::select_all;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_macros::boxed;
use rainstorm_relation::{ErrorChanges, Part};
use tokio::sync::{mpsc, watch};

use crate::files::{Alone, dropped};
use crate::schedule::{Outcome, RelationId};
use crate::state::record::{Checkpoint, Entry, ViewSpec};
use crate::state::refreshes::REFRESHES_MAX;
use crate::timeline::{Shared, Timeline};
use crate::view_check::ViewCheck;

/// A checkpoint of a view, with its output.
#[derive(Debug, Clone)]
pub struct ViewCommit {
    /// The tick at which it was taken. `None` if the view has no managed inputs, or if its job has
    /// finished. It then has no managed inputs from now on.
    pub tick: Option<Timestamp>,
    /// The checkpoint's number.
    pub number: u64,
    /// Its manifest, without the output.
    pub manifest: Arc<str>,
    /// The changes of the view's rows since its last commit.
    pub parts: Vec<Part>,
    /// Whether the view may change without its managed inputs, and so needs a tick in every period.
    pub is_restless: bool,
}

/// The running job of a view. It gets one tick at a time, and answers each with
/// [`commit`](Self::commit), [`unchanged`](Self::unchanged) or [`abandon`](Self::abandon). Dropping
/// it gives up its ticks.
#[derive(Debug)]
pub struct ViewJob {
    attachment: Arc<Attachment>,
    ticks: mpsc::UnboundedReceiver<Timestamp>,
    takes_each_refresh: bool,
}

/// Lasts as long as the job or one of its commits.
#[derive(Debug)]
struct Attachment {
    timeline: Arc<Timeline>,
    url: String,
    id: RelationId,
    number: u64,
}

impl Attachment {
    /// Changes the state, unless a later job of the view has been attached.
    fn change(&self, change: impl FnOnce(&mut Shared, RelationId)) {
        self.timeline.change(|shared| {
            if shared.jobs.get(&self.id).is_some_and(|(number, _)| *number == self.number) {
                change(shared, self.id);
            }
        });
    }
}

impl Drop for Attachment {
    fn drop(&mut self) {
        self.change(|shared, id| {
            shared.jobs.remove(&id);
            shared.state.schedule.set_job(id, false, false);
        });
    }
}

impl ViewJob {
    /// Waits for the next tick. It is cancel safe.
    #[boxed]
    pub async fn next_tick(&mut self) -> Timestamp {
        match self.ticks.recv().await {
            Some(tick) => tick,
            None => std::future::pending().await,
        }
    }

    /// Asks for a tick at each refresh of the view's only input, from its next commit on.
    #[must_use]
    pub fn taking_each_refresh(self, takes_each_refresh: bool) -> Self {
        Self { takes_each_refresh, ..self }
    }

    /// Returns a warning if too many refreshes have waited since the last call.
    pub fn take_warning(&self) -> Option<String> {
        let Attachment { timeline, url, .. } = &*self.attachment;
        let has_merged = timeline.with(url, |view| view.has_merged_refreshes.take()).ok()?;
        has_merged.then(|| {
            format!(
                "too many refreshes have waited for the sink (more than {REFRESHES_MAX}, or too large \
                 ones), so it gets only the net changes of the later ones"
            )
        })
    }

    /// Asks for a tick although no input has changed, as for a move to other workers.
    pub fn request_tick(&self) {
        self.attachment.change(|shared, id| shared.state.schedule.request_checkpoint(id));
    }

    /// Gives up the present tick, whose checkpoint has failed.
    pub fn abandon(&self) {
        self.attachment.change(|shared, id| shared.state.schedule.abandon(id));
    }

    /// Completes a tick whose checkpoint equals the last committed one.
    pub fn unchanged(&self, tick: Timestamp, is_restless: bool) {
        let outcome = Outcome { has_output: false, is_restless };
        self.attachment.change(|shared, id| shared.state.schedule.complete(id, tick, outcome));
    }

    /// Commits a checkpoint. The view's next job must not start before the future has ended.
    ///
    /// # Errors
    /// `Storage` if the disks are full; nothing is committed, and the tick must be abandoned. Any other
    /// error means that this master no longer leads, that the view has been dropped, or that its check has failed.
    pub fn commit(&self, commit: ViewCommit) -> impl Future<Output = Result<()>> + Send + use<> {
        self.commit_when(std::future::ready(Ok(commit)))
    }

    /// Like [`commit`](Self::commit), for a checkpoint whose output has yet to be prepared.
    ///
    /// # Errors
    /// Also those of `commit`, after which nothing is committed.
    pub fn commit_when<F: Future<Output = Result<ViewCommit>> + Send>(
        &self,
        commit: F,
    ) -> impl Future<Output = Result<()>> + Send + use<F> {
        self.commit_with_errors(async { Ok((commit.await?, ErrorChanges::default())) })
    }

    /// Like [`commit_when`](Self::commit_when), with the changes of the view's errors.
    #[doc(hidden)]
    pub fn commit_with_errors<F: Future<Output = Result<(ViewCommit, ErrorChanges)>> + Send>(
        &self,
        commit: F,
    ) -> impl Future<Output = Result<()>> + Send + use<F> {
        let (attachment, takes_each_refresh) =
            (Arc::clone(&self.attachment), self.takes_each_refresh);
        async move {
            let (ViewCommit { tick, number, manifest, parts, is_restless }, errors) =
                commit.await?;
            let (timeline, url) = (Arc::clone(&attachment.timeline), attachment.url.clone());
            let current = timeline.shared().jobs.get(&attachment.id).map(|(number, _)| *number);
            if current != Some(attachment.number) {
                return Err(dropped(&url));
            }
            let check = timeline.shared().checks.get(&url).cloned();
            if let Some(check) = check {
                check.check(timeline.latest(&url)?, parts.clone()).await?;
            }
            let mut entries =
                Vec::from_iter(timeline.shared().state.errors_entry(&url, tick, number, errors));
            entries.push((
                url.clone(),
                Entry::Checkpoint { tick, number, manifest, parts, is_restless },
            ));
            {
                let state = &timeline.shared().state;
                let stored = &state.relations.get(&url).ok_or_else(|| dropped(&url))?.stored;
                let switch = tick.filter(|tick| *tick > stored.since() && state.is_switching(&url));
                let switches = entries
                    .iter()
                    .filter_map(|(url, _)| Some((url.clone(), Entry::Switch { at: switch? })));
                entries.extend(switches.collect::<Vec<_>>());
                let is_news = takes_each_refresh && !stored.takes_each_refresh;
                entries.extend(is_news.then_some((url, Entry::EachRefresh)));
            }
            timeline.commit(entries, attachment).await.map(drop)
        }
    }
}

impl Timeline {
    /// Makes a relation a view. If it is one, only its period may change.
    ///
    /// # Errors
    /// `Storage` if the files of an input cannot be listed, or the record cannot be stored.
    #[boxed]
    pub async fn define_view(
        self: &Arc<Self>,
        view: &Arc<Definition>,
        spec: ViewSpec,
    ) -> Result<()> {
        let mut inputs = Vec::with_capacity(spec.inputs.len());
        for input in &spec.inputs {
            let current = self.current(input.relation.url());
            let handle = self.load(current.as_ref().unwrap_or(&input.relation)).await?;
            let is_table = self.with(&handle.url, |input| !input.stored.has_owner())?;
            if is_table && !self.is_view(view.url()) {
                // Jobs' commits are absorbed with the columns of the table's definition.
                self.redefine(&handle, &input.relation).await?;
            }
            inputs.push(handle);
        }
        let alone = Alone::lock(&self.load(view).await?).await;
        let entries = match self.with(view.url(), |known| known.stored.view.clone())? {
            None => self.view_entries(view, spec, None)?,
            Some(known) if known.period_ms == spec.period_ms => return Ok(()),
            Some(_) => vec![(view.url().to_owned(), Entry::Period { period_ms: spec.period_ms })],
        };
        self.commit(entries, (alone, inputs)).await.map(drop)
    }

    /// Makes a table a view that has a checkpoint. Its files have the rows of that checkpoint, and no
    /// job writes them any more. The files of its inputs are [held](Self::hold_files) at the checkpoint.
    ///
    /// # Errors
    /// `Storage` if its files cannot be listed, or the record cannot be stored.
    #[boxed]
    pub async fn adopt_view(
        self: &Arc<Self>,
        view: &Arc<Definition>,
        spec: ViewSpec,
        checkpoint: Checkpoint,
    ) -> Result<()> {
        let handle = self.load(view).await?;
        self.commit(self.view_entries(view, spec, Some(checkpoint))?, handle).await.map(drop)
    }

    fn view_entries(
        &self,
        view: &Arc<Definition>,
        spec: ViewSpec,
        checkpoint: Option<Checkpoint>,
    ) -> Result<Vec<(String, Entry)>> {
        let inputs = spec.inputs.iter().map(|input| input.relation.url());
        let entry = |url| Some(self.shared().state.current(url)?.definition_entry());
        let inputs = inputs.map(|url| entry(url).ok_or_else(|| dropped(url)));
        let mut entries = inputs.collect::<Result<Vec<_>>>()?;
        let foreign = self.with(view.url(), |relation| relation.stored.foreign)?;
        let own = [
            Entry::Define { definition: Arc::clone(view), foreign, rows: 0 },
            Entry::View { spec, checkpoint },
        ];
        entries.extend(own.map(|entry| (view.url().to_owned(), entry)));
        Ok(entries)
    }

    /// Returns whether a relation has been defined as a view.
    pub fn is_view(&self, url: &str) -> bool {
        self.with(url, |relation| relation.stored.view.is_some()).unwrap_or(false)
    }

    /// Returns the last committed checkpoint of a view.
    pub fn checkpoint(&self, url: &str) -> Option<Checkpoint> {
        self.with(url, |relation| relation.stored.checkpoint.clone()).ok()?
    }

    /// Returns the URLs of the views that read a relation, each with its last committed checkpoint.
    pub fn views_of(&self, url: &str) -> Vec<(String, Option<Checkpoint>)> {
        let state = &self.shared().state;
        let Some(relation) = state.relations.get(url) else { return Vec::new() };
        let views = state.schedule.dependents(relation.id).filter_map(|id| state.by_id(id));
        views.map(|view| (view.handle.url.clone(), view.stored.checkpoint.clone())).collect()
    }

    /// Connects the running job of a view, and disconnects any earlier one.
    ///
    /// # Errors
    /// `Invalid` if the view has been dropped.
    pub fn attach(self: &Arc<Self>, url: &str, is_restless: bool) -> Result<ViewJob> {
        let (id, (sender, ticks)) = (self.with(url, |view| view.id)?, mpsc::unbounded_channel());
        let number = self.change(|shared| {
            shared.last_number += 1;
            shared.jobs.insert(id, (shared.last_number, sender));
            shared.state.schedule.set_job(id, true, is_restless);
            shared.last_number
        });
        let attachment = Attachment { timeline: Arc::clone(self), url: url.to_owned(), id, number };
        Ok(ViewJob { attachment: Arc::new(attachment), ticks, takes_each_refresh: false })
    }

    /// Sets or removes the check of a view's commits. It is not stored, so each leader sets it.
    pub fn set_check(&self, url: &str, check: Option<Arc<dyn ViewCheck>>) {
        let checks = &mut self.shared().checks;
        match check {
            Some(check) => checks.insert(url.to_owned(), check),
            None => checks.remove(url),
        };
    }

    /// Gives a view a tick before its period ends, even if no input has changed.
    #[doc(hidden)]
    pub fn request_checkpoint(&self, url: &str) {
        if let Ok(id) = self.with(url, |view| view.id) {
            self.change(|shared| shared.state.schedule.request_checkpoint(id));
        }
    }

    /// Gives the present job of a view no further ticks. Readers wait for its next job.
    #[doc(hidden)]
    pub fn withhold_ticks(&self, url: &str) {
        let Ok(id) = self.with(url, |view| view.id) else { return };
        self.change(|shared| {
            if let Some((_, ticks)) = shared.jobs.get_mut(&id) {
                *ticks = mpsc::unbounded_channel().0;
            }
        });
    }

    /// Makes a view take no further changes once it has reached a timestamp, or with `None` lets it continue.
    #[doc(hidden)]
    pub fn pause_at(&self, url: &str, at: Option<Timestamp>) {
        if let Ok(id) = self.with(url, |view| view.id) {
            self.change(|shared| shared.state.schedule.pause_at(id, at));
        }
    }

    /// Sets whether a view has failed or is suspended, so that readers do not wait for it.
    pub fn set_down(&self, url: &str, is_down: bool) {
        let is_down = is_down || self.why_broken(url).is_some();
        if let Ok(id) = self.with(url, |view| view.id) {
            self.change(|shared| shared.state.schedule.set_down(id, is_down));
        }
    }

    /// Returns why a view cannot follow its inputs any more, and must be rebuilt.
    pub fn why_broken(&self, url: &str) -> Option<String> {
        self.with(url, |view| view.handle.broken.borrow().clone()).ok()?
    }

    /// Waits until a view is [broken](Self::why_broken), and forever if there is no such view.
    #[boxed]
    pub async fn broken(&self, url: &str) {
        if let Ok(mut broken) = self.with(url, |view| view.handle.broken.subscribe())
            && broken.wait_for(Option::is_some).await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }

    /// Returns the timestamps of the last changes of a view's managed inputs, and of their inputs.
    fn changes_of_ancestors(&self, url: &str) -> Vec<watch::Receiver<Timestamp>> {
        let state = &self.shared().state;
        let (mut ancestors, mut next) = (BTreeMap::new(), Vec::from_iter(state.relations.get(url)));
        while let Some(relation) = next.pop() {
            for input in relation.stored.view.iter().flat_map(|view| &view.inputs) {
                if let Some(input) = state.current(input.relation.url())
                    && ancestors.insert(input.id, input.handle.changed.subscribe()).is_none()
                {
                    next.push(input);
                }
            }
        }
        ancestors.into_values().collect()
    }

    /// Counts the inserted and retracted rows of a relation between two timestamps.
    #[doc(hidden)]
    pub fn changed_rows(&self, url: &str, after: Timestamp, until: Timestamp) -> u64 {
        let state = &self.shared().state;
        let changes = state
            .current(url)
            .into_iter()
            .flat_map(|relation| relation.stored.between(after, until));
        changes.flat_map(|change| &change.parts).map(Part::rows).sum()
    }

    /// Estimates the rows of a relation at a timestamp.
    #[doc(hidden)]
    pub fn estimated_rows(&self, url: &str, at: Timestamp) -> u64 {
        let snapshot = self.shared().state.current(url).and_then(|relation| relation.snapshot(at));
        snapshot.map_or(0, |snapshot| snapshot.estimated_rows())
    }

    /// Returns whether a managed relation on which a view depends has changed after a timestamp.
    pub fn has_changed(&self, url: &str, after: Timestamp) -> bool {
        self.changes_of_ancestors(url).iter().any(|changed| *changed.borrow() > after)
    }

    /// Waits until [`has_changed`](Self::has_changed) holds, and forever if the view has no managed
    /// input.
    #[boxed]
    pub async fn input_changed(&self, url: &str, after: Timestamp) {
        let inputs = self.changes_of_ancestors(url).into_iter().map(|mut changed| {
            Box::pin(async move { _ = changed.wait_for(|at| *at > after).await })
        });
        let inputs: Vec<_> = inputs.collect();
        if inputs.is_empty() {
            return std::future::pending().await;
        }
        select_all(inputs).await;
    }

    /// Returns the timestamp after which a view lacks changes of its managed inputs, or `None` if it
    /// has all of them.
    pub fn behind_since(&self, url: &str) -> Option<Timestamp> {
        let shared = self.shared();
        let (view, schedule) = (shared.state.relations.get(url)?, &shared.state.schedule);
        let checkpoint = view.stored.checkpoint.as_ref().map(|checkpoint| checkpoint.at);
        let frontier = schedule.frontier(view.id).or(checkpoint).unwrap_or_default();
        (!schedule.is_open(view.id)).then_some(frontier)
    }
}

impl Timeline {
    /// Asks for a tick of a view although no input has changed. Returns `false` if no job takes its ticks.
    #[doc(hidden)]
    pub fn request_tick(&self, url: &str) -> bool {
        self.change(|shared| {
            let id = shared.state.relations.get(url).map(|relation| relation.id);
            let id = id.filter(|id| shared.state.schedule.has_job(*id));
            id.map(|id| shared.state.schedule.request_checkpoint(id)).is_some()
        })
    }

    /// Returns whether the job of a view has yet to complete a tick that was issued or requested.
    #[doc(hidden)]
    pub fn is_ticking(&self, url: &str) -> bool {
        let state = &self.shared().state;
        state.relations.get(url).is_some_and(|relation| state.schedule.is_ticking(relation.id))
    }
}
