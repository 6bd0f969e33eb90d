//! The options and settings that reach beyond a user's own data, and so are for admins.

use rainstorm_core::connector::{
    Connector, DEAD_LETTER_TABLE, SINK_DEAD_LETTER_TABLE, connectors, named,
};
use rainstorm_core::format::message_formats;
use rainstorm_core::option::{OptionSpec, OptionType};
use rainstorm_core::permissions::Permissions;
use rainstorm_core::results::CURRENT_ROWS;
use rainstorm_core::secret::has_reference;
use rainstorm_core::storage::s3::Service;
use rainstorm_parser::settings::{LATE_ROWS_TABLE, Settings};
use rainstorm_parser::syntax::TableOption;
use sqlparser::tokenizer::Span;

use super::{Checked, only_admins};

/// The option that holds a table's data, in which no reference is resolved.
const ROWS: &str = "rows";
/// Begins the options that are passed to the client library of another system.
const PROPERTIES: &str = "properties.";
/// The properties that name no file, command or library. A JAAS configuration can hide a reference
/// behind escapes, so it is not among them.
const PLAIN_PROPERTIES: [&str; 22] = [
    "acks",
    "auto.offset.reset",
    "batch.size",
    "bootstrap.servers",
    "client.id",
    "compression.type",
    "group.id",
    "isolation.level",
    "linger.ms",
    "sasl.mechanism",
    "sasl.password",
    "sasl.username",
    "security.protocol",
    "ssl.ca.pem",
    "ssl.certificate.pem",
    "ssl.key.password",
    "ssl.key.pem",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.type",
];
/// The beginnings of the options that say how a table is read, and not where from or as whom.
const HINTS: [&str; 6] =
    [CURRENT_ROWS, "monitor-interval", "streaming", "scan.", "source.", "sink.parallelism"];
/// The beginnings of the settings that name no place and no credentials.
const SETTINGS: [&str; 15] = [
    "execution.buffer-timeout",
    "execution.checkpointing.interval",
    "execution.checkpointing.tolerable-",
    "execution.runtime-mode",
    "jobmanager.scheduler",
    "parallelism.",
    "pipeline.",
    "read.",
    "restart-strategy.",
    "role",
    "search_path",
    "state.memory-budget",
    "statement-timeout",
    "table.",
    "transaction",
];

/// Checks an option of a table's definition.
pub(super) fn check_option(key: &str, value: &str, span: Span) -> Checked {
    let key = &key.trim().to_ascii_lowercase();
    let property = key.split_once(PROPERTIES).map(|(_, property)| property);
    let is_certificate_file = key.ends_with("sslrootcert") && !value.contains("-----BEGIN");
    let action = if is_path(key) || key.ends_with("file.name") || is_certificate_file {
        "name a path"
    } else if key != ROWS && has_reference(value) {
        "refer to a secret, a variable or a file"
    } else if key == "url" && (value.starts_with("jdbc:") || value.starts_with("redis")) {
        // The parameters of a JDBC URL can name a file.
        "name a database by its URL"
    } else if key == "url" {
        if Permissions::current().allows_webhook(value) {
            return Ok(());
        }
        "make the nodes send HTTP requests to a host that --webhook-hosts does not list"
    } else if Service::of_option(key).is_some() || key.ends_with("url") || key == "hosts" {
        "make the nodes send HTTP requests"
    } else if property.is_some_and(|it| !PLAIN_PROPERTIES.contains(&it)) {
        "set this property"
    } else if property == Some("sasl.mechanism") && value.trim().eq_ignore_ascii_case("AWS_MSK_IAM")
    {
        "sign with the nodes' keys for Amazon"
    } else if [DEAD_LETTER_TABLE.key, SINK_DEAD_LETTER_TABLE.key].contains(&key.as_str()) {
        "name a dead-letter table"
    } else if key.starts_with("materialized.") {
        "set the options of a materialized view"
    } else if key == "connector" && named(value).is_some_and(Connector::is_system) {
        "define a system table"
    } else if key == "connector" && named(value).is_some_and(|it| it.catalog().is_some()) {
        "define a table whose metadata can name any file"
    } else {
        return Ok(());
    };
    Err(only_admins(span, &format!("{action} (option '{key}')")))
}

pub(super) fn check_options<'a>(options: impl IntoIterator<Item = &'a TableOption>) -> Checked {
    options.into_iter().try_for_each(|it| check_option(&it.key, &it.value, it.key_span))
}

/// Checks the options of a hint, whose table may have the credentials of someone else.
pub(super) fn check_hint(options: &[TableOption]) -> Checked {
    check_options(options)?;
    match options.iter().find(|it| !HINTS.iter().any(|start| it.key.starts_with(start))) {
        Some(it) => Err(only_admins(it.key_span, &format!("change '{}' with a hint", it.key))),
        None => Ok(()),
    }
}

pub(super) fn check_settings(settings: &Settings, span: Span) -> Checked {
    let is_plain =
        |key: &str| key != LATE_ROWS_TABLE && SETTINGS.iter().any(|start| key.starts_with(start));
    match settings.changed().find(|(key, _)| !is_plain(key)) {
        Some((key, _)) => Err(only_admins(span, &format!("set '{key}'"))),
        None => Ok(()),
    }
}

/// Returns whether any connector or format declares an option as a path.
fn is_path(key: &str) -> bool {
    let declares =
        |option: &OptionSpec, key: &str| option.kind == OptionType::Path && option.matches(key);
    let of_format = message_formats().any(|format| {
        let own = key.split_once(&format!("{}.", format.name())).map_or("", |(_, own)| own);
        format.options().iter().any(|option| declares(option, own))
    });
    of_format || connectors().into_iter().flat_map(Connector::options).any(|it| declares(it, key))
}
