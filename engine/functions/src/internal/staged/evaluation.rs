//! Lazy, memoized evaluation of the steps of a staged expression.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex};

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, UInt32Array, new_empty_array};
use arrow::compute::{interleave, take_record_batch};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef, UInt32Type};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, internal_err};
use datafusion::error::Result;
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{ColumnarValue, Expr};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{PhysicalExpr, create_physical_expr};
use rainstorm_core::sync::lock;
use rainstorm_core::traverse::Traverse as _;

use super::{argument_column, step_column};

/// The column that has each row's position in the original batch. CASE filters it with the others.
const POSITION: &str = "position";

/// The compiled steps.
#[derive(Debug)]
pub(super) struct Program {
    steps: Vec<Step>,
}

/// An expression over its arguments, the position, and the steps that it reads, in this order.
#[derive(Debug)]
struct Step {
    expr: Arc<dyn PhysicalExpr>,
    arguments: Vec<usize>,
    steps: Vec<usize>,
    /// The arguments and the position.
    input: SchemaRef,
    output: FieldRef,
}

/// Columns by name, each with its index among the arguments or the steps.
type Columns = BTreeMap<String, (usize, FieldRef)>;

impl Program {
    /// Compiles steps for arguments of these types.
    pub(super) fn compile(exprs: &[Expr], types: &[DataType]) -> Result<Self> {
        let argument = |(index, data_type): (usize, &DataType)| {
            let field = Field::new(argument_column(index), data_type.clone(), true);
            (field.name().clone(), (index, Arc::new(field)))
        };
        let arguments: Columns = types.iter().enumerate().map(argument).collect();
        let (mut steps, mut earlier) = (Vec::new(), Columns::new());
        for (index, expr) in exprs.iter().enumerate() {
            let step = Step::compile(expr, &step_column(index), &arguments, &earlier)?;
            earlier.insert(step_column(index), (index, Arc::clone(&step.output)));
            steps.push(step);
        }
        Ok(Self { steps })
    }

    /// Returns the values of the last step.
    pub(super) fn evaluate(&self, arguments: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let positions = UInt32Array::from_iter_values(0..rows as u32);
        let mut evaluations = Vec::with_capacity(self.steps.len());
        for step in &self.steps {
            evaluations.push(Arc::new(step.start(arguments, &positions, &evaluations)?));
        }
        let Some(last) = evaluations.last() else { return internal_err!("there are no steps") };
        last.values(&positions)
    }
}

impl Step {
    fn compile(expr: &Expr, name: &str, arguments: &Columns, earlier: &Columns) -> Result<Self> {
        let read: BTreeSet<&str> = expr.column_refs().iter().map(|it| it.name.as_str()).collect();
        let among = |columns: &Columns| -> (Vec<usize>, Vec<FieldRef>) {
            read.iter().filter_map(|name| columns.get(*name).cloned()).unzip()
        };
        let ((arguments, mut fields), (steps, step_fields)) = (among(arguments), among(earlier));
        fields.push(Arc::new(Field::new(POSITION, DataType::UInt32, false)));
        let input = Arc::new(Schema::new(fields.clone()));
        let schema = DFSchema::try_from(Schema::new([fields, step_fields].concat()))?;
        let planning = PhysicalPlanningContext::default();
        let expr = create_physical_expr(expr, &schema, &ExecutionProps::new(), &planning)?;
        let output = Arc::new(Field::new(name, expr.data_type(schema.as_arrow())?, true));
        Ok(Self { expr, arguments, steps, input, output })
    }

