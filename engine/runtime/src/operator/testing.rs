//! A test harness for operators, with batches written as strings of one row per line.
//!
//! A schema is `name:type …` with the types int, float, text, bool, ts (milliseconds) and dec (two
//! decimals). A row is `+` or `-` and one cell per column, separated by spaces; `~` is NULL.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, Float64Array, Int8Array, Int64Array,
    RecordBatch, StringViewArray, TimestampMillisecondArray,
};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit, TimestampMillisecondType};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::logical_expr::AggregateUDF;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::prelude::SessionContext;
use rainstorm_core::OperatorId;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::graph::{AggregateCall, OperatorNode, OperatorSpec};
use rainstorm_core::hash::{hash_columns, key_group, key_groups_of};
use rainstorm_core::memory::{MemoryBudget, SpillDisk};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::{TimestampMs, Watermark};

use super::failures::Failures;
use super::{Operator, OperatorContext, Output, Spilling, build};
use crate::state::{Merger, StateKind, StateReader, StateTable, StateWriter};

const KEY_GROUPS: u16 = 16;

/// Parses a schema. All columns are nullable.
pub(crate) fn schema(text: &str) -> SchemaRef {
    let field = |text: &str| {
        let (name, kind) = text.split_once(':').expect("a column is name:type");
        let kind = match kind {
            "int" => DataType::Int64,
            "float" => DataType::Float64,
            "text" => DataType::Utf8View,
            "bool" => DataType::Boolean,
            "ts" => DataType::Timestamp(TimeUnit::Millisecond, None),
            "dec" => DataType::Decimal128(10, 2),
            other => panic!("no test type {other}"),
        };
        Field::new(name, kind, true)
    };
    Arc::new(Schema::new(text.split_whitespace().map(field).collect::<Vec<_>>()))
}

/// Parses a batch. It has weights unless all rows begin with `+`. A number is a weight too.
pub(crate) fn batch(schema: &SchemaRef, text: &str) -> Batch {
    let lines: Vec<Vec<&str>> = text
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>())
        .filter(|cells| !cells.is_empty())
        .collect();
    let columns = schema.fields().iter().enumerate().map(|(index, field)| {
        let cells = lines.iter().map(|cells| Some(cells[index + 1]).filter(|cell| *cell != "~"));
        column(field.data_type(), cells.collect())
    });
    let rows = record_batch(Arc::clone(schema), columns.collect(), lines.len()).unwrap();
    let weight = |sign: &str| sign.parse().unwrap_or(if sign == "-" { -1 } else { 1 });
    let weights: Vec<i8> = lines.iter().map(|cells| weight(cells[0])).collect();
    if weights.iter().any(|weight| *weight != 1) {
        Batch::changes(rows, Int8Array::from(weights)).unwrap()
    } else {
        Batch::insert(rows)
    }
}

fn column(kind: &DataType, cells: Vec<Option<&str>>) -> ArrayRef {
    let cells = cells.into_iter();
    let integer = |cell: &str| cell.parse::<i64>().expect("an integer");
    match kind {
        DataType::Int64 => Arc::new(cells.map(|cell| cell.map(integer)).collect::<Int64Array>()),
        DataType::Float64 => {
            let cells = cells.map(|cell| cell.map(|cell| cell.parse::<f64>().expect("a float")));
            Arc::new(cells.collect::<Float64Array>())
        }
        DataType::Utf8View => Arc::new(cells.collect::<StringViewArray>()),
        DataType::Boolean => {
            Arc::new(cells.map(|cell| cell.map(|cell| cell == "true")).collect::<BooleanArray>())
        }
        DataType::Timestamp(..) => {
            Arc::new(cells.map(|cell| cell.map(integer)).collect::<TimestampMillisecondArray>())
        }
        _ => {
            let cents = |cell: &str| i128::from(integer(&cell.replace('.', "")));
            let cells: Decimal128Array = cells.map(|cell| cell.map(cents)).collect();
            Arc::new(cells.with_data_type(kind.clone()))
        }
    }
}

