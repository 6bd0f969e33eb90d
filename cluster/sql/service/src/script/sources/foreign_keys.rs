//! Computes what a foreign key does to its rows when their parents change.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, new_null_array};
use arrow::compute::{filter_record_batch, interleave, interleave_record_batch, not, nullif};
use arrow::datatypes::{Field, Schema, SchemaRef};
use rainstorm_core::Result;
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::upstream::{
    Action, ForeignKey, ParentChanges, RowChanges, TransactionId,
};
use rainstorm_relation::{RowEncoder, conform};

use super::changes::failed;

/// The arrays from which a referencing column takes its value.
const OWN: usize = 0;
const NEW: usize = 1;
const NULL: usize = 2;

/// A row, with the array and the index of its referencing values.
type Version = (usize, (usize, usize));

/// The changes that a foreign key makes, in their order.
pub(super) struct Effects {
    old: RecordBatch,
    /// It repeats the old row for a deletion.
    new: RecordBatch,
    is_deletion: Vec<bool>,
    transactions: Vec<TransactionId>,
}

/// Returns the referencing columns among those of a table, as nullable.
fn referencing(key: &ForeignKey, table: &Schema) -> Result<SchemaRef> {
    let field = |name: &String| {
        Ok(table.field_with_name(name).map_err(failed)?.clone().with_nullable(true))
    };
    Ok(Arc::new(Schema::new(key.columns.iter().map(field).collect::<Result<Vec<Field>>>()?)))
}

/// Says why a table must be copied again after an action of a foreign key.
pub(super) fn omission(key: &ForeignKey, circumstance: &str) -> String {
    format!("the log omits what its foreign key '{}' does, and {circumstance}", key.name)
}

fn action(key: &ForeignKey, is_deletion: bool) -> Option<Action> {
    if is_deletion { key.on_delete } else { key.on_update }
}

