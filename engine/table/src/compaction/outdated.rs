//! Rewrites the files of a managed relation that were written before its columns changed.
//!
//! Our readers account for the former names and types, and for added and dropped columns. Other programs cannot.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef, Fields};
use futures::{StreamExt, TryStreamExt};
use rainstorm_core::Result;
use rainstorm_core::connector::stored_columns::{is_widening, shown_name, unwanted_in_files};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::time::ClockRef;

use super::READS_AT_ONCE;
use crate::commit::log::Entry;
use crate::commit::snapshot::{Edit, Snapshot};
use crate::commit::splice::{Input, Opened, extensions, parquet, splice};

/// The columns that the files should have.
pub(crate) struct PresentColumns {
    declared: Fields,
    dropped: Vec<String>,
}

impl PresentColumns {
    /// Returns `None` unless the columns of a sink are required in its files.
    pub(crate) fn of(spec: &SinkSpec) -> Option<Self> {
        let SinkTarget::Connector { partition_by, .. } = &spec.target else { return None };
        let fields = spec.schema.fields().iter().enumerate();
        let stored = fields.filter(|(index, _)| !partition_by.contains(index));
        Some(Self {
            declared: stored.map(|(_, field)| Arc::clone(field)).collect(),
            dropped: unwanted_in_files(&spec.schema)?,
        })
    }

    /// Returns the columns for the rows of a file. It keeps those that the table has never had.
    pub(crate) fn in_place_of(&self, stored: &Fields) -> Fields {
        let declared = self.declared.iter().map(|field| match stored.find(field.name()) {
            Some((_, own)) => {
                let is_wider = is_widening(own.data_type(), field.data_type());
                let data_type = if is_wider { field } else { own }.data_type().clone();
                let field = Field::clone(field).with_data_type(data_type);
                Arc::new(field.with_nullable(own.is_nullable()))
            }
            None => Arc::new(Field::clone(field).with_nullable(true)),
        });
        let is_unknown = |own: &&FieldRef| {
            self.declared.find(own.name()).is_none() && !self.dropped.contains(own.name())
        };
        declared.chain(stored.iter().filter(is_unknown).cloned()).collect()
    }

    fn are_in(&self, stored: &Fields) -> bool {
        let visible = |field: &FieldRef| {
            (field.name().clone(), shown_name(field).to_owned(), field.data_type().clone())
        };
        self.in_place_of(stored).iter().map(visible).eq(stored.iter().map(visible))
    }

    /// Returns the names of the Parquet files that have other columns, apart from those of other programs.
    pub(crate) async fn outdated_files(&self, snapshot: &Snapshot) -> Result<BTreeSet<String>> {
        let examine = async |name: &str| -> Result<Option<String>> {
            let Some(file) = Opened::new(snapshot.root(), name).await? else { return Ok(None) };
            Ok((!self.are_in(&parquet::columns(&file).await?)).then(|| name.to_owned()))
        };
        let mut entries = snapshot.entries();
        entries.retain(|entry| !entry.is_adopted && extensions(entry.name) == ".parquet");
        let reads: Vec<_> = entries.iter().map(|entry| examine(entry.name)).collect();
        let found: Vec<_> =
            futures::stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    /// Replaces each of these files with a copy, unless it is sorted by a key or has left the table.
    pub(crate) async fn rewrite(
        &self,
        snapshot: &mut Snapshot,
        names: &BTreeSet<String>,
        clock: &ClockRef,
    ) -> Result<()> {
        let is_copied = |entry: &Entry<'_>| {
            names.contains(entry.name) && !entry.is_compacted_by_key() && !entry.is_sorted_flush()
        };
        let log = snapshot.log().clone();
        for entry in log.entries().into_iter().filter(is_copied) {
            let inputs = vec![Input::whole(entry, 0)];
            if let Ok(added) = splice(snapshot.root(), inputs, entry.level(), Some(self)).await? {
                let edit = Edit::compact(vec![entry.name.to_owned()], vec![added]);
                snapshot.publish(edit, clock.now_ms()).await?;
            }
        }
        Ok(())
    }
}
