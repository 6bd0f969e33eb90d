//! The tables that a build follows, as they were when it began.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::ScanRequest;
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::feed::History;
use rainstorm_jobs::Manifest;
use rainstorm_timeline::Timeline;

/// The followed tables of a build.
pub(super) struct Inputs {
    /// Their definitions in the build's job.
    tables: Vec<Arc<TableDefinition>>,
    /// Their definitions when the build last continued with them. A view may have been replaced.
    latest: Vec<Arc<TableDefinition>>,
    /// Those whose files it polls. The timeline brings the changes of the others.
    polled: Vec<Arc<TableDefinition>>,
}

/// Returns whether a view or a table of a source has no rows yet, or a view is about to get others.
pub(super) fn is_being_built(table: &TableDefinition) -> bool {
    let record = table.materialization();
    table.generation().is_some_and(|id| id.number == 0)
        || record
            .is_some_and(|it| it.served.is_none_or(|served| served != it.build && !it.is_suspended))
}

/// Returns the followed tables of a view as a catalog defines them.
pub(super) fn followed(
    record: &Materialization,
    catalog: &Catalog,
) -> Result<Vec<Arc<TableDefinition>>> {
    let missing = |name| Error::Invalid(format!("its table '{name}' is not in the catalog"));
    let table = |name| catalog.exact_table(name).cloned().ok_or_else(|| missing(name));
    record.followed.iter().map(|name| table(name.as_str())).collect()
}

impl Inputs {
    /// Describes the tables of a build, which `is_ticked` if it is on the timeline.
    pub(super) fn new(
        record: &Materialization,
        catalog: &Catalog,
        is_ticked: bool,
    ) -> Result<Self> {
        let tables = followed(record, catalog)?;
        let polled = tables.iter().filter(|table| !is_ticked || record.may_poll(table, catalog));
        Ok(Self { polled: polled.cloned().collect(), latest: tables.clone(), tables })
    }

    /// Returns the names under which the job of the build reads them.
    pub(super) fn names(&self) -> Vec<String> {
        self.tables.iter().map(|table| table.name.clone()).collect()
    }

    /// Returns the last removal of rows from each polled table.
    pub(super) async fn removals(
        &self,
        context: &ConnectorContext,
    ) -> Result<BTreeMap<String, u64>> {
        let mut removals = BTreeMap::new();
        for table in &self.polled {
            let history = History::read(&table.options, context).await?;
            removals.insert(table.name.clone(), history.last_removal);
        }
        Ok(removals)
    }

    /// Returns a table that is now in another directory, unless the build continues with the difference.
    /// A view does that after a replacement, and is rebuilt with its inputs. A sink always continues.
    pub(super) fn moved(
        &mut self,
        now: &[Arc<TableDefinition>],
        timeline: &Timeline,
        is_sink: bool,
    ) -> Option<&str> {
        let continues = |(index, now): &(usize, &Arc<TableDefinition>)| {
            let (then, latest) = (&self.tables[*index], &self.latest[*index]);
            let (before, after) = (latest.options.get("path"), now.options.get("path"));
            let successor = || timeline.current(then.options.get("path")?);
            let is_rebuilt = now.view_id().is_some() && now.view_id() == latest.view_id();
            before == after
                || (is_sink || !is_rebuilt)
                    && !self.polled.iter().any(|polled| Arc::ptr_eq(polled, then))
                    && successor().is_some_and(|it| Some(it.url()) == after.map(String::as_str))
        };
        let moved = now.iter().enumerate().take(self.tables.len()).find(|it| !continues(it));
        if moved.is_none() {
            self.latest.iter_mut().zip(now).for_each(|(latest, now)| latest.clone_from(now));
        }
        moved.map(|(index, _)| self.tables[index].name.as_str())
    }

    /// Returns a polled table that has changed in a way that the job cannot follow from its `latest`
    /// checkpoint.
    pub(super) async fn lost(
        &self,
        latest: Option<&Manifest>,
        context: &ConnectorContext,
    ) -> Result<Option<&str>> {
        for table in &self.polled {
            let history = History::read(&table.options, context).await?;
            let mut sources = latest.into_iter().flat_map(|manifest| manifest.sources.values());
            if ScanRequest::of(&table.options).last_removal != Some(history.last_removal)
                || sources.any(|it| it.table == table.name && history.is_ahead_of(&it.splits))
            {
                return Ok(Some(&table.name));
            }
        }
        Ok(None)
    }
}
