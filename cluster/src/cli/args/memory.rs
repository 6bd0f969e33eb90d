//! The flags that limit the memory of a process, and say where it spills.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Args;
use rainstorm_core::memory::{ProcessBudget, SpillDisk};

use super::size;
use crate::cli::config::{MEMORY_LIMIT_VARIABLE, SPILL_DIR_VARIABLE, SPILL_LIMIT_VARIABLE};
use crate::cli::error::CliError;

#[derive(Debug, Clone, Args)]
pub(crate) struct MemoryFlags {
    /// Memory limit for all jobs and queries of a process, such as '4 gb' (default: about 70% of
    /// the machine's memory or cgroup limit)
    #[arg(long = "memory-limit", value_name = "SIZE", value_parser = limit)]
    pub(crate) memory_limit: Option<usize>,
    /// Directory for state that does not fit in memory (default: the data directory)
    #[arg(long, value_name = "DIR")]
    spill_dir: Option<PathBuf>,
    /// Limit on the spill files of a process, such as '100 gb'; 0 turns spilling off (default: none)
    #[arg(long, value_name = "SIZE", value_parser = size)]
    spill_limit: Option<u64>,
}

impl MemoryFlags {
    /// Reads the limits of an embedded cluster, whose commands have no flags for them.
    pub(crate) fn from_environment() -> Result<Self, String> {
        Ok(Self {
            memory_limit: variable(MEMORY_LIMIT_VARIABLE, limit)?,
            spill_dir: std::env::var_os(SPILL_DIR_VARIABLE).map(PathBuf::from),
            spill_limit: variable(SPILL_LIMIT_VARIABLE, size)?,
        })
    }

    /// Sets the limits of this process, whose data directory is `data`.
    ///
    /// # Errors
    /// If no file can be created in `--spill-dir`.
    pub(crate) fn apply(&self, data: &Path) -> Result<(), CliError> {
        if let Some(bytes) = self.memory_limit {
            ProcessBudget::global().set_limit(bytes);
        }
        let disk = SpillDisk::global();
        disk.set_limit(self.spill_limit.unwrap_or(u64::MAX));
        disk.set_directory(self.spill_dir.as_deref().unwrap_or(data));
        if self.spill_dir.is_some() {
            disk.check().map_err(|error| CliError::from_error(&error))?;
        }
        Ok(())
    }

    /// Returns the flags that make a child process spill in the same way.
    pub(crate) fn spill_flags(&self) -> impl Iterator<Item = OsString> {
        let directory = self.spill_dir.iter().map(|it| ["--spill-dir".into(), it.into()]);
        let limit = self.spill_limit.map(|it| ["--spill-limit".into(), it.to_string().into()]);
        directory.chain(limit).flatten()
    }
}

fn variable<T>(name: &str, parse: fn(&str) -> Result<T, String>) -> Result<Option<T>, String> {
    let value = std::env::var(name).ok().map(|text| parse(&text)).transpose();
    value.map_err(|error| format!("{name}: {error}"))
}

fn limit(text: &str) -> Result<usize, String> {
    match size(text)? {
        0 => Err("expected a size greater than 0".to_owned()),
        bytes => Ok(bytes as usize),
    }
}
