//! `rainstorm jobs NAME --sql`: prints the SQL of a submitted job.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use rainstorm_core::secret::MASK;
use rainstorm_jobs::record::JobRecords;
use rainstorm_planner::passwords::Passwords;
use rainstorm_proto::client::ExecuteRequest;

use crate::cli::args::{FsTarget, Target};
use crate::cli::command::files::open;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_results;
use crate::cli::stderr::write_stderr;

/// Prints the SQL of a submitted script. Its settings and variables go to standard error.
pub(super) async fn show_script(name: &str, target: &Target, context: &Context) -> Result<()> {
    let fetch = async {
        let target = FsTarget { master: target.master.clone(), data: target.data.clone() };
        let files = open(&target, false, context).await?;
        let found = JobRecords::new(&files.store()).read(name).await;
        let found = found.map(|record| record.submission.map(|submission| submission.request));
        found.map_err(|error| CliError::failed(format!("cannot read the SQL of {name}"), &error))
    };
    let found = context.interrupt.begin().or_interrupted(fetch).await?;
    let ExecuteRequest { text, base_directory, settings, variables, .. } = found
        .ok_or_else(|| CliError::new(format!("no script was submitted under the name {name}")))?;
    let mut note = format!("relative paths are under {base_directory}\n");
    let passwords = Passwords::find(&text);
    for (flag, values) in [("--set", settings), ("-D", variables)] {
        for (key, value) in values.into_iter().collect::<BTreeMap<_, _>>() {
            let value = if passwords.has_variable(&key) { MASK } else { &value };
            let _ = writeln!(note, "submitted with {flag} '{key}={value}'");
        }
    }
    write_stderr(&note);
    write_results(passwords.masked().as_bytes())
}
