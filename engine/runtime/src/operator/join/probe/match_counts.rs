//! Determines whether left rows have a match, without forming pairs.

use std::collections::{BTreeMap, BTreeSet};

use arrow::array::{Array, ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take_arrays;
use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::hash::hash_columns;
use rainstorm_core::memory::generated;
use rainstorm_core::{Error, Result, work};

use super::comparison::{Comparison, NullMask, is_plain};
use crate::operator::failures::can_fail;
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;

const LEFT: usize = 0;
const RIGHT: usize = 1;

/// An index for semi, anti and mark joins, which need to know only whether a left row has a match.
///
/// In NOT IN a NULL matches every value. So rows are divided by which of their operands are NULL.
/// Each combination of a left and a right [`NullMask`] is a [`Case`]: an equi-join on the keys and
/// on the operands that are NULL on neither side. A left row has a match if it has one in any case.
///
/// Cases exist only for masks that have been [learned](Self::learn). The index is never saved.
pub(crate) struct MatchCounts {
    comparison: Comparison,
    keys: [Vec<PhysicalExprRef>; 2],
    key_fields: Vec<FieldRef>,
    /// Whether NULL keys are equal.
    equal_nulls: bool,
    masks: [BTreeSet<NullMask>; 2],
    cases: BTreeMap<[NullMask; 2], Case>,
}

/// Rows that are equal in the compared columns form a class.
struct Case {
    /// The compared columns, as indices into the keys followed by the operands.
    columns: Vec<usize>,
    classes: GroupTable,
    /// The number of right rows of each class.
    right_rows: Pages<i64>,
    /// The class and the number of each left row.
    left_rows: BTreeSet<(u32, u32)>,
}

/// The keys and operands of a batch, with its rows grouped by NULL mask.
struct Divided {
    columns: Vec<ArrayRef>,
    rows: BTreeMap<NullMask, Vec<u32>>,
}

fn evaluate(expr: &PhysicalExprRef, rows: &RecordBatch) -> Result<ArrayRef> {
    let values = generated::evaluate(expr, rows).and_then(|it| it.into_array(rows.num_rows()));
    values.map_err(|error| Error::expression(expr, rows.schema_ref(), error))
}

impl Case {
    fn classes_of(&mut self, columns: &[ArrayRef], rows: &[u32]) -> Result<Vec<u32>> {
        work::count(rows.len());
        let columns: Vec<ArrayRef> = self.columns.iter().map(|it| columns[*it].clone()).collect();
        let columns = take_arrays(&columns, &UInt32Array::from(rows.to_vec()), None)
            .map_err(|error| Error::compute("gather the keys of a join", error))?;
        let (mut hashes, mut classes) = (Vec::new(), Vec::new());
        hash_columns(&columns, &mut hashes)?;
        self.classes.intern(rows.len(), &columns, &hashes, &mut classes)?;
        self.right_rows.grow(self.classes.id_bound(), || 0);
        Ok(classes)
    }

    fn left_of(&self, class: u32) -> impl Iterator<Item = u32> {
        self.left_rows.range((class, 0)..=(class, u32::MAX)).map(|(_, number)| *number)
    }

    /// Frees the classes that have no rows, or no left rows unless `keeps_right`.
    fn free_unused(&mut self, classes: &[u32], keeps_right: bool) {
        for class in classes.iter().copied().filter(|_| !self.columns.is_empty()) {
            let is_needed = keeps_right && self.right_rows[class as usize] > 0;
            if !is_needed && self.left_of(class).next().is_none() {
                self.right_rows[class as usize] = 0;
                self.classes.free(class);
            }
        }
    }
}

impl MatchCounts {
    /// Creates the index of a join on `keys` and on `filter`, which is over the left columns
    /// followed by the right columns. Returns `None` if that is not a [`Comparison`].
    pub(crate) fn new(
        schemas: &[SchemaRef; 2],
        keys: [Vec<PhysicalExprRef>; 2],
        equal_nulls: bool,
        filter: Option<&PhysicalExprRef>,
    ) -> Option<Self> {
        let comparison = match filter {
            Some(filter) => Comparison::of(filter, schemas)?,
            None => Comparison::default(),
        };
        let field = |key: &PhysicalExprRef| {
            key.return_field(&schemas[LEFT]).ok().filter(|field| is_plain(field.data_type()))
        };
        let key_fields = keys[LEFT].iter().map(field).collect::<Option<_>>()?;
        let (masks, cases) = Default::default();
        Some(Self { comparison, keys, key_fields, equal_nulls, masks, cases })
    }

    /// Evaluates the operands that can fail, before the rows change any state.
    pub(crate) fn screen(&self, side: usize, rows: &RecordBatch) -> Result<()> {
        let mut operands = self.comparison.operands[side].iter().filter(|it| can_fail(it));
        operands.try_for_each(|operand| evaluate(operand, rows).map(drop))
    }

    /// Removes all rows and masks.
    pub(crate) fn clear(&mut self) {
        (self.masks, self.cases) = Default::default();
    }

    /// Records which operands are NULL in these rows. Returns true if a mask is new: the index is
    /// then emptied, and the caller must add all rows again.
    pub(crate) fn learn(&mut self, side: usize, rows: &RecordBatch) -> Result<bool> {
        let known = self.masks[side].len();
        let divided = self.divide(side, rows)?;
        self.masks[side].extend(divided.rows.into_keys());
        if self.masks[side].len() == known {
            return Ok(false);
        }
        self.cases.clear();
        for left in &self.masks[LEFT] {
            for right in self.masks[RIGHT].iter().filter(|it| self.comparison.can_match(left | *it))
            {
                self.cases.insert([*left, *right], self.case(left | right)?);
            }
        }
        Ok(true)
    }

    fn case(&self, nulls: NullMask) -> Result<Case> {
        let keys = self.key_fields.len();
        let all = self.key_fields.iter().chain(&self.comparison.fields).cloned().enumerate();
        let (columns, fields): (Vec<usize>, Vec<FieldRef>) =
            all.filter(|(index, _)| *index < keys || nulls & (1 << (index - keys)) == 0).unzip();
        let (right_rows, left_rows) = Default::default();
        Ok(Case { columns, classes: GroupTable::new(&fields)?, right_rows, left_rows })
    }

    fn divide(&self, side: usize, rows: &RecordBatch) -> Result<Divided> {
        work::count(rows.num_rows());
        let keys = self.keys[side].iter().zip(&self.key_fields);
        let keys = keys.map(|(key, field)| cast_to_field(evaluate(key, rows)?, field));
        let operands = self.comparison.operands[side].iter().map(|it| evaluate(it, rows));
        let columns: Vec<ArrayRef> = keys.chain(operands).collect::<Result<_>>()?;
        let (keys, operands) = columns.split_at(self.key_fields.len());
        let can_match = |row: &usize| self.equal_nulls || keys.iter().all(|it| it.is_valid(*row));
        let mut divided: BTreeMap<NullMask, Vec<u32>> = BTreeMap::new();
        for row in (0..rows.num_rows()).filter(can_match) {
            let bits =
                operands.iter().enumerate().map(|(bit, it)| u8::from(it.is_null(row)) << bit);
            divided.entry(bits.sum()).or_default().push(row as u32);
        }
        Ok(Divided { columns, rows: divided })
    }

    /// Calls `visit` for each case that applies to some of these rows, with their indices and
    /// classes.
    fn each_case(
        &mut self,
        side: usize,
        rows: &RecordBatch,
        mut visit: impl FnMut(&mut Case, &[u32], &[u32]),
    ) -> Result<()> {
        let divided = self.divide(side, rows)?;
        for (masks, case) in &mut self.cases {
            if let Some(rows) = divided.rows.get(&masks[side]) {
                let classes = case.classes_of(&divided.columns, rows)?;
                visit(case, rows, &classes);
            }
        }
        Ok(())
    }

    /// Returns for each left row whether it has a match.
    pub(crate) fn matched(&mut self, rows: &RecordBatch) -> Result<Vec<bool>> {
        let mut matched = vec![false; rows.num_rows()];
        self.each_case(LEFT, rows, |case, rows, classes| {
            for (row, class) in rows.iter().zip(classes) {
                matched[*row as usize] |= case.right_rows[*class as usize] > 0;
            }
            case.free_unused(classes, true);
        })?;
        Ok(matched)
    }

    /// Like [`matched`](Self::matched), but against a complete right side, which must not change
    /// until the index is [cleared](Self::clear).
    pub(crate) fn matched_among(
        &mut self,
        rows: &RecordBatch,
        right: &[RecordBatch],
    ) -> Result<Vec<bool>> {
        if self.learn(LEFT, rows)? {
            right.iter().try_for_each(|rows| self.learn(RIGHT, rows).map(drop))?;
            right.iter().try_for_each(|rows| self.add_right(rows, |_| 1, true).map(drop))?;
        }
        self.matched(rows)
    }

    /// Registers left rows under their numbers if `is_stored`, and removes them otherwise.
    pub(crate) fn set_left(
        &mut self,
        rows: &RecordBatch,
        numbers: &[u32],
        is_stored: impl Fn(u32) -> bool,
    ) -> Result<()> {
        self.each_case(LEFT, rows, |case, rows, classes| {
            for (row, class) in rows.iter().zip(classes) {
                let number = numbers[*row as usize];
                if is_stored(number) {
                    case.left_rows.insert((*class, number));
                } else {
                    case.left_rows.remove(&(*class, number));
                }
            }
            case.free_unused(classes, true);
        })
    }

    /// Adds `copies` of each right row, or removes them if that is negative. Returns the numbers of
    /// the left rows that may have gained their first match or lost their last, in order.
    ///
    /// Unless `keeps` is set, rows that match no left row are not remembered.
    pub(crate) fn add_right(
        &mut self,
        rows: &RecordBatch,
        copies: impl Fn(usize) -> i64,
        keeps: bool,
    ) -> Result<Vec<u32>> {
        let mut affected = Vec::new();
        self.each_case(RIGHT, rows, |case, rows, classes| {
            let mut crossed = Vec::new();
            for (row, class) in rows.iter().zip(classes) {
                let count = &mut case.right_rows[*class as usize];
                let had_any = *count > 0;
                *count += copies(*row as usize);
                crossed.extend((had_any != (*count > 0)).then_some(*class));
            }
            crossed.sort_unstable();
            // An even number of zero crossings cancels out.
            for same in crossed.chunk_by(u32::eq).filter(|same| same.len() % 2 == 1) {
                affected.extend(case.left_of(same[0]));
            }
            case.free_unused(classes, keeps);
        })?;
        work::count(affected.len());
        affected.sort_unstable();
        affected.dedup();
        Ok(affected)
    }

    /// Returns an estimate of the memory in use, assuming half-full tree nodes.
    pub(crate) fn memory_bytes(&self) -> usize {
        let of_case = |case: &Case| {
            case.classes.memory_bytes()
                + case.right_rows.memory_bytes()
                + 2 * case.left_rows.len() * size_of::<(u32, u32)>()
        };
        self.cases.values().map(of_case).sum()
    }
}

impl std::fmt::Debug for MatchCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MatchCounts").field("masks", &self.masks).finish_non_exhaustive()
    }
}
