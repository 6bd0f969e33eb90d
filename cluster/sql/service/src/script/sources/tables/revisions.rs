//! Follows the changes of a table's definition in the database.

use std::future::ready;
use std::sync::Arc;

use arrow::array::RecordBatch;
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, GenerationId};
use rainstorm_core::connector::upstream::{Revision, Subscription};
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::source::Key;
use rainstorm_planner::table_of_generation;

use super::{Tables, Wanted, wanted_in};

impl Tables {
    /// Acts on a change of a table's definition in the database.
    pub(in crate::script::sources) async fn revise(
        &mut self,
        key: Key,
        revision: Revision,
    ) -> Result<()> {
        let Some(generation) = self.generations.get_mut(&key) else { return Ok(()) };
        match revision {
            Revision::Incompatible(cause) => generation.stop(cause),
            Revision::Extended { subscription, values } => {
                match self.alter(key, *subscription, &values).await {
                    Err(Error::Invalid(cause)) => {
                        self.generations.entry(key).and_modify(|generation| generation.stop(cause));
                    }
                    altered => altered?,
                }
            }
            Revision::NeedsCopy
                if lock(&self.source.checks)
                    .get(&key.0)
                    .is_some_and(|check| check.twin == key.1) =>
            {
                generation.stop("it has changed".to_owned());
            }
            Revision::NeedsCopy => self.copy_again(key).await?,
        }
        Ok(())
    }

    /// Changes the columns of a generation. `Invalid` says why the table must be copied instead.
    async fn alter(
        &mut self,
        key: Key,
        subscription: Subscription,
        values: &RecordBatch,
    ) -> Result<()> {
        let has_ids = self.is_upgraded();
        let known = self
            .generations
            .get(&key)
            .map(|generation| &generation.subscription().selection.excluded);
        let mut excluded = subscription.selection.excluded.clone();
        excluded.retain(|name| known.is_some_and(|known| !known.contains(name)));
        if !excluded.is_empty() {
            self.exclude(key.0, &excluded).await?;
        }
        let Some(generation) = self.generations.get_mut(&key) else { return Ok(()) };
        let alteration = generation.alteration(subscription, values, has_ids)?;
        // A view that breaks must find the rows as they were, and a new copy may cure it.
        if let Some(change) = &alteration.change
            && (!has_ids
                || generation.needs_copy_for(&alteration)
                || self.serving.would_break(key, alteration.table.clone()).await?)
        {
            return Err(Error::Invalid(change.clone()));
        }
        generation.alter(alteration, &self.timeline, &self.pipelines.node.connectors).await?;
        // A later copy that began after a renaming has taken the column for a new one.
        let own = generation.subscription().shape.clone();
        for (_, later) in self.generations.range_mut((key.0, key.1 + 1)..=(key.0, u64::MAX)) {
            let shape = &later.subscription().shape;
            let is_renamed = |name: &&String| {
                excluded.contains(name)
                    || own.type_of(name).is_some() && own.id_of(name) != shape.id_of(name)
            };
            let renamed = shape.names().find(is_renamed).cloned();
            if let Some(name) = renamed {
                later.stop(format!("column '{name}' has been renamed"));
            }
        }
        Ok(())
    }

    /// Leaves out the columns of a table in its later copies too.
    async fn exclude(&self, table: u64, columns: &[String]) -> Result<()> {
        let exclude = |mut catalog: Catalog| {
            if let Some(Wanted { table, mut mirror, .. }) =
                wanted_in(&catalog, &self.source).remove(&table)
            {
                for column in columns {
                    mirror.selection.exclude(column);
                }
                let mut table = Arc::unwrap_or_clone(table);
                table.set_mirror(&mirror);
                catalog.put_table(table);
            }
            ready(Ok(catalog))
        };
        self.pipelines.planner.change_catalog(exclude).await
    }

    /// Gives the subscription of a new generation the ids that its columns have in the served one.
    pub(super) async fn inherit_ids(
        &self,
        subscription: &mut Subscription,
        served: Key,
        id: &GenerationId,
    ) -> Result<()> {
        if !self.is_upgraded() {
            subscription.shape.details.values_mut().for_each(|details| details.collation = None);
            return Ok(());
        }
        let Some(generation) = self.generations.get(&served) else { return Ok(()) };
        let earlier = generation.subscription();
        let former_names = self.upstream.former_names(earlier, subscription);
        let mut renamed = subscription.shape.clone();
        renamed.adopt_ids(&earlier.shape, &former_names);
        // A migration replaces a column by dropping it and giving its name to another. Views of the dropped one
        // then continue with that.
        let is_dropped = |name: &String| {
            earlier.shape.type_of(name).is_some()
                && former_names.values().all(|former| former != name)
        };
        let mut others = former_names.clone();
        others.retain(|name, _| !is_dropped(name));
        if others != former_names
            && let Ok(table) = table_of_generation(&generation.table.name, id, &renamed)
            && self.serving.would_break(served, table).await?
        {
            subscription.shape.adopt_ids(&earlier.shape, &others);
        } else {
            subscription.shape = renamed;
        }
        Ok(())
    }

    /// Returns whether all nodes can read the ids, fills and collations of columns, and the omissions of copies.
    pub(super) fn is_upgraded(&self) -> bool {
        !self.pipelines.planner.members.has_release("0.4")
    }
}
