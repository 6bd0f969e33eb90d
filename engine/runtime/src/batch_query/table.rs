//! A bounded table for DataFusion's batch engine.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::catalog::{Session, TableProvider};
use datafusion::error::Result as DataFusionResult;
use datafusion::logical_expr::{Expr, TableType};
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_plan::ExecutionPlan;
use rainstorm_core::connector::cutting::cut_evenly;
use rainstorm_core::connector::{self, ConnectorContext};
use rainstorm_core::graph::{RowCheck, SourceSpec};
use rainstorm_core::{Error, Result};

use super::batch_rows::BatchRows;
use super::queue::Queue;
use super::shared_scan::SharedScan;
use super::table_counts::TableCounts;
use super::table_scan::{TableScan, output_of};

/// Reads a bounded source as a table: every split once, without watermarks.
///
/// Its columns are those of the source, or of the last operator that prepares its rows.
#[derive(Debug)]
pub struct BatchTable {
    spec: SourceSpec,
    context: ConnectorContext,
    counts: TableCounts,
    /// Whether the order of a split's rows is observable.
    in_order: bool,
    /// The number of workers that share it, unless this process reads all of it.
    workers: Option<usize>,
    /// Samples its rows, if it belongs to an [`Execution`](super::Execution).
    batch_rows: Option<Arc<BatchRows>>,
}

impl BatchTable {
    /// Creates the table for a source. Skipped malformed rows are added to `skipped_rows`.
    ///
    /// # Errors
    /// `Invalid` if the source is unbounded or cannot be created.
    pub fn new(
        spec: SourceSpec,
        context: ConnectorContext,
        skipped_rows: Arc<AtomicU64>,
    ) -> Result<Self> {
        Self::counting(spec, context, TableCounts::adding_to(skipped_rows))
    }

    /// Like [`new`](Self::new), and adds the table's rows to `counts`.
    pub(super) fn counting(
        spec: SourceSpec,
        context: ConnectorContext,
        counts: TableCounts,
    ) -> Result<Self> {
        if !connector::source(&spec, &context)?.bounded() {
            return Err(Error::Invalid(format!("table '{}' is unbounded", spec.table)));
        }
        Ok(Self { spec, context, counts, in_order: false, workers: None, batch_rows: None })
    }

    /// Sets the readers. With `in_order`, each split has a single one, to preserve the order of its rows.
    pub(super) fn read_by(
        self,
        workers: Option<usize>,
        in_order: bool,
        batch_rows: &Arc<BatchRows>,
    ) -> Self {
        Self { in_order, workers, batch_rows: Some(Arc::clone(batch_rows)), ..self }
    }

    /// Returns the source with projection pushdown if possible, and the projection that remains to
    /// be applied afterwards.
    fn narrowed(
        &self,
        projection: Option<&Vec<usize>>,
    ) -> DataFusionResult<(SourceSpec, Option<Vec<usize>>)> {
        // The preparing operators may need columns that the query does not.
        let Some(columns) = projection.filter(|_| self.spec.steps().is_empty()) else {
            return Ok((self.spec.clone(), projection.cloned()));
        };
        let checks = self.spec.checks();
        let checked = checks.iter().flat_map(|check| collect_columns(&check.expr));
        let read: BTreeSet<_> = checked.map(|it| it.index()).chain(columns.clone()).collect();
        let read: Vec<_> = read.into_iter().collect();
        let schema = Arc::new(self.spec.schema.project(&read)?);
        let over_read = |RowCheck { subject, expr }| {
            Ok(RowCheck { subject, expr: reassign_expr_columns(expr, &schema)? })
        };
        let checks = checks.into_iter().map(over_read).collect::<DataFusionResult<_>>()?;
        let mut spec = SourceSpec { schema, prepare: Vec::new(), ..self.spec.clone() };
        spec.add_checks(checks)?;
        let place = |column| read.partition_point(|other| other < column);
        Ok((spec, (read != *columns).then(|| columns.iter().map(place).collect())))
    }
}

#[async_trait]
impl TableProvider for BatchTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(output_of(&self.spec))
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    async fn scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        limit: Option<usize>,
    ) -> DataFusionResult<Arc<dyn ExecutionPlan>> {
        let (spec, kept) = self.narrowed(projection)?;
        let source = connector::source(&spec, &self.context)?;
        let parallelism = state.config().target_partitions().max(1);
        let splits = source.splits(parallelism * self.workers.unwrap_or(1)).await?;
        let mut scan =
            TableScan { spec, kept, splits, limit, in_order: self.in_order, parallelism };
        let Some(workers) = self.workers else {
            let splits = std::mem::take(&mut scan.splits);
            return scan.readers(
                &source,
                splits,
                1,
                &self.context,
                &self.counts,
                self.batch_rows.as_deref(),
            );
        };
        if let Some(batch_rows) = &self.batch_rows {
            let first = scan.splits.iter().take(1).cloned().collect();
            batch_rows.sample_copy(Queue::new(&source, first, workers, false), &scan.spec.schema);
        }
        let bytes = scan.splits.iter().map(|split| source.split_bytes(split)).sum();
        if !self.in_order {
            scan.splits = cut_evenly(&source, scan.splits, workers).await?;
        }
        Ok(Arc::new(SharedScan::new(scan, bytes)?))
    }
}

