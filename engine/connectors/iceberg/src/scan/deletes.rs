//! Turns all three kinds of deletes into one bit for each row of a data file.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::array::{AsArray, BooleanBufferBuilder};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::Int64Type;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, lit};
use rainstorm_core::Result;
use tokio::sync::RwLock;

use super::equality::{KeyIndexes, KeyedDeletes, by_key, read_keys};
use super::plan::FileTask;
use super::reader::{Portion, Selection};
use crate::catalog::Table;
use crate::digest::Digest;
use crate::files::damaged;
use crate::spec::deletion_vector;
use crate::spec::manifest::{Content, ContentFile};
use crate::spec::schema::{FILE_PATH, Field, POSITION, Type};

/// Returns the columns of a position delete file.
pub(crate) fn position_fields() -> Vec<Field> {
    vec![
        Field::new(FILE_PATH, "file_path", Type::String, true),
        Field::new(POSITION, "pos", Type::Long, true),
    ]
}

/// Returns a copy of a position delete file for each data file that it names.
pub(super) async fn by_data_file(
    table: &Table,
    delete: &Arc<ContentFile>,
) -> Result<Vec<Arc<ContentFile>>> {
    if delete.referenced_file.is_some() {
        return Ok(vec![Arc::clone(delete)]);
    }
    let selection = Selection::exact(position_fields()[..1].to_vec(), Vec::new());
    let mut rows = selection.open(table, delete, None, Portion::WHOLE).await?;
    let mut paths = HashSet::new();
    while let Some(batch) = rows.next().await? {
        let distinct: HashSet<_> = batch.column(0).as_string_view().iter().flatten().collect();
        paths.extend(distinct.into_iter().map(str::to_owned));
    }
    let copy = |path| ContentFile { referenced_file: Some(path), ..ContentFile::clone(delete) };
    Ok(paths.into_iter().map(copy).map(Arc::new).collect())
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

/// Applies the deletes of a table. It reads each file of equality deletes only once.
pub(crate) struct Deletes {
    pub(crate) table: Table,
    deleted_keys: RwLock<KeyIndexes>,
}

impl Deletes {
    pub(crate) fn new(table: &Table) -> Self {
        Self { table: table.clone(), deleted_keys: RwLock::default() }
    }

    /// Forgets all delete files but these.
    pub(super) fn retain(&mut self, paths: &HashSet<&str>) {
        self.deleted_keys.get_mut().retain(paths);
    }

    /// Returns which rows of a file are not deleted, or `None` if it has no deletes.
    pub(crate) async fn live_rows(&self, task: &FileTask) -> Result<Option<BooleanBuffer>> {
        if task.deletes.is_empty() {
            return Ok(None);
        }
        let mut live = after_position_deletes(&self.table, task).await?;
        for deletes in by_key(&self.table, &task.deletes)? {
            let keys = read_keys(&self.table, &task.file, &deletes.key).await?;
            let deleted = self.deleted_among(keys.clone(), &deletes).await?;
            for (row, _) in keys.iter().enumerate().filter(|(_, key)| deleted.contains(*key)) {
                live.set_bit(row, false);
            }
        }
        Ok(Some(live.finish()))
    }

    /// Returns those keys that one of the delete files has.
    async fn deleted_among(
        &self,
        mut keys: Vec<Digest>,
        KeyedDeletes { key, files }: &KeyedDeletes<'_>,
    ) -> Result<hashbrown::HashSet<Digest>> {
        keys.sort_unstable();
        let mut indexes = self.deleted_keys.write().await;
        indexes.add(&self.table, key, files).await?;
        let indexes = indexes.downgrade();
        let mut deleted = hashbrown::HashSet::new();
        if let Some(index) = indexes.get(key) {
            let applying: hashbrown::HashSet<_> =
                files.iter().filter_map(|file| index.number_of(&file.path)).collect();
            index.find(&keys, |key, file, _| {
                deleted.extend(applying.contains(&file).then_some(key));
            })?;
        }
        Ok(deleted)
    }
}

impl fmt::Debug for Deletes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Deletes").field(&self.table.url).finish()
    }
}