impl Effects {
    /// Applies changes of parents to the `rows` that refer to them. All columns of these are nullable.
    pub(super) fn of(
        key: &ForeignKey,
        parents: &ParentChanges,
        rows: &RecordBatch,
    ) -> Result<Self> {
        let columns = referencing(key, rows.schema_ref())?;
        let encoder = RowEncoder::of_keys(&columns)?;
        let [own, old, new] =
            [encoder.encode(rows)?, encoder.encode(&parents.old)?, encoder.encode(&parents.new)?];
        let mut children = HashMap::<_, Vec<Version>>::new();
        for (row, values) in own.iter().enumerate() {
            children.entry(values).or_default().push((row, (OWN, row)));
        }
        let (mut before, mut after) = (Vec::new(), Vec::new());
        let (mut is_deletion, mut transactions) = (Vec::new(), Vec::new());
        for (change, &deletes) in parents.is_deletion.iter().enumerate() {
            let cascades = action(key, deletes) == Some(Action::Cascade);
            for (row, values) in children.remove(&old.row(change)).unwrap_or_default() {
                let changed = match (cascades, deletes) {
                    (true, true) => (row, values),
                    (true, false) => (row, (NEW, change)),
                    (false, _) => (row, (NULL, 0)),
                };
                if cascades && !deletes {
                    children.entry(new.row(change)).or_default().push(changed);
                }
                before.push((row, values));
                after.push(changed);
                is_deletion.push(cascades && deletes);
                transactions.push(Arc::clone(&parents.transactions[change]));
            }
        }
        let new_values = conform(&parents.new, &columns)?;
        Ok(Self {
            old: versions(rows, &new_values, &before)?,
            new: versions(rows, &new_values, &after)?,
            is_deletion,
            transactions,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.is_deletion.is_empty()
    }

    /// Returns them as the log would have them.
    pub(super) fn changes(&self) -> Result<RowChanges> {
        let sides = self.is_deletion.iter().enumerate().flat_map(|(row, deletes)| {
            (0..if *deletes { 1 } else { 2 }).map(move |side| (side, row))
        });
        let sources: Vec<_> = sides.collect();
        let rows = interleave_record_batch(&[&self.old, &self.new], &sources).map_err(failed)?;
        Ok(RowChanges {
            rows,
            is_deletion: sources.iter().map(|(side, _)| *side == 0).collect(),
            transactions: sources
                .iter()
                .map(|(_, row)| Arc::clone(&self.transactions[*row]))
                .collect(),
            incomplete: Vec::new(),
            misfits: Vec::new(),
        })
    }

    /// Returns those that set off a foreign key of another table, with its index there. Returns `None` if
    /// a referenced column is not mirrored.
    pub(super) fn for_child(
        &self,
        (foreign_key, key): (usize, &ForeignKey),
    ) -> Result<Option<ParentChanges>> {
        let referenced = |rows: &RecordBatch| {
            let columns = key.columns.iter().zip(&key.parent_columns);
            let columns = columns
                .map(|(name, parent)| Some((name, Arc::clone(rows.column_by_name(parent)?), true)));
            let columns = columns.collect::<Option<Vec<_>>>();
            columns.map(RecordBatch::try_from_iter_with_nullable).transpose().map_err(failed)
        };
        let Some((old, new)) = referenced(&self.old)?.zip(referenced(&self.new)?) else {
            return Ok(None);
        };
        let encoder = RowEncoder::of_keys(old.schema_ref())?;
        let [old_keys, new_keys] = [encoder.encode(&old)?, encoder.encode(&new)?];
        let acts = |row: usize| {
            let deletes = self.is_deletion[row];
            action(key, deletes).is_some()
                && (deletes || old_keys.row(row) != new_keys.row(row))
                && old.columns().iter().all(|column| column.is_valid(row))
        };
        let mask: BooleanArray = (0..old.num_rows()).map(|row| Some(acts(row))).collect();
        let acting = || mask.values().set_indices();
        Ok(Some(ParentChanges {
            foreign_key,
            old: filter_record_batch(&old, &mask).map_err(failed)?,
            new: filter_record_batch(&new, &mask).map_err(failed)?,
            is_deletion: acting().map(|row| self.is_deletion[row]).collect(),
            transactions: acting().map(|row| Arc::clone(&self.transactions[row])).collect(),
        }))
    }
}

fn versions(
    rows: &RecordBatch,
    new_values: &RecordBatch,
    versions: &[Version],
) -> Result<RecordBatch> {
    let own: Vec<_> = versions.iter().map(|(row, _)| (OWN, *row)).collect();
    let referencing: Vec<_> = versions.iter().map(|(_, source)| *source).collect();
    let columns =
        rows.schema_ref().fields().iter().zip(rows.columns()).map(
            |(field, column)| match new_values.column_by_name(field.name()) {
                Some(new) => interleave(
                    &[column.as_ref(), new, &new_null_array(field.data_type(), 1)],
                    &referencing,
                ),
                None => interleave(&[column.as_ref()], &own),
            },
        );
    record_batch(rows.schema(), columns.collect::<Result<_, _>>().map_err(failed)?, versions.len())
        .map_err(failed)
}

/// Applies the deletions of parents that a snapshot lacks to rows that were copied from it.
pub(super) fn apply_to_copy(
    rows: &RecordBatch,
    (key, parents): &(ForeignKey, ParentChanges),
    includes: &dyn Fn(&str) -> bool,
) -> Result<RecordBatch> {
    let encoder = RowEncoder::of_keys(&referencing(key, rows.schema_ref())?)?;
    let old = encoder.encode(&parents.old)?;
    let lacking =
        old.iter().zip(&parents.transactions).filter(|(_, transaction)| !includes(transaction));
    let deleted: HashSet<_> = lacking.map(|(values, _)| values).collect();
    let is_orphan: BooleanArray =
        encoder.encode(rows)?.iter().map(|values| Some(deleted.contains(&values))).collect();
    if key.on_delete == Some(Action::Cascade) {
        return not(&is_orphan)
            .and_then(|is_kept| filter_record_batch(rows, &is_kept))
            .map_err(failed);
    }
    let columns = rows.schema_ref().fields().iter().zip(rows.columns()).map(|(field, column)| {
        if key.columns.contains(field.name()) {
            nullif(column, &is_orphan)
        } else {
            Ok(ArrayRef::clone(column))
        }
    });
    record_batch(rows.schema(), columns.collect::<Result<_, _>>().map_err(failed)?, rows.num_rows())
        .map_err(failed)
}

#[cfg(test)]
mod tests {
    use arrow::array::Int32Array;
    use arrow::util::display::array_value_to_string;
    use rainstorm_core::connector::upstream::RemoteName;

    use super::*;

    fn batch(columns: &[(&str, &[i32])]) -> RecordBatch {
        let array = |values: &[i32]| Arc::new(Int32Array::from(values.to_vec())) as ArrayRef;
        RecordBatch::try_from_iter_with_nullable(
            columns.iter().map(|(name, values)| (name, array(values), true)),
        )
        .unwrap()
    }

    fn key(column: &str, parent_column: &str, on_delete: Action) -> ForeignKey {
        ForeignKey {
            name: "f".to_owned(),
            columns: vec![column.to_owned()],
            parent: RemoteName { schema: "s".to_owned(), table: "p".to_owned() },
            parent_columns: vec![parent_column.to_owned()],
            on_delete: Some(on_delete),
            on_update: Some(Action::Cascade),
            is_exact: true,
            is_chained: false,
        }
    }

    /// The parent 1 becomes 3, and then 3 and 2 are deleted.
    fn parents() -> ParentChanges {
        ParentChanges {
            foreign_key: 0,
            old: batch(&[("parent", &[1, 3, 2])]),
            new: batch(&[("parent", &[3, 3, 2])]),
            is_deletion: vec![false, true, true],
            transactions: ["a", "b", "c"].map(Into::into).into(),
        }
    }

    fn lines(changes: &RowChanges) -> String {
        let line = |(row, is_deletion): (usize, &bool)| {
            let [id, parent] = [0, 1]
                .map(|column| array_value_to_string(changes.rows.column(column), row).unwrap());
            format!("{}{id}:{parent}", if *is_deletion { '-' } else { '+' })
        };
        changes.is_deletion.iter().enumerate().map(line).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn each_action_sees_the_result_of_the_earlier_ones() {
        let rows = batch(&[("id", &[10, 20, 40]), ("parent", &[1, 2, 4])]);
        let effects =
            |action| Effects::of(&key("parent", "id", action), &parents(), &rows).unwrap();
        assert_eq!(lines(&effects(Action::Cascade).changes().unwrap()), "-10:1 +10:3 -10:3 -20:2");
        assert_eq!(
            lines(&effects(Action::SetNull).changes().unwrap()),
            "-10:1 +10:3 -10:3 +10: -20:2 +20:"
        );
        let below = effects(Action::Cascade)
            .for_child((0, &key("owner", "id", Action::Cascade)))
            .unwrap()
            .unwrap();
        assert_eq!(
            (below.old, below.is_deletion),
            (batch(&[("owner", &[10, 20])]), vec![true, true])
        );
    }

    #[test]
    fn a_copy_loses_the_rows_whose_parents_its_snapshot_still_has() {
        let rows = batch(&[("id", &[20, 30]), ("parent", &[2, 3])]);
        let cascade = (key("parent", "id", Action::Cascade), parents());
        let left = apply_to_copy(&rows, &cascade, &|transaction| transaction < "c").unwrap();
        assert_eq!(left, batch(&[("id", &[30]), ("parent", &[3])]));
    }
}
