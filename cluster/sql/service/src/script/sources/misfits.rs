//! The values of a mirrored table that do not fit their columns.
//!
//! They arrive as NULL. By default a generation remembers which rows have them, so that the readers of
//! a column are held back only until the last such value has been corrected. A value that has
//! only too many places arrives rounded, and holds nothing back.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use rainstorm_catalog::OnError;
use rainstorm_core::connector::stored_columns::shown_name;
use rainstorm_core::connector::upstream::{Misfit, RowChanges};
use rainstorm_core::wording::type_sql;
use rainstorm_core::{Error, Result};
use rainstorm_relation::RowEncoder;
use rainstorm_timeline::Definition;
use serde::{Deserialize, Serialize};

use super::changes::filtered;

/// How many rows are remembered for one column.
const ROWS_MAX: usize = 1000;

/// The misfits of a table, by the id of their column.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Misfits(BTreeMap<String, OfColumn>);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct OfColumn {
    /// Describes the first value.
    description: String,
    /// A hash of the key of each row, or 0 in a table without a key.
    rows: Vec<u64>,
    /// Whether there may be other rows. Only a new copy then shows that none is left.
    has_others: bool,
    /// The first value that was rounded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rounded: Option<String>,
}

/// Completes "the column …".
fn describe(misfit: &Misfit, relation: &Definition) -> String {
    let declared = type_sql(relation.schema.field(misfit.column).data_type());
    format!(
        "has the value '{}', which does not fit {declared}; correct it, or set 'column-types', 'exclude-columns' \
         or 'on-error' with ALTER SOURCE … ALTER TABLE … SET",
        misfit.value
    )
}

/// Returns the changes that a policy lets a table take. Only `Isolate` leaves their misfits.
pub(super) fn admit(
    mut changes: RowChanges,
    policy: OnError,
    relation: &Definition,
) -> Result<RowChanges> {
    if changes.misfits.is_empty() || policy == OnError::Isolate {
        return Ok(changes);
    }
    let misfits = std::mem::take(&mut changes.misfits);
    if policy == OnError::Fail {
        let column = shown_name(relation.schema.field(misfits[0].column));
        return Err(Error::Invalid(format!(
            "column '{column}' {}",
            describe(&misfits[0], relation)
        )));
    } else if policy == OnError::Null {
        return Ok(changes);
    }
    let mut fits = vec![true; changes.is_deletion.len()];
    for misfit in &misfits {
        fits[misfit.row] = false;
    }
    // A copied row has no earlier version.
    if relation.key.is_empty() || changes.transactions.is_empty() {
        return filtered(&changes, &fits);
    }
    changes.incomplete.retain(|incomplete| fits[incomplete.row]);
    for misfit in &misfits {
        changes.is_deletion[misfit.row] = true;
    }
    Ok(changes)
}

fn hashes_of_keys(changes: &RowChanges, relation: &Definition) -> Result<Vec<u64>> {
    if relation.key.is_empty() {
        return Ok(vec![0; changes.is_deletion.len()]);
    }
    let key = relation
        .schema
        .project(&relation.key)
        .map_err(|error| Error::compute("read a key", error))?;
    let keys = RowEncoder::of_keys(&Arc::new(key))?.encode(&changes.rows)?;
    let hashes = keys.iter().map(|key| {
        let mut hasher = DefaultHasher::new();
        key.as_ref().hash(&mut hasher);
        hasher.finish()
    });
    Ok(hashes.collect())
}

impl OfColumn {
    fn has_nulls(&self) -> bool {
        self.has_others || !self.rows.is_empty()
    }

    fn add(&mut self, row: u64) {
        if self.rows.len() == ROWS_MAX || self.has_others {
            self.has_others = true;
            self.rows.clear();
        } else if row == 0 || !self.rows.contains(&row) {
            self.rows.push(row);
        }
    }

    fn remove(&mut self, row: u64) {
        if let Some(index) = self.rows.iter().position(|known| *known == row) {
            self.rows.swap_remove(index);
        }
    }
}

