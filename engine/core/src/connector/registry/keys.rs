//! Which option keys a table accepts, and the errors for the others.

use std::collections::BTreeMap;

use crate::connector::options::{SINK_OPTIONS, SOURCE_OPTIONS, is_generic, is_set_by_planner};
use crate::connector::timeline::ManagedScan;
use crate::connector::{Capabilities, Connector, FormatSlot, TableOptions, dialect_of};
use crate::format::message::MessageFormat;
use crate::format::message_formats;
use crate::graph::ScanRequest;
use crate::option::{OptionError, OptionResult, OptionSpec, suggest};
use crate::semantics::Dialect;

type Values = BTreeMap<String, String>;

/// An option that a table accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AcceptedOption {
    /// What precedes the declared key, such as `value.json.` for an option of a format.
    pub prefix: String,
    /// The declaration.
    pub spec: &'static OptionSpec,
}

impl AcceptedOption {
    /// Returns the key as the user writes it. A `*` stands for any text.
    #[must_use]
    pub fn key(&self) -> String {
        format!("{}{}", self.prefix, self.spec.key)
    }

    /// Returns whether `key` names this option.
    #[must_use]
    pub fn matches(&self, key: &str) -> bool {
        key.strip_prefix(&self.prefix).is_some_and(|rest| self.spec.matches(rest))
    }
}

/// Returns the options of a connector and of the formats that a table names.
pub(super) fn declared(connector: &dyn Connector, options: &Values) -> Vec<AcceptedOption> {
    let mut all: Vec<_> = under("", connector.declaration().options()).collect();
    for slot in connector.declaration().formats() {
        let name = options.get(slot.option);
        let named = message_formats().filter(|format| {
            name.is_some_and(|it| it == format.name())
                || connector.option_roles().implied_formats().contains(&format.name())
        });
        all.extend(named.flat_map(|format| of_format(slot, format)));
    }
    all
}

/// Returns the [declared] options, and those that every source and every sink take.
pub(super) fn accepted(connector: &dyn Connector, options: &Values) -> Vec<AcceptedOption> {
    let mut all = declared(connector, options);
    all.extend(under("", SOURCE_OPTIONS).chain(under("", SINK_OPTIONS)));
    all
}

/// Returns the options that can change what a source reads, apart from those of its
/// [`ErrorPolicy`](crate::connector::ErrorPolicy).
pub(super) fn affecting_rows<'a>(
    connector: &'a dyn Connector,
    options: &'a Values,
) -> impl Iterator<Item = (&'a String, &'a String)> {
    // Flink's dialect has other defaults than the declared ones.
    let is_flink = dialect_of(options) == Dialect::Flink;
    let defaults = if is_flink { Vec::new() } else { declared(connector, options) };
    options.iter().filter(move |(key, value)| {
        let is_default =
            defaults.iter().any(|it| it.matches(key) && it.spec.default == Some(value.as_str()));
        let is_for_others = ScanRequest::only_adds_columns(key)
            || ManagedScan::is_mark(key)
            || is_generic(key)
            || key.starts_with("sink.")
            || key.ends_with(".ignore-parse-errors");
        !is_default && !is_for_others && connector.declaration().affects_rows(key, options)
    })
}

fn under(
    prefix: &str,
    specs: &'static [OptionSpec],
) -> impl Iterator<Item = AcceptedOption> + use<> {
    let prefix = prefix.to_owned();
    specs.iter().map(move |spec| AcceptedOption { prefix: prefix.clone(), spec })
}

fn of_format(slot: &FormatSlot, format: &dyn MessageFormat) -> Vec<AcceptedOption> {
    under(&format!("{}{}.", slot.prefix, format.name()), format.options()).collect()
}

/// Rejects the first key that the table does not accept.
pub(super) fn check_keys(connector: &dyn Connector, table: &TableOptions) -> OptionResult<()> {
    let options = &table.options;
    let accepted = accepted(connector, options);
    let is_known = |key: &str| {
        is_set_by_planner(key)
            || ManagedScan::is_mark(key)
            || accepted.iter().any(|it| it.matches(key))
    };
    let Some(key) = options.keys().find(|key| !is_known(key)) else { return Ok(()) };
    if let Some(refusal) = connector.declaration().refusal(key, options) {
        return Err(refusal);
    }
    if lacks_format(connector, options, key) {
        // The key may be right, and the format missing or misspelled.
        connector.declaration().describe(table)?;
    }
    Err(of_other_format(connector, options, key)
        .unwrap_or_else(|| unknown_key(connector, options, key)))
}

/// Returns whether a table names an unknown format, or `key` is for a format and it names none.
fn lacks_format(connector: &dyn Connector, options: &Values, key: &str) -> bool {
    connector.declaration().formats().iter().any(|slot| match options.get(slot.option) {
        Some(name) => {
            key.starts_with(&format!("{}{name}.", slot.prefix))
                && message_formats().all(|format| format.name() != name)
        }
        None => format_with(slot, key).is_some(),
    })
}

/// Returns the format that has the option `key` if it is in this slot.
fn format_with(slot: &FormatSlot, key: &str) -> Option<&'static dyn MessageFormat> {
    message_formats().find(|format| of_format(slot, *format).iter().any(|it| it.matches(key)))
}

/// Reports an option of a format that the table does not name.
fn of_other_format(connector: &dyn Connector, options: &Values, key: &str) -> Option<OptionError> {
    connector.declaration().formats().iter().find_map(|slot| {
        let (option, format) = (slot.option, format_with(slot, key)?.name());
        let problem = match options.get(option) {
            Some(name) => format!("cannot be used with '{option}' = '{name}'"),
            None => format!("needs '{option}' = '{format}'"),
        };
        Some(OptionError::about(key, problem))
    })
}

fn unknown_key(connector: &dyn Connector, options: &Values, key: &str) -> OptionError {
    let keys = |all: Vec<AcceptedOption>| all.iter().map(AcceptedOption::key).collect::<Vec<_>>();
    let (own, all) = (keys(declared(connector, options)), keys(accepted(connector, options)));
    let is_candidate = |it: &&String| !it.contains('*') && *it != key;
    let suggestion = suggest(key, all.iter().filter(is_candidate).map(String::as_str));
    let detail = match suggestion {
        Some(_) => String::new(),
        None if own.is_empty() => " and takes none".to_owned(),
        None => format!(", only {}", own.join(", ")),
    };
    OptionError::unknown_key(connector.name(), key, detail).with_suggestion(suggestion)
}

/// Rejects an option of sources in a table that cannot be read, and the reverse.
pub(super) fn check_direction(
    connector: &dyn Connector,
    options: &Values,
    capabilities: Capabilities,
) -> OptionResult<()> {
    for key in options.keys().filter(|key| is_generic(key)) {
        let is_for_sinks = SINK_OPTIONS.iter().any(|option| option.matches(key));
        let reason = match capabilities {
            Capabilities { sink: None, .. } if is_for_sinks => ", because it only reads",
            Capabilities { source: None, .. } if !is_for_sinks => ", because it only writes",
            _ => continue,
        };
        return Err(OptionError::unknown_key(connector.name(), key, reason));
    }
    Ok(())
}
