//! Computes aggregates, row numbers and sets, and stores them after the sources of each row.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_sql_service::service::error::Result;

use super::super::datum::{Datum, Row};
use super::scope::{Env, Expr, Extra, Joined, Order, compare, values};

/// Returns a row for each group, with its aggregates. Without keys, `blank` stands for no rows.
pub(super) fn group(
    rows: Vec<Joined>,
    keys: &[Expr],
    extras: &[Extra],
    blank: &Joined,
    outer: &Env<'_>,
) -> Result<Vec<Joined>> {
    let mut groups = partitioned(rows, keys, outer)?;
    if keys.is_empty() {
        groups.entry(Vec::new()).or_default();
    }
    let reduce = |rows: Vec<Joined>| {
        let mut first = rows.first().unwrap_or(blank).clone();
        let mut stored = vec![Datum::Null; extras.len()];
        for (value, extra) in stored.iter_mut().zip(extras) {
            let Extra::Aggregate { fold, arguments, order, is_distinct } = extra else { continue };
            *value = outer.context.scoped(|| {
                let rows = sorted(rows.iter(), order, outer)?.into_iter();
                let all = rows.map(|row| values(arguments, &outer.with(row)));
                let (mut all, mut seen) = (all.collect::<Result<Vec<_>>>()?, BTreeSet::new());
                all.retain(|row| !is_distinct || seen.insert(row.clone()));
                fold(&all)
            })?;
        }
        store(&mut first, stored, outer).map(|()| first)
    };
    groups.into_values().map(reduce).collect()
}

/// Adds the values of each `row_number()`.
pub(super) fn number(
    mut rows: Vec<Joined>,
    extras: &[Extra],
    outer: &Env<'_>,
) -> Result<Vec<Joined>> {
    for (index, extra) in extras.iter().enumerate() {
        let Extra::RowNumber { partition, order } = extra else { continue };
        for part in partitioned(std::mem::take(&mut rows), partition, outer)?.into_values() {
            for (number, mut row) in (1..).zip(sorted(part.into_iter(), order, outer)?) {
                let mut stored = stored_in(&row, extras);
                stored[index] = Datum::Int(number);
                store(&mut row, stored, outer)?;
                rows.push(row);
            }
        }
    }
    Ok(rows)
}

/// Repeats each row for the elements of its sets, which advance together.
pub(super) fn expand(rows: Vec<Joined>, extras: &[Extra], outer: &Env<'_>) -> Result<Vec<Joined>> {
    let sets = extras.iter().enumerate().filter_map(|(index, extra)| match extra {
        Extra::Set(all) => Some((index, all.clone())),
        _ => None,
    });
    let (places, sets): (Vec<_>, Vec<_>) = sets.unzip();
    if sets.is_empty() {
        return Ok(rows);
    }
    let mut expanded = Vec::new();
    for row in rows {
        let arrays = values(&sets, &outer.with(&row))?;
        for position in 0..arrays.iter().map(|it| it.elements().len()).max().unwrap_or(0) {
            let (mut row, mut stored) = (row.clone(), stored_in(&row, extras));
            for (place, array) in places.iter().zip(&arrays) {
                stored[*place] = array.elements().get(position).cloned().into();
            }
            store(&mut row, stored, outer)?;
            expanded.push(row);
        }
    }
    Ok(expanded)
}

fn stored_in(row: &Joined, extras: &[Extra]) -> Vec<Datum> {
    let stored = row.last().and_then(Option::as_deref);
    stored.map_or_else(|| vec![Datum::Null; extras.len()], <[_]>::to_vec)
}

fn store(row: &mut Joined, stored: Vec<Datum>, outer: &Env<'_>) -> Result<()> {
    outer.context.hold(size_of_val(&row[..]) + size_of_val(&stored[..]))?;
    row.pop();
    row.push(Some(Row::from(stored)));
    Ok(())
}

fn partitioned(
    rows: Vec<Joined>,
    keys: &[Expr],
    outer: &Env<'_>,
) -> Result<BTreeMap<Vec<Datum>, Vec<Joined>>> {
    let mut parts = BTreeMap::<_, Vec<_>>::new();
    for row in rows {
        parts.entry(values(keys, &outer.with(&row))?).or_default().push(row);
    }
    Ok(parts)
}

fn sorted<T: AsRef<[Option<Row>]>>(
    rows: impl Iterator<Item = T>,
    order: &Order,
    outer: &Env<'_>,
) -> Result<Vec<T>> {
    let keyed = rows.map(|row| Ok((values(&order.keys, &outer.with(row.as_ref()))?, row)));
    let mut keyed = keyed.collect::<Result<Vec<_>>>()?;
    keyed.sort_by(|left, right| compare(&left.0, &right.0, &order.options));
    Ok(keyed.into_iter().map(|(_, row)| row).collect())
}
