//! The thread that changes a consumer's assignment and serves librdkafka's reports.

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_core::sync::lock;
use rdkafka::Offset;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult};

use super::cluster::partition_list;
use super::context::{Client, next_event};
use super::partition::Watched;
use crate::client::{ClientError, ClientErrorKind};

/// How often the queue is polled without a signal, which librdkafka gives only if it was empty.
const INTERVAL: Duration = Duration::from_secs(1);

/// The partitions of a consumer. Each enters each list once.
#[derive(Debug, Default)]
pub(super) struct Assignment {
    /// The partitions to start, with their first offsets.
    pub(super) added: Vec<(Arc<Watched>, i64)>,
    pub(super) removed: Vec<Arc<Watched>>,
    pub(super) active: Vec<Arc<Watched>>,
    /// Whether the consumer has been dropped.
    pub(super) is_closed: bool,
}

/// Runs until the assignment is closed. `signals` says that there is work.
pub(super) fn serve(
    client: &Client,
    assignment: &Mutex<Assignment>,
    signals: &Receiver<()>,
    probe: &SyncSender<()>,
) {
    let context = client.context();
    while signals.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Disconnected)
        && !lock(assignment).is_closed
    {
        match reassign(client, assignment) {
            Ok(true) => _ = probe.try_send(()),
            Ok(false) => {}
            Err(error) => context.fail(context.settings.error(&error).during("assign partitions")),
        }
        while let Some(event) = next_event(client) {
            match event {
                Ok(_) => {
                    let message = "a Kafka message arrived outside its partition's queue";
                    context.fail(ClientError::new(ClientErrorKind::Transient, message));
                }
                Err(error @ KafkaError::MessageConsumptionFatal(_)) => {
                    context.fail(context.settings.error(&error).during("read from Kafka"));
                }
                // Without a connection, a quiet partition must not count as idle.
                Err(_) if context.diagnostics.connection_failure().is_some() => {
                    lock(assignment).active.iter().for_each(|it| it.forget_log_end());
                    probe.try_send(()).ok();
                }
                Err(_) => {}
            }
        }
    }
}

/// Applies the changes, and returns whether a partition was added.
fn reassign(client: &Client, assignment: &Mutex<Assignment>) -> KafkaResult<bool> {
    let (added, removed) = {
        let mut assignment = lock(assignment);
        let added = std::mem::take(&mut assignment.added);
        let removed = std::mem::take(&mut assignment.removed);
        assignment.active.extend(added.iter().map(|(partition, _)| Arc::clone(partition)));
        assignment.active.retain(|active| !removed.iter().any(|it| Arc::ptr_eq(it, active)));
        (added, removed)
    };
    if !added.is_empty() {
        let starts = added.iter().map(|(partition, start)| (&partition.id, Offset::Offset(*start)));
        client.incremental_assign(&partition_list(starts)?)?;
    }
    if !removed.is_empty() {
        let partitions = removed.iter().map(|partition| (&partition.id, Offset::Invalid));
        client.incremental_unassign(&partition_list(partitions)?)?;
    }
    Ok(!added.is_empty())
}