/// Formats a batch, one line per row, with timestamps in milliseconds.
pub(crate) fn text(batch: &Batch) -> Vec<String> {
    let options = FormatOptions::default().with_null("~");
    let columns = batch.rows().columns();
    let formatters: Vec<_> =
        columns.iter().map(|column| ArrayFormatter::try_new(column, &options).unwrap()).collect();
    let line = |row: usize| {
        let weight = batch.weights().map_or(1, |weights| weights.value(row));
        let mut line = if weight == 1 { "+".to_owned() } else { "-".to_owned() };
        for (column, formatter) in columns.iter().zip(&formatters) {
            line.push(' ');
            match column.as_primitive_opt::<TimestampMillisecondType>() {
                Some(times) if times.is_valid(row) => {
                    write!(line, "{}", times.value(row)).unwrap();
                }
                _ => write!(line, "{}", formatter.value(row)).unwrap(),
            }
        }
        line
    };
    (0..batch.num_rows()).map(line).collect()
}

/// Returns the context of one of several subtasks.
pub(crate) fn context(subtask: usize, parallelism: usize) -> OperatorContext {
    OperatorContext {
        subtask,
        parallelism,
        key_groups: key_groups_of(subtask, parallelism, KEY_GROUPS),
        key_group_count: KEY_GROUPS,
        state_ttl: None,
    }
}

/// Returns the smallest integer key that a subtask owns.
pub(crate) fn own_key(subtask: usize, parallelism: usize) -> i64 {
    let keys = Int64Array::from_iter_values(0..1000);
    let mut hashes = Vec::new();
    hash_columns(&[Arc::new(keys)], &mut hashes).unwrap();
    let own = key_groups_of(subtask, parallelism, KEY_GROUPS);
    let is_own = |hash: &u64| own.contains(&key_group(*hash, KEY_GROUPS));
    hashes.iter().position(is_own).expect("every subtask has one of a thousand keys") as i64
}

/// Drives an operator and collects its output.
pub(crate) struct Harness {
    node: OperatorNode,
    context: OperatorContext,
    operator: Box<dyn Operator>,
    output: Output,
    now: TimestampMs,
    /// The deltas of all its snapshots and the full tables of the last.
    saved: Vec<StateTable>,
    /// The output of earlier calls, which a task would have passed on.
    emitted: Vec<Batch>,
    most_rows_at_once: usize,
    /// The version of its job.
    pub(crate) semantics: SemanticsVersion,
}

impl Harness {
    /// Builds an operator with these input and output columns, as the only subtask.
    pub(crate) fn new(spec: OperatorSpec, inputs: &[&str], output: &str) -> Self {
        let inputs = inputs.iter().map(|columns| schema(columns)).collect();
        let node = OperatorNode { id: OperatorId(1), spec, inputs, output: schema(output) };
        Self::of_node(node, 0, 1)
    }

    /// Builds an operator as one of several subtasks.
    pub(crate) fn of_node(node: OperatorNode, subtask: usize, parallelism: usize) -> Self {
        Self::built(node, context(subtask, parallelism))
    }

    /// Builds an operator with a state TTL.
    pub(crate) fn with_state_ttl(
        spec: OperatorSpec,
        input: &str,
        output: &str,
        ttl_ms: u64,
    ) -> Self {
        Self::with_ports_and_ttl(spec, &[input], output, ttl_ms)
    }

    /// Builds an operator with several inputs and a state TTL.
    pub(crate) fn with_ports_and_ttl(
        spec: OperatorSpec,
        inputs: &[&str],
        output: &str,
        ttl_ms: u64,
    ) -> Self {
        let inputs = inputs.iter().map(|columns| schema(columns)).collect();
        let output = schema(output);
        let node = OperatorNode { id: OperatorId(1), spec, inputs, output };
        let state_ttl = Some(Duration::from_millis(ttl_ms));
        Self::built(node, OperatorContext { state_ttl, ..context(0, 1) })
    }

    fn built(node: OperatorNode, context: OperatorContext) -> Self {
        let operator = build(&node, &context).unwrap();
        let (output, saved) = Default::default();
        Self {
            node,
            context,
            operator,
            output,
            now: 0,
            saved,
            emitted: Vec::new(),
            most_rows_at_once: 0,
            semantics: SemanticsVersion::CURRENT,
        }
    }

