//! Finds the spellings in which rows refer to a parent, if the database compares them by a collation.
//!
//! The parent `ab` may have children with `ab`, `AB` and `Ab `. A change of that parent becomes one change for each
//! spelling, and the children are then looked up by their bytes. Lower and upper case are always tried. A column
//! is scanned once for its other spellings, and is then watched for new ones.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, StringViewArray, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::datatypes::Schema;
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{Characters, Collation, ParentChanges, Shape};
use rainstorm_relation::Snapshot;

use super::changes::failed;

/// How many values of a column may have other spellings. A column with more is scanned for each action.
const VALUES_MAX: usize = 100_000;
/// Why the children of a parent are unknown.
pub(super) const UNKNOWN_CHARACTERS: &str = "its collated columns have characters outside ASCII";

/// The spellings of the columns that have been scanned, by their ids.
#[derive(Default)]
pub(super) struct Spellings(BTreeMap<String, OfColumn>);

struct OfColumn {
    collation: Collation,
    /// The spellings other than lower and upper case, by their folded form.
    unusual: HashMap<String, BTreeSet<String>>,
    /// The folded forms whose spellings are kept even beyond the limit.
    wanted: HashSet<String>,
    /// Whether it lacks spellings of other values.
    is_partial: bool,
    /// Whether a value may equal others in an unknown way.
    has_unknown: bool,
}

fn texts(values: &ArrayRef) -> impl Iterator<Item = &str> {
    values.as_string_view_opt().into_iter().flatten().flatten()
}

impl OfColumn {
    fn new(collation: Collation, wanted: &ArrayRef) -> Self {
        let wanted = texts(wanted).filter_map(|text| Some(collation.folded(text)?.into_owned()));
        Self {
            collation,
            unusual: HashMap::new(),
            wanted: wanted.collect(),
            is_partial: false,
            has_unknown: false,
        }
    }

    fn ignores_case(&self) -> bool {
        self.collation.characters == Characters::CaselessAscii
    }

    fn note(&mut self, values: &ArrayRef) {
        for text in texts(values) {
            let Some(folded) = self.collation.folded(text) else {
                self.has_unknown = true;
                return;
            };
            let is_upper = || {
                text.len() == folded.len() && !text.bytes().any(|byte| byte.is_ascii_lowercase())
            };
            if folded == text || is_upper() {
                continue;
            }
            if self.unusual.len() < VALUES_MAX || self.wanted.contains(&*folded) {
                self.unusual.entry(folded.into_owned()).or_default().insert(text.to_owned());
            } else {
                self.is_partial = true;
            }
        }
    }

    /// Returns the spellings of a value that the column may have.
    fn of(&self, text: &str) -> Option<BTreeSet<String>> {
        let folded = self.collation.folded(text).filter(|_| !self.has_unknown)?;
        let mut spellings = self.unusual.get(&*folded).cloned().unwrap_or_default();
        spellings.extend(self.ignores_case().then(|| folded.to_ascii_uppercase()));
        spellings.insert(folded.into_owned());
        Some(spellings)
    }

    /// Repeats each change for each spelling of the old value in the column with this index.
    fn spell_out(
        &mut self,
        parents: &ParentChanges,
        column: usize,
    ) -> Result<Option<ParentChanges>> {
        // A mirrored parent may have been given another type.
        if parents.old.column(column).as_string_view_opt().is_none() {
            return Ok(None);
        }
        // A later change may find the rows that an earlier one has given a new value.
        self.wanted = Self::new(self.collation, parents.old.column(column)).wanted;
        self.note(parents.new.column(column));
        let mut changes = Vec::new();
        let mut values = Vec::new();
        for (change, text) in (0..).zip(texts(parents.old.column(column))) {
            let Some(spellings) = self.of(text) else { return Ok(None) };
            changes.extend(std::iter::repeat_n(change, spellings.len()));
            values.extend(spellings);
        }
        let indices = UInt32Array::from(changes);
        let mut old = take_record_batch(&parents.old, &indices).map_err(failed)?.columns().to_vec();
        old[column] = Arc::new(StringViewArray::from_iter_values(values));
        let changes = || indices.values().iter().map(|change| *change as usize);
        Ok(Some(ParentChanges {
            foreign_key: parents.foreign_key,
            old: RecordBatch::try_new(parents.old.schema(), old).map_err(failed)?,
            new: take_record_batch(&parents.new, &indices).map_err(failed)?,
            is_deletion: changes().map(|change| parents.is_deletion[change]).collect(),
            transactions: changes()
                .map(|change| Arc::clone(&parents.transactions[change]))
                .collect(),
        }))
    }
}

/// Returns the index, the id and the collation of each referencing column that has one.
fn collated(parents: &ParentChanges, shape: &Shape) -> Vec<(usize, String, Collation)> {
    let names = shape.foreign_keys[parents.foreign_key].columns.iter().enumerate();
    let columns = names.filter_map(|(index, name)| {
        Some((index, shape.id_of(name).to_owned(), shape.details.get(name)?.collation?))
    });
    columns.collect()
}

impl Spellings {
    /// Notes rows that the table gains.
    pub(super) fn note(&mut self, rows: &RecordBatch) {
        for (id, column) in &mut self.0 {
            rows.column_by_name(id).into_iter().for_each(|values| column.note(values));
        }
    }

    /// Takes what is known of a column, if that is complete.
    fn take(&mut self, id: &str) -> Option<OfColumn> {
        self.0.remove(id).filter(|column| !column.is_partial)
    }

    /// Returns the changes of parents in all spellings that a table has, unless those are unknown.
    pub(super) async fn in_table(
        &mut self,
        rows: &Snapshot,
        parents: &ParentChanges,
        shape: &Shape,
        context: &ConnectorContext,
    ) -> Result<Option<ParentChanges>> {
        let mut scanned = Vec::new();
        for (index, id, collation) in collated(parents, shape) {
            let column = if let Some(known) = self.take(&id) {
                known
            } else {
                let mut column = OfColumn::new(collation, parents.old.column(index));
                let field = rows.relation.schema.field_with_name(&id).map_err(failed)?;
                let mut batches = rows.read(&Arc::new(Schema::new(vec![field.clone()])), context);
                while let Some(batch) = batches.try_next().await? {
                    column.note(batch.column(0));
                }
                column
            };
            scanned.push((index, id, column));
        }
        self.spell_out(parents, scanned)
    }

    /// Like [`in_table`](Self::in_table), for rows in memory.
    pub(super) fn in_batches(
        &mut self,
        rows: &[RecordBatch],
        parents: &ParentChanges,
        shape: &Shape,
    ) -> Result<Option<ParentChanges>> {
        let scanned = collated(parents, shape).into_iter().map(|(index, id, collation)| {
            let column = self.take(&id).unwrap_or_else(|| {
                let mut column = OfColumn::new(collation, parents.old.column(index));
                rows.iter()
                    .filter_map(|rows| rows.column_by_name(&id))
                    .for_each(|values| column.note(values));
                column
            });
            (index, id, column)
        });
        let scanned = scanned.collect();
        self.spell_out(parents, scanned)
    }

    fn spell_out(
        &mut self,
        parents: &ParentChanges,
        columns: Vec<(usize, String, OfColumn)>,
    ) -> Result<Option<ParentChanges>> {
        let mut spelled = Some(parents.clone());
        for (index, id, mut column) in columns {
            if let Some(parents) = &spelled {
                spelled = column.spell_out(parents, index)?;
            }
            self.0.insert(id, column);
        }
        Ok(spelled)
    }
}
