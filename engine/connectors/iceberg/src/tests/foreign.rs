//! Changes a table as other engines do.

use arrow::array::StringViewArray;

use super::*;
use crate::commit::snapshot::{self, Base, FileChanges, SnapshotSettings};
use crate::scan::deletes::position_fields;
use crate::scan::plan::ManifestCache;
use crate::spec::manifest::{Content, ContentFile};
use crate::spec::metadata::{MAIN, Metadata};
use crate::spec::schema::{Field, arrow_schema};
use crate::spec::update::Update;
use crate::write::file::FileWriter;
use crate::write::names::{Names, Owner, Stamp};
use crate::write::settings::FileSettings;

fn names(table: &Metadata) -> Names {
    Owner("foreign".to_owned()).names(Stamp::Committer(0), table)
}

fn numbers(values: impl Iterator<Item = i64>) -> ArrayRef {
    Arc::new(Int64Array::from_iter_values(values))
}

impl Lake {
    pub(super) async fn update(&self, updates: Vec<Update>) {
        self.handle().commit(&self.load().await, updates).await.unwrap().unwrap();
    }

    pub(super) async fn set_property(&self, key: &str, value: &str) {
        let updates = [(key.to_owned(), value.to_owned())].into();
        self.update(vec![Update::SetProperties { updates }]).await;
    }

    /// Edits the columns in a new schema.
    pub(super) async fn alter(&self, edit: impl FnOnce(&mut Vec<Field>)) {
        let table = self.load().await.metadata;
        let mut schema = table.schema().clone();
        edit(&mut schema.fields);
        let schema_id = table.schemas.len() as i32;
        schema.id = schema_id;
        let ids = schema.fields.iter().map(|field| field.id);
        let last_column_id = ids.fold(table.last_column_id, i32::max);
        let add = Update::AddSchema { schema, last_column_id };
        self.update(vec![add, Update::SetCurrentSchema { schema_id }]).await;
    }

    pub(super) async fn column_names(&self) -> Vec<String> {
        let table = self.load().await.metadata;
        let fields = crate::spec::schema::with_full_names(&table.schema().fields);
        fields.into_iter().map(|(name, _)| name).collect()
    }

    async fn file(&self, fields: &[Field], columns: Vec<ArrayRef>) -> ContentFile {
        let Table { metadata, files, .. } = self.load().await;
        let settings = Arc::new(FileSettings::for_deletes(&metadata));
        let mut file =
            FileWriter::new(&files, names(&metadata).data("parquet"), fields, &settings).unwrap();
        file.write(&RecordBatch::try_new(arrow_schema(fields), columns).unwrap()).await.unwrap();
        file.close().await.unwrap()
    }

    pub(super) async fn data_file(&self, rows: &[(i64, i64)]) -> Arc<ContentFile> {
        let columns =
            vec![numbers(rows.iter().map(|row| row.0)), numbers(rows.iter().map(|row| row.1))];
        Arc::new(self.file(&self.load().await.metadata.schema().fields, columns).await)
    }

    pub(super) async fn equality_deletes(&self, ids: &[i64]) -> Arc<ContentFile> {
        let table = self.load().await.metadata;
        let file = self.file(&table.schema().fields[..1], vec![numbers(ids.iter().copied())]).await;
        Arc::new(ContentFile {
            content: Content::EqualityDeletes,
            equality_ids: Some(vec![1]),
            ..file
        })
    }

    /// Writes one file with the positions of rows in any data files.
    pub(super) async fn position_deletes(&self, rows: &[(&str, i64)]) -> Arc<ContentFile> {
        let paths = Arc::new(StringViewArray::from_iter_values(rows.iter().map(|row| row.0)));
        let file =
            self.file(&position_fields(), vec![paths, numbers(rows.iter().map(|row| row.1))]).await;
        let statistics = crate::spec::manifest::Statistics::default();
        Arc::new(ContentFile { content: Content::PositionDeletes, statistics, ..file })
    }

    /// Returns the data files and the delete files of the current snapshot.
    pub(super) async fn live_files(&self) -> Vec<Arc<ContentFile>> {
        let table = self.load().await;
        let manifests = crate::scan::plan::live_manifests(&table, table.metadata.head(MAIN)).await;
        ManifestCache::default().files(&table, &manifests.unwrap()).await.unwrap()
    }

    /// Commits a snapshot with any label.
    pub(super) async fn commit_files(
        &self,
        added: Vec<Arc<ContentFile>>,
        removed: Vec<Arc<ContentFile>>,
        operation: Operation,
    ) {
        let table = self.load().await;
        let names = &names(&table.metadata);
        let settings = SnapshotSettings { operation, merges_manifests: false, names, now_ms: 0 };
        let mut cache = ManifestCache::default();
        let base = Base::of(&table, &mut cache).await.unwrap();
        let snapshot = base.write(&FileChanges { added, removed }, &settings).await.unwrap();
        self.update(snapshot::updates(snapshot, &table.metadata)).await;
    }
}
