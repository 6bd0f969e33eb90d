//! The settings of one run, which its process gets as environment variables.

use rainstorm_base::test_size;

pub(crate) const SEED: &str = "RAINSTORM_SIMULATION_SEED";
pub(crate) const MISTAKE: &str = "RAINSTORM_SIMULATION_MISTAKE";
/// If it is set, the run lasts for this many days of a light load.
pub(crate) const DAYS: &str = "RAINSTORM_SIMULATION_DAYS";
const WITHOUT: &str = "RAINSTORM_SIMULATION_WITHOUT";

/// A broken promise of the cluster's surroundings. Its effects must fail a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// When the leader is killed, the store forgets the last files that it has acknowledged.
    StoreLosesWrites,
    /// The store overwrites files whatever the condition of a write is.
    StoreIgnoresConditions,
    /// The log of the source's database lacks a transaction.
    LogSkipsTransaction,
    /// The target of a sink applies a commit twice.
    SinkRepeatsCommit,
}

impl Mistake {
    pub(crate) const ALL: [Self; 4] = [
        Self::StoreLosesWrites,
        Self::StoreIgnoresConditions,
        Self::LogSkipsTransaction,
        Self::SinkRepeatsCommit,
    ];
}

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) seed: u64,
    pub(crate) mistake: Option<Mistake>,
    pub(crate) days: Option<u64>,
    /// The names of the actions and faults that are left out, to narrow a failure down.
    without: Vec<String>,
}

impl Settings {
    /// Returns `None` unless this process is to make one run.
    pub(crate) fn from_variables() -> Option<Self> {
        let mistake = std::env::var(MISTAKE).unwrap_or_default();
        let without = std::env::var(WITHOUT).unwrap_or_default();
        Some(Self {
            seed: test_size::variable(SEED)?,
            mistake: Mistake::ALL.into_iter().find(|known| format!("{known:?}") == mistake),
            days: test_size::variable(DAYS),
            without: without.split(',').map(str::to_owned).collect(),
        })
    }

    /// Returns whether the run may draw an action or a fault.
    pub(crate) fn includes(&self, kind: impl std::fmt::Debug) -> bool {
        !self.without.contains(&format!("{kind:?}"))
    }
}
