//! Runs CREATE SECRET, DROP SECRET and SHOW SECRETS, and encrypts the secrets when a term begins.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use rainstorm_base::time::ClockRef;
use rainstorm_core::secret::{SecretKeys, SecretStore};
use rainstorm_core::storage::Storage;
use rainstorm_core::{Error, Result};
use rainstorm_planner::syntax::{CreateMode, SecretCommand};
use rainstorm_proto::client::execute_event::Event;

use crate::events::{Events, Stop, send, show};

/// The pause between two attempts to encrypt the secrets.
const PAUSE: Duration = Duration::from_secs(1);
/// The column of SHOW SECRETS.
pub(crate) const NAME_COLUMN: &str = "name";

pub(crate) async fn execute(
    storage: &Storage,
    command: SecretCommand,
    events: &Events,
) -> Result<(), Stop> {
    let secrets = SecretStore::open(storage)?;
    let message = match command {
        SecretCommand::Create { name, value, mode } => {
            create(&secrets, &name, &value.0, mode).await?
        }
        SecretCommand::Drop { name, if_exists } => match secrets.remove(&name).await? {
            true => format!("secret {name} dropped"),
            false if if_exists => format!("secret {name} does not exist"),
            false => return Err(Error::Invalid(format!("there is no secret '{name}'")).into()),
        },
        SecretCommand::Show => {
            let names: ArrayRef = Arc::new(StringArray::from(secrets.names().await?));
            let rows = RecordBatch::try_from_iter([(NAME_COLUMN, names)])
                .map_err(|error| Error::compute("list the secrets", error))?;
            return show(events, rows.schema(), vec![rows]).await;
        }
    };
    send(events, Event::Message(message)).await
}

/// Creating a secret again with the same value succeeds, so that a script can be run twice.
async fn create(
    secrets: &SecretStore,
    name: &str,
    value: &str,
    mode: CreateMode,
) -> Result<String> {
    if secrets.put(name, value, mode.or_replace).await? {
        return Ok(format!("secret {name} created"));
    }
    let exists = format!("secret '{name}' already exists");
    if mode.if_not_exists || secrets.get(name).await?.as_deref() == Some(value) {
        return Ok(exists);
    }
    Err(Error::Invalid(format!("{exists}; change it with CREATE OR REPLACE SECRET")))
}

/// Encrypts the secrets that were stored without a key or with a former one, if this node has a key.
pub(crate) async fn encrypt_stored(storage: &Storage, clock: &ClockRef) {
    while !SecretKeys::installed().is_empty() {
        match async { SecretStore::open(storage)?.encrypt_all().await }.await {
            Ok(unreadable) => {
                for error in &unreadable {
                    tracing::error!(%error, "a secret cannot be read");
                }
                tracing::info!(
                    unreadable = unreadable.len(),
                    "the secrets are encrypted with the first key"
                );
                return;
            }
            Err(error) => tracing::warn!(%error, "the secrets cannot be encrypted yet"),
        }
        clock.sleep(PAUSE).await;
    }
}
