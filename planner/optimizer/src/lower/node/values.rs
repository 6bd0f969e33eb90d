//! Lowers VALUES without a connector of its own.
//!
//! A `datagen` source generates the row numbers, and one CASE per column maps each number to its
//! value. The row of the clock comes from an operator whose source is unbounded and has no rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::{DFSchemaRef, ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{EmptyRelation, Expr, Operator, Values};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{self, Column, Literal};
use rainstorm_core::OperatorId;
use rainstorm_core::graph::{ChangelogMode, ClockRowSpec, SourceSpec};

use crate::lower::flow::{Distribution, FlowKind, FlowNode, Port};
use crate::lower::relation::Relation;
use crate::lower::{Lowering, constant};

const NUMBER: &str = "row_number";

/// A CASE tries its arms one by one, so more rows than this are picked by a search tree of CASEs.
const ARMS_MAX: usize = 1000;
/// The number of arms of each CASE in that tree.
const FAN_OUT: usize = 16;

impl Lowering<'_> {
    pub(in crate::lower) fn values(&mut self, values: &Values) -> Result<Relation> {
        self.generated(&values.values, &values.schema)
    }

    pub(in crate::lower) fn empty(&mut self, empty: &EmptyRelation) -> Result<Relation> {
        let rows: &[Vec<Expr>] = if empty.produce_one_row { &[Vec::new()] } else { &[] };
        self.generated(rows, &empty.schema)
    }

    pub(in crate::lower) fn clock_row(
        &mut self,
        value: &Expr,
        schema: &DFSchemaRef,
    ) -> Result<Relation> {
        let options = [("rows", ""), ("bounded", "false")];
        let options = options.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let endless = self.source_of_numbers("values", options.into());
        let node = self.flow.add(FlowNode {
            kind: FlowKind::Operator(ClockRowSpec { value: constant(value)? }.into()),
            ports: vec![Port { from: vec![endless], distribution: Distribution::Single }],
            schema: Arc::clone(schema.inner()),
            changelog: ChangelogMode::Retract,
            parallelism: 1,
            partitioned: None,
        });
        Ok(Relation::of_node(node, 1))
    }

    fn generated(&mut self, rows: &[Vec<Expr>], schema: &DFSchemaRef) -> Result<Relation> {
        let numbers = self.numbers(rows.len());
        let relation = Relation::of_node(numbers, 0);
        if schema.fields().is_empty() {
            return Ok(relation);
        }
        let mut outputs = Vec::with_capacity(schema.fields().len());
        for (column, field) in schema.fields().iter().enumerate() {
            let values = rows.iter().map(|row| constant(&row[column])).collect::<Result<_>>()?;
            outputs.push((one_of(values, field.data_type())?, Arc::clone(field)));
        }
        let nodes = relation.project(&mut self.flow, &outputs);
        let columns = outputs.len();
        Ok(Relation { nodes, ..Relation::of_node(numbers, columns) })
    }

    /// Adds a source that generates the integers from 1.
    fn numbers(&mut self, rows: usize) -> crate::lower::FlowId {
        let option = |key: &str, value: String| (key.to_owned(), value);
        let options = BTreeMap::from([
            option("rows-per-second", "100000000".to_owned()),
            option("number-of-rows", rows.to_string()),
            option(&format!("fields.{NUMBER}.kind"), "sequence".to_owned()),
            option(&format!("fields.{NUMBER}.start"), "1".to_owned()),
            option(&format!("fields.{NUMBER}.end"), rows.max(1).to_string()),
        ]);
        self.source_of_numbers("datagen", options)
    }

    fn source_of_numbers(
        &mut self,
        connector: &str,
        options: BTreeMap<String, String>,
    ) -> crate::lower::FlowId {
        let schema = Arc::new(Schema::new(vec![Field::new(NUMBER, DataType::Int64, false)]));
        self.flow.add(FlowNode {
            kind: FlowKind::Source(Box::new(SourceSpec {
                id: OperatorId(0),
                table: SourceSpec::VALUES.to_owned(),
                connector: connector.to_owned(),
                options,
                table_schema: Arc::clone(&schema) as _,
                schema: Arc::clone(&schema) as _,
                filters: Vec::new(),
                limit: None,
                prepare: Vec::new(),
                watermark: None,
                query: None,
            })),
            ports: Vec::new(),
            schema,
            changelog: ChangelogMode::AppendOnly,
            parallelism: 1,
            partitioned: None,
        })
    }
}

/// Picks the value of a row by its number.
fn one_of(
    values: Vec<Arc<dyn PhysicalExpr>>,
    data_type: &DataType,
) -> Result<Arc<dyn PhysicalExpr>> {
    if values.is_empty() {
        return Ok(Arc::new(Literal::new(ScalarValue::try_from(data_type)?)));
    }
    if values.len() <= ARMS_MAX {
        return picked(values.into_iter().zip(1..).collect(), Operator::Eq);
    }
    let mut ranges: Vec<Arm> = values.into_iter().zip(1..).collect();
    while ranges.len() > 1 {
        let merged = |arms: &[Arm]| -> Result<Arm> {
            Ok((picked(arms.to_vec(), Operator::LtEq)?, arms[arms.len() - 1].1))
        };
        ranges = ranges.chunks(FAN_OUT).map(merged).collect::<Result<_>>()?;
    }
    Ok(ranges.swap_remove(0).0)
}

/// A value, and the number of the last row that has it.
type Arm = (Arc<dyn PhysicalExpr>, i64);

/// Picks the first arm whose number compares with the row's number by `op`, or else the last arm.
fn picked(mut arms: Vec<Arm>, op: Operator) -> Result<Arc<dyn PhysicalExpr>> {
    let Some((last, _)) = arms.pop() else { return internal_err!("a CASE without arms") };
    if arms.is_empty() {
        return Ok(last);
    }
    let number: Arc<dyn PhysicalExpr> = Arc::new(Column::new(NUMBER, 0));
    let schema = Schema::new(vec![Field::new(NUMBER, DataType::Int64, false)]);
    let cases = arms.into_iter().map(|(value, row)| {
        let row: Arc<dyn PhysicalExpr> = Arc::new(Literal::new(ScalarValue::Int64(Some(row))));
        Ok((expressions::binary(Arc::clone(&number), op, row, &schema)?, value))
    });
    expressions::case(None, cases.collect::<Result<Vec<_>>>()?, Some(last))
}
