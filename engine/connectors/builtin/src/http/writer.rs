//! Writes a log that is not on the timeline, as release 0.2 does: each commit replaces the head.

use object_store::PutMode;
use rainstorm_core::connector::{ConnectorContext, PositionStore};
use rainstorm_core::{Error, Result};

use super::admission::{Admitted, Append, Keys, Outcome, Requests, Space, combined};
use super::files::{ATTEMPTS_MAX, Files, contended, have_same_columns};
use super::log::Log;
use super::options::LogSettings;

/// Writes one log until the timeline takes it over. It is safe beside other writers, such as that of a
/// former leader.
#[derive(Debug)]
pub struct LogWriter {
    context: ConnectorContext,
    /// `None` if the stored state is unknown, as after an error.
    state: Option<(Files, Keys)>,
}

impl LogWriter {
    /// Creates a writer, which reads its log at the first call.
    #[must_use]
    pub fn new(context: ConnectorContext) -> Self {
        Self { context, state: None }
    }

    /// Stores requests with one commit. They must have the same columns.
    ///
    /// # Errors
    /// `Storage`, in which case the requests may or may not be stored. `Invalid` if the log cannot
    /// be read, or is on the timeline.
    pub async fn append(
        &mut self,
        settings: &LogSettings,
        requests: &[Append],
    ) -> Result<Vec<Outcome>> {
        self.try_append(settings, requests).await?.ok_or_else(|| {
            Error::Invalid(format!(
                "only the leading master can write the log at '{}'",
                settings.url
            ))
        })
    }

    /// Like [`append`](Self::append), but returns `None`, and stores nothing, if the log is on the
    /// timeline.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    #[doc(hidden)]
    pub async fn try_append(
        &mut self,
        settings: &LogSettings,
        requests: &[Append],
    ) -> Result<Option<Vec<Outcome>>> {
        for _ in 0..ATTEMPTS_MAX {
            let Some((mut files, mut keys)) = self.take_state(settings).await? else {
                return Ok(None);
            };
            let requests = Requests::new(requests, self.context.clock.now_ms())?;
            let (wanted, limit, mut slowest) = (requests.bytes(), settings.size_limit, None);
            if files.bytes() + wanted > limit {
                let (read, job) = self.slowest(settings).await?.unzip();
                files.make_room(wanted, limit, read.unwrap_or(0));
                slowest = job;
            }
            let admitted = keys.admit(requests, &Space { used: files.bytes(), limit, slowest })?;
            add(&mut files, &admitted).await?;
            if let Some(files) = files.commit().await? {
                keys.add(&admitted);
                self.state = Some((files, keys));
                return Ok(Some(admitted.outcomes));
            }
        }
        Err(contended())
    }

    /// Removes expired keys, and the expired rows that no job has yet to read.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    pub async fn expire(&mut self, settings: &LogSettings) -> Result<()> {
        let Some((mut files, mut keys)) = self.take_state(settings).await? else { return Ok(()) };
        let now_ms = self.context.clock.now_ms();
        if files.has_expired_rows(settings.retention, now_ms) {
            let read = self.slowest(settings).await?.map_or(u64::MAX, |(offset, _)| offset);
            files.expire_rows(settings.retention, now_ms, read);
        }
        if files.expire_keys(now_ms) {
            keys.expire(now_ms);
        }
        self.state = files.commit().await?.map(|files| (files, keys));
        Ok(())
    }

    /// Marks a log that no table has any longer, so that its readers fail at its end instead of
    /// waiting. If another writer interferes, the call must be repeated.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    pub async fn mark_dropped(context: &ConnectorContext, url: &str) -> Result<()> {
        let log = Log::open(url, &context.storage)?;
        let (mut head, version) = log.head().await?;
        if !std::mem::replace(&mut head.is_dropped, true) {
            let mode = version.map_or(PutMode::Create, PutMode::Update);
            log.write(&log.head_path(), &head, mode).await?;
        }
        Ok(())
    }

    /// Returns whether a log has been [marked](Self::mark_dropped) as that of a dropped table.
    ///
    /// # Errors
    /// `Storage` or `Invalid` if its head cannot be read.
    #[doc(hidden)]
    pub async fn is_marked_dropped(context: &ConnectorContext, url: &str) -> Result<bool> {
        Ok(Log::open(url, &context.storage)?.head().await?.0.is_dropped)
    }

    /// Returns the lowest position of a job in the log, with that job's name.
    async fn slowest(&self, settings: &LogSettings) -> Result<Option<(u64, String)>> {
        let all = PositionStore::open(&self.context)?.read().await?;
        Ok(all
            .into_iter()
            .filter_map(|it| Some((*it.offsets.get(&settings.url)?, it.script)))
            .min())
    }

    /// Returns `None` if the log is on the timeline.
    async fn take_state(&mut self, settings: &LogSettings) -> Result<Option<(Files, Keys)>> {
        if let Some(state) = self.state.take() {
            return Ok(Some(state));
        }
        let files = Files::read(Log::open(&settings.url, &self.context.storage)?).await?;
        if files.head.is_on_timeline() {
            return Ok(None);
        }
        let keys = files.keys().await?;
        Ok(Some((files, keys)))
    }
}

/// Adds rows and keys to the head. Its committed ones first get files of their own, if there are enough
/// of them or if the new rows have other columns.
async fn add(files: &mut Files, admitted: &Admitted) -> Result<()> {
    let Some(new) = &admitted.rows else { return Ok(()) };
    let has_other_columns = files.head.rows.iter().any(|old| !have_same_columns(old, new));
    if files.is_head_full() || has_other_columns {
        files.seal_rows().await?;
    }
    files.seal_keys().await?;
    let rows: Vec<_> = files.head.rows.iter().chain([new]).cloned().collect();
    files.head.rows = combined(&rows)?;
    files.head.receipts.extend(&admitted.receipts);
    files.is_changed = true;
    Ok(())
}
