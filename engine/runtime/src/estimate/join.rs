//! Estimates the result of a regular join.
//!
//! Two samples have few keys in common. So the keys decide only the number of rows, and the sample of the
//! result has random pairs.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray as _, BooleanArray, RecordBatch, UInt32Array, new_null_array,
};
use arrow::compute::{filter_record_batch, interleave, take_arrays};
use arrow::datatypes::{Field, Schema};
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::record_batch;
use rainstorm_core::graph::{ChangelogJoinSpec, OperatorNode};
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::{Error, Result};

use super::distinct::remaining;
use super::flow::{Flow, failed};
use super::trial::Trial;

/// The rows in a sample of pairs.
const PAIRS: usize = 16 << 10;

pub(super) fn result(
    node: &OperatorNode,
    spec: &ChangelogJoinSpec,
    sides: [&Flow; 2],
) -> Result<Flow> {
    let flow = estimated(node, spec, sides)?;
    if sides.iter().all(|side| side.is_whole) {
        let trial = Trial::run(node, &[(1, &sides[1].sample), (0, &sides[0].sample)])?;
        if trial.is_complete {
            let rows = trial.output.num_rows() as f64;
            return Ok(Flow { rows, sample: trial.output, is_whole: true, ..flow });
        }
    }
    Ok(Flow { is_whole: false, ..flow })
}

fn estimated(node: &OperatorNode, spec: &ChangelogJoinSpec, sides: [&Flow; 2]) -> Result<Flow> {
    use JoinType::{
        Full, Inner, Left, LeftAnti, LeftMark, LeftSemi, Right, RightAnti, RightMark, RightSemi,
    };
    let keys: [Vec<usize>; 2] = <(_, _)>::into(spec.on.iter().copied().unzip());
    let domain = sides[0].domain(&keys[0])?.max(sides[1].domain(&keys[1])?).max(1.0);
    let (pairs, passing) = pairs(sides, spec.filter.as_ref())?;
    // The share of a side's rows that have a partner.
    let matched = |side: usize| -> Result<f64> {
        let other = sides[1 - side];
        Ok((remaining(other.distinct(&keys[1 - side])?, other.rows, passing) / domain).min(1.0))
    };
    let matched = [matched(0)?, matched(1)?];
    let side = usize::from(matches!(spec.join_type, RightSemi | RightAnti | RightMark));
    let is_outer = match spec.join_type {
        LeftSemi | RightSemi => return Ok(sides[side].thinned(matched[side])),
        LeftAnti | RightAnti => return Ok(sides[side].thinned(1.0 - matched[side])),
        LeftMark | RightMark => return marked(node, sides[side], matched[side]),
        Inner => [false, false],
        Left => [true, false],
        Right => [false, true],
        Full => [true, true],
    };
    let mut origins = [sides[0].origins.clone(), sides[1].origins.clone()];
    for side in 0..2 {
        if spec.join_type == Inner && sides[side].is_key(&keys[side])? {
            // A foreign key and the columns of its row count as one source.
            for (own, foreign) in keys[side].iter().zip(&keys[1 - side]) {
                origins[1 - side][*foreign].clone_from(&sides[side].origins[*own]);
            }
            break;
        }
    }
    let kept = |side: usize| sides[side].thinned(if is_outer[side] { 1.0 } else { matched[side] });
    let unmatched = |side: usize| kept(side).rows - sides[side].rows * matched[side];
    let counts = [sides[0].rows * sides[1].rows / domain * passing, unmatched(0), unmatched(1)];
    let parts = [pairs, padded(node, sides, 0)?, padded(node, sides, 1)?];
    Ok(Flow {
        rows: counts.iter().sum(),
        sample: mixed(node, &parts, counts)?,
        is_whole: false,
        origins: origins.concat(),
        inputs: kept(0).inputs.into_iter().chain(kept(1).inputs).collect(),
    })
}

