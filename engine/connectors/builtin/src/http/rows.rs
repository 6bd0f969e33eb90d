//! Reads the rows and the changes of a log on the leader.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{Part, Snapshot};

use super::finder::{Finder, Found, ScannedLog};
use super::log::Log;

/// Reads the retained rows of a snapshot of a log, with the columns that they were stored with.
pub fn read_log(
    log: &Snapshot,
    context: &ConnectorContext,
) -> BoxStream<'static, Result<RecordBatch>> {
    let (table, url) = (log.relation.name.clone(), log.relation.url().to_owned());
    let (scanned, end) = (
        Arc::new(ScannedLog { table, url, is_managed: true, context: context.clone() }),
        log.end_row,
    );
    let read = move |(finder, wanted): (Option<Finder>, Option<u64>)| {
        let scanned = Arc::clone(&scanned);
        async move {
            if wanted.unwrap_or(0) >= end {
                return Ok(None);
            }
            let mut finder = finder.map_or_else(|| Finder::new(&scanned), Ok)?;
            let Found { file, next, .. } = finder.find(wanted, None).await?;
            let until = file.end().min(end);
            let Some(rows) = file.rows.filter(|_| next < until) else { return Ok(None) };
            let rows = rows.slice((next - file.first) as usize, (until - next) as usize);
            Ok(Some((rows, (Some(finder), Some(until)))))
        }
    };
    stream::try_unfold((None, None), read).boxed()
}

/// Reads the parts of a change that are files, which have the log's own format.
///
/// # Errors
/// `Storage`, and `Invalid` if such a file has been deleted.
#[boxed]
pub async fn with_inline_rows(
    url: &str,
    parts: &[Part],
    context: &ConnectorContext,
) -> Result<Vec<Part>> {
    let (log, mut inline) = (Log::open(url, &context.storage)?, Vec::new());
    for part in parts {
        let lost = || Error::Invalid(format!("the history of the log at '{url}' lacks a file"));
        inline.push(Part::Rows(Batch::insert(log.rows_of(part).await?.ok_or_else(lost)?)));
    }
    Ok(inline)
}
