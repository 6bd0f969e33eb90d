//! Has a worker decode a large body, and write its rows as parts of their table.

use std::sync::Arc;

use arrow::datatypes::{FieldRef, Fields, Schema};
use bytes::Bytes;
use futures::future::BoxFuture;
use rainstorm_builtin::http::BodyFormat;
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::semantics::Dialect;
use rainstorm_core::{Error, Result};
use rainstorm_planner::write::posted_columns;
use rainstorm_relation::WorkerTask;
use rainstorm_timeline::Definition;
use serde::{Deserialize, Serialize};

use super::body;
use crate::script::Scripts;
use crate::script::write::Poster;
use crate::script::write::loads::{Load, Loaded};

/// A smaller body costs the leader less than a second plan and a file would.
const BODY_BYTES_MIN: usize = 512 << 10;

/// A body, and the INSERT of its rows.
#[derive(Serialize, Deserialize)]
pub(crate) struct PostedLoad {
    load: Load,
    /// The table, with the [`posted_columns`].
    posted: Definition,
    /// The SQL types of those columns.
    declared: Vec<String>,
    dialect: String,
    is_csv: bool,
    #[serde(skip)]
    body: Bytes,
}

/// The stored rows of a body, and what its sender should know.
#[derive(Serialize, Deserialize)]
pub(crate) struct LoadedBody {
    pub(super) rows: Loaded,
    pub(super) ignored_keys: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Returns `None` if the leader must read the body, and so report any fault of it.
pub(super) async fn load(
    scripts: &Arc<Scripts>,
    poster: &Poster,
    format: Option<BodyFormat>,
    body: &Bytes,
) -> Option<LoadedBody> {
    // Only the leader has the values of identities.
    (body.len() >= BODY_BYTES_MIN && poster.table.constraints.identities.is_empty())
        .then_some(())?;
    let timeline = scripts.timeline().await.ok()?;
    let workers = timeline.workers()?;
    let columns = posted_columns(&poster.table);
    let schema = Arc::new(Schema::new(columns.iter().map(Column::field).collect::<Fields>()));
    let task = PostedLoad {
        load: scripts.posted_load(poster).await?,
        posted: Definition { schema, ..Definition::clone(&*poster.table.managed()?) },
        declared: columns.iter().map(Column::exact_type_sql).collect(),
        dialect: poster.dialect.name().to_owned(),
        is_csv: format == Some(BodyFormat::Csv),
        body: body.clone(),
    };
    workers.run(task).await
}

impl PostedLoad {
    /// Returns a table that has just the posted columns.
    fn posted_table(&self) -> TableDefinition {
        let column = |(field, declared): (&FieldRef, &String)| Column {
            nullable: field.is_nullable(),
            ..Column::declared_as(field.name(), declared, field.data_type().clone())
        };
        let columns = self.posted.schema.fields().iter().zip(&self.declared).map(column).collect();
        TableDefinition { columns, ..TableDefinition::default() }
    }
}

impl WorkerTask for PostedLoad {
    const NAME: &'static str = "posted load";
    type Output = LoadedBody;

    fn attachment(&mut self) -> Option<&mut Bytes> {
        Some(&mut self.body)
    }

    fn run(self, context: ConnectorContext) -> BoxFuture<'static, Result<LoadedBody>> {
        Box::pin(async move {
            let table = Arc::new(self.posted_table());
            let dialect = Dialect::named(&self.dialect).unwrap_or_default();
            let format = if self.is_csv { BodyFormat::Csv } else { BodyFormat::Json };
            let body = body::read(table, dialect, Some(format), self.body).await;
            let body = body.map_err(|_| Error::Invalid("the body is refused".to_owned()))?;
            let rows = self.load.collect(&[body.rows], context).await?;
            Ok(LoadedBody { rows, ignored_keys: body.ignored_keys, warnings: body.warnings })
        })
    }
}
