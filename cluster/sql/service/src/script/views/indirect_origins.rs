//! Prevents a replacement that would lose history by reading a log through other views.
//!
//! A view has the rows of a log from its own [`Origins`] on, or from those of a view that it reads. A draft
//! that reaches the log in another way must get at least those rows.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_core::Result;

use super::origins::Origins;
use crate::script::pipelines::Pipelines;

/// Returns the tables below a view, each with the views that read it directly.
fn readers_below<'a>(
    view: &'a TableDefinition,
    catalog: &'a Catalog,
) -> BTreeMap<&'a str, Vec<&'a TableDefinition>> {
    let mut readers = BTreeMap::<_, Vec<_>>::new();
    let mut visited = BTreeSet::new();
    let mut pending = vec![view];
    while let Some(reader) = pending.pop() {
        let names = reader.view().into_iter().flat_map(|view| &view.record.relations);
        for input in names.filter_map(|name| catalog.exact_table(name)) {
            if !input.is_materialized_view() {
                readers.entry(input.name.as_str()).or_default().push(reader);
            } else if visited.insert(&input.name) {
                pending.push(input);
            }
        }
    }
    readers
}

impl Pipelines {
    /// Describes the rows that a draft would miss because a view no longer reads a log for it.
    ///
    /// `own` has the origins of the draft, and `catalog` the definitions that it uses.
    pub(super) async fn lost_through_other_views(
        &self,
        (draft, own): (&TableDefinition, &Origins),
        catalog: &Catalog,
        original: &TableDefinition,
    ) -> Result<Option<String>> {
        let shared = &self.planner.catalog.snapshot().await?.catalog;
        let mut before = readers_below(original, shared);
        for (table, readers) in readers_below(draft, catalog) {
            let is_draft = |view: &TableDefinition| view.name == draft.name;
            let mut gone = before.remove(table).unwrap_or_default();
            gone.retain(|old| {
                let name = if old.name == original.name { &draft.name } else { &old.name };
                readers.iter().all(|reader| reader.name != *name)
            });
            if gone.is_empty() {
                continue;
            }
            let mut later = Vec::new();
            for reader in readers {
                later.push(if is_draft(reader) {
                    own.in_table(table, table)
                } else {
                    self.origins_of_input(reader, table, [shared, catalog]).await?
                });
            }
            // A build without origins counts as having read the whole log.
            if later.iter().any(Origins::is_empty) {
                continue;
            }
            for old in gone {
                let earlier = self.recorded_origins(old, table).await?.unwrap_or_default();
                let missed: Option<Vec<_>> = later.iter().map(|it| earlier.missed_by(it)).collect();
                if let Some(lost) = missed.and_then(|mut all| all.pop()) {
                    return Ok(Some(format!(
                        "it would no longer read table '{table}' through the same views, and {lost}"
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
