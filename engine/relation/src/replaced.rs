//! The changes that lead from the rows of one relation to those of another.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};

use super::change::retractions_first;
use super::part::Part;
use super::rows::input::Input;
use super::rows::{Limits, cancel};
use super::scan::{Scan, ScanSpec};
use super::snapshot::Snapshot;

/// Reads `parts`, minus the rows of `before`, plus those of `after`, in bounded memory. Rows are compared
/// by these columns, and the retractions come first.
pub fn net_of_replacement(
    parts: Vec<Part>,
    [before, after]: [Snapshot; 2],
    columns: &SchemaRef,
    context: &ConnectorContext,
) -> BoxStream<'static, Result<Batch>> {
    let (columns, context) = (Arc::clone(columns), context.clone());
    let batches = async move {
        let scan = |rows: &Snapshot| {
            Scan::new(&ScanSpec::of_columns(&rows.relation, &columns), rows, &context)
        };
        let mut inputs: Vec<_> = parts.iter().map(|part| part.input(None, &context)).collect();
        inputs.extend(scan(&before)?.inputs().await?.iter().map(Input::negated));
        inputs.extend(scan(&after)?.inputs().await?);
        let inputs = cancel(inputs, &columns, Limits::of(&context)).await?;
        Ok::<_, Error>(Input::read_all(retractions_first(&inputs), &columns))
    };
    stream::once(batches).try_flatten().boxed()
}
