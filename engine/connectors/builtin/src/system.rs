//! The `system` source, which reads a snapshot of a system table or follows it as it grows.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, Operator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, InListExpr, Literal};
use datafusion::physical_plan::filter::batch_filter;
use futures::stream::{BoxStream, StreamExt as _};
use rainstorm_core::batch::record_batch;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::connector::options::{OptionResult, keys_of};
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, Read, Source, SourceRef, Split, SplitReader,
    TableOptions,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{OptionSpec, OptionType, Options};
use rainstorm_core::storage::{Storage, SystemRows, SystemScan};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

const TABLE: OptionSpec = OptionSpec::new(
    "table",
    OptionType::String,
    "Required. The system table to read, such as `logs`.",
);
const FOLLOW: OptionSpec = OptionSpec::new(
    "follow",
    OptionType::Boolean,
    "Also read the rows that are added, which makes the table unbounded.",
)
.or("false");

const SPECS: &[OptionSpec] = &[TABLE, FOLLOW];

/// The keys of the connector's options.
pub const OPTIONS: &[&str] = &keys_of::<{ SPECS.len() }>(SPECS);

/// The position before the first row.
const BEGIN: &str = "";
/// The position after the first rows of a table that is not followed.
const READ: &str = "read";

/// The `system` connector.
#[derive(Debug)]
pub(super) struct System;

impl Connector for System {
    fn name(&self) -> &'static str {
        "system"
    }

    fn options(&self) -> &'static [OptionSpec] {
        SPECS
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        Capabilities::of_source(self, table)
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        Ok(Arc::new(SystemSource::from_spec(spec, context)?))
    }

    fn enforces(&self, table: &TableOptions, filter: &Expr) -> bool {
        enforces(table, filter)
    }

    fn is_system(&self) -> bool {
        true
    }
}

/// Returns whether a filter can be pushed down: it compares columns with constants, and the table
/// is not followed.
fn enforces(table: &TableOptions, filter: &Expr) -> bool {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, Or};
    let is_column = |expr: &Expr| matches!(expr, Expr::Column(_));
    let is_constant = |expr: &Expr| matches!(expr, Expr::Literal(..));
    match filter {
        _ if table.options.contains_key("follow") => false,
        Expr::InList(it) => is_column(&it.expr) && it.list.iter().all(is_constant),
        Expr::BinaryExpr(it) if it.op == Or => {
            enforces(table, &it.left) && enforces(table, &it.right)
        }
        Expr::BinaryExpr(it) => {
            matches!(it.op, Eq | Gt | GtEq | Lt | LtEq)
                && is_column(&it.left)
                && is_constant(&it.right)
        }
        _ => false,
    }
}

fn comparison(filter: &Arc<dyn PhysicalExpr>) -> Option<(String, Operator, Vec<ScalarValue>)> {
    let name =
        |expr: &Arc<dyn PhysicalExpr>| Some(expr.downcast_ref::<Column>()?.name().to_owned());
    let value =
        |expr: &Arc<dyn PhysicalExpr>| Some(expr.downcast_ref::<Literal>()?.value().clone());
    if let Some(list) = filter.downcast_ref::<InListExpr>().filter(|list| !list.negated()) {
        return Some((
            name(list.expr())?,
            Operator::Eq,
            list.list().iter().map(value).collect::<Option<_>>()?,
        ));
    }
    let filter = filter.downcast_ref::<BinaryExpr>()?;
    if *filter.op() != Operator::Or {
        return Some((name(filter.left())?, *filter.op(), vec![value(filter.right())?]));
    }
    let ((column, operator, values), other) =
        (comparison(filter.left())?, comparison(filter.right())?);
    (column == other.0 && operator == other.1)
        .then(|| (column, operator, [values, other.2].concat()))
}

/// Reads a system table.
#[derive(Debug)]
pub struct SystemSource {
    table: String,
    follows: bool,
    spec: SourceSpec,
    storage: Storage,
}

impl SystemSource {
    /// Creates the source for the columns in `spec.schema`.
    ///
    /// # Errors
    /// `Invalid` if the option `table` is missing or `follow` is invalid.
    pub fn new(spec: &SourceSpec, context: &ConnectorContext) -> Result<Self> {
        Ok(Self::from_spec(spec, context)?)
    }

    pub(crate) fn from_spec(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        let options = Options::new(&spec.options);
        let table = options.required(&TABLE, "connector 'system'")?.to_owned();
        let follows = options.value(&FOLLOW, "true or false")?.unwrap_or(false);
        Ok(Self { table, follows, spec: spec.clone(), storage: context.storage.clone() })
    }
}

#[async_trait]
impl Source for SystemSource {
    fn bounded(&self) -> bool {
        !self.follows
    }