    /// Prepares the evaluation for one batch, in which references to steps call `earlier`.
    fn start(
        &self,
        arguments: &[ArrayRef],
        positions: &UInt32Array,
        earlier: &[Arc<Evaluation>],
    ) -> Result<Evaluation> {
        let mut columns: Vec<ArrayRef> =
            self.arguments.iter().map(|index| Arc::clone(&arguments[*index])).collect();
        let position: Arc<dyn PhysicalExpr> = Arc::new(Column::new(POSITION, columns.len()));
        columns.push(Arc::new(positions.clone()));
        let linked = Arc::clone(&self.expr).transform_up(|part| {
            let column = part.downcast_ref::<Column>();
            let Some(read) = column.and_then(|it| it.index().checked_sub(columns.len())) else {
                return Ok(Transformed::no(part));
            };
            let step = Arc::clone(&earlier[self.steps[read]]);
            let reference = StepReference { step, position: Arc::clone(&position) };
            Ok(Transformed::yes(Arc::new(reference) as Arc<dyn PhysicalExpr>))
        })?;
        Ok(Evaluation {
            expr: linked.data,
            input: RecordBatch::try_new(Arc::clone(&self.input), columns)?,
            output: Arc::clone(&self.output),
            known: Mutex::new(Known { chunks: Vec::new(), places: vec![None; positions.len()] }),
        })
    }
}

/// A step and its values so far for one batch.
struct Evaluation {
    expr: Arc<dyn PhysicalExpr>,
    input: RecordBatch,
    output: FieldRef,
    known: Mutex<Known>,
}

struct Known {
    chunks: Vec<ArrayRef>,
    /// For each row that is evaluated, its chunk and its index in that chunk.
    places: Vec<Option<(usize, usize)>>,
}

impl Evaluation {
    /// Returns the values of the rows at these ascending positions.
    fn values(&self, positions: &UInt32Array) -> Result<ArrayRef> {
        if positions.is_empty() {
            return Ok(new_empty_array(self.output.data_type()));
        }
        let mut known = lock(&self.known);
        let rows = || positions.values().iter().copied();
        let missing = rows().filter(|row| known.places[*row as usize].is_none());
        let missing = UInt32Array::from_iter_values(missing.collect::<Vec<_>>());
        if !missing.is_empty() {
            let input = if missing.len() == self.input.num_rows() {
                self.input.clone()
            } else {
                take_record_batch(&self.input, &missing)?
            };
            let values = self.expr.evaluate(&input)?.into_array(missing.len())?;
            let chunk = known.chunks.len();
            for (index, row) in missing.values().iter().enumerate() {
                known.places[*row as usize] = Some((chunk, index));
            }
            known.chunks.push(Arc::clone(&values));
            if missing.len() == positions.len() {
                return Ok(values);
            }
        }
        let places: Vec<_> = rows().filter_map(|row| known.places[row as usize]).collect();
        let chunks: Vec<&dyn Array> = known.chunks.iter().map(AsRef::as_ref).collect();
        Ok(interleave(&chunks, &places)?)
    }
}

/// The value of an earlier step.
struct StepReference {
    step: Arc<Evaluation>,
    position: Arc<dyn PhysicalExpr>,
}

impl PartialEq for StepReference {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.step, &other.step) && self.position.eq(&other.position)
    }
}

impl Eq for StepReference {}

impl Hash for StepReference {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.step.output.name().hash(state);
    }
}

impl fmt::Display for StepReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.step.output.name())
    }
}

/// Omits the step: steps that are read twice would print an exponential amount of text.
impl fmt::Debug for StepReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl PhysicalExpr for StepReference {
    fn evaluate(&self, rows: &RecordBatch) -> Result<ColumnarValue> {
        let positions = self.position.evaluate(rows)?.into_array(rows.num_rows())?;
        // CASE derives its nullability by evaluating its predicates on a batch without real
        // columns.
        let Some(positions) = positions.as_primitive_opt::<UInt32Type>() else {
            return internal_err!("{self} is evaluated without positions");
        };
        self.step.values(positions).map(ColumnarValue::Array)
    }

    fn return_field(&self, _: &Schema) -> Result<FieldRef> {
        Ok(Arc::clone(&self.step.output))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.position]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        Ok(Arc::new(Self { step: Arc::clone(&self.step), position: children.swap_remove(0) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
