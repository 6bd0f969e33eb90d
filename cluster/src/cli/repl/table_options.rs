//! The options, values and metadata keys that a statement can use, from their declarations.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_core::connector::{self, AcceptedOption, Connector};
use rainstorm_core::option::OptionType;
use rainstorm_formats::message::MessageFormat;
use rainstorm_formats::message_formats;

/// Returns the `'key' = 'value'` pairs in a statement. One of its quotes may be unmatched.
fn given(text: &str) -> BTreeMap<String, String> {
    let parts: Vec<&str> = text.split('\'').collect();
    let pairs = parts.windows(4).filter(|parts| parts[1].trim() == "=");
    pairs.map(|parts| (parts[0].to_owned(), parts[2].to_owned())).collect()
}

/// Returns the connector that the options name, or else all connectors.
fn connectors(options: &BTreeMap<String, String>) -> Vec<&'static dyn Connector> {
    let named = options.get("connector").and_then(|name| connector::named(name));
    named.map_or_else(connector::connectors, |connector| vec![connector])
}

fn accepted(text: &str) -> Vec<AcceptedOption> {
    let options = given(text);
    let connectors = connectors(&options).into_iter();
    connectors.flat_map(|it| connector::accepted_options(it.name(), &options)).collect()
}

/// Returns the keys of the options. A key with a variable part ends before it, as `properties.`.
pub(super) fn keys(text: &str) -> BTreeSet<String> {
    let start = |option: &AcceptedOption| option.key().split('*').next().map(str::to_owned);
    accepted(text).iter().filter_map(start).chain(["connector".to_owned()]).collect()
}

/// Returns whether the value of an option is a path.
pub(super) fn is_path(text: &str, key: &str) -> bool {
    accepted(text).iter().any(|it| it.matches(key) && it.spec.kind == OptionType::Path)
}

/// Returns the values of an option that has only a few.
pub(super) fn values(text: &str, key: &str) -> BTreeSet<&'static str> {
    if key == "connector" {
        return connector::names().collect();
    }
    let mut values = BTreeSet::new();
    for option in accepted(text).iter().filter(|option| option.matches(key)) {
        match option.spec.kind {
            OptionType::Boolean => values.extend(["false", "true"]),
            OptionType::Choice(choices) => values.extend(choices),
            _ => {}
        }
    }
    for connector in connectors(&given(text)) {
        if connector.declaration().formats().iter().any(|slot| slot.option == key) {
            values.extend(message_formats().map(MessageFormat::name));
            values.extend(connector.declaration().own_formats());
        }
    }
    values
}

/// Returns the keys that can follow METADATA FROM.
pub(super) fn metadata_keys(text: &str) -> BTreeSet<String> {
    let options = given(text);
    let columns =
        connectors(&options).into_iter().flat_map(|it| it.declaration().metadata(&options));
    columns.map(|column| column.key).collect()
}
