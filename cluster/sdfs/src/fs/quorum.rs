//! Checks whether the masters have a quorum, and names the missing ones.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::Sdfs;
use crate::config::Config;
use crate::error::{FsError, Result};

/// The names of the voters, one per line. After a restart the membership knows only running nodes.
const NAMES_FILE: &str = "voters";

impl Sdfs {
    /// Replaces a leadership error with one that names the missing voters, if there is no quorum.
    pub fn explain_lost_quorum(&self, error: FsError) -> FsError {
        let outcome = match error {
            FsError::NotLeading => "",
            FsError::Unsettled => "; the outcome of the request is unknown",
            _ => return error,
        };
        self.describe_lost_quorum().map_or(error, |reason| FsError::unavailable(reason + outcome))
    }

    /// Names the missing voters, if the remaining ones are not a quorum.
    pub(crate) fn describe_lost_quorum(&self) -> Option<String> {
        let voters = self.lead().borrow().voters.clone();
        self.describe_missing(&voters)
    }

    /// Checks that the voters other than `node` have a quorum.
    ///
    /// # Errors
    /// `Invalid`.
    pub(crate) fn check_removable(&self, node: Uuid) -> Result<()> {
        let mut voters = self.lead().borrow().voters.clone();
        if !voters.remove(&node) {
            return Ok(());
        }
        if voters.is_empty() {
            let text = "it is the only voting master; add two more masters first";
            return Err(FsError::Invalid(text.to_owned()));
        }
        self.describe_missing(&voters)
            .map_or(Ok(()), |lack| Err(FsError::Invalid(format!("without it {lack}"))))
    }

    fn describe_missing(&self, voters: &BTreeSet<Uuid>) -> Option<String> {
        let missing = voters - &self.chunks().replicas().reachable();
        if missing.is_empty() || 2 * missing.len() < voters.len() {
            return None;
        }
        let mut known = self.names(&self.saved_names());
        let name = |node: &Uuid| known.remove(node).unwrap_or_else(|| node.to_string());
        let mut names: Vec<String> = missing.iter().map(name).collect();
        names.sort();
        Some(format!(
            "there is no majority of the {} masters; missing: {}",
            voters.len(),
            names.join(", ")
        ))
    }

    /// Saves the names of the voters if they have changed. Blocks on the disk.
    pub fn save_voter_names(&self) {
        let kept = self.saved_names();
        let names = self.names(&kept).into_iter().map(|(node, name)| format!("{node} {name}"));
        let lines: Vec<String> = names.collect();
        let Config { disk, directory, .. } = self.config();
        if lines.len() > 1 && !kept.lines().eq(&lines) {
            // If this fails, messages show node ids instead.
            let _ = disk.write_atomically(&directory.join(NAMES_FILE), [lines.join("\n")]);
        }
    }

    fn saved_names(&self) -> String {
        let Config { disk, directory, .. } = self.config();
        String::from_utf8(disk.read(&directory.join(NAMES_FILE)).unwrap_or_default())
            .unwrap_or_default()
    }

    /// Returns the name and address of each voter, from the membership or else from the saved file.
    fn names(&self, kept: &str) -> BTreeMap<Uuid, String> {
        let kept = kept.lines().filter_map(|line| line.split_once(' '));
        let kept = kept.map(|(node, name)| (node.to_owned(), name.to_owned()));
        let members = self.config().masters.iter().flat_map(|masters| masters.members.list());
        let all = kept.chain(members.map(|it| (it.uuid, format!("{} at {}", it.name, it.address))));
        let voters = self.lead().borrow().voters.clone();
        all.filter_map(|(node, name)| Some((*voters.get(&node.parse().ok()?)?, name))).collect()
    }
}
