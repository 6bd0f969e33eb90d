//! Keeps a write away from a table that a transaction has altered or dropped while the write waited for it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_timeline::Definition;

use crate::events::{Stop, with_state};
use crate::sql_state;

/// The commits that have altered, renamed or dropped tables under this leader.
#[derive(Debug, Default)]
pub(in crate::script) struct Alterations(Mutex<Numbered>);

#[derive(Debug, Default)]
struct Numbered {
    count: u64,
    /// The number of the last such commit, by the URL of the table.
    last: HashMap<String, u64>,
}

/// What the writes of a script have found after locking their tables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Checked {
    #[default]
    Nothing,
    /// A write has begun, so the script cannot start again.
    Begun,
    /// Its first write has an outdated plan.
    Outdated,
}

impl Alterations {
    pub(in crate::script) fn count(&self) -> u64 {
        lock(&self.0).count
    }

    /// Notes a commit, before it releases the locks of these tables.
    pub(in crate::script) fn note(&self, urls: Vec<String>) {
        let Numbered { count, last } = &mut *lock(&self.0);
        *count += 1;
        last.extend(urls.into_iter().map(|url| (url, *count)));
    }

    /// Returns whether one of the commits after the first `count` has affected a table.
    pub(in crate::script) fn affect(&self, table: &Definition, count: u64) -> bool {
        lock(&self.0).last.get(table.url()).is_some_and(|last| *last > count)
    }
}

/// Compares the plans of a script's writes with the alterations since.
#[derive(Debug)]
pub(in crate::script) struct PlannedWrites {
    alterations: Arc<Alterations>,
    /// Their number before the script was planned.
    count: u64,
    /// Whether the script begins with a write, and so can start again if that finds its table altered.
    pub(in crate::script) may_replan: bool,
    checked: Mutex<Checked>,
}

impl PlannedWrites {
    /// Must be called before the script is planned.
    pub(in crate::script) fn new(alterations: &Arc<Alterations>) -> Self {
        let (alterations, count) = (Arc::clone(alterations), alterations.count());
        Self { alterations, count, may_replan: false, checked: Mutex::default() }
    }

    /// Fails if a table has been altered since the script was planned. The caller has locked it.
    pub(in crate::script) fn check_not_altered(&self, table: &Definition) -> Result<(), Stop> {
        let is_altered = self.alterations.affect(table, self.count);
        let mut checked = lock(&self.checked);
        let is_first = self.may_replan && *checked == Checked::Nothing;
        *checked = if is_altered && is_first { Checked::Outdated } else { Checked::Begun };
        if !is_altered {
            return Ok(());
        }
        let message =
            format!("a concurrent transaction has altered or dropped table '{}'", table.name);
        Err(with_state(sql_state::SERIALIZATION_FAILURE, message))
    }

    /// Returns whether the script has stopped before any effect, and must be planned again.
    pub(in crate::script) fn is_replanned(&self) -> bool {
        *lock(&self.checked) == Checked::Outdated
    }
}
