//! An external database in memory. A source mirrors its table `orders`, and sinks write others.

mod sink;
mod upstream;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use arrow::array::{ArrayRef, AsArray as _};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use rainstorm_base::sync::lock;
use rainstorm_core::connector::capability::{Extensions, Mirroring};
use rainstorm_core::connector::upstream::Upstream;
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, SinkMode, SinkRef, TableOptions,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::option::{OptionResult, OptionSpec, OptionType};
use tokio::sync::watch;

use self::sink::Target;
use self::upstream::Transaction;
use crate::model::Row;
use crate::world::World;

/// The name of the connector.
pub(crate) const NAME: &str = "simulated";
const TARGET: OptionSpec = OptionSpec::new("target", OptionType::String, "The name of the sink.");

/// The database and its connector. Clones share their data.
#[derive(Debug, Clone)]
pub(crate) struct Database {
    world: &'static World,
    log: watch::Sender<Vec<Transaction>>,
    /// The table of each sink.
    targets: Arc<Mutex<BTreeMap<String, Target>>>,
}

impl Database {
    pub(crate) fn new(world: &'static World) -> Self {
        Self { world, log: watch::Sender::default(), targets: Arc::default() }
    }

    /// Commits changes of `orders`, after which it has `rows`.
    pub(crate) fn commit(&self, changes: Vec<(Row, bool)>, rows: Vec<Row>) {
        self.log.send_modify(|log| log.push(Transaction { changes, rows }));
    }

    /// Returns whether the target of a sink has exactly these sorted rows.
    pub(crate) fn has_rows(&self, sink: &str, expected: &[Row]) -> bool {
        let rows = lock(&self.targets).get(sink).map_or(Ok(Vec::new()), Target::rows);
        let mut rows = rows.unwrap_or_else(|violation| self.world.fail(sink, violation));
        rows.sort();
        rows == expected
    }

    /// Returns whether every sink has written the last change of its relation.
    pub(crate) fn has_all_changes(&self) -> bool {
        let model = self.world.model();
        let targets = lock(&self.targets);
        model.sinks.iter().all(|(sink, relation)| {
            let rows = targets.get(sink).map_or(Ok(Vec::new()), Target::rows);
            rows.is_ok_and(|rows| model.is_newest(relation, &rows))
        })
    }
}

impl Connector for Database {
    fn name(&self) -> &'static str {
        NAME
    }

    fn options(&self) -> &'static [OptionSpec] {
        &[TARGET]
    }

    fn describe(&self, _: &TableOptions) -> OptionResult<Capabilities> {
        Ok(Capabilities { sink: Some(SinkMode::Changelog), ..Capabilities::default() })
    }

    fn sink(&self, spec: &SinkSpec, _: &ConnectorContext) -> OptionResult<SinkRef> {
        let SinkTarget::Connector { options, .. } = &spec.target else { panic!("{spec:?}") };
        Ok(Arc::new(sink::TargetSink { database: self.clone(), name: options[TARGET.key].clone() }))
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { mirroring: Some(self), ..Extensions::default() }
    }
}

impl Mirroring for Database {
    fn reads_without_slot(&self) -> bool {
        true
    }

    fn upstream(
        &self,
        _: &BTreeMap<String, String>,
        _: &str,
        _: &ConnectorContext,
    ) -> OptionResult<Arc<dyn Upstream>> {
        Ok(Arc::new(self.clone()))
    }
}

/// Returns the rows of numeric columns, with -1 for NULL.
pub(crate) fn integers(columns: &[ArrayRef]) -> Vec<Vec<i64>> {
    let to_integers = |column| cast(column, &DataType::Int64).expect("a numeric column");
    let columns: Vec<_> = columns.iter().map(|column| to_integers(column)).collect();
    let mut rows = vec![Vec::new(); columns[0].len()];
    for column in &columns {
        for (row, value) in rows.iter_mut().zip(column.as_primitive::<Int64Type>()) {
            row.push(value.unwrap_or(-1));
        }
    }
    rows
}
