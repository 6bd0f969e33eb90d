//! A commit record and its JSON encoding.

use rainstorm_base::format::Format;
use rainstorm_core::OperatorId;
use rainstorm_core::connector::CommitId;
use rainstorm_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::state::LogState;

/// The format of commits and packs. Version 2 adds [`Change::Replace`]. Version 3 adds
/// compaction, removal and adoption.
pub(crate) const FORMAT: Format = Format::new("commit", 3);
/// The job and the sink in the author of every flush. The sink of a real job is a number.
pub const FLUSH_JOB: &str = "timeline";
/// Marks the names of the files of a flush whose keys ascend, and which is the first of its table.
pub const SORTED_FLUSH: &str = "-sorted";
const FLUSH_SINK: &str = "flush";

/// A file of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableFile {
    /// Its name relative to the table.
    pub name: String,
    /// The number of rows, if known.
    pub rows: Option<u64>,
    /// The size in bytes.
    pub bytes: u64,
}

impl TableFile {
    pub fn to_json(&self) -> Value {
        json!({ "file": self.name, "rows": self.rows, "bytes": self.bytes })
    }

    pub fn of_json(value: &Value) -> Option<Self> {
        Some(Self {
            name: value.get("file")?.as_str()?.to_owned(),
            rows: value.get("rows").and_then(Value::as_u64),
            bytes: value.get("bytes")?.as_u64()?,
        })
    }
}

/// The file that rows were first committed in. It gives their place in the order of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Origin {
    /// The number of the commit.
    pub commit: u64,
    /// The file's index among those of the commit.
    pub index: u64,
    /// The commit's [position](Commit::position), which is usually its number.
    pub position: u64,
}

impl Origin {
    /// Returns the key that sorts files in row order.
    pub fn order(self) -> (u64, bool, u64, u64) {
        (self.position, self.position == self.commit, self.commit, self.index)
    }
}

/// What the log knows about a file whose rows were committed in other files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewritten {
    /// The origins that give the place of its first and its last row.
    pub first: Origin,
    pub last: Origin,
    /// The lowest and the highest number of the original commits.
    pub commits: (u64, u64),
    /// The earliest and the latest time of the original commits.
    pub times: Option<(TimestampMs, TimestampMs)>,
    /// How many times its rows have been compacted, at most.
    pub level: u32,
    /// The number of runs in its provenance.
    #[serde(default)]
    pub runs: u64,
    /// Set if a compaction by key wrote the file, which then has no provenance: the authors of the
    /// compacted commits, with the lowest and the highest checkpoint of each generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) folded: Option<Vec<Author>>,
}

/// What a copy of a file without its deleted rows keeps of that file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    pub origin: Origin,
    /// When its newest rows were committed, if that is known.
    pub(crate) time_ms: Option<TimestampMs>,
}

/// A file that a commit adds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Added {
    pub file: TableFile,
    /// Its index in the commit as published. A pack omits the files that have left the table.
    pub index: u64,
    pub rewritten: Option<Box<Rewritten>>,
    pub place: Option<Place>,
}

impl Added {
    fn to_json(&self, place: u64) -> Value {
        let mut json = self.file.to_json();
        if self.index != place {
            json["index"] = self.index.into();
        }
        if let Some(rewritten) = &self.rewritten {
            json["rewritten"] = json!(rewritten);
        }
        if let Some(place) = &self.place {
            json["place"] = json!(place);
        }
        json
    }

    fn of_json(value: &Value, place: u64) -> Option<Self> {
        Some(Self {
            file: TableFile::of_json(value)?,
            index: value.get("index").and_then(Value::as_u64).unwrap_or(place),
            rewritten: value.get("rewritten").map(Box::deserialize).transpose().ok()?,
            place: value.get("place").map(Place::deserialize).transpose().ok()?,
        })
    }
}

/// The job, sink, generation and checkpoint that made a commit. A repeated commit has the same
/// author.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Author {
    pub job: String,
    pub sink: String,
    pub generation: u64,
    pub epoch: u64,
}

impl Author {
    /// Creates the author of a commit by one of a job's sinks.
    pub fn new(id: &CommitId, sink: OperatorId) -> Self {
        Self {
            job: id.job.as_str().to_owned(),
            sink: sink.to_string(),
            generation: id.generation.0,
            epoch: id.epoch.0,
        }
    }

    /// Returns the author of every flush, which no rollback undoes.
    pub(crate) fn of_flush() -> Self {
        Self { job: FLUSH_JOB.to_owned(), sink: FLUSH_SINK.to_owned(), generation: 0, epoch: 0 }
    }

    pub fn is_flush(&self) -> bool {
        self.sink == FLUSH_SINK
    }

    fn to_json(&self) -> Value {
        let Self { job, sink, generation, epoch } = self;
        json!({ "job": job, "sink": sink, "generation": generation, "epoch": epoch })
    }

