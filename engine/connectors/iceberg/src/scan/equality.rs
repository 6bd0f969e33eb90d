//! Indexes files by the columns of equality deletes, so that no file's keys are read for each other file.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use rainstorm_core::Result;

use super::index::KeyIndex;
use super::reader::{Portion, Selection};
use crate::catalog::Table;
use crate::digest::{Digest, digests};
use crate::files::damaged;
use crate::spec::manifest::{Content, ContentFile};
use crate::spec::schema::{Field, FieldId};

/// Returns the columns with these ids, if all are or were at the top level of the table.
pub(crate) fn key_fields(table: &Table, ids: &[FieldId]) -> Option<Vec<Field>> {
    let columns = || table.metadata.recent_schemas().flat_map(|schema| &schema.fields);
    let field = |id: &FieldId| {
        let mut field = columns().find(|field| field.id == *id)?.clone();
        field.required = false;
        Some(field)
    };
    ids.iter().map(field).collect()
}

/// Returns the digest of the key of each row of a file.
pub(crate) async fn read_keys(
    table: &Table,
    file: &ContentFile,
    key: &[Field],
) -> Result<Vec<Digest>> {
    let selection = Selection::exact(key.to_vec(), Vec::new());
    let mut rows = selection.open(table, file, None, Portion::WHOLE).await?;
    let mut keys = Vec::new();
    while let Some(batch) = rows.next().await? {
        keys.extend(digests(batch.columns())?);
    }
    Ok(keys)
}

/// Equality delete files that compare the same columns.
pub(super) struct KeyedDeletes<'a> {
    pub(super) key: Vec<Field>,
    pub(super) files: Vec<&'a ContentFile>,
}

/// Groups the equality deletes among some files by their columns.
pub(super) fn by_key<'a>(
    table: &Table,
    files: &'a [Arc<ContentFile>],
) -> Result<Vec<KeyedDeletes<'a>>> {
    let mut groups = BTreeMap::<_, Vec<&ContentFile>>::new();
    for file in files.iter().filter(|file| file.content == Content::EqualityDeletes) {
        groups.entry(file.equality_ids.as_deref().unwrap_or_default()).or_default().push(file);
    }
    let group = |(ids, files): (&[FieldId], Vec<&'a ContentFile>)| {
        let Some(key) = key_fields(table, ids).filter(|key| !key.is_empty()) else {
            let reason = "equality deletes are only supported on top-level columns";
            return Err(damaged(&files[0].path, reason));
        };
        Ok(KeyedDeletes { key, files })
    };
    groups.into_iter().map(group).collect()
}

/// One index of files for each key.
#[derive(Default)]
pub(super) struct KeyIndexes(HashMap<Vec<FieldId>, KeyIndex>);

fn ids_of(key: &[Field]) -> Vec<FieldId> {
    key.iter().map(|field| field.id).collect()
}

impl KeyIndexes {
    /// Reads the keys of those files that are not indexed yet.
    pub(super) async fn add(
        &mut self,
        table: &Table,
        key: &[Field],
        files: &[&ContentFile],
    ) -> Result<&KeyIndex> {
        let index = self.0.entry(ids_of(key)).or_default();
        index.set_key(key);
        for file in files {
            if index.number_of(&file.path).is_none() {
                index.insert(&file.path, &read_keys(table, file, key).await?)?;
            }
        }
        Ok(index)
    }

    pub(super) fn get(&self, key: &[Field]) -> Option<&KeyIndex> {
        self.0.get(&ids_of(key))
    }

    /// Forgets all files but these.
    pub(super) fn retain(&mut self, paths: &HashSet<&str>) {
        self.0.values_mut().for_each(|index| index.retain(paths));
    }
}
