//! Follows the changes of a table's definition in the database.

use arrow::array::RecordBatch;
use rainstorm_base::sync::lock;
use rainstorm_core::connector::upstream::{Revision, Subscription};
use rainstorm_core::{Error, Result};
use rainstorm_pipelines::source::Key;

use super::Tables;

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
        let has_ids = self.has_column_ids();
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
                own.type_of(name).is_some() && own.id_of(name) != shape.id_of(name)
            };
            let renamed = shape.names().find(is_renamed).cloned();
            if let Some(name) = renamed {
                later.stop(format!("column '{name}' has been renamed"));
            }
        }
        Ok(())
    }

    /// Returns whether all nodes can read columns whose ids differ from their names.
    pub(super) fn has_column_ids(&self) -> bool {
        !self.pipelines.planner.members.has_release("0.4")
    }
}
