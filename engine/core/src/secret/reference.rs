//! References in option values: `{{secret:NAME}}`, `{{env:NAME}}` and `{{file:/path}}`.
//!
//! Definitions and job graphs keep the reference. The node that connects resolves it each time, so
//! a changed password takes effect at the next connection.

use std::fmt::{self, Debug};
use std::io;
use std::sync::LazyLock;

use rainstorm_macros::boxed;
use regex::Regex;
use tokio::io::AsyncReadExt;

use super::SecretStore;
use crate::storage::Storage;
use crate::{Error, Result};

/// Stands for a password wherever one would be shown.
pub const MASK: &str = "******";
/// The maximum size of a file that an option refers to.
const FILE_BYTES_MAX: u64 = 1 << 20;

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
        secrets.fold(message.to_owned(), |message, secret| message.replace(secret, MASK))
    }
}

/// Returns whether a value contains a reference, so that it cannot be validated while planning.
#[must_use]
pub fn has_reference(value: &str) -> bool {
    REFERENCE.is_match(value)
}

/// Returns the text of a value outside its references.
#[must_use]
pub fn without_references(value: &str) -> String {
    REFERENCE.replace_all(value, "").into_owned()
}

/// Replaces the references in the value of the option `key`.
///
/// # Errors
/// `Invalid` if a secret, a variable or a file does not exist, and `Storage`.
#[boxed]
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
    match kind {
        "env" => Ok(std::env::var(name).ok()),
        "file" => read_file(name).await,
        _ => SecretStore::open(storage)?.get(name).await,
    }
}

/// Returns the content of a local file, without the line breaks at its end.
async fn read_file(path: &str) -> Result<Option<String>> {
    let read = async {
        let mut text = String::new();
        let file = tokio::fs::File::open(path).await?;
        file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text).await?;
        Ok::<_, io::Error>(text)
    };
    match read.await {
        Ok(text) if text.len() as u64 > FILE_BYTES_MAX => {
            Err(Error::Invalid(format!("the file {path} is too large for a secret: over 1 MiB")))
        }
        Ok(text) => Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io(format!("read the secret in {path}"), error)),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;
    use object_store::{ObjectStore, ObjectStoreExt};

    use super::*;

    fn storage() -> Storage {
        Storage::new([("sdfs".to_owned(), Arc::new(InMemory::new()) as Arc<dyn ObjectStore>)])
    }

    #[tokio::test]
    async fn references_are_replaced_once_and_removed_from_messages() {
        let (storage, file) = (storage(), tempfile::NamedTempFile::new().unwrap());
        std::fs::write(&file, "from a file\n").unwrap();
        SecretStore::open(&storage).unwrap().put("Inner", "{{env:PATH}}", false).await.unwrap();
        let value = format!("a={{{{secret:INNER}}}} b={{{{ file: {} }}}}", file.path().display());
        let resolved = resolve("key", &value, &storage).await.unwrap();
        assert_eq!(resolved.expose(), "a={{env:PATH}} b=from a file");
        assert_eq!(resolved.redact("refused: from a file"), "refused: ******");
        let path = resolve("key", "{{env:PATH}}", &storage).await.unwrap();
        assert_eq!(path.expose(), std::env::var("PATH").unwrap());
    }

    #[tokio::test]
    async fn a_missing_or_newer_secret_is_named() {
        let storage = storage();
        let error = async |value| resolve("key", value, &storage).await.unwrap_err().to_string();
        let missing = "option 'key' refers to the secret 'a', which does not exist";
        assert_eq!(error("{{secret:a}}").await, missing);
        let (store, path) = storage.resolve("sdfs:///catalog/_secrets/a").unwrap();
        store.put(&path, r#"{"version": 3}"#.into()).await.unwrap();
        assert!(
            error("{{secret:a}}").await.starts_with("cannot read secret 'a': it has version 3")
        );
    }
}
