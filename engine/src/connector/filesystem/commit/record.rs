//! What a commit of a table is: what somebody does to its list of files.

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
    /// Its rows, where they were counted.
    pub(crate) rows: Option<u64>,
    /// Its size.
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

/// What made a commit: the same for every repetition of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Author {
    pub(crate) job: String,
    pub(crate) sink: String,
    pub(crate) generation: u64,
    pub(crate) epoch: u64,
}

impl Author {
    /// Makes the author of a commit by one of a job's sinks.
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

    /// Tells whether it is the same sink of the same job.
    pub(crate) fn is_same_sink(&self, other: &Self) -> bool {
        (&self.job, &self.sink) == (&other.job, &other.sink)
    }
}

/// What a commit does to a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    /// It adds its files.
    Append,
    /// Its files replace what was committed before.
    Overwrite,
    /// Its files replace the files that it names as removed. The others stay.
    Replace,
    /// It undoes what earlier generations of its author's sink commit after its author's epoch,
    /// whether that comes before or after it in the log.
    RollBack,
}

impl Change {
    /// Tells whether INSERT OVERWRITE makes it.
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

/// One commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Commit {
    /// `None` for the first one, which takes over the files that are there.
    pub(crate) author: Option<Author>,
    /// What it does.
    pub(crate) change: Change,
    /// The files that it adds; none where it rolls back.
    pub(crate) files: Vec<TableFile>,
    /// Where partitions are marked as time goes on, how far it was.
    pub(crate) times: Option<CommitTimes>,
    /// Who had rolled back before it, where it replaces the table: with that, readers need no commit before it.
    pub(crate) roll_backs: Option<Vec<Author>>,
    /// The names of the files that a [`Change::Replace`] removes.
    pub(crate) removes: Vec<String>,
    /// The number of an earlier commit whose files come after those of this one. An overwrite is
    /// ordered before the rows that were appended while it ran, so that later upserts win.
    pub(crate) position: Option<u64>,
}

/// How far time was at a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CommitTimes {
    /// The clock's.
    pub(crate) published_ms: TimestampMs,
    /// That by which partitions are marked: the clock's, or the watermark.
    pub(crate) reached_ms: TimestampMs,
}

impl Commit {
    /// Makes a commit that adds files and removes none by name.
    pub(crate) fn new(author: Option<Author>, change: Change, files: Vec<TableFile>) -> Self {
        let removes = Vec::new();
        Self { author, change, files, times: None, roll_backs: None, removes, position: None }
    }

    /// Makes the commit with which a job goes back to its author's epoch.
    pub(crate) fn roll_back(author: Author) -> Self {
        Self::new(Some(author), Change::RollBack, Vec::new())
    }

    /// Returns the oldest version of the format that can hold it.
    pub(crate) fn version(&self) -> u64 {
        if self.change == Change::Replace { 2 } else { 1 }
    }

    /// Tells whether this commit undoes another one.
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
