//! The names of new files, which tell until when a file can be committed.

use rainstorm_base::ids::unique_id;
use rainstorm_core::OperatorId;
use rainstorm_core::connector::REPAIR_RUN;

use crate::spec::metadata::Metadata;

/// Identifies one sink of one run among all writers of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Owner(pub(crate) String);

/// Who of a sink has written a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stamp {
    /// A writer of this generation and attempt.
    Writer((u64, u64)),
    /// A committer, when the sink had committed rows so many times.
    Committer(u64),
}

/// Makes names of the form `OWNER-STAMP-RANDOM.EXTENSION`.
#[derive(Debug, Clone)]
pub(crate) struct Names {
    prefix: String,
    data: String,
    metadata: String,
}

impl Owner {
    pub(crate) fn new(run: &str, sink: OperatorId) -> Self {
        let hash = blake3::hash(format!("{run}/{}", sink.0).as_bytes()).to_hex();
        let mark = if run.starts_with(REPAIR_RUN) { REPAIR_RUN } else { "" };
        Self(format!("{mark}{}", &hash[..24]))
    }

    pub(crate) fn names(&self, stamp: Stamp, table: &Metadata) -> Names {
        let prefix = match stamp {
            Stamp::Writer((generation, attempt)) => format!("{}-{generation}_{attempt}", self.0),
            Stamp::Committer(commits) => format!("{}-{commits}", self.0),
        };
        Names { prefix, data: table.directory("data"), metadata: table.directory("metadata") }
    }

    /// Returns the stamp in the name of one of this owner's files.
    pub(crate) fn stamp_of(&self, name: &str) -> Option<Stamp> {
        let (stamp, _) = name.strip_prefix(&self.0)?.strip_prefix('-')?.split_once('-')?;
        Some(match stamp.split_once('_') {
            Some((generation, attempt)) => {
                Stamp::Writer((generation.parse().ok()?, attempt.parse().ok()?))
            }
            None => Stamp::Committer(stamp.parse().ok()?),
        })
    }
}

impl Names {
    /// Returns a new URL in the directory of data files.
    pub(crate) fn data(&self, extension: &str) -> String {
        format!("{}/{}-{}.{extension}", self.data, self.prefix, unique_id().simple())
    }

    /// Returns a new URL in the directory of manifests.
    pub(crate) fn metadata(&self, extension: &str) -> String {
        format!("{}/{}-{}.{extension}", self.metadata, self.prefix, unique_id().simple())
    }
}
