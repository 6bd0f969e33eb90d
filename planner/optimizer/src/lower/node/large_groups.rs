//! Moves the values of MIN, MAX and DISTINCT out of the large groups of a view, because state spills only by
//! whole keys.
//!
//! Each such call gets an aggregation of its own, with a further key. The last aggregation reads the union of
//! their results and of the rows for its other calls. A column is NULL in all branches but its own.
//!
//! ```text
//! GroupAggregate by k: MAX(m), COUNT(d), SUM(s) FILTER (WHERE is_row)
//!   GroupAggregate by k, bucket_of(x): MAX(x) AS m
//!   GroupAggregate by k, y AS d
//!   k, z AS s, true AS is_row
//! ```

use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef, SchemaRef};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable as _};
use datafusion::physical_expr::expressions::{Column, Literal, lit};
use datafusion::physical_expr::{PhysicalExpr, PhysicalExprRef};
use rainstorm_binder::infer::choose_by_samples;
use rainstorm_binder::stream::{Derived, unaliased};
use rainstorm_core::graph::{AggregateCall, ChangelogMode, Emit, GroupAggregateSpec, OperatorSpec};
use rainstorm_functions::{aggregate_name, bucket_of};

use crate::lower::relation::{Layout, Relation, field_of};
use crate::lower::{Lowering, physical};
use crate::rewrite::samples::{large_group, names};

/// The most values that MIN or MAX keeps of a divided group.
const BUCKETS: u16 = 1024;

/// How the values of a call are divided.
#[derive(Debug, Clone, Copy)]
pub(super) enum Division {
    /// The call is computed for each bucket of values, and again over the results.
    Buckets,
    /// The values become keys, and the call is no longer DISTINCT.
    Values,
}

impl Lowering<'_> {
    /// Chooses whether the groups of an input are divided. With `value`, only its distinct values count.
    pub(super) fn divides(
        &self,
        subject: &str,
        below: &Derived<'_>,
        keys: &[Expr],
        value: Option<&Expr>,
    ) -> bool {
        let forced = || self.divides_all_groups.then(|| "divided, because of a setting".to_owned());
        choose_by_samples(subject, &|| forced().or_else(|| large_group(below, keys, value)))
    }

    /// Returns the division of a call, if one is chosen.
    pub(super) fn division(
        &self,
        call: &Expr,
        aggregate: &Aggregate,
        below: &Derived<'_>,
    ) -> Option<Division> {
        let Expr::AggregateFunction(call) = unaliased(call) else { return None };
        let [value] = &call.params.args[..] else { return None };
        let division = match aggregate_name(call.func.name()) {
            "min" | "max" if below.properties.changes == ChangelogMode::Retract => {
                Division::Buckets
            }
            "count" | "sum" | "avg" if call.params.distinct => Division::Values,
            _ => return None,
        };
        if !call.params.order_by.is_empty() || value.get_type(below.plan.schema()).ok()?.is_nested()
        {
            return None;
        }
        let keys = &aggregate.group_expr;
        let by = if keys.is_empty() { String::new() } else { format!(" by {}", names(keys)) };
        let subject = format!("the values of {}{by}", names(&call.params.args));
        self.divides(&subject, below, keys, Some(value)).then_some(division)
    }
}

/// The union that the last aggregation reads. Its keys come first.
struct Union {
    fields: Vec<FieldRef>,
    branches: Vec<Branch>,
}

struct Branch {
    rows: Relation,
    schema: SchemaRef,
    /// The value of each column of the union that is not NULL here.
    columns: Vec<(usize, PhysicalExprRef)>,
}

impl Branch {
    fn new(rows: Relation, schema: &SchemaRef, keys: impl Iterator<Item = usize>) -> Self {
        let columns = keys.map(|key| column(schema, key)).enumerate().collect();
        Self { rows, schema: Arc::clone(schema), columns }
    }
}

impl Union {
    /// Adds a column that has a value in the newest branch, and returns it.
    fn add(&mut self, value: &PhysicalExprRef) -> Result<PhysicalExprRef> {
        let index = self.fields.len();
        let name = format!("value {index}");
        if let Some(branch) = self.branches.last_mut() {
            self.fields.push(Arc::new(Field::new(&name, value.data_type(&branch.schema)?, true)));
            branch.columns.push((index, Arc::clone(value)));
        }
        Ok(Arc::new(Column::new(&name, index)))
    }