    fn of_json(author: &Value) -> Option<Self> {
        Some(Self {
            job: author.get("job")?.as_str()?.to_owned(),
            sink: author.get("sink")?.as_str()?.to_owned(),
            generation: author.get("generation")?.as_u64()?,
            epoch: author.get("epoch")?.as_u64()?,
        })
    }

    /// Returns whether both are the same sink of the same job.
    pub(crate) fn is_same_sink(&self, other: &Self) -> bool {
        (&self.job, &self.sink) == (&other.job, &other.sink)
    }

    /// Keeps the lowest and the highest checkpoint of each generation of each sink.
    pub(crate) fn extremes(mut authors: Vec<Self>) -> Vec<Self> {
        authors.sort_unstable();
        let generations =
            authors.chunk_by(|a, b| a.is_same_sink(b) && a.generation == b.generation);
        let ends = generations.flat_map(|all| [all.first(), all.last()]);
        let mut ends: Vec<Self> = ends.flatten().cloned().collect();
        ends.dedup();
        ends
    }

    /// Returns whether a rollback by this author undoes the other's commit.
    pub(crate) fn undoes(&self, other: &Self) -> bool {
        self.is_same_sink(other) && self.generation > other.generation && self.epoch < other.epoch
    }
}

/// Why files were removed from a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    Retention,
    DropPartition,
    Truncate,
    /// The files were missing.
    Repair,
}

/// The kind of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Adds files.
    Append,
    /// Replaces all files that were committed before.
    Overwrite,
    /// Adds files and removes those in [`Commit::removes`].
    Replace,
    /// Undoes the commits that earlier generations of the author's sink made after the author's
    /// checkpoint, whether they precede or follow it in the log. It also replaces the compacted
    /// files that hold rows of those commits.
    RollBack,
    /// Replaces files by others with the same rows.
    Compact,
    /// Removes files, for [`Commit::reason`].
    Remove,
    /// Adds files that other programs wrote.
    Adopt,
}

impl Change {
    /// Returns whether this kind of commit comes from INSERT OVERWRITE.
    pub(crate) fn replaces(self) -> bool {
        matches!(self, Self::Overwrite | Self::Replace)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Overwrite => "overwrite",
            Self::Replace => "replace",
            Self::RollBack => "roll back",
            Self::Compact => "compact",
            Self::Remove => "remove",
            Self::Adopt => "adopt",
        }
    }

    fn of_name(name: &str) -> Option<Self> {
        let all = [Self::Append, Self::Overwrite, Self::Replace, Self::RollBack];
        all.into_iter()
            .chain([Self::Compact, Self::Remove, Self::Adopt])
            .find(|change| change.name() == name)
    }
}

/// A record of the commit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// `None` for the first commit, which adopts the existing files, and for maintenance.
    pub author: Option<Author>,
    /// The kind of commit.
    pub change: Change,
    /// The added files.
    pub files: Vec<Added>,
    /// The wall-clock time of the commit. Release 0.1.0 did not record it.
    pub(crate) time_ms: Option<TimestampMs>,
    pub log: LogState,
    pub reason: Option<Reason>,
    /// The times of the commit, if partitions are committed by time.
    pub times: Option<CommitTimes>,
    /// In a pack, the partitions that this commit was the first to write and that it no longer has
    /// a file in. Kept only with `times`: such a partition may still await its success file.
    pub(crate) emptied: Vec<String>,
    /// For a full overwrite, the authors of all earlier rollbacks, so that readers need no earlier
    /// commit.
    pub(crate) roll_backs: Option<Vec<Author>>,
    /// The names of the files that it removes.
    pub removes: Vec<String>,
    /// The number of an earlier commit whose files come after those of this one. An overwrite is
    /// ordered before the rows that were appended while it ran, so that later upserts win.
    pub position: Option<u64>,
}

/// The times that partition commits depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommitTimes {
    /// The wall-clock time of the commit.
    pub(crate) published_ms: TimestampMs,
    /// The time that the partition commit trigger had reached: wall-clock time or the watermark.
    pub(crate) reached_ms: TimestampMs,
}

impl Commit {
    /// Creates a commit that adds files and removes none by name.
    pub fn new(
        author: Option<Author>,
        change: Change,
        files: Vec<TableFile>,
        now_ms: TimestampMs,
    ) -> Self {
        let files = files.into_iter().zip(0..);
        Self {
            author,
            change,
            files: files
                .map(|(file, index)| Added { file, index, rewritten: None, place: None })
                .collect(),
            time_ms: Some(now_ms),
            log: LogState::default(),
            reason: None,
            times: None,
            emptied: Vec::new(),
            roll_backs: None,
            removes: Vec::new(),
            position: None,
        }
    }

