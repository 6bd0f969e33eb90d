//! Counts the values that a copy of a table has lost.
//!
//! A table and its twin come from one decoder, so VERIFY cannot find these by comparing them.

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::Schema;
use rainstorm_catalog::OnError;
use rainstorm_core::connector::stored_columns::shown_name;
use rainstorm_core::connector::upstream::CopiedRows;
use rainstorm_core::wording::type_sql;
use serde::{Deserialize, Serialize};

use crate::script::differences::{Outcome, counted};

/// The way in which a value is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Fate {
    Skipped,
    Null,
    Inexact,
}

/// The values of one column that have had one fate.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Lost {
    count: u64,
    /// The database's text of the first value.
    example: String,
}

/// The losses of the rows that have been copied.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Losses {
    /// The number of rows with any lost value, including the skipped rows.
    rows: u64,
    skipped_rows: u64,
    /// Keyed by the index of the column.
    values: BTreeMap<usize, BTreeMap<Fate, Lost>>,
}

impl Losses {
    /// Notes the losses of a batch, before `policy` is applied to it.
    pub(super) fn note(&mut self, batch: &CopiedRows, policy: OnError) {
        let skips = policy == OnError::Skip;
        let mut rows: BTreeSet<_> = batch.misfits.iter().map(|misfit| misfit.row).collect();
        if skips {
            self.skipped_rows += rows.len() as u64;
        }
        let misfits = batch.misfits.iter();
        let lost = if skips { Fate::Skipped } else { Fate::Null };
        let misfits =
            misfits.map(|value| (value, if value.is_rounded { Fate::Inexact } else { lost }));
        let altered = batch.altered.iter().filter(|value| !(skips && rows.contains(&value.row)));
        let altered = altered.map(|value| {
            let is_null = batch.rows.column(value.column).is_null(value.row);
            (value, if is_null { Fate::Null } else { Fate::Inexact })
        });
        for (value, fate) in misfits.chain(altered) {
            let first = || Lost { count: 0, example: value.value.clone() };
            let of_column = self.values.entry(value.column).or_default();
            of_column.entry(fate).or_insert_with(first).count += 1;
        }
        rows.extend(batch.altered.iter().map(|value| value.row));
        self.rows += rows.len() as u64;
    }

    /// Adds the losses of further rows.
    pub(super) fn extend(&mut self, other: Self) {
        self.rows += other.rows;
        self.skipped_rows += other.skipped_rows;
        for (column, fates) in other.values {
            let own = self.values.entry(column).or_default();
            for (fate, Lost { count, example }) in fates {
                own.entry(fate).or_insert(Lost { count: 0, example }).count += count;
            }
        }
    }

    /// Adds the losses to the outcome of a table with these columns.
    pub(super) fn report(&self, columns: &Schema, outcome: &mut Outcome) {
        if self.rows == 0 {
            return;
        }
        outcome.lossy_rows = self.rows;
        outcome.compared_rows += self.skipped_rows;
        let values = self.values.iter();
        let values = values.flat_map(|(column, fates)| fates.iter().map(move |it| (column, it)));
        for (column, (fate, Lost { count, example })) in values {
            let field = columns.field(*column);
            let what = match fate {
                Fate::Skipped => format!("{} skipped", counted(*count, "row")),
                Fate::Null => format!("{} replaced by NULL", counted(*count, "value")),
                Fate::Inexact => format!("{} truncated or rounded", counted(*count, "value")),
            };
            outcome.losses.push(format!(
                "column '{}': {what}, because {} cannot hold values such as '{example}'",
                shown_name(field),
                type_sql(field.data_type())
            ));
        }
        outcome.remarks.push(format!(
            "the mirror has lost values of {}, which REPAIR cannot restore; correct them in the database, or \
             set 'column-types' with ALTER SOURCE … ALTER TABLE … SET",
            counted(self.rows, "row")
        ));
    }
}