#[cfg(test)]
mod tests {
    use arrow::util::pretty::pretty_format_batches;
    use datafusion::logical_expr::Operator as Op;
    use datafusion::physical_expr::expressions::{binary, col, lit};
    use datafusion::prelude::SessionContext;
    use rainstorm_core::OperatorId;
    use rainstorm_core::graph::{OperatorNode, OperatorSpec};
    use rainstorm_core::storage::Storage;
    use rainstorm_core::time::SimulatedClock;

    use super::*;
    use rainstorm_core::testing::schema;

    fn table(directory: &tempfile::TempDir, prepare: Vec<OperatorNode>) -> BatchTable {
        std::fs::write(directory.path().join("a.csv"), "n,s\n1,x\n2,y\n").unwrap();
        std::fs::write(directory.path().join("b.csv"), "s,n\nx,3\n").unwrap();
        let options = [("path", "file:///"), ("format", "csv")];
        let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let spec = SourceSpec {
            id: OperatorId(1),
            table: "t".to_owned(),
            connector: "filesystem".to_owned(),
            options: options.into(),
            table_schema: schema("n INT, s STRING"),
            schema: schema("n INT, s STRING"),
            filters: Vec::new(),
            limit: None,
            prepare,
            watermark: None,
            query: None,
        };
        let storage = Storage::local(directory.path()).unwrap();
        let context = ConnectorContext { storage, clock: Arc::new(SimulatedClock::new(0)) };
        BatchTable::new(spec, context, Arc::default()).unwrap()
    }

    async fn query(table: BatchTable, sql: &str) -> String {
        let session = SessionContext::new();
        session.register_table("t", Arc::new(table)).unwrap();
        let rows = session.sql(sql).await.unwrap().collect().await.unwrap();
        pretty_format_batches(&rows).unwrap().to_string()
    }

    #[tokio::test]
    async fn files_are_queried_with_batch_sql() {
        let directory = tempfile::tempdir().unwrap();
        let table = table(&directory, Vec::new());
        let found = query(table, "SELECT s, sum(n) AS n FROM t GROUP BY s ORDER BY s").await;
        let expected = "\
+---+---+
| s | n |
+---+---+
| x | 4 |
| y | 2 |
+---+---+";
        assert_eq!(found, expected);
    }

    #[tokio::test]
    async fn rows_are_counted_without_their_columns() {
        let directory = tempfile::tempdir().unwrap();
        let found = query(table(&directory, Vec::new()), "SELECT count(*) AS c FROM t").await;
        assert!(found.contains("| 3 |"), "{found}");
    }

    #[tokio::test]
    async fn a_malformed_row_is_told_as_such() {
        let directory = tempfile::tempdir().unwrap();
        let table = table(&directory, Vec::new());
        std::fs::write(directory.path().join("c.csv"), "n,s\nx,y\n").unwrap();
        let session = SessionContext::new();
        session.register_table("t", Arc::new(table)).unwrap();
        let rows = session.sql("SELECT sum(n) FROM t").await.unwrap().collect().await;
        let error = Error::of_query(rows.unwrap_err());
        assert_eq!(error.to_string(), "/c.csv:2: field 1 'n': expected INT, found 'x'");
    }

    #[tokio::test]
    async fn computed_columns_are_prepared() {
        let directory = tempfile::tempdir().unwrap();
        let input = schema("n INT, s STRING");
        let n = col("n", &input).unwrap();
        let double = binary(Arc::clone(&n), Op::Plus, n, &input).unwrap();
        let is_big =
            binary(col("d", &schema("d INT")).unwrap(), Op::Gt, lit(2_i32), &schema("d INT"));
        let output = schema("d INT");
        let node = |spec, input: &SchemaRef| OperatorNode {
            id: OperatorId(2),
            spec,
            inputs: vec![Arc::clone(input)],
            output: Arc::clone(&output),
        };
        let prepare = vec![
            node(OperatorSpec::Project(vec![double]), &input),
            node(OperatorSpec::Filter(is_big.unwrap()), &output),
        ];
        let found = query(table(&directory, prepare), "SELECT sum(d) AS s FROM t").await;
        assert!(found.contains("| 10 |"), "{found}");
    }
}