    /// Makes a new operator spill all of its state after each call.
    pub(crate) fn spilling(mut self) -> Self {
        let disk = Arc::clone(SpillDisk::global());
        let budget = Arc::new(MemoryBudget::new(usize::MAX).spilling_early(1, disk));
        let layout = self.operator.spill_layout().expect("an operator that can spill");
        self.operator =
            Box::new(Spilling::new(self.operator, layout, &self.node, &self.context, &budget));
        self
    }

    /// Feeds rows to port 0.
    pub(crate) fn rows(&mut self, rows: &str) {
        self.rows_at(0, rows);
    }

    /// Feeds rows to a port.
    pub(crate) fn rows_at(&mut self, port: usize, rows: &str) {
        let batch = batch(&self.node.inputs[port], rows);
        self.batch_at(port, batch);
    }

    /// Feeds a batch to a port.
    pub(crate) fn batch_at(&mut self, port: usize, batch: Batch) {
        self.operator.process(port, batch, self.now, &mut self.output).unwrap();
        self.resume();
    }

    /// Advances the watermark and returns the output watermark.
    pub(crate) fn watermark(&mut self, watermark: TimestampMs) -> TimestampMs {
        let passed = self.operator.watermark(Watermark(watermark), &mut self.output).unwrap();
        self.resume();
        passed.0
    }

    /// Sets the processing time and fires a due timer. Returns the resulting watermark, if any.
    pub(crate) fn time(&mut self, now: TimestampMs) -> Option<TimestampMs> {
        self.now = now;
        if self.operator.next_timer().is_none_or(|timer| timer > now) {
            return None;
        }
        let watermark = self.operator.processing_time(now, &mut self.output).unwrap();
        self.resume();
        watermark.map(|watermark| watermark.0)
    }

    /// Ends a port. For the last port, sends the maximum watermark first and flushes afterwards.
    pub(crate) fn end(&mut self, port: usize) {
        if port + 1 == self.node.inputs.len() {
            self.watermark(TimestampMs::MAX);
        }
        self.operator.end(port, &mut self.output).unwrap();
        self.resume();
        if port + 1 == self.node.inputs.len() {
            self.flush();
        }
    }

    /// Flushes the operator.
    pub(crate) fn flush(&mut self) {
        self.operator.flush(&mut self.output).unwrap();
        self.resume();
    }

    fn resume(&mut self) {
        loop {
            let rows = self.output.batches.iter().map(|(batch, _)| batch.num_rows()).sum();
            self.most_rows_at_once = self.most_rows_at_once.max(rows);
            self.emitted.extend(self.output.drain());
            if !self.output.take_pause() {
                return;
            }
            self.operator.resume(&mut self.output).unwrap();
        }
    }

    /// Returns the largest number of rows that the operator has emitted without pausing.
    pub(crate) fn most_rows_at_once(&self) -> usize {
        self.most_rows_at_once
    }

    /// Returns the errors that the operator has put off.
    pub(crate) fn failures(&mut self) -> &mut Failures {
        &mut self.output.failures
    }

    pub(crate) fn node(&self) -> &OperatorNode {
        &self.node
    }

    /// Returns the operator.
    pub(crate) fn operator(&mut self) -> &mut dyn Operator {
        self.operator.as_mut()
    }

    /// Flushes, as before a barrier, and returns the state.
    pub(crate) fn snapshot(&mut self) -> Vec<StateTable> {
        self.flush();
        let mut writer =
            StateWriter::new(self.context.subtask, None).with_semantics(Some(self.semantics));
        self.operator.snapshot(&mut writer).unwrap();
        self.saved.retain(|table| table.kind != StateKind::Full);
        for mut delta in writer.take_spilled().0 {
            self.saved.extend(std::iter::from_fn(|| delta.next_piece().unwrap()));
        }
        self.saved.extend(writer.finish().0);
        let all = self.saved.iter().map(|table| (self.node.id, table.clone())).collect();
        Merger::default().older(all).unwrap().into_iter().map(|(_, table)| table).collect()
    }

    /// Takes a snapshot and returns how many rows were written for it.
    pub(crate) fn delta_rows(&mut self) -> usize {
        let before = self.saved.iter().filter(|table| table.kind != StateKind::Full).count();
        self.snapshot();
        let deltas = self.saved[before..]
            .iter()
            .filter(|table| matches!(table.kind, StateKind::Delta { .. }));
        deltas.map(|table| table.rows.num_rows()).sum()
    }