    fn waits(&self) -> bool {
        self.follows
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        Ok(vec![Split { id: "0".to_owned(), position: BEGIN.to_owned() }])
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        if split.position != BEGIN && !self.follows {
            return Err(Error::Restore {
                what: format!("system table '{}'", self.table),
                reason: "its content has changed, so it must be read from the beginning".to_owned(),
            });
        }
        let rows = self.storage.system()?.read(SystemScan {
            table: self.table.clone(),
            comparisons: self.spec.filters.iter().filter_map(comparison).collect(),
            follows: self.follows.then(|| split.position.clone()),
        });
        let (spec, position) = (self.spec.clone(), split.position.clone());
        Ok(Box::new(SystemReader {
            rows,
            spec,
            position,
            watermark: TimestampMs::MIN,
            held_bytes: 0,
            skipped: 0,
        }))
    }
}

struct SystemReader {
    rows: BoxStream<'static, Result<SystemRows>>,
    spec: SourceSpec,
    position: String,
    watermark: TimestampMs,
    held_bytes: usize,
    skipped: u64,
}

#[async_trait]
impl SplitReader for SystemReader {
    async fn read(&mut self) -> Result<Read> {
        let Some(next) = self.rows.next().await.transpose()? else { return Ok(Read::End) };
        self.position = next.position.unwrap_or_else(|| READ.to_owned());
        self.watermark = next.watermark.unwrap_or(self.watermark);
        self.held_bytes = held_bytes(&next.rows);
        self.skipped += next.skipped;
        let mut rows = chosen(&next.rows, &self.spec.table_schema)?;
        for filter in &self.spec.filters {
            rows = batch_filter(&rows, filter)
                .map_err(|error| Error::compute("filter rows", error))?;
        }
        Ok(Read::Rows(chosen(&rows, &self.spec.schema)?))
    }

    fn position(&self) -> String {
        self.position.clone()
    }

    fn watermark(&self) -> Option<TimestampMs> {
        Some(self.watermark)
    }

    fn skipped_rows(&self) -> u64 {
        self.skipped
    }

    fn memory_bytes(&self) -> usize {
        self.held_bytes
    }
}

/// Selects the requested columns by name.
fn chosen(rows: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    let column = |name: &String| {
        let known = rows.column_by_name(name);
        known.ok_or_else(|| Error::Invalid(format!("the system table has no column '{name}'")))
    };
    let failed = |error| Error::compute("read a system table", error);
    let columns: Vec<ArrayRef> = schema
        .fields()
        .iter()
        .map(|field| cast(column(field.name())?, field.data_type()).map_err(failed))
        .collect::<Result<_>>()?;
    record_batch(Arc::clone(schema), columns, rows.num_rows()).map_err(failed)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use arrow::array::{Int32Array, Int64Array, StringArray};
    use arrow::datatypes::{DataType, Field, Schema};
    use futures::stream;
    use rainstorm_core::OperatorId;
    use rainstorm_core::storage::SystemTables;
    use rainstorm_core::time::SimulatedClock;

    use super::*;

    #[derive(Debug)]
    struct Numbers;

    impl SystemTables for Numbers {
        fn read(&self, scan: SystemScan) -> BoxStream<'static, Result<SystemRows>> {
            assert_eq!(scan.table, "numbers");
            let numbers: ArrayRef = Arc::new(Int32Array::from(vec![1, 2]));
            let names: ArrayRef = Arc::new(StringArray::from(vec!["one", "two"]));
            let rows = RecordBatch::try_from_iter([("name", names), ("n", numbers)]).unwrap();
            stream::iter([Ok(SystemRows { skipped: 0, rows, position: None, watermark: None })])
                .boxed()
        }
    }

    fn source(column: &str) -> SystemSource {
        let schema = Arc::new(Schema::new(vec![Field::new(column, DataType::Int64, true)]));
        let spec = SourceSpec {
            id: OperatorId(1),
            table: "t".to_owned(),
            connector: "system".to_owned(),
            options: BTreeMap::from([("table".to_owned(), "numbers".to_owned())]),
            table_schema: Arc::clone(&schema),
            schema,
            filters: Vec::new(),
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        };
        let storage = Storage::default().with_system(Arc::new(Numbers));
        let clock = Arc::new(SimulatedClock::new(0));
        SystemSource::new(&spec, &ConnectorContext { storage, clock }).unwrap()
    }

    #[tokio::test]
    async fn a_table_has_the_wanted_columns_and_is_read_from_its_beginning_alone() {
        let numbers = source("n");
        let split = numbers.splits(3).await.unwrap().remove(0);
        let mut reader = numbers.open(&split).await.unwrap();
        let Read::Rows(rows) = reader.read().await.unwrap() else { panic!("no rows") };
        assert_eq!(
            rows.column(0).as_ref(),
            &Int64Array::from(vec![1, 2]) as &dyn arrow::array::Array
        );
        assert!(matches!(reader.read().await.unwrap(), Read::End));
        let later = Split { position: reader.position(), ..split.clone() };
        assert!(matches!(numbers.open(&later).await, Err(Error::Restore { .. })));
        let mut other = source("x").open(&split).await.unwrap();
        let error = other.read().await.unwrap_err().to_string();
        assert_eq!(error, "the system table has no column 'x'");
    }
}
