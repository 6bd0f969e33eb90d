//! Writes all deleted positions of data files: as vectors in format 3, and else as one file for each.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::buffer::BooleanBuffer;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::{Error, Result};
use roaring::RoaringTreemap;

use super::file::FileWriter;
use super::names::Names;
use super::settings::FileSettings;
use crate::catalog::Table;
use crate::columns::repeat;
use crate::files::CONCURRENCY;
use crate::scan::deletes::position_fields;
use crate::spec::deletion_vector::Puffin;
use crate::spec::manifest::{Content, ContentFile};
use crate::spec::schema::{FILE_PATH, arrow_schema};

/// A data file, and a bit for each of its rows that is set if the row is deleted.
pub(crate) type Deleted = (Arc<ContentFile>, BooleanBuffer);

pub(crate) async fn write(
    table: &Table,
    names: &Names,
    all: &[Deleted],
) -> Result<Vec<ContentFile>> {
    if table.metadata.format_version >= 3 && !all.is_empty() {
        return vectors(table, names.data("puffin"), all).await;
    }
    let writes: Vec<_> =
        all.iter().map(|it| position_file(table, names.data("deletes.parquet"), it)).collect();
    stream::iter(writes).buffered(CONCURRENCY).try_collect().await
}

/// Completes the description of the deletes of a data file.
fn of_file(data: &ContentFile, deletes: ContentFile) -> ContentFile {
    ContentFile {
        content: Content::PositionDeletes,
        spec_id: data.spec_id,
        partition: data.partition.clone(),
        referenced_file: Some(data.path.clone()),
        ..deletes
    }
}

async fn vectors(table: &Table, url: String, all: &[Deleted]) -> Result<Vec<ContentFile>> {
    let mut puffin = Puffin::new();
    let mut files = Vec::new();
    for (data, deleted) in all {
        let positions: RoaringTreemap = deleted.set_indices().map(|row| row as u64).collect();
        let vector = ContentFile {
            path: url.clone(),
            format: "PUFFIN".to_owned(),
            rows: positions.len(),
            vector: Some(puffin.add(&data.path, &positions).map_err(Error::Internal)?),
            ..ContentFile::default()
        };
        files.push(of_file(data, vector));
    }
    let content = puffin.finish();
    for file in &mut files {
        file.bytes = content.len() as u64;
    }
    table.files.write(&url, content).await.map(|()| files)
}

async fn position_file(
    table: &Table,
    url: String,
    (data, deleted): &Deleted,
) -> Result<ContentFile> {
    let fields = position_fields();
    let positions = Int64Array::from_iter_values(deleted.set_indices().map(|row| row as i64));
    let rows =
        repeat(&StringViewArray::from(vec![&*data.path]), positions.len()).and_then(|paths| {
            RecordBatch::try_new(
                arrow_schema(&fields),
                vec![paths, Arc::new(positions) as ArrayRef],
            )
        });
    let settings = Arc::new(FileSettings::for_deletes(&table.metadata));
    let mut writer = FileWriter::new(&table.files, url, &fields, &settings)?;
    writer.write(&rows.map_err(|error| Error::compute("write deletes", error))?).await?;
    let mut file = of_file(data, writer.close().await?);
    // Older readers find the data file by these bounds, which Parquet has shortened.
    for bounds in [&mut file.statistics.lower, &mut file.statistics.upper] {
        bounds.insert(FILE_PATH, data.path.clone().into_bytes());
    }
    Ok(file)
}
