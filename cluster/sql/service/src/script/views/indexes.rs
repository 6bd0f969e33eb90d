//! The indexes that the delta joins of views read, for `rainstorm.view_indexes` and for their removal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_catalog::{Catalog, Materialization};
use rainstorm_core::Result;
use rainstorm_core::delta_join::DeltaJoin;
use rainstorm_timeline::{Definition, Timeline};

use crate::script::pipelines::Pipelines;

/// An index that views share.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ViewIndex {
    /// The name of its table or view.
    pub relation: String,
    /// The names of its columns.
    pub columns: Vec<String>,
    /// The size of its stored runs.
    pub stored_bytes: u64,
    /// The views that may read it.
    pub views: BTreeSet<String>,
}

/// The URL of a relation, and the positions of the columns of an index.
pub(in crate::script) type IndexId = (String, Vec<usize>);

impl Pipelines {
    /// Returns the indexes that the running job of a view may read, apart from the keys of relations.
    pub(in crate::script) fn indexes_of(
        &self,
        record: &Materialization,
        timeline: &Timeline,
    ) -> Vec<IndexId> {
        let joins = self.views.graph_of(record).map_or_default(|graph| graph.delta_joins());
        let current = |(planned, columns): (Arc<Definition>, Vec<usize>)| {
            let relation = timeline.current(planned.url())?;
            let index = relation.index_on(&planned.schema, &columns)?;
            (!relation.key.starts_with(&index)).then(|| (relation.url().to_owned(), index))
        };
        joins.values().flat_map(DeltaJoin::indexes).filter_map(current).collect()
    }

    /// Returns each index that a view may read, with the names of those views.
    pub(in crate::script) fn users_of_indexes(
        &self,
        catalog: &Catalog,
        timeline: &Timeline,
    ) -> BTreeMap<IndexId, BTreeSet<String>> {
        let mut users = BTreeMap::<_, BTreeSet<_>>::new();
        for (view, record) in catalog.materialized_views() {
            for index in self.indexes_of(&record, timeline) {
                users.entry(index).or_default().insert(view.name.clone());
            }
        }
        users
    }

    /// Describes the indexes of views, sorted by their relations.
    pub(crate) async fn view_indexes(&self, timeline: &Timeline) -> Result<Vec<ViewIndex>> {
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let mut indexes = Vec::new();
        for ((url, columns), views) in self.users_of_indexes(catalog, timeline) {
            let mut tables = catalog.tables();
            let table = tables.find(|table| table.options.get("path") == Some(&url));
            let Some((table, relation)) = table.zip(timeline.current(&url)) else { continue };
            let name = |column: &usize| Some(relation.schema.fields().get(*column)?.name().clone());
            let Some(names) = columns.iter().map(name).collect() else { continue };
            let stored_bytes = timeline.index_bytes(&relation, &columns).await?;
            indexes.push(ViewIndex {
                relation: table.name.clone(),
                columns: names,
                stored_bytes,
                views,
            });
        }
        indexes.sort_by_cached_key(|index| (index.relation.clone(), index.columns.clone()));
        Ok(indexes)
    }
}
