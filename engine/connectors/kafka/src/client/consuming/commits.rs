//! Commits offsets to the consumer group. One commit is under way, and only the latest waits.

use std::sync::Arc;

use rdkafka::Offset;
use rdkafka::consumer::{CommitMode, Consumer as _};
use tokio::sync::watch;

use super::cluster::partition_list;
use super::context::Client;
use super::partition::PartitionId;
use crate::client::background::spawn;

type Offsets = Vec<(PartitionId, i64)>;

#[derive(Debug, Default)]
struct State {
    waiting: Option<Offsets>,
    is_running: bool,
    /// Whether the latest commit failed. Only the first failure in a row is logged.
    has_failed: bool,
}

#[derive(Debug, Default)]
pub(super) struct Commits(watch::Sender<State>);

impl Commits {
    /// Starts a commit without waiting for it.
    pub(super) fn start(&self, client: &Arc<Client>, offsets: Offsets) {
        let mut was_running = false;
        self.0.send_modify(|state| {
            state.waiting = Some(offsets);
            was_running = std::mem::replace(&mut state.is_running, true);
        });
        if !was_running {
            let (client, state) = (Arc::clone(client), self.0.clone());
            if spawn(move || commit_all(&client, &state)).is_err() {
                self.0.send_modify(|state| state.is_running = false);
            }
        }
    }

    /// Waits until every commit has succeeded or failed.
    pub(super) async fn finished(&self) {
        self.0.subscribe().wait_for(|state| !state.is_running).await.ok();
    }
}

fn commit_all(client: &Client, state: &watch::Sender<State>) {
    let context = client.context();
    loop {
        let mut next = None;
        state.send_modify(|state| {
            next = state.waiting.take();
            state.is_running = next.is_some();
        });
        let Some(offsets) = next else { return };
        let list = partition_list(offsets.iter().map(|(id, offset)| (id, Offset::Offset(*offset))));
        let result = list.and_then(|list| client.commit(&list, CommitMode::Sync));
        let had_failed = state.borrow().has_failed;
        state.send_modify(|state| state.has_failed = result.is_err());
        if let (Err(error), false) = (result, had_failed) {
            let settings = &context.settings;
            let group = settings.redact(settings.get("group.id").unwrap_or_default());
            let error =
                settings.error(&error).during(format_args!("commit offsets to group {group}"));
            tracing::warn!("{error}; the checkpoints have them, and the next one tries again");
        }
    }
}
