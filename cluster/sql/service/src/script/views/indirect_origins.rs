//! Prevents a replacement that would lose history by reading a log through other views or tables.
//!
//! A view has the rows of a log from its own [`Origins`] on, or from those of a view that it reads. A draft
//! that reaches the log in another way must get at least those rows.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_core::Result;
use rainstorm_core::graph::{JobGraph, NodeKind};

use super::origins::Origins;
use crate::script::pipelines::Pipelines;

/// A view, and a table that it reads directly.
#[derive(Clone, Copy)]
struct Reader<'a> {
    view: &'a TableDefinition,
    table: &'a str,
}

/// Where a table's log is. Other tables may read it too.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Log<'a> {
    Stored {
        url: String,
    },
    /// Brokers have many addresses, so only the topics tell two tables apart.
    Kafka,
    Other {
        table: &'a str,
    },
}

impl<'a> Log<'a> {
    fn of(table: &'a TableDefinition) -> Self {
        if let Some(managed) = table.managed() {
            Self::Stored { url: managed.url().into() }
        } else if table.options.contains_key("properties.bootstrap.servers") {
            Self::Kafka
        } else {
            Self::Other { table: &table.name }
        }
    }
}

/// Returns the readers of each log below a view.
fn readers_below<'a>(
    view: &'a TableDefinition,
    catalog: &'a Catalog,
) -> BTreeMap<Log<'a>, Vec<Reader<'a>>> {
    let mut readers = BTreeMap::<_, Vec<_>>::new();
    let mut visited = BTreeSet::new();
    let mut pending = vec![view];
    while let Some(view) = pending.pop() {
        let names = view.view().into_iter().flat_map(|view| &view.record.relations);
        for input in names.filter_map(|name| catalog.exact_table(name)) {
            if !input.is_materialized_view() {
                readers
                    .entry(Log::of(input))
                    .or_default()
                    .push(Reader { view, table: &input.name });
            } else if visited.insert(&input.name) {
                pending.push(input);
            }
        }
    }
    readers
}

/// Returns how often a query reads each table, also if its branches share a source.
fn scan_counts(graph: &JobGraph) -> BTreeMap<&str, usize> {
    let nodes = graph.dataflow();
    let mut paths = vec![0_usize; nodes.len()];
    let mut counts = BTreeMap::<_, usize>::new();
    for (index, node) in nodes.iter().enumerate().rev() {
        let own = paths[index].max(1);
        for input in node.inputs() {
            paths[input] = paths[input].saturating_add(own);
        }
        if let NodeKind::Source(source) = node.kind {
            let count = counts.entry(source.table.as_str()).or_default();
            *count = count.saturating_add(own);
        }
    }
    counts
}

/// Returns whether a draft still reads a table of its original, but in fewer places.
pub(super) fn has_fewer_scans(
    draft: &JobGraph,
    original: &JobGraph,
    former_name: impl Fn(&str) -> String,
) -> bool {
    let before = scan_counts(original);
    scan_counts(draft).into_iter().any(|(table, now)| {
        before
            .get(former_name(table).as_str())
            .or(before.get(table))
            .is_some_and(|&then| now < then)
    })
}

impl Pipelines {
    /// Describes the rows that a draft would miss because a view no longer reads a log for it.
    ///
    /// `own` has the origins of the draft, and `catalog` the definitions that it uses. If it
    /// [`has_fewer_scans`], a new reader may also have taken over from one that remains.
    pub(super) async fn lost_through_other_views(
        &self,
        (draft, own): (&TableDefinition, &Origins),
        catalog: &Catalog,
        original: &TableDefinition,
        has_fewer_scans: bool,
    ) -> Result<Option<String>> {
        let shared = &self.planner.catalog.snapshot().await?.catalog;
        let is_same = |old: &Reader<'_>, new: &Reader<'_>| {
            let name = if old.view.name == original.name { &draft.name } else { &old.view.name };
            new.view.name == *name && new.table == old.table
        };
        let mut before = readers_below(original, shared);
        for (log, after) in readers_below(draft, catalog) {
            let before = before.remove(&log).unwrap_or_default();
            let is_new = |new: &Reader<'_>| !before.iter().any(|old| is_same(old, new));
            let has_left = |old: &Reader<'_>| !after.iter().any(|new| is_same(old, new));
            for old in before.iter().filter(|old| has_fewer_scans || has_left(old)) {
                let recorded =
                    self.recorded_origins(old.view, old.table).await?.unwrap_or_default();
                let mut missed = Vec::new();
                let mut is_kept = !has_left(old);
                for new in after.iter().filter(|new| !is_same(old, new)) {
                    let mut earlier = recorded.in_table(new.table, old.table);
                    let mut later = if new.view.name == draft.name {
                        own.in_table(new.table, new.table)
                    } else {
                        self.origins_of_input(new.view, new.table, [shared, catalog]).await?
                    };
                    let is_other_kafka_table = log == Log::Kafka && new.table != old.table;
                    if is_other_kafka_table && !earlier.keep_common_topics(&mut later) {
                        continue;
                    }
                    // A build without origins counts as having read the whole log.
                    match earlier.missed_by(&later).filter(|_| !later.is_empty()) {
                        Some(lost) => missed.push((new, lost)),
                        None => is_kept = true,
                    }
                }
                // A new reader may take the place of the old one. Otherwise any remaining reader may.
                if let Some((_, lost)) = missed.iter().rfind(|(new, _)| !is_kept || is_new(new)) {
                    return Ok(Some(format!(
                        "it would no longer read table '{}' in the same way, and {lost}",
                        old.table
                    )));
                }
            }
        }
        Ok(None)
    }

    /// Returns where a view below a draft starts in a table. A switch may have yet to build that view.
    async fn origins_of_input(
        &self,
        view: &TableDefinition,
        table: &str,
        [shared, staged]: [&Catalog; 2],
    ) -> Result<Origins> {
        // A new version keeps the history of the present one, or else has a refusal of its own.
        let present = shared.exact_table(&view.name).filter(|present| {
            present.view().is_some_and(|it| it.record.relations.iter().any(|name| name == table))
        });
        if let Some(recorded) =
            self.recorded_origins(present.map_or(view, |present| present), table).await?
        {
            return Ok(recorded);
        }
        let Some(record) = view.materialization() else { return Ok(Origins::default()) };
        Ok(self.origins(view, &record, staged).await?.in_table(table, table))
    }

    /// Returns where the served build of a view has started in a table, if it has been submitted.
    async fn recorded_origins(
        &self,
        view: &TableDefinition,
        table: &str,
    ) -> Result<Option<Origins>> {
        let Some(record) = view.materialization() else { return Ok(None) };
        let build = record.served.unwrap_or(record.build);
        let submission = self.node.job_records().read(&record.build_name(build)).await?.submission;
        let former = view.input_name_in(build, table);
        Ok(submission.map(|it| Origins::of(&it.request).in_table(table, &former)))
    }
}
