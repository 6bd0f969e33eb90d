//! The state of a translation, and the rules for properties that stand alone.

use std::collections::BTreeMap;
use std::fmt::Display;

use rainstorm_core::option::{OptionError, OptionResult, OptionSubject, suggest};
use rainstorm_core::secret::has_reference;
use rdkafka::ClientConfig;
use rdkafka::error::KafkaError;

use super::names::{self, Role};
use crate::client::tokens::Issuer;
use crate::options::PROPERTIES;

/// Precedes a property's name in the key of its option.
pub(super) const PREFIX: &str = "properties.";

/// Properties under librdkafka's names.
pub(super) type Values = BTreeMap<&'static str, (Role, String)>;

/// Returns whether the value of a property must never be shown.
pub(in crate::client) fn is_secret(name: &str) -> bool {
    let key = format!("{PREFIX}{name}");
    PROPERTIES.iter().any(|option| option.is_secret && option.matches(&key))
}

/// Reports a problem with a property. The message continues after the option's name.
pub(super) fn error(name: &str, problem: impl Display) -> OptionError {
    OptionError::about(&format!("{PREFIX}{name}"), problem)
}

pub(super) struct Translation {
    /// The properties that are not translated yet.
    written: BTreeMap<String, String>,
    pub(super) is_resolved: bool,
    pub(super) values: Values,
    pub(super) issuer: Option<Issuer>,
    pub(super) warnings: Vec<String>,
}

impl Translation {
    pub(super) fn new(written: BTreeMap<String, String>, is_resolved: bool) -> Self {
        Self { written, is_resolved, values: Values::new(), issuer: None, warnings: Vec::new() }
    }

    /// Removes a written property. As in Java, spaces around a value do not count, except in a
    /// password.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        let value = self.written.remove(name)?;
        Some(if is_secret(name) { value } else { value.trim().to_owned() })
    }

    /// Returns a translated property.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(|(_, value)| value.as_str())
    }

    /// Returns whether a value has a reference that is still to be resolved.
    pub(super) fn is_pending(&self, value: &str) -> bool {
        !self.is_resolved && has_reference(value)
    }

    /// Sets a property of both kinds of client.
    pub(super) fn set(&mut self, name: &'static str, value: impl Into<String>) {
        self.values.insert(name, (Role::Both, value.into()));
    }

    pub(super) fn ignore(&mut self, name: &str, reason: &str) {
        self.warnings.push(format!("option '{PREFIX}{name}' is ignored: {reason}"));
    }

    /// Removes the written properties whose names `matches` accepts, with a warning.
    pub(super) fn ignore_all(&mut self, matches: fn(&str) -> bool, reason: &str) {
        let removed: Vec<_> = self.written.extract_if(.., |name, _| matches(name)).collect();
        for (name, _) in removed {
            self.ignore(&name, reason);
        }
    }

    /// Translates the properties that are left.
    pub(super) fn translate_rest(&mut self) -> OptionResult<()> {
        while let Some(name) = self.written.keys().next().cloned() {
            let value = self.take(&name).unwrap_or_default();
            if let Some((own, role)) = names::passed(&name) {
                self.pass(&name, own, role, value)?;
            } else if let Some(advice) = names::refused(&name) {
                // Turning off what is missing needs no refusal.
                if !value.eq_ignore_ascii_case("false") {
                    return Err(error(&name, format_args!("is not supported: {advice}")));
                }
            } else if let Some(reason) = names::ignored(&name) {
                if name != "enable.auto.commit" || !value.eq_ignore_ascii_case("false") {
                    self.ignore(&name, reason);
                }
            } else {
                self.ignore_unknown(&name)?;
            }
        }
        Ok(())
    }

    /// Warns of an unknown property, as the Java client does, unless it may be meant to secure the
    /// connection.
    fn ignore_unknown(&mut self, name: &str) -> OptionResult<()> {
        let similar = suggest(name, names::all()).map(|name| format!("{PREFIX}{name}"));
        if names::is_about_security(name) {
            let key = format!("{PREFIX}{name}");
            let message =
                format!("option '{key}' is unknown, and ignoring it could weaken security");
            let error = OptionError::new(OptionSubject::UnknownKey(key), message);
            return Err(error.with_suggestion(similar.as_deref()));
        }
        let hint = similar.map_or_default(|key| format!("; did you mean '{key}'?"));
        self.ignore(name, &format!("the Kafka client does not know it{hint}"));
        Ok(())
    }

    fn pass(
        &mut self,
        name: &str,
        own: &'static str,
        role: Role,
        text: String,
    ) -> OptionResult<()> {
        if own == "group.id" && text.is_empty() {
            return Ok(());
        }
        let value = match text.parse::<i64>() {
            _ if own == "auto.offset.reset" => match text.as_str() {
                "smallest" | "beginning" => "earliest".to_owned(),
                "largest" | "end" => "latest".to_owned(),
                "error" => "none".to_owned(),
                _ => text,
            },
            _ if is_secret(name) || matches!(own, "group.id" | "client.id" | "client.rack") => text,
            Ok(bytes) if name == "buffer.memory" => names::clamp(own, bytes / 1024).to_string(),
            Ok(number) => names::clamp(own, number).to_string(),
            Err(_) => text,
        };
        if !self.is_pending(&value) {
            check(own, &value).map_err(|reason| match reason {
                _ if is_secret(name) => error(name, "is invalid"),
                reason => error(name, format_args!("= '{value}': {reason}")),
            })?;
        }
        match self.values.insert(own, (role, value)) {
            Some((_, earlier)) if self.get(own) != Some(&earlier) => {
                Err(error(name, format_args!("conflicts with another option that sets '{own}'")))
            }
            _ => Ok(()),
        }
    }
}

/// Checks a value, and returns the reason if it is invalid.
fn check(name: &str, value: &str) -> Result<(), String> {
    let one_of = |choices: &[&str]| {
        let is_valid = choices.iter().any(|choice| choice.eq_ignore_ascii_case(value));
        is_valid.then_some(()).ok_or_else(|| format!("expected one of {}", choices.join(", ")))
    };
    match name {
        "auto.offset.reset" => one_of(&["earliest", "latest", "none"]),
        "commit.offsets.on.checkpoint" => one_of(&["true", "false"]),
        "isolation.level" => one_of(&["read_uncommitted", "read_committed"]),
        "compression.type" => one_of(&["none", "gzip", "snappy", "lz4", "zstd"]),
        "default.api.timeout.ms" => {
            value.parse::<u32>().map(drop).map_err(|_| "expected milliseconds".to_owned())
        }
        _ => match ClientConfig::new().set(name, value).create_native_config() {
            Ok(_) => Ok(()),
            Err(KafkaError::ClientConfig(_, reason, ..)) => Err(reason.trim().to_owned()),
            Err(_) => Err("it contains a NUL character".to_owned()),
        },
    }
}