/// Returns random pairs of rows that pass a filter, and the share of all pairs that do.
fn pairs(sides: [&Flow; 2], filter: Option<&PhysicalExprRef>) -> Result<(RecordBatch, f64)> {
    let count = if sides.iter().any(|side| side.sample.num_rows() == 0) { 0 } else { PAIRS };
    let (mut fields, mut columns) = (Vec::new(), Vec::new());
    for (side, Flow { sample, .. }) in sides.into_iter().enumerate() {
        // Each half of the pairs draws from its own half of the sample.
        let row = |pair: usize| {
            let random = hash_bytes(&(2 * pair + side).to_le_bytes()) as usize % sample.num_rows();
            usize::midpoint(2 * pair / PAIRS * sample.num_rows(), random) as u32
        };
        let rows = UInt32Array::from_iter_values((0..count).map(row));
        columns.extend(take_arrays(sample.columns(), &rows, None).map_err(failed)?);
        fields.extend(sample.schema_ref().fields().iter().cloned());
    }
    let pairs = record_batch(Arc::new(Schema::new(fields)), columns, count).map_err(failed)?;
    let Some(filter) = filter.filter(|_| count > 0) else { return Ok((pairs, 1.0)) };
    let passes = filter.evaluate(&pairs).and_then(|passes| passes.into_array(count));
    let passes = passes.map_err(|error| Error::expression(filter, &pairs.schema(), error))?;
    let passed = filter_record_batch(&pairs, passes.as_boolean()).map_err(failed)?;
    let share = (passed.num_rows() as f64).max(0.5) / count as f64;
    Ok((if passed.num_rows() == 0 { pairs.slice(0, 1) } else { passed }, share))
}

/// Returns the sample of a side, with NULLs for the other.
fn padded(node: &OperatorNode, sides: [&Flow; 2], side: usize) -> Result<RecordBatch> {
    let count = sides[side].sample.num_rows();
    let nulls =
        node.inputs[1 - side].fields().iter().map(|it| new_null_array(it.data_type(), count));
    let mut columns = [sides[side].sample.columns().to_vec(), nulls.collect()];
    columns.rotate_left(side);
    let fields = node.output.fields().iter().map(|field| Field::clone(field).with_nullable(true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    record_batch(schema, columns.concat(), count).map_err(failed)
}

/// Draws the sample of a result from those of its parts, in proportion to their numbers of rows.
fn mixed(node: &OperatorNode, parts: &[RecordBatch; 3], counts: [f64; 3]) -> Result<RecordBatch> {
    let pick = |row: usize| {
        let random = (hash_bytes(&row.to_be_bytes()) >> 32) as f64 / f64::from(u32::MAX);
        let point = random * counts.iter().sum::<f64>();
        let part = usize::from(point > counts[0]) + usize::from(point > counts[0] + counts[1]);
        let rows = Some(parts[part].num_rows()).filter(|rows| *rows > 0 && counts[part] > 0.0)?;
        Some((part, row * rows / PAIRS))
    };
    let picks: Vec<_> = (0..PAIRS).filter_map(pick).collect();
    let column = |index: usize| interleave(&parts.each_ref().map(|it| &**it.column(index)), &picks);
    let columns = (0..node.output.fields().len()).map(column).collect::<Result<_, _>>();
    record_batch(Arc::clone(&node.output), columns.map_err(failed)?, picks.len()).map_err(failed)
}

/// Adds a column that is true for a share of the rows.
fn marked(node: &OperatorNode, side: &Flow, share: f64) -> Result<Flow> {
    let count = side.sample.num_rows();
    let is_marked = |row: usize| ((row + 1) as f64 * share).floor() > (row as f64 * share).floor();
    let marks: ArrayRef = Arc::new((0..count).map(is_marked).map(Some).collect::<BooleanArray>());
    let columns = side.sample.columns().iter().cloned().chain([marks]).collect();
    let sample = record_batch(Arc::clone(&node.output), columns, count).map_err(failed)?;
    let own = side.all_columns().into_iter().map(|column| vec![column]);
    Ok(side.with_output(sample, &own.chain([side.all_columns()]).collect::<Vec<_>>()))
}