    /// Builds a new operator at `parallelism` and restores it from `state`.
    pub(crate) fn restored(
        &self,
        state: &[StateTable],
        subtask: usize,
        parallelism: usize,
    ) -> Self {
        let state_ttl = self.context.state_ttl;
        let context = OperatorContext { state_ttl, ..context(subtask, parallelism) };
        let mut harness = Self::built(self.node.clone(), context);
        harness.now = self.now;
        let key_groups = key_groups_of(subtask, parallelism, KEY_GROUPS);
        let reader = StateReader::new(state.to_vec(), key_groups);
        harness.operator.restore(&reader).unwrap();
        harness
    }

    /// Takes the emitted batches.
    pub(crate) fn batches(&mut self) -> Vec<Batch> {
        let batches = std::mem::take(&mut self.emitted);
        for batch in &batches {
            assert_eq!(batch.schema(), self.node.output);
        }
        batches
    }

    /// Takes the emitted rows as lines, in order.
    pub(crate) fn lines(&mut self) -> Vec<String> {
        self.batches().iter().flat_map(text).collect()
    }

    /// Takes the emitted rows and compares them with `rows`, ignoring order.
    #[track_caller]
    pub(crate) fn expect(&mut self, rows: &str) {
        let mut found = self.lines();
        found.sort();
        let mut expected: Vec<String> = rows
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
            .filter(|line| !line.is_empty())
            .collect();
        expected.sort();
        assert_eq!(found, expected);
    }
}

/// Feeds changes to an operator in pieces of (length, action), where action 0 takes a snapshot and
/// 1 also restores from it. Returns the final rows as insertions, and asserts that no row is
/// retracted before it is emitted.
pub(crate) fn run_in_pieces(
    mut test: Harness,
    lines: &[String],
    pieces: &[(usize, u8)],
) -> Vec<String> {
    let mut rows: BTreeMap<String, i64> = BTreeMap::new();
    let mut consolidate = |lines: Vec<String>| {
        for line in lines {
            let (sign, row) = line.split_at(1);
            let count = rows.entry(row.to_owned()).or_default();
            *count += if sign == "+" { 1 } else { -1 };
            assert!(*count >= 0, "{line} of what was not there");
        }
    };
    let mut rest = lines;
    for (length, then) in pieces.iter().cycle() {
        let (now, later) = rest.split_at((*length).min(rest.len()));
        test.rows(&now.join("\n"));
        match then {
            0 => drop(test.snapshot()),
            1 => {
                let state = test.snapshot();
                consolidate(test.lines());
                test = test.restored(&state, 0, 1);
            }
            _ => {}
        }
        rest = later;
        if rest.is_empty() {
            break;
        }
    }
    test.end(0);
    consolidate(test.lines());
    let copies = |(row, count): (String, i64)| {
        std::iter::repeat_n(format!("+{row}"), usize::try_from(count).unwrap_or(0))
    };
    rows.into_iter().flat_map(copies).collect()
}

/// Returns a call of an aggregate function on columns, each with its name and index.
pub(crate) fn call(
    output: &str,
    function: Arc<AggregateUDF>,
    args: &[(&str, usize)],
) -> AggregateCall {
    let column = |(name, index): &(&str, usize)| -> Arc<dyn PhysicalExpr> {
        Arc::new(Column::new(name, *index))
    };
    AggregateCall {
        function,
        args: args.iter().map(column).collect(),
        filter: None,
        distinct: false,
        order_by: vec![],
        ignore_nulls: false,
        output: Arc::new(schema(output).field(0).clone()),
    }
}

/// Parses rows, ignoring their weights.
pub(crate) fn table(columns: &str, rows: &str) -> RecordBatch {
    batch(&schema(columns), rows).into_parts().0
}

/// Returns the result of DataFusion's batch engine for a query over the table `input`.
pub(crate) fn oracle(input: &RecordBatch, sql: &str) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let found = runtime.block_on(async {
        let context = SessionContext::new();
        context.register_batch("input", input.clone()).unwrap();
        context.sql(sql).await.unwrap().collect().await.unwrap()
    });
    found.into_iter().map(Batch::insert).flat_map(|batch| text(&batch)).collect()
}
