//! Turns all three kinds of deletes into one bit for each row of a data file.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use arrow::array::{AsArray, BooleanBufferBuilder};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::Int64Type;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, lit};
use rainstorm_core::Result;
use rainstorm_core::sync::lock;

use super::plan::FileTask;
use super::reader::{Portion, Selection};
use crate::catalog::Table;
use crate::digest::{Digest, digests};
use crate::files::damaged;
use crate::spec::deletion_vector;
use crate::spec::manifest::{Content, ContentFile};
use crate::spec::schema::{FILE_PATH, Field, FieldId, POSITION, Type};

/// The most keys of equality deletes that are kept for other data files.
const CACHED_KEYS_MAX: usize = 8 << 20;

/// Returns the columns of a position delete file.
pub(crate) fn position_fields() -> Vec<Field> {
    vec![
        Field::new(FILE_PATH, "file_path", Type::String, true),
        Field::new(POSITION, "pos", Type::Long, true),
    ]
}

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

/// Returns a bit for each row, which is set unless a position delete or a vector removes the row.
pub(crate) async fn after_position_deletes(
    table: &Table,
    task: &FileTask,
) -> Result<BooleanBufferBuilder> {
    let ContentFile { path, rows, .. } = &*task.file;
    let count =
        u32::try_from(*rows).map_err(|_| damaged(path, "it has too many rows for deletes"))?;
    let mut live = BooleanBufferBuilder::new(count as usize);
    live.append_n(count as usize, true);
    let mut remove = |position: u64| {
        if position < *rows {
            live.set_bit(position as usize, false);
        }
    };
    for delete in task.deletes.iter().filter(|delete| delete.content == Content::PositionDeletes) {
        if let Some((offset, length)) = delete.vector {
            let blob = table.files.read_range(&delete.path, offset..offset + length).await?;
            let deleted = deletion_vector::decode(&blob).map_err(|it| damaged(&delete.path, it))?;
            deleted.into_iter().for_each(&mut remove);
            continue;
        }
        let mut fields = position_fields();
        let selection = if delete.referenced_file.is_some() {
            Selection::exact(fields.split_off(1), Vec::new())
        } else {
            let column = Arc::new(Column::new(&fields[0].name, 0));
            let own = lit(ScalarValue::Utf8View(Some(path.clone())));
            Selection::exact(fields, vec![Arc::new(BinaryExpr::new(column, Operator::Eq, own))])
        };
        let mut rows = selection.open(table, delete, None, Portion::WHOLE).await?;
        while let Some(batch) = rows.next().await? {
            let positions = batch.column(batch.num_columns() - 1).as_primitive::<Int64Type>();
            positions.values().iter().for_each(|position| remove(*position as u64));
        }
    }
    Ok(live)
}

/// Applies the deletes of one version of a table.
#[derive(Debug)]
pub(crate) struct Deletes {
    pub(crate) table: Table,
    /// The keys of equality delete files, by path.
    keys: Mutex<HashMap<String, Arc<Vec<Digest>>>>,
}

impl Deletes {
    pub(crate) fn new(table: &Table) -> Self {
        Self { table: table.clone(), keys: Mutex::default() }
    }

    /// Returns which rows of a file are not deleted, or `None` if it has no deletes.
    pub(crate) async fn live_rows(&self, task: &FileTask) -> Result<Option<BooleanBuffer>> {
        if task.deletes.is_empty() {
            return Ok(None);
        }
        let mut live = after_position_deletes(&self.table, task).await?;
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        for delete in task.deletes.iter().filter(|it| it.content == Content::EqualityDeletes) {
            by_key
                .entry(delete.equality_ids.as_deref().unwrap_or_default())
                .or_default()
                .push(delete);
        }
        for (ids, files) in by_key {
            let key =
                key_fields(&self.table, ids).filter(|key| !key.is_empty()).ok_or_else(|| {
                    damaged(
                        &files[0].path,
                        "equality deletes are only supported on top-level columns",
                    )
                })?;
            let mut deleted = hashbrown::HashSet::<Digest>::new();
            for file in files {
                deleted.extend(&*self.deleted_keys(file, &key).await?);
            }
            for (row, digest) in read_keys(&self.table, &task.file, &key).await?.iter().enumerate()
            {
                if deleted.contains(digest) {
                    live.set_bit(row, false);
                }
            }
        }
        Ok(Some(live.finish()))
    }

    async fn deleted_keys(&self, file: &ContentFile, key: &[Field]) -> Result<Arc<Vec<Digest>>> {
        if let Some(keys) = lock(&self.keys).get(&file.path) {
            return Ok(Arc::clone(keys));
        }
        let keys = Arc::new(read_keys(&self.table, file, key).await?);
        let mut cached = lock(&self.keys);
        if cached.values().map(|keys| keys.len()).sum::<usize>() + keys.len() <= CACHED_KEYS_MAX {
            cached.insert(file.path.clone(), Arc::clone(&keys));
        }
        Ok(keys)
    }
}
