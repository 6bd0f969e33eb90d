//! Numbers the new rows of identity columns.
//!
//! A small file in the table's directory has the first value that no leader has reserved. The leader
//! raises it before it uses a value, so no value is used twice. It reserves about as many more as it
//! has used, and the next leader skips those.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use arrow::array::{Array as _, ArrayRef, AsArray as _, Int64Array};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Int64Type};
use object_store::{ObjectStoreExt as _, PutMode, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_base::sync::lock;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use rainstorm_planner::write::WritePlan;
use serde::{Deserialize, Serialize};

use super::errors::failed;
use crate::events::{Stop, with_state};
use crate::sql_state;

const FORMAT: Format = Format::new("sequence", 1);
/// The most values that are reserved beyond those of a statement.
const SPARE_MAX: i64 = 10_000;

#[derive(Serialize, Deserialize)]
struct Stored {
    version: u32,
    next: i64,
}

/// The sequences that a leader has used, by the URLs of their files.
#[derive(Debug, Default)]
pub(crate) struct Sequences(Mutex<HashMap<String, Arc<tokio::sync::Mutex<Sequence>>>>);

#[derive(Debug, Default)]
struct Sequence {
    reserved: Range<i64>,
    used: i64,
}

impl Sequences {
    /// Replaces each NULL in the generated columns of new rows with the next value.
    pub(super) async fn fill(
        &self,
        plan: &WritePlan,
        columns: &mut [ArrayRef],
        context: &ConnectorContext,
    ) -> Result<(), Stop> {
        for index in plan.generated.iter().copied() {
            let given = cast(&columns[index], &DataType::Int64).map_err(failed)?;
            let url = format!("{}/_sequences/{index}", plan.table.url());
            let sequence = Arc::clone(lock(&self.0).entry(url.clone()).or_default());
            let mut values =
                sequence.lock().await.take(given.null_count() as i64, &url, context).await?;
            let given = given.as_primitive::<Int64Type>().iter();
            let filled: Int64Array = given.map(|given| given.or_else(|| values.next())).collect();
            let (field, exact) = (
                plan.table.schema.field(index),
                CastOptions { safe: false, ..CastOptions::default() },
            );
            columns[index] =
                cast_with_options(&filled, field.data_type(), &exact).map_err(|_| {
                    let message = format!(
                        "identity column '{}' has reached its greatest value",
                        field.name()
                    );
                    with_state(sql_state::OUT_OF_RANGE, message)
                })?;
        }
        Ok(())
    }
}

impl Sequence {
    async fn take(
        &mut self,
        count: i64,
        url: &str,
        context: &ConnectorContext,
    ) -> Result<Range<i64>> {
        if self.reserved.end - self.reserved.start < count {
            self.reserve(count + self.used.min(SPARE_MAX), url, context).await?;
        }
        (self.reserved.start, self.used) = (self.reserved.start + count, self.used + count);
        Ok(self.reserved.start - count..self.reserved.start)
    }

    async fn reserve(&mut self, count: i64, url: &str, context: &ConnectorContext) -> Result<()> {
        let (store, path) = context.storage.resolve(url)?;
        let failed = |error| Error::storage("reserve values for an identity column", error);
        let (next, mode) = match store.get(&path).await {
            Err(object_store::Error::NotFound { .. }) => (1, PutMode::Create),
            found => {
                let found = found.map_err(failed)?;
                let (e_tag, version) = (found.meta.e_tag.clone(), found.meta.version.clone());
                let stored = FORMAT.decode::<Stored>(&found.bytes().await.map_err(failed)?);
                let stored = stored.map_err(|error| Error::unreadable(url, error))?;
                (stored.next, PutMode::Update(UpdateVersion { e_tag, version }))
            }
        };
        let start = if next == self.reserved.end { self.reserved.start } else { next };
        let stored = Stored { version: FORMAT.version(), next: start + count };
        let body = serde_json::json!(stored).to_string();
        store.put_opts(&path, body.into(), mode.into()).await.map_err(failed)?;
        self.reserved = start..stored.next;
        Ok(())
    }
}