    /// Returns the names of the added files.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.files.iter().map(|added| added.file.name.as_str())
    }

    /// Returns the oldest format version that can represent this commit.
    pub fn version(&self) -> u32 {
        match self.change {
            _ if self.log.is_maintained => 3,
            Change::Replace => 2,
            _ => 1,
        }
    }

    /// Returns whether a rollback by `author` undoes this commit. A rollback is never undone.
    pub(crate) fn is_undone_by(&self, author: &Author) -> bool {
        self.change != Change::RollBack && self.author.as_ref().is_some_and(|it| author.undoes(it))
    }

    pub fn to_json(&self) -> Value {
        let author = self.author.as_ref().map(Author::to_json);
        let files = self.files.iter().zip(0..).map(|(added, place)| added.to_json(place));
        let files: Vec<_> = files.collect();
        let mut json = json!({ "author": author, "change": self.change.name(), "files": files });
        json["version"] = self.version().into();
        if let Some(time_ms) = self.time_ms {
            json["time_ms"] = time_ms.into();
        }
        if self.log != LogState::default() {
            json["log"] = json!(self.log);
        }
        if !self.emptied.is_empty() {
            json["emptied"] = json!(self.emptied);
        }
        if let Some(reason) = self.reason {
            json["reason"] = json!(reason);
        }
        if self.change == Change::Replace || !self.removes.is_empty() {
            json["removes"] = json!(self.removes);
        }
        if self.change == Change::Replace {
            json["position"] = json!(self.position);
        }
        if let Some(CommitTimes { published_ms, reached_ms }) = self.times {
            json["times"] = json!({ "published_ms": published_ms, "reached_ms": reached_ms });
        }
        if let Some(roll_backs) = &self.roll_backs {
            json["roll_backs"] = roll_backs.iter().map(Author::to_json).collect();
        }
        json
    }

    pub fn of_json(value: &Value) -> Option<Self> {
        let author = match value.get("author") {
            None | Some(Value::Null) => None,
            Some(author) => Some(Author::of_json(author)?),
        };
        let files = value.get("files")?.as_array()?.iter().zip(0..);
        let files = files.map(|(file, place)| Added::of_json(file, place));
        let times = value.get("times").map(|times| {
            let published_ms = times.get("published_ms")?.as_i64()?;
            Some(CommitTimes { published_ms, reached_ms: times.get("reached_ms")?.as_i64()? })
        });
        let roll_backs = value.get("roll_backs").and_then(Value::as_array);
        let removes = value.get("removes").and_then(Value::as_array).into_iter().flatten();
        Some(Self {
            removes: removes.map(|name| name.as_str().map(str::to_owned)).collect::<Option<_>>()?,
            position: value.get("position").and_then(Value::as_u64),
            roll_backs: roll_backs.and_then(|all| all.iter().map(Author::of_json).collect()),
            times: times.flatten(),
            emptied: value
                .get("emptied")
                .map(Vec::deserialize)
                .transpose()
                .ok()?
                .unwrap_or_default(),
            time_ms: value.get("time_ms").and_then(Value::as_i64),
            log: value.get("log").map(LogState::deserialize).transpose().ok()?.unwrap_or_default(),
            reason: value.get("reason").map(Reason::deserialize).transpose().ok()?,
            author,
            change: Change::of_name(value.get("change")?.as_str()?)?,
            files: files.collect::<Option<_>>()?,
        })
    }
}

/// Returns the folder of a file, which is empty at the top of the table.
pub fn folder_of(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(folder, _)| folder)
}

/// Returns the partition folder of each file, including duplicates.
pub fn folders<'a>(names: impl Iterator<Item = &'a str>) -> impl Iterator<Item = &'a str> {
    names.map(folder_of).filter(|folder| !folder.is_empty())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn author(generation: u64, epoch: u64) -> Author {
        Author { job: "j".to_owned(), sink: "s".to_owned(), generation, epoch }
    }

    pub(crate) fn commit(epoch: u64, change: Change, files: &[&str]) -> Commit {
        let file = |name: &&str| TableFile { name: (*name).to_owned(), rows: Some(1), bytes: 2 };
        let files = files.iter().map(file).collect();
        Commit::new(Some(author(1, epoch)), change, files, 5)
    }

    pub(crate) fn roll_back(author: Author) -> Commit {
        Commit::new(Some(author), Change::RollBack, Vec::new(), 5)
    }

    #[test]
    fn commits_survive_as_json() {
        let roll_back = roll_back(author(2, 1));
        assert_eq!(Commit::of_json(&roll_back.to_json()), Some(roll_back));
        let mut commit = commit(3, Change::Overwrite, &["a", "b"]);
        assert_eq!(Commit::of_json(&commit.to_json()), Some(commit.clone()));
        commit.roll_backs = Some(vec![author(2, 1)]);
        commit.author = None;
        commit.files[0].file.rows = None;
        commit.times = Some(CommitTimes { published_ms: 5, reached_ms: i64::MIN });
        assert_eq!(Commit::of_json(&commit.to_json()), Some(commit.clone()));
        let (removes, position) = (vec!["c".to_owned()], Some(7));
        let commit = Commit { change: Change::Replace, removes, position, ..commit };
        assert_eq!(Commit::of_json(&commit.to_json()), Some(commit));
    }
}
