//! Generates `docs/cli.md` from the definition of the commands.

use clap::{Arg, Command};

use super::{assert_current, code_list, escape, table};
use crate::cli::args::Arguments;

/// The page's prose, with a placeholder for the commands.
const TEMPLATE: &str = include_str!("cli.md.in");

#[test]
fn the_cli_page_matches_the_code() {
    let mut program = Arguments::definition().disable_help_subcommand(true);
    program.build();
    let commands = sections(&program, "rainstorm", None).join("\n\n");
    assert_current("docs/cli.md", &TEMPLATE.replace("{commands}", &commands));
}

/// Returns the paragraphs that describe a command and its subcommands.
fn sections(command: &Command, name: &str, parent: Option<&Command>) -> Vec<String> {
    let level = if name.split(' ').count() > 2 { "###" } else { "##" };
    let usage = command.clone().render_usage().to_string();
    let usage: Vec<_> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
    let mut paragraphs = vec![
        format!("{level} {name}"),
        format!("{}.", about(command)),
        format!("```text\n{}\n```", usage.join("\n")),
    ];
    let subcommands = || command.get_subcommands().filter(|it| !it.is_hide_set());
    let full_name = |subcommand: &Command| format!("{name} {}", subcommand.get_name());
    if command.has_subcommands() {
        let row = |it: &Command| {
            let anchor = full_name(it).replace(' ', "-");
            vec![format!("[`{}`](#{anchor})", it.get_name()), about(it)]
        };
        paragraphs.push(table(&["command", "description"], subcommands().map(row)));
    }
    let arguments = command.get_arguments().filter(|argument| is_listed(argument, parent));
    let rows: Vec<_> = arguments.map(argument_row).collect();
    if !rows.is_empty() {
        paragraphs.push(table(&["argument", "default", "environment", "description"], rows));
    }
    paragraphs.extend(command.get_after_help().map(|notes| format!("```text\n{notes}\n```")));
    for subcommand in subcommands() {
        paragraphs.extend(sections(subcommand, &full_name(subcommand), Some(command)));
    }
    paragraphs
}

fn about(command: &Command) -> String {
    escape(&command.get_about().expect("every command has a description").to_string())
}

/// A global flag is listed only for the command that declares it.
fn is_listed(argument: &Arg, parent: Option<&Command>) -> bool {
    let mut of_parent = parent.into_iter().flat_map(Command::get_arguments);
    let is_inherited = of_parent.any(|it| it.is_global_set() && it.get_id() == argument.get_id());
    let is_built_in = matches!(argument.get_long(), Some("help" | "version"));
    !argument.is_hide_set() && !is_inherited && !is_built_in
}

fn argument_row(argument: &Arg) -> Vec<String> {
    let short = argument.get_short().filter(|_| argument.get_long().is_some());
    let mut names: Vec<_> = short.map(|short| format!("-{short}")).into_iter().collect();
    names.push(argument.to_string());
    let aliases = argument.get_visible_aliases().unwrap_or_default();
    names.extend(aliases.iter().map(|alias| format!("--{alias}")));

    let help = argument.get_help().expect("every argument has a description");
    let mut sentences = vec![escape(&help.to_string())];
    let values = argument.get_possible_values();
    if !values.is_empty() {
        let names = values.iter().map(clap::builder::PossibleValue::get_name);
        sentences.push(format!("One of {}", code_list(names)));
    }
    if argument.is_global_set() {
        sentences.push("Applies to all subcommands".to_owned());
    }
    let takes_value = argument.get_action().takes_values();
    let defaults = argument.get_default_values().iter().filter(|_| takes_value);
    vec![
        code_list(names),
        code_list(defaults.map(|value| value.to_string_lossy())),
        code_list(argument.get_env().map(|name| name.to_string_lossy())),
        sentences.join(". ") + ".",
    ]
}