impl Misfits {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether NULL stands for any value.
    pub(super) fn has_nulls(&self) -> bool {
        self.0.values().any(OfColumn::has_nulls)
    }

    /// Returns whether a misfit changes nothing, because its column is known to be rounded.
    pub(super) fn knows(&self, misfit: &Misfit, relation: &Definition) -> bool {
        let column = self.0.get(relation.schema.field(misfit.column).name());
        misfit.is_rounded && column.is_some_and(|column| column.rounded.is_some())
    }

    /// Returns each column that has a rounded value, with the first.
    pub(super) fn rounded(&self) -> impl Iterator<Item = (String, String)> {
        self.0.iter().filter_map(|(name, column)| Some((name.clone(), column.rounded.clone()?)))
    }

    /// Returns a description for each column in which NULL stands for a value.
    pub(super) fn described(&self) -> impl Iterator<Item = (String, String)> {
        self.0.iter().filter(|(_, column)| column.has_nulls()).map(|(name, column)| {
            let remedy = if column.has_others {
                "; after a correction, run ALTER SOURCE … REFRESH TABLE"
            } else {
                ""
            };
            (name.clone(), format!("{}{remedy}", column.description))
        })
    }

    /// Notes the misfits of changes. If they `are_final`, it also forgets those that they correct.
    pub(super) fn note(
        &mut self,
        changes: &RowChanges,
        relation: &Definition,
        are_final: bool,
    ) -> Result<()> {
        let name = |column: usize| relation.schema.field(column).name();
        for misfit in changes.misfits.iter().filter(|misfit| misfit.is_rounded) {
            if !self.knows(misfit, relation) {
                self.0.entry(name(misfit.column).clone()).or_default().rounded =
                    Some(misfit.value.clone());
            }
        }
        let mut misfits = changes.misfits.iter().filter(|misfit| !misfit.is_rounded).peekable();
        if !self.has_nulls() && misfits.peek().is_none() {
            return Ok(());
        }
        let mut incomplete = changes.incomplete.iter().peekable();
        for (row, key) in hashes_of_keys(changes, relation)?.into_iter().enumerate() {
            let omitted = incomplete.next_if(|incomplete| incomplete.row == row);
            let is_omitted = |column: &String| {
                omitted.is_some_and(|row| row.columns.iter().any(|own| name(*own) == column))
            };
            for (column, known) in
                self.0.iter_mut().filter(|_| are_final && !relation.key.is_empty())
            {
                if !is_omitted(column) {
                    known.remove(key);
                } else if known.has_nulls() && omitted.is_some_and(|row| row.moved_to.is_some()) {
                    known.has_others = true;
                }
            }
            while let Some(misfit) = misfits.next_if(|misfit| misfit.row == row) {
                let known = self.0.entry(name(misfit.column).clone()).or_default();
                if !known.has_nulls() {
                    known.description = describe(misfit, relation);
                }
                if !changes.is_deletion[row] {
                    known.add(key);
                } else if are_final {
                    known.remove(key);
                }
            }
        }
        self.0.retain(|_, column| column.has_nulls() || column.rounded.is_some());
        Ok(())
    }

    /// Adds the misfits of copied rows.
    pub(super) fn extend(&mut self, copied: Self) {
        for (name, column) in copied.0 {
            let known = self.0.entry(name).or_default();
            if !known.has_nulls() {
                known.description = column.description;
            }
            known.rounded = known.rounded.take().or(column.rounded);
            known.has_others |= column.has_others;
            column.rows.into_iter().for_each(|row| known.add(row));
        }
    }

    /// Forgets those of the columns that a relation no longer has.
    pub(super) fn retain(&mut self, relation: &Definition) {
        self.0.retain(|id, _| relation.schema.fields().find(id).is_some());
    }

    /// Notes that rows have changed without showing their misfits.
    pub(super) fn lose_track(&mut self) {
        self.0.values_mut().for_each(|column| column.has_others = column.has_nulls());
    }
}
