//! FLUSH SOURCE, which waits until the tables of a source and their views have all earlier commits of its database.

use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_core::{Error, Result};
use rainstorm_proto::client::execute_event::Event;
use tokio::sync::oneshot;

use super::SourceFault;
use super::status::Source;
use super::steps::NOTICE_INTERVAL;
use super::tables::is_transient;
use crate::events::{Events, Stop, send};
use crate::script::ScriptRun;
use crate::script::notices::Notices;
use crate::script::reading::view_behind;

/// The pause before the mirror is asked again, while it checks or copies a table.
const PAUSE: Duration = Duration::from_millis(50);

impl Source {
    /// Waits until the mirror has passed a mark, which is first set to the end of the log. Returns whether
    /// it has also seen every change of a definition.
    async fn pass(&self, mark: &mut Option<String>) -> Result<bool> {
        let Some(upstream) = lock(&self.upstream).clone() else { return Ok(false) };
        let end = match mark {
            Some(end) => end,
            None => mark.insert(upstream.end_of_log().await?),
        };
        let (reply, subscriptions) = oneshot::channel();
        lock(&self.flushes).push((end.clone(), reply));
        self.wake.notify_one();
        match subscriptions.await {
            Ok(subscriptions) => upstream.are_checked(&subscriptions).await,
            Err(_) => Ok(false),
        }
    }
}

impl ScriptRun {
    /// Runs FLUSH SOURCE.
    pub(in crate::script) async fn flush_source(
        &self,
        id: &str,
        events: &Events,
    ) -> Result<(), Stop> {
        for warning in self.catch_up(id, events).await? {
            if self.session.reader().settings.fails_if_behind {
                return Err(view_behind(&warning));
            }
            send(events, Event::Warning(warning)).await?;
        }
        self.flush(Some(id), events).await
    }

    /// Waits until each table of a source has all earlier commits of its database, or has stopped. Returns
    /// a warning for each that has.
    pub(super) async fn catch_up(&self, id: &str, events: &Events) -> Result<Vec<String>, Stop> {
        let (source, clock) = (self.scripts.pipelines.mirror(id), &self.scripts.node.clock);
        let (mut mark, mut notices) = (None, Notices::default());
        loop {
            let (mut pass, mut reason) = (Box::pin(source.pass(&mut mark)), None);
            let passed = loop {
                tokio::select! {
                    passed = &mut pass => break passed,
                    () = clock.sleep(NOTICE_INTERVAL) => {
                        let fault = self.faults(&source).await?.0;
                        if let Some(reason) = notices.due_wait(fault, clock.instant()) {
                            send(events, Event::Warning(reason)).await?;
                        }
                    }
                }
            };
            let (pending, stopped) = self.faults(&source).await?;
            match passed {
                Ok(true) if pending.is_none() => return Ok(stopped),
                Ok(_) => {}
                Err(error) if is_transient(&error) => {
                    reason = Some(self.session.quoting.cause(error.to_string()));
                }
                Err(error) => {
                    return Err(
                        Error::Invalid(self.session.quoting.cause(error.to_string())).into()
                    );
                }
            }
            if let Some(reason) = notices.due_wait(pending.or(reason), clock.instant()) {
                send(events, Event::Warning(reason)).await?;
            }
            clock.sleep(PAUSE).await;
        }
    }

    /// Returns what a source still works on, and the warnings about its stopped tables.
    async fn faults(&self, source: &Source) -> Result<(Option<String>, Vec<String>)> {
        let status = source.status.borrow().clone();
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let own = catalog
            .source_with_id(&source.id)
            .ok_or_else(|| Error::Invalid("the source has been dropped".to_owned()))?;
        let (name, quoting) = (own.name(), self.session.quoting);
        match status.connection.fault().map(|fault| fault.shown(quoting)) {
            Some(fault @ SourceFault::Failed(_)) => {
                return Err(Error::Invalid(format!("source '{name}' {fault}")));
            }
            Some(fault) => return Ok((Some(format!("source '{name}' {fault}")), Vec::new())),
            None => {}
        }
        let audience = self.audience().await;
        let (mut pending, mut stopped) = (None, Vec::new());
        for table in catalog.tables_of_source(&source.id) {
            let Some(fault) = status.fault_of_newest(table) else { continue };
            let is_stopped = matches!(fault, SourceFault::Stopped(_));
            let text =
                audience.masked(&format!("table '{}' {}", table.name, fault.shown(quoting)), "");
            if is_stopped {
                stopped.push(text);
            } else {
                pending.get_or_insert(text);
            }
        }
        Ok((pending, stopped))
    }
}
