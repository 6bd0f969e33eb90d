//! The names of scripts and the ids of their jobs.

use std::collections::BTreeSet;

use rainstorm_base::ids::unique_id;
use rainstorm_core::{ErrorKind, JobId};
use rainstorm_jobs::Failure;

use crate::events::Stop;

/// Generates a name for a script that has none.
pub(crate) fn generate() -> String {
    format!("query-{}", short_id())
}

/// Returns a random id that is short enough to read, and unique among the listed jobs in practice.
pub(crate) fn short_id() -> String {
    let mut id = unique_id().simple().to_string();
    id.truncate(8);
    id
}

/// Refuses an invalid job name.
pub(crate) fn check(name: &str) -> Result<(), Stop> {
    let plain = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    if !name.starts_with('.') && name.chars().all(plain) {
        return Ok(());
    }
    let text = format!(
        "invalid job name '{name}': use only letters, digits, '-', '_' and '.', and do \
            not start with '.'"
    );
    Err(Failure::new(ErrorKind::Invalid, text).into())
}

/// Returns the ids of a script's jobs. `own` has the name of each job that has its own; the others
/// use the script's name. Duplicates get the job's number as a suffix.
pub(crate) fn ids(script: &str, own: &[Option<&str>]) -> Vec<JobId> {
    let mut taken = BTreeSet::new();
    let mut ids = Vec::with_capacity(own.len());
    for (name, number) in own.iter().zip(1..) {
        let mut id = name.unwrap_or(script).to_owned();
        while !taken.insert(id.clone()) {
            id = format!("{id}-{number}");
        }
        ids.push(JobId::new(&id));
    }
    ids
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_of_one_name_are_numbered() {
        let check = |own: &[Option<&str>], expected: &[&str]| {
            let ids = ids("s", own);
            assert_eq!(ids.iter().map(JobId::as_str).collect::<Vec<_>>(), expected);
        };
        check(&[None, None, None], &["s", "s-2", "s-3"]);
        check(&[Some("s"), Some("b"), Some("b")], &["s", "b", "b-3"]);
        check(&[Some("s-2"), None, None, Some("s-2")], &["s-2", "s", "s-3", "s-2-4"]);
    }
}
