//! A commit record and its JSON encoding.

use serde_json::{Value, json};

use crate::OperatorId;
use crate::connector::CommitId;
use crate::time::TimestampMs;

/// The newest version of commits and packs. Version 2 adds [`Change::Replace`].
pub(crate) const VERSION: u64 = 2;

/// A file of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TableFile {
    /// Its name relative to the table.
    pub(crate) name: String,
    /// The number of rows, if known.
    pub(crate) rows: Option<u64>,
    /// The size in bytes.
    pub(crate) bytes: u64,
}

impl TableFile {
    pub(crate) fn to_json(&self) -> Value {
        json!({ "file": self.name, "rows": self.rows, "bytes": self.bytes })
    }

    pub(crate) fn of_json(value: &Value) -> Option<Self> {
        Some(Self {
            name: value.get("file")?.as_str()?.to_owned(),
            rows: value.get("rows").and_then(Value::as_u64),
            bytes: value.get("bytes")?.as_u64()?,
        })
    }
}

/// The job, sink, generation and checkpoint that made a commit. A repeated commit has the same
/// author.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Author {
    pub(crate) job: String,
    pub(crate) sink: String,
    pub(crate) generation: u64,
    pub(crate) epoch: u64,
}

impl Author {
    /// Creates the author of a commit by one of a job's sinks.
    pub(crate) fn new(id: &CommitId, sink: OperatorId) -> Self {
        Self {
            job: id.job.as_str().to_owned(),
            sink: sink.to_string(),
            generation: id.generation.0,
            epoch: id.epoch.0,
        }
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
}

/// The kind of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// Adds files.
    Append,
    /// Replaces all files that were committed before.
    Overwrite,
    /// Adds files and removes those in [`Commit::removes`].
    Replace,
    /// Undoes the commits that earlier generations of the author's sink made after the author's
    /// checkpoint, whether they precede or follow it in the log.
    RollBack,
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
        }
    }

    fn of_name(name: &str) -> Option<Self> {
        let all = [Self::Append, Self::Overwrite, Self::Replace, Self::RollBack];
        all.into_iter().find(|change| change.name() == name)
    }
}

/// A record of the commit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Commit {
    /// `None` for the first commit, which adopts the existing files.
    pub(crate) author: Option<Author>,
    /// The kind of commit.
    pub(crate) change: Change,
    /// The added files. A rollback has none.
    pub(crate) files: Vec<TableFile>,
    /// The times of the commit, if partitions are committed by time.
    pub(crate) times: Option<CommitTimes>,
    /// For a full overwrite, the authors of all earlier rollbacks, so that readers need no earlier
    /// commit.
    pub(crate) roll_backs: Option<Vec<Author>>,
    /// The names of the files that a [`Change::Replace`] removes.
    pub(crate) removes: Vec<String>,
    /// The number of an earlier commit whose files come after those of this one. An overwrite is
    /// ordered before the rows that were appended while it ran, so that later upserts win.
    pub(crate) position: Option<u64>,
}

/// The times that partition commits depend on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CommitTimes {
    /// The wall-clock time of the commit.
    pub(crate) published_ms: TimestampMs,
    /// The time that the partition commit trigger had reached: wall-clock time or the watermark.
    pub(crate) reached_ms: TimestampMs,
}

impl Commit {
    /// Creates a commit that adds files and removes none by name.
    pub(crate) fn new(author: Option<Author>, change: Change, files: Vec<TableFile>) -> Self {
        let removes = Vec::new();
        Self { author, change, files, times: None, roll_backs: None, removes, position: None }
    }

    /// Creates the commit that rolls a job back to the author's checkpoint.
    pub(crate) fn roll_back(author: Author) -> Self {
        Self::new(Some(author), Change::RollBack, Vec::new())
    }

    /// Returns the oldest format version that can represent this commit.
    pub(crate) fn version(&self) -> u64 {
        if self.change == Change::Replace { 2 } else { 1 }
    }

    /// Returns whether this commit undoes another one.
    pub(crate) fn undoes(&self, other: &Self) -> bool {
        let (Change::RollBack, Some(mine), Some(other)) =
            (self.change, &self.author, &other.author)
        else {
            return false;
        };
        mine.is_same_sink(other) && mine.generation > other.generation && mine.epoch < other.epoch
    }

    pub(crate) fn to_json(&self) -> Value {
        let author = self.author.as_ref().map(Author::to_json);
        let files = self.files.iter().map(TableFile::to_json).collect::<Vec<_>>();
        let mut json = json!({ "author": author, "change": self.change.name(), "files": files });
        json["version"] = self.version().into();
        if self.change == Change::Replace {
            json["removes"] = json!(self.removes);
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

    pub(crate) fn of_json(value: &Value) -> Option<Self> {
        let author = match value.get("author") {
            None | Some(Value::Null) => None,
            Some(author) => Some(Author::of_json(author)?),
        };
        let files = value.get("files")?.as_array()?.iter().map(TableFile::of_json);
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
            author,
            change: Change::of_name(value.get("change")?.as_str()?)?,
            files: files.collect::<Option<_>>()?,
        })
    }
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
        Commit::new(Some(author(1, epoch)), change, files)
    }

    #[test]
    fn commits_survive_as_json() {
        let roll_back = Commit::roll_back(author(2, 1));
        assert_eq!(Commit::of_json(&roll_back.to_json()), Some(roll_back));
        let mut commit = commit(3, Change::Overwrite, &["a", "b"]);
        assert_eq!(Commit::of_json(&commit.to_json()), Some(commit.clone()));
        commit.roll_backs = Some(vec![author(2, 1)]);
        commit.author = None;
        commit.files[0].rows = None;
        commit.times = Some(CommitTimes { published_ms: 5, reached_ms: i64::MIN });
        assert_eq!(Commit::of_json(&commit.to_json()), Some(commit.clone()));
        let (removes, position) = (vec!["c".to_owned()], Some(7));
        let commit = Commit { change: Change::Replace, removes, position, ..commit };
        assert_eq!(Commit::of_json(&commit.to_json()), Some(commit));
    }
}
