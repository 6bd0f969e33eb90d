//! Chooses how a table with `source.follow` is watched, once it has files.
//!
//! The files that sinks commit never grow, but they are compacted. Such a table is followed by its
//! commits. In any other, the lines of each file are followed.

use std::sync::OnceLock;

use async_trait::async_trait;
use object_store::ObjectMeta;
use rainstorm_core::Result;
use rainstorm_core::connector::{Split, SplitState, Watch};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_table::commit::log::CommitLog;
use rainstorm_table::commit::names::is_written_by_job;
use rainstorm_table::options::Options;
use rainstorm_table::selection::Selection;
use rainstorm_table::table_root::TableRoot;

use super::follow::LogFollower;
use super::monitor::{self, DirectoryMonitor, Poller, Shard, Unread};

/// The position of a shard until the choice is made. Release 0.1.0 refuses its version.
const UNDECIDED: &str = r#"{"version":3,"undecided":true}"#;

/// What is followed in a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Followed {
    Lines,
    Commits,
}

/// Returns what to follow, or `None` if the table has neither files nor a log.
async fn choose(root: &TableRoot) -> Result<Option<Followed>> {
    let mut log = CommitLog::default();
    let files = root.files_so_far(&mut log).await?;
    let are_committed = if log.is_empty() {
        has_only_committed_rows(root, &files).await?
    } else {
        log.entries().iter().all(|entry| !entry.is_adopted)
    };
    if are_committed {
        return Ok(Some(Followed::Commits));
    }
    Ok((!files.is_empty()).then_some(Followed::Lines))
}

/// Returns whether a path selects rows of a table with a log, and no other files.
async fn has_only_committed_rows(root: &TableRoot, listed: &[ObjectMeta]) -> Result<bool> {
    if !listed.iter().all(|file| is_written_by_job(file.location.as_ref())) {
        return Ok(false);
    }
    let Some((selection, mut log)) = Selection::find(root, listed).await? else { return Ok(false) };
    Ok(!listed.is_empty()
        || !Unread::of_selection(&selection, &[]).find(&mut log).await?.0.is_empty())
}

/// Returns the splits that a new job begins with; see [`monitor::unknown`].
pub(crate) async fn unknown(root: &TableRoot, is_one: bool) -> Vec<Split> {
    let splits = monitor::unknown(is_one);
    // A worker reports the error if the table cannot be listed.
    if matches!(choose(root).await, Ok(Some(Followed::Lines))) {
        return splits;
    }
    splits.into_iter().map(|split| Split { position: UNDECIDED.to_owned(), ..split }).collect()
}

/// Returns whether the choice has yet to be made for any of these splits.
pub(crate) fn is_undecided(splits: &[SplitState]) -> bool {
    splits.iter().any(|state| state.split.position == UNDECIDED)
}

/// Waits for the first files of a table, and then becomes the watch that suits them.
pub(crate) struct Undecided {
    root: TableRoot,
    poller: Poller,
    options: Options,
    /// After a rescaling, other workers may have made the choice for some of them.
    shards: Vec<(Shard, String)>,
    chosen: OnceLock<Box<dyn Watch>>,
    /// Set when the chosen watch has a state of its own.
    has_added: OnceLock<()>,
}

impl std::fmt::Debug for Undecided {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Undecided").field("chosen", &self.chosen).finish_non_exhaustive()
    }
}

impl Undecided {
    /// Takes the placeholder splits out of `splits`.
    pub(crate) fn new(
        root: TableRoot,
        poller: Poller,
        options: Options,
        splits: &mut Vec<SplitState>,
    ) -> Self {
        let shards = monitor::take_shards(splits);
        Self { root, poller, options, shards, chosen: OnceLock::new(), has_added: OnceLock::new() }
    }

    fn saved(&self) -> Vec<Split> {
        self.shards.iter().map(|(shard, position)| shard.split(position.clone())).collect()
    }

    async fn decide(&self) -> Result<Option<Box<dyn Watch>>> {
        let mut splits: Vec<_> = self.saved().into_iter().map(SplitState::unread).collect();
        let followed = if monitor::tracks_commits(&splits) {
            Followed::Commits
        } else if splits.iter().any(|state| state.split.position != UNDECIDED) {
            Followed::Lines
        } else if let Some(followed) = choose(&self.root).await? {
            followed
        } else {
            return Ok(None);
        };
        let initial = match followed {
            Followed::Commits => DirectoryMonitor::unknown(true).pop().map(|it| it.position),
            Followed::Lines => None,
        };
        for state in splits.iter_mut().filter(|state| state.split.position == UNDECIDED) {
            state.split.position = initial.clone().unwrap_or_default();
        }
        let (root, poller) = (self.root.clone(), self.poller.restarted());
        Ok(Some(match followed {
            Followed::Commits => Box::new(DirectoryMonitor::new(root, poller, &mut splits)?),
            Followed::Lines => {
                Box::new(LogFollower::new(root, poller, self.options.clone(), &mut splits)?)
            }
        }))
    }
}

#[async_trait]
impl Watch for Undecided {
    async fn look(&self) -> Result<Vec<Split>> {
        if let Some(chosen) = self.chosen.get() {
            return chosen.look().await;
        }
        self.poller.next().await;
        let Some(chosen) = self.decide().await? else { return Ok(Vec::new()) };
        self.chosen.get_or_init(|| chosen).look().await
    }

    fn add(&self, found: &[Split]) {
        if let Some(chosen) = self.chosen.get() {
            chosen.add(found);
            self.has_added.get_or_init(|| ());
        }
    }

    fn follows(&self) -> bool {
        self.chosen.get().is_none_or(|chosen| chosen.follows())
    }

    fn take_notes(&self) -> InputNotes {
        self.chosen.get().map_or_default(|chosen| chosen.take_notes())
    }

    fn cut(&self, id: &str, position: &str, has_more: bool) {
        if let Some(chosen) = self.chosen.get() {
            chosen.cut(id, position, has_more);
        }
    }

    fn sequence(&self, split: &Split) -> String {
        self.chosen.get().map_or_else(|| split.id.clone(), |chosen| chosen.sequence(split))
    }

    fn splits(&self) -> Vec<Split> {
        let chosen = self.has_added.get().and(self.chosen.get());
        chosen.map_or_else(|| self.saved(), |chosen| chosen.splits())
    }
}
