//! The flag that limits the memory of a process.

use clap::Args;
use rainstorm_engine::memory::ProcessBudget;

use super::size;
use crate::cli::config::MEMORY_LIMIT_VARIABLE;

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct MemoryLimit {
    /// Memory limit for all jobs and queries of a process, such as '4 gb' (default: about 70% of
    /// the machine's memory or cgroup limit)
    #[arg(long = "memory-limit", value_name = "SIZE", value_parser = limit)]
    pub(crate) memory_limit: Option<usize>,
}

impl MemoryLimit {
    /// Reads the limit of an embedded cluster, whose commands have no flag for it.
    pub(crate) fn from_environment() -> Result<Self, String> {
        let limit = std::env::var(MEMORY_LIMIT_VARIABLE).ok().map(|text| limit(&text)).transpose();
        let memory_limit = limit.map_err(|error| format!("{MEMORY_LIMIT_VARIABLE}: {error}"))?;
        Ok(Self { memory_limit })
    }

    /// Sets the limit of this process, if one was given.
    pub(crate) fn apply(self) {
        if let Some(bytes) = self.memory_limit {
            ProcessBudget::global().set_limit(bytes);
        }
    }
}

fn limit(text: &str) -> Result<usize, String> {
    match size(text)? {
        0 => Err("expected a size greater than 0".to_owned()),
        bytes => Ok(bytes as usize),
    }
}