    /// Makes a call over the newest branch read only the rows of that branch.
    fn adopt(&mut self, call: &mut AggregateCall) -> Result<()> {
        let order = call.order_by.iter_mut().map(|sort| &mut sort.expr);
        // Functions inspect their constant arguments.
        for expr in call.args.iter_mut().chain(order).filter(|expr| !expr.is::<Literal>()) {
            *expr = self.add(expr)?;
        }
        call.filter = Some(self.add(&call.filter.take().unwrap_or_else(|| lit(true)))?);
        Ok(())
    }
}

impl Lowering<'_> {
    /// Returns the input of an aggregation whose calls are divided, and changes the calls to read it. Its first
    /// columns are the keys.
    pub(super) fn divide_groups(
        &mut self,
        input: &Relation,
        keys: &[usize],
        calls: &mut [AggregateCall],
        divisions: &[Option<Division>],
        changes: ChangelogMode,
    ) -> Result<Relation> {
        let schema = Arc::clone(input.schema(&self.flow)?);
        let fields = keys.iter().map(|key| Arc::clone(&schema.fields()[*key])).collect();
        let mut union = Union { fields, branches: Vec::new() };
        for (call, _) in calls.iter_mut().zip(divisions).filter(|(_, division)| division.is_none())
        {
            if union.branches.is_empty() {
                union.branches.push(Branch::new(input.clone(), &schema, keys.iter().copied()));
            }
            union.adopt(call)?;
        }
        for (call, division) in calls.iter_mut().zip(divisions) {
            if let Some(division) = division {
                union.branches.push(self.first_aggregation(input, keys, call, *division, changes)?);
                union.adopt(call)?;
            }
        }
        let mut nodes = Vec::new();
        for branch in &union.branches {
            let output = |(index, field): (usize, &FieldRef)| {
                let value = match branch.columns.iter().find(|(own, _)| *own == index) {
                    Some((_, value)) => Arc::clone(value),
                    None => lit(ScalarValue::try_from(field.data_type())?),
                };
                Ok((value, Arc::clone(field)))
            };
            let outputs =
                union.fields.iter().enumerate().map(output).collect::<Result<Vec<_>>>()?;
            nodes.extend(branch.rows.project(&mut self.flow, &outputs));
        }
        Ok(Relation { nodes, columns: Vec::new(), pending: None })
    }

    /// Adds the aggregation of one call, and changes the call to read its results.
    fn first_aggregation(
        &mut self,
        input: &Relation,
        keys: &[usize],
        call: &mut AggregateCall,
        division: Division,
        changes: ChangelogMode,
    ) -> Result<Branch> {
        let schema = Arc::clone(input.schema(&self.flow)?);
        let (further_keys, aggregates) = match division {
            Division::Buckets => (vec![bucket(&call.args[0])?], vec![call.clone()]),
            Division::Values => {
                (call.args.iter().chain(&call.filter).cloned().collect(), Vec::new())
            }
        };
        let mut layout = Layout::identity(&schema);
        let mut own_keys = keys.to_vec();
        for (number, key) in further_keys.iter().enumerate() {
            own_keys.push(layout.outputs.len());
            layout
                .outputs
                .push((Arc::clone(key), field_of(&format!("key {number}"), key, &schema)?));
        }
        let input =
            Relation { nodes: input.project(&mut self.flow, &layout.outputs), ..input.clone() };
        let results = aggregates.iter().map(|call| Arc::clone(&call.output)).collect();
        let spec = OperatorSpec::GroupAggregate(GroupAggregateSpec {
            keys: own_keys.clone(),
            aggregates,
            input: changes,
            emit: if changes == ChangelogMode::Retract { Emit::Changes } else { Emit::First },
            ttl: None,
            weights: None,
        });
        let node = self.keyed(&input, spec, own_keys, results, changes)?;
        let output = Arc::clone(&node.schema);
        let (value, filter) = match division {
            Division::Buckets => (keys.len() + 1, None),
            Division::Values => (keys.len(), call.filter.as_ref().map(|_| keys.len() + 1)),
        };
        call.args = vec![column(&output, value)];
        call.filter = filter.map(|filter| column(&output, filter));
        call.distinct = false;
        let rows = Relation::of_node(self.flow.add(node), output.fields().len());
        Ok(Branch::new(rows, &output, 0..keys.len()))
    }
}

fn column(schema: &SchemaRef, index: usize) -> PhysicalExprRef {
    Arc::new(Column::new(schema.field(index).name(), index))
}

fn bucket(value: &PhysicalExprRef) -> Result<PhysicalExprRef> {
    let call =
        physical(&bucket_of(BUCKETS, [datafusion::logical_expr::lit(0)]), &DFSchema::empty())?;
    let arguments = vec![Arc::clone(call.children()[0]), Arc::clone(value)];
    PhysicalExpr::with_new_children(call, arguments)
}
