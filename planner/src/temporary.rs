//! The names of the directories of temporary tables.
//!
//! A client restores its session from its own copy, which could name any path. So the directory of a
//! temporary table has a hash of its user, and a user who is no admin may name only such directories.

use std::collections::BTreeMap;

use rainstorm_core::connector::timeline::is_managed_directory;
use rainstorm_core::hash::hash_bytes;
use rainstorm_parser::users::USER;

/// The first digits of the run in such a directory. The user's hash and the run's own id follow.
const MARK: &str = "0000";
pub(crate) const RUN_DIGITS: usize = 32;

/// Returns the first digits of the runs in the directories of a script's user.
pub(crate) fn prefix_of(variables: &BTreeMap<String, String>) -> String {
    let identity = variables.get(USER).map_or("", String::as_str);
    format!("{MARK}{:016x}", hash_bytes(identity.as_bytes()))
}

/// Returns whether the planner may have chosen a directory for a temporary table of the user with this prefix.
pub(crate) fn has_prefix(url: &str, prefix: &str) -> bool {
    let parts: Vec<_> = url.split('-').collect();
    let is_own = |run: &str| run.len() == RUN_DIGITS && run.starts_with(prefix);
    is_managed_directory(url) && matches!(parts[..], [_, run, _, _] if is_own(run))
}

/// Returns whether the planner has chosen a directory for a temporary table.
#[doc(hidden)]
#[must_use]
pub fn is_temporary_directory(url: &str) -> bool {
    has_prefix(url, MARK)
}
