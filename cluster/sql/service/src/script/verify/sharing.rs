//! Finds out whether the extra rows in the table of a sink may belong to others.

use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_core::connector::capability::{TargetFacts, Verification};
use rainstorm_core::connector::{ConnectorContext, TableOptions};

/// How long a server may take to describe a table.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How many tables are inspected at a time.
const CONCURRENCY: usize = 8;

/// The table of a sink.
pub(super) struct Target {
    sink: String,
    table: TableOptions,
    verification: &'static dyn Verification,
}

impl Target {
    pub(super) fn of(sink: &TableDefinition) -> Option<Self> {
        Some(Self {
            sink: sink.name.clone(),
            verification: sink.sink_verification()?,
            table: sink.sink_target()?.table_of(sink).connector_options(),
        })
    }

    pub(super) async fn inspect(&self, context: &ConnectorContext) -> Result<TargetFacts, String> {
        let context = context.for_table(&self.table.options);
        tokio::select! {
            biased;
            facts = self.verification.inspect(&self.table, &context) => facts.map_err(|error| error.to_string()),
            () = context.clock.sleep(TIMEOUT) => Err("the server does not answer".to_owned()),
        }
    }

    /// Returns the sink's name if its table overlaps with another table that has these facts.
    async fn name_if_shared(
        &self,
        (other, facts): (&Self, &TargetFacts),
        context: &ConnectorContext,
    ) -> Option<&str> {
        let by_name =
            || self.verification.may_share_rows(&self.table.options, &other.table.options);
        let own = self.inspect(context).await.unwrap_or_default();
        own.overlaps(facts).unwrap_or_else(by_name).then_some(&self.sink)
    }
}

/// Returns why deleting an extra row of a sink's table could harm others, or `None` if the sink owns the table.
pub(super) async fn why_shared(
    sink: &TableDefinition,
    catalog: &Catalog,
    context: &ConnectorContext,
) -> Option<String> {
    let own = Target::of(sink)?;
    let facts = match own.inspect(context).await {
        Ok(facts) => facts,
        Err(cause) => return Some(format!("the table could not be inspected ({cause})")),
    };
    if let Some(column) = &facts.other_column {
        return Some(format!("the sink does not write the table's column '{column}'"));
    } else if let Some(table) = &facts.cascades_to {
        return Some(format!("a foreign key of {table} cascades from the table"));
    }
    let mut others: Vec<_> = catalog.tables().filter_map(|table| Target::of(table)).collect();
    others.retain(|other| {
        other.sink != own.sink && other.verification.system() == own.verification.system()
    });
    let checks: Vec<_> =
        others.iter().map(|other| other.name_if_shared((&own, &facts), context).boxed()).collect();
    let mut checks = futures::stream::iter(checks).buffered(CONCURRENCY);
    while let Some(found) = checks.next().await {
        if let Some(other) = found {
            return Some(format!("sink '{other}' may write to the same table"));
        }
    }
    None
}
