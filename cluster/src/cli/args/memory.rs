//! The flag that limits the memory of a process.

use clap::Args;
use rainstorm_engine::memory::ProcessBudget;
use rainstorm_planner::settings::parse_memory;

/// The environment variable that stands for the flag.
pub(crate) const MEMORY_LIMIT_VARIABLE: &str = "RAINSTORM_MEMORY_LIMIT";

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct MemoryLimit {
    /// Memory that all jobs and queries of a process may hold together, such as '4 gb'; default:
    /// about 70% of the machine's memory or cgroup limit
    #[arg(long = "memory-limit", value_name = "SIZE", value_parser = size)]
    pub(crate) memory_limit: Option<usize>,
}

impl MemoryLimit {
    /// Reads the limit of an embedded cluster, whose commands have no flag for it.
    pub(crate) fn from_environment() -> Result<Self, String> {
        let limit = std::env::var(MEMORY_LIMIT_VARIABLE).ok().map(|text| size(&text)).transpose();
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

fn size(text: &str) -> Result<usize, String> {
    let bytes = parse_memory(text).filter(|bytes| *bytes > 0).map(|bytes| bytes as usize);
    bytes.ok_or_else(|| format!("expected a size such as '512 mb' or '4 gb', not '{text}'"))
}
