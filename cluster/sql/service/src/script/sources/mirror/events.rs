//! Adds what the log says to the next commit of a mirror.

use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_base::sync::lock;
use rainstorm_core::connector::upstream::{Log, LogEvent, ParentChanges, Revision};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::source::Key;
use rainstorm_timeline::MirrorWrite;

use super::Mirror;
use crate::script::sources::cascades;
use crate::script::sources::changes::TableEvent;
use crate::script::sources::generation::Generation;
use crate::script::sources::log_worker::Step;
use crate::script::sources::open::{COMMIT_ROWS, OpenTransaction, TRANSACTION_MIB, held_bytes_max};

/// An event that the mirror must handle before it takes further ones.
enum Interruption {
    Revised(Key, Revision),
    Cascade(Key, ParentChanges),
}

impl Mirror {
    /// Handles an event and those that are ready after it. Returns whether the state of a table has changed, or
    /// `None` if the log has to be opened again.
    pub(super) async fn handle(
        &mut self,
        event: LogEvent,
        log: &mut dyn Log,
        keys: &[Key],
    ) -> Result<Option<bool>> {
        let mut has_news = false;
        match self.take(event, log, keys)? {
            Some(Interruption::Revised(key, revision)) => {
                self.commit().await?;
                return self.tables.revise(key, revision).await.map(|()| None);
            }
            Some(Interruption::Cascade(key, parents)) => {
                has_news = self.commit().await?;
                let storage = (&self.timeline, &self.pipelines.node.connectors);
                let generations = &mut self.tables.generations;
                Box::pin(cascades::apply((key, parents), generations, &mut self.open, storage))
                    .await?;
            }
            None => {}
        }
        if self.open.should_spill() {
            has_news |= self.commit().await?;
            let context = &self.pipelines.node.connectors;
            Box::pin(self.open.spill(&mut self.tables.generations, &self.timeline, context))
                .await?;
        }
        match self.open.overflowing() {
            Some(key) => self.copy_instead(key).await.map(|()| None),
            None => Ok(Some(has_news)),
        }
    }

    /// Adds the transactions that a worker has read to the next commit.
    pub(super) fn take_step(&mut self, step: Step) -> Result<()> {
        let Step { apart, parts, position, states, complete_until, .. } = step;
        self.note_end(position, complete_until);
        let generations = &mut self.tables.generations;
        let write = |(url, parts): (String, _)| {
            let table = generations.values().find(|table| table.relation.url() == url);
            let table = table.ok_or_else(|| Error::Internal(format!("'{url}' is not followed")))?;
            Ok(MirrorWrite {
                relation: Arc::clone(&table.relation),
                parts,
                state: None,
                ends: false,
            })
        };
        for writes in apart {
            self.resolved.push(writes.into_iter().map(write).collect::<Result<_>>()?);
        }
        for (key, state) in states {
            generations.entry(key).and_modify(|table| table.set_connector_state(state));
        }
        for (key, parts) in parts {
            generations.entry(key).and_modify(|table| table.add_spilled(parts));
        }
        Ok(())
    }

    fn note_end(&mut self, position: String, complete_until: Option<TimestampMs>) {
        self.position = position;
        self.is_connected = true;
        let now_ms = || Some(self.pipelines.node.clock.now_ms());
        *lock(&self.source.complete_until) = complete_until.or_else(now_ms);
    }

    /// Takes an event and those that are ready after it. Returns the one that interrupts them, if any.
    fn take(
        &mut self,
        first: LogEvent,
        log: &mut dyn Log,
        keys: &[Key],
    ) -> Result<Option<Interruption>> {
        let (mut event, mut rows, mut bytes) = (first, 0, 0);
        let key = |index: usize| {
            keys.get(index)
                .copied()
                .ok_or_else(|| Error::Internal("the log names an unknown table".to_owned()))
        };
        loop {
            match event {
                LogEvent::Changes(table, changes) => {
                    rows += changes.rows.num_rows();
                    self.traffic.add(changes.rows.num_rows(), self.pipelines.node.clock.instant());
                    let key = key(table)?;
                    let admit = |table: &mut Generation| {
                        table.admit(changes).inspect(|changes| table.spellings.note(&changes.rows))
                    };
                    match self.tables.generations.get_mut(&key).map(admit) {
                        Some(Ok(changes)) => self.open.push(key, TableEvent::Changes(changes)),
                        Some(Err(cause)) => {
                            return Ok(Some(Interruption::Revised(
                                key,
                                Revision::Incompatible(cause.to_string()),
                            )));
                        }
                        None => {}
                    }
                }
                LogEvent::Truncation(table, id) => {
                    self.open.push(key(table)?, TableEvent::Truncation(id));
                }
                LogEvent::Cascade(table, parents) => {
                    return Ok(Some(Interruption::Cascade(key(table)?, parents)));
                }
                LogEvent::End { position, states } => {
                    self.note_end(position, log.complete_until());
                    bytes += self.open.bytes;
                    for (table, state) in states {
                        self.tables
                            .generations
                            .entry(key(table)?)
                            .and_modify(|it| it.set_connector_state(state));
                    }
                    if !self.end_transaction()? {
                        return Ok(None);
                    }
                }
                LogEvent::Revised(table, revision) => {
                    return Ok(Some(Interruption::Revised(key(table)?, revision)));
                }
            }
            let has_room = rows < COMMIT_ROWS && bytes + self.open.bytes <= held_bytes_max();
            match has_room.then(|| log.next().now_or_never()).flatten() {
                Some(next) => event = next?,
                None => return Ok(None),
            }
        }
    }

    /// Adds the open transaction to the next commit. Returns whether that may take further ones.
    fn end_transaction(&mut self) -> Result<bool> {
        let OpenTransaction { events, spilled, .. } = std::mem::take(&mut self.open);
        let generations = &mut self.tables.generations;
        for (key, event) in events {
            generations.get_mut(&key).map_or(Ok(()), |table| table.note_misfits(&event, true))?;
            self.events.last.entry(key).or_default().push(event);
        }
        if !spilled.is_empty() {
            for (key, parts) in spilled {
                generations.entry(key).and_modify(|table| table.add_spilled(parts));
            }
            return Ok(false);
        }
        // A history must have a row that one transaction adds and the next removes.
        let mut changed = self.events.last.keys().filter_map(|key| generations.get(key));
        Ok(!changed.any(|table| self.timeline.has_history(table.relation.url()))
            || self.events.end_step())
    }

    /// Stops a generation before a transaction that is too large. The next copy has it.
    async fn copy_instead(&mut self, key: Key) -> Result<()> {
        self.commit().await?;
        let cause = format!("a transaction has more than {TRANSACTION_MIB} MiB of changes");
        self.tables.revise(key, Revision::Incompatible(cause)).await
    }
}
