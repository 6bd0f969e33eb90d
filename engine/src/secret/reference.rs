//! References in option values: `{{secret:NAME}}`, `{{env:NAME}}` and `{{file:/path}}`.
//!
//! Definitions and job graphs keep the reference. The node that connects resolves it each time, so
//! a changed password takes effect at the next connection.

use std::fmt::{self, Debug};
use std::sync::LazyLock;

use object_store::ObjectStoreExt;
use regex::Regex;

use crate::storage::Storage;
use crate::{Error, Result};

/// The directory of the stored secrets, one file for each.
const DIRECTORY: &str = "sdfs:///catalog/default/secrets";

static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\{\{\s*(secret|env|file):\s*([^{}]*?)\s*\}\}").expect("a valid pattern")
});

/// An option value whose references have been replaced.
#[derive(Clone, Default)]
pub struct Resolved {
    text: String,
    /// The values that replaced the references.
    secrets: Vec<String>,
}

impl Debug for Resolved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolved")
    }
}

impl Resolved {
    /// Returns the value, to be passed to the other system and nowhere else.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// Removes the referenced values from a message of the other system.
    #[must_use]
    pub fn redact(&self, message: &str) -> String {
        let secrets = self.secrets.iter().filter(|secret| !secret.is_empty());
        secrets.fold(message.to_owned(), |message, secret| message.replace(secret, "******"))
    }
}

/// Returns whether a value contains a reference, so that it cannot be validated while planning.
#[must_use]
pub fn has_reference(value: &str) -> bool {
    REFERENCE.is_match(value)
}

/// Replaces the references in the value of the option `key`.
///
/// # Errors
/// `Invalid` if a secret, a variable or a file does not exist, and `Storage`.
pub async fn resolve(key: &str, value: &str, storage: &Storage) -> Result<Resolved> {
    let mut resolved = Resolved::default();
    let mut end = 0;
    let references: Vec<_> = REFERENCE.captures_iter(value).collect();
    for reference in references {
        let (_, [kind, name]) = reference.extract();
        let secret = look_up(kind, name, storage).await?.ok_or_else(|| {
            let what = match kind {
                "secret" => format!("the secret '{name}', which does not exist"),
                "env" => format!("the environment variable {name}, which this node does not have"),
                _ => format!("the file {name}, which this node does not have"),
            };
            Error::Invalid(format!("option '{key}' refers to {what}"))
        })?;
        let range = reference.get_match().range();
        resolved.text.extend([&value[end..range.start], &secret]);
        resolved.secrets.push(secret);
        end = range.end;
    }
    resolved.text.push_str(&value[end..]);
    Ok(resolved)
}

async fn look_up(kind: &str, name: &str, storage: &Storage) -> Result<Option<String>> {
    let url = match kind {
        "env" => return Ok(std::env::var(name).ok()),
        "file" => format!("file://{name}"),
        _ => format!("{DIRECTORY}/{name}"),
    };
    let (store, path) = storage.resolve(&url)?;
    match async { store.get(&path).await?.bytes().await }.await {
        Ok(bytes) => {
            Ok(Some(String::from_utf8_lossy(&bytes).trim_end_matches(['\r', '\n']).to_owned()))
        }
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(Error::storage(format!("read the {kind} {name}"), error)),
    }
}
