//! `rainstorm completions` and `rainstorm man`: files generated from the definition of the flags.

use std::io;
use std::path::Path;

use clap::Command;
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
    let mut program = Arguments::definition().disable_help_subcommand(true);
    program.build();
    let Some(directory) = directory else {
        let page = page(&Man::new(program));
        let page = page.map_err(|error| CliError::io("cannot render the man page", error))?;
        return write_results(page.as_bytes());
    };
    std::fs::create_dir_all(directory)
        .and_then(|()| write_pages(&program, directory))
        .map_err(|error| CliError::io(format!("cannot write to {}", directory.display()), error))
}

/// Writes the pages of a command and of its visible subcommands.
fn write_pages(command: &Command, directory: &Path) -> io::Result<()> {
    let man = Man::new(command.clone());
    std::fs::write(directory.join(man.get_filename()), page(&man)?)?;
    let mut visible = command.get_subcommands().filter(|command| !command.is_hide_set());
    visible.try_for_each(|command| write_pages(command, directory))
}

/// Renders a page. The examples get a section of their own, in which lines are not rewrapped.
fn page(man: &Man) -> io::Result<String> {
    let mut page = Vec::new();
    man.render(&mut page)?;
    Ok(String::from_utf8_lossy(&page)
        .replace("\nExamples:\n", "\n.SH EXAMPLES\n.nf\n")
        .replace(".SH EXTRA\n.SH", ".SH")
        .replace(".SH EXTRA", ".SH NOTES"))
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
        let main_page = std::fs::read_to_string(pages.join("rainstorm.1")).unwrap();
        assert!(main_page.contains(".SH EXAMPLES\n.nf\n"), "{main_page}");
    }
}
