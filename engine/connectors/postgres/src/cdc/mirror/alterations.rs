//! Follows the columns that are renamed, dropped or widened, without a new copy.
//!
//! A revision only changes the names in a subscription. Its fingerprint stays otherwise as it was, so the next
//! check still proves that no value has changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use rainstorm_core::Result;
use rainstorm_core::connector::stored_columns::is_widening;
use rainstorm_core::connector::upstream::{Revision, Subscription};

use super::catalog::{BEGIN_SNAPSHOT, Catalog, Definition};
use super::columns::Choices;
use super::stored::State;
use crate::catalog::RemoteColumn;
use crate::cdc::fingerprint::Fingerprint;
use crate::types::Family;

/// Returns the revision to a subscription that has no new columns.
pub(super) fn revision(subscription: Subscription, state: &State) -> Revision {
    Revision::Extended {
        subscription: Box::new(Subscription { state: state.encode(), ..subscription }),
        values: RecordBatch::new_empty(Arc::new(Schema::empty())),
    }
}

/// Returns the highest column number that a subscription knows, if all later columns still exist. Otherwise the
/// log may have a dropped column with the name of a present one.
pub(super) fn last_known_number(
    state: &State,
    table: &Definition,
    all: &[RemoteColumn],
) -> Option<i16> {
    let has_no_gap = |last: &i16| {
        let later = all.iter().map(|column| column.number).filter(|number| number > last);
        later.eq(last + 1..=table.last_number)
    };
    state.last_number.filter(has_no_gap).filter(|_| state.descendants.is_empty())
}

/// Returns the revision that keeps the excluded columns out under their new names, if any has been renamed.
pub(super) fn with_renamed_exclusions(
    subscription: &Subscription,
    state: &State,
    all: &[RemoteColumn],
) -> Option<Revision> {
    let mut selection = subscription.selection.clone();
    let mut state = state.clone();
    for name in &subscription.selection.excluded {
        let number = state.fingerprint.number_of(name);
        let Some(column) = all.iter().find(|column| Some(column.number) == number) else {
            continue;
        };
        if selection.exclude(&column.name) {
            state.left_out.push(column.name.clone());
            state.former_names.insert(name.clone(), None);
        }
    }
    state.digest = None;
    (selection != subscription.selection)
        .then(|| revision(Subscription { selection, ..subscription.clone() }, &state))
}

/// Returns the revision for renamed and dropped columns, if there are any and the log's names are unambiguous.
pub(super) async fn with_present_names(
    catalog: &Catalog,
    mut subscription: Subscription,
    mut state: State,
) -> Result<Option<Revision>> {
    catalog.run(BEGIN_SNAPSHOT).await?;
    let table = catalog.definition(state.oid).await?;
    let all = RemoteColumn::all(catalog, state.oid).await?;
    catalog.run("COMMIT").await?;
    if let Some(revision) = with_renamed_exclusions(&subscription, &state, &all) {
        return Ok(Some(revision));
    } else if table.and_then(|table| last_known_number(&state, &table, &all)).is_none() {
        return Ok(None);
    }
    let known = state.fingerprint.clone();
    let names: Vec<_> = subscription.shape.names().cloned().collect();
    let mut has_changed = false;
    for (index, from) in names.iter().enumerate().rev() {
        let to = all.iter().find(|column| Some(column.number) == known.number_of(from));
        let to = to.map(|column| &column.name);
        if to == Some(from) {
            continue;
        }
        let is_free = |name: &String| {
            known.number_of(name).is_none()
                && state.former_names.get(name).is_none_or(|present| present.as_ref() == Some(from))
        };
        let Subscription { shape, selection, .. } = &mut subscription;
        match to {
            _ if all.iter().any(|column| column.name == *from) => return Ok(None),
            Some(to) if is_free(to) => {
                shape.rename_column(from, to);
                selection.rename_column(from, to);
            }
            None if !shape.key.contains(&index) && state.types.len() > 1 => {
                shape.remove_column(index);
                state.types.remove(index);
            }
            _ => return Ok(None),
        }
        rename(&mut state, from, to);
        has_changed = true;
    }
    state.digest = None;
    Ok(has_changed.then(|| revision(subscription, &state)))
}

/// Renames a column in a state, or without a new name removes it.
fn rename(state: &mut State, from: &String, to: Option<&String>) {
    fn rename_key<T>(map: &mut BTreeMap<String, T>, from: &str, to: Option<&String>) {
        let value = map.remove(from);
        map.extend(to.cloned().zip(value));
    }
    rename_key(&mut state.forms, from, to);
    rename_key(&mut state.added, from, to);
    state.fingerprint.rename_column(from, to.cloned());
    state.former_names.retain(|former, _| Some(former) != to);
    state.former_names.insert(from.clone(), Some(from.clone()));
    let own = state.former_names.values_mut().filter(|present| present.as_ref() == Some(from));
    own.for_each(|present| *present = to.cloned());
}

/// Returns the revision for the `numeric` columns that have gained digits before the point, if there are any.
/// The server rewrites no row for that.
pub(super) async fn with_wider_types(
    catalog: &Catalog,
    choices: &Choices<'_>,
    (table, present): (&Definition, &Fingerprint),
    (subscription, state): (&Subscription, &State),
) -> Result<Option<Revision>> {
    let retyped = subscription.shape.names().zip(&state.types).filter(|(name, first)| {
        Family::of(first.0) == Family::Numeric && present.type_of(name) != Some(**first)
    });
    let retyped: Vec<_> = retyped.map(|(name, _)| name).collect();
    if retyped.is_empty() {
        return Ok(None);
    }
    let mut shape = subscription.shape.clone();
    let mut state = state.clone();
    for column in choices.columns(catalog, table).await?.unwrap_or_default() {
        let name = column.field.name();
        let wider = column.field.data_type();
        if retyped.contains(&name) && shape.type_of(name).is_some_and(|own| is_widening(own, wider))
        {
            shape.widen_column(name, wider, column.details.declared);
            state.forms.extend(column.form.map(|form| (name.clone(), form)));
        }
    }
    let is_wider = shape != subscription.shape;
    Ok(is_wider.then(|| revision(Subscription { shape, ..subscription.clone() }, &state)))
}

/// Returns the names that the columns of a table had in an earlier state, by their present names.
pub(super) fn former_names(earlier: &State, later: &State) -> BTreeMap<String, String> {
    let former = |name: &String| {
        let number = later.fingerprint.number_of(name);
        let mut names = earlier.fingerprint.column_names();
        let former = names.find(|former| earlier.fingerprint.number_of(former) == number)?;
        Some((name.clone(), former.clone()))
    };
    later
        .fingerprint
        .column_names()
        .filter(|_| earlier.oid == later.oid)
        .filter_map(former)
        .collect()
}
