//! `rainstorm completions` and `rainstorm man`: files generated from the definition of the flags.

use std::path::Path;

use clap_complete::Shell;
use clap_mangen::Man;

use crate::cli::args::Arguments;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_results;

/// Prints the completion script for `shell`.
pub(crate) fn completions(shell: Shell) -> Result<()> {
    write_results(&completion_script(shell))
}

fn completion_script(shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Arguments::definition(), "rainstorm", &mut script);
    script
}

/// Prints `rainstorm(1)`, or writes it and a page for each command to `directory`.
pub(crate) fn man(directory: Option<&Path>) -> Result<()> {
    let program = Arguments::definition().disable_help_subcommand(true);
    let Some(directory) = directory else {
        let mut page = Vec::new();
        let rendered = Man::new(program).render(&mut page);
        rendered.map_err(|error| CliError::io("cannot render the man page", error))?;
        return write_results(&page);
    };
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(program, directory))
        .map_err(|error| CliError::io(format!("cannot write to {}", directory.display()), error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completion_scripts_offer_commands_and_flags() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = String::from_utf8(completion_script(shell)).unwrap();
            assert!(script.contains("savepoint") && script.contains("metrics-listen"), "{shell}");
        }
    }

    #[test]
    fn each_command_gets_a_man_page() {
        let directory = tempfile::tempdir().unwrap();
        let pages = directory.path().join("man1");
        man(Some(&pages)).unwrap();
        for page in ["rainstorm.1", "rainstorm-run.1", "rainstorm-fs-put.1"] {
            assert!(std::fs::read_to_string(pages.join(page)).unwrap().contains(".SH SYNOPSIS"));
        }
    }
}
