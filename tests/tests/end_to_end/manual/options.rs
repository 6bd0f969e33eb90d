//! Generates docs/connectors/options.md from the declarations of connectors and formats.

use std::collections::BTreeMap;

use libtest_mimic::Failed;
use rainstorm_core::connector::{self, SINK_OPTIONS, SOURCE_OPTIONS};
use rainstorm_core::option::{MetadataColumn, OptionSpec, OptionType};
use rainstorm_formats::message_formats;
use rainstorm_planner::types::type_sql;

use super::check_generated;

/// The page's prose, with a `{placeholder}` for each generated part.
const TEMPLATE: &str = include_str!("options.md.in");

pub(super) fn match_the_declarations() -> Result<(), Failed> {
    let connectors = connector::connectors().into_iter().filter(|it| !it.is_system());
    let mut first_with_options = BTreeMap::new();
    let connectors: Vec<_> = connectors
        .map(|connector| {
            let name = connector.name();
            let options = connector.options();
            match *first_with_options.entry(option_table("", options)).or_insert(name) {
                first if first != name && !options.is_empty() => {
                    format!("### {name}\n\nIt has the options of [{first}](#{first}).")
                }
                _ => section(name, "", options, &connector.metadata(&BTreeMap::new())),
            }
        })
        .collect();
    let formats: Vec<_> = message_formats()
        .map(|it| section(it.name(), &format!("{}.", it.name()), it.options(), &it.metadata()))
        .collect();
    let page = TEMPLATE
        .replace("{sources}", &option_table("", SOURCE_OPTIONS))
        .replace("{sinks}", &option_table("", SINK_OPTIONS))
        .replace("{connectors}", &connectors.join("\n\n"))
        .replace("{formats}", &formats.join("\n\n"));
    check_generated("docs/connectors/options.md", &page)
}

fn section(name: &str, prefix: &str, options: &[OptionSpec], keys: &[MetadataColumn]) -> String {
    let mut parts = vec![format!("### {name}"), option_table(prefix, options)];
    if !keys.is_empty() {
        let row = |column: &MetadataColumn| {
            let written = if column.is_writable { "yes" } else { "no" };
            let (key, data_type) = (code(&column.key), code(&type_sql(&column.data_type)));
            [key, data_type, written.to_owned(), column.description.to_owned()]
        };
        parts.push(table(["metadata key", "type", "writable", "meaning"], keys.iter().map(row)));
    }
    parts.join("\n\n")
}

fn option_table(prefix: &str, options: &[OptionSpec]) -> String {
    if options.is_empty() {
        return "It has no options of its own.".to_owned();
    }
    let row = |option: &OptionSpec| {
        let key = code(&format!("{prefix}{}", option.key));
        let default = option.default.filter(|it| !it.is_empty()).map_or_default(code);
        [key, values(option), default, option.description.to_owned()]
    };
    table(["option", "values", "default", "meaning"], options.iter().map(row))
}

fn values(option: &OptionSpec) -> String {
    match option.kind {
        OptionType::Choice(words) => words.iter().map(|it| code(it)).collect::<Vec<_>>().join(", "),
        _ if option.is_secret => "secret".to_owned(),
        kind => format!("{kind:?}").to_lowercase(),
    }
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

fn table(header: [&str; 4], rows: impl Iterator<Item = [String; 4]>) -> String {
    let line =
        |cells: [String; 4]| format!("| {} |", cells.map(|it| it.replace('|', "\\|")).join(" | "));
    let head = [header, ["---"; 4]].map(|cells| cells.map(str::to_owned));
    head.into_iter().chain(rows).map(line).collect::<Vec<_>>().join("\n")
}
