//! Compares a query with the one that wrote a checkpoint.
//!
//! A change is compatible if it affects only future rows. It is incompatible if state would be
//! lost, missing or misread, or if a retraction would differ from the row that was written before
//! the checkpoint.

use rainstorm_core::wording::with_sql_types;

use super::{Outline, Part, Role, StoredColumn, Updates};
use crate::checkpoint::manifest::Manifest;
use crate::checkpoint::migration;

/// The kind of checkpoint that a job starts from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    /// One of its own checkpoints, so it must continue to write the same tables.
    OwnCheckpoint,
    /// A savepoint of any job, so it may write other tables.
    Savepoint,
}

/// Describes each incompatible change. `now` has the checkpoint's ids wherever its parts were
/// matched.
pub(crate) fn incompatible_changes(
    now: &Outline,
    manifest: &Manifest,
    start: Start,
) -> Vec<String> {
    let before = manifest.query.as_deref().cloned().unwrap_or_else(|| migration::outline(manifest));
    let (sinks, parts): (Vec<_>, Vec<_>) = now.0.iter().partition(|part| part.is_sink());
    let (old_sinks, old_parts): (Vec<_>, Vec<_>) = before.0.iter().partition(|it| it.is_sink());
    let mut changes = unmatched(&old_parts, &parts);
    if changes.is_empty() && start == Start::OwnCheckpoint && !old_sinks.is_empty() {
        changes = other_tables(&old_sinks, &sinks);
    }
    // A finished job emits nothing more, and earlier releases did not record what is compared
    // below.
    if !changes.is_empty() || manifest.checkpoint.last || manifest.query.is_none() {
        return changes;
    }
    for part in parts {
        let Some(old) = old_parts.iter().find(|old| old.id == part.id) else { continue };
        changes.extend(changed_updates(old, part).or_else(|| changed_columns(old, part)));
    }
    let results = sinks.iter().filter(|sink| !sink.is_side_output);
    changes.extend(results.filter_map(|sink| changed_output(&old_sinks, sink)));
    changes.dedup();
    changes
}

/// Returns the titles of the parts whose state or retractions are not computed exactly as in the
/// checkpoint. Without an outline, that cannot be ruled out for any operator.
pub(crate) fn reinterpreted(now: &Outline, manifest: &Manifest) -> Vec<String> {
    let is_same = |old: &Part, new: &Part| {
        let lineages = |part: &Part| part.stored.iter().map(|it| it.lineage).collect::<Vec<_>>();
        old.structure == new.structure
            && lineages(old) == lineages(new)
            && changed_updates(old, new).is_none()
    };
    let differs = |part: &&Part| match &manifest.query {
        Some(before) if part.is_sink() => {
            before.0.iter().any(|old| old.id == part.id && changed_updates(old, part).is_some())
        }
        Some(before) => !before.0.iter().any(|old| old.id == part.id && is_same(old, part)),
        None => matches!(part.role, Role::Operator(_)),
    };
    now.0.iter().filter(differs).map(|part| part.title.clone()).collect()
}

/// Returns the title of a table that both the query and the checkpoint's query write.
pub(crate) fn shared_table(now: &Outline, manifest: &Manifest) -> Option<String> {
    let before = manifest.query.as_deref().cloned().unwrap_or_else(|| migration::outline(manifest));
    let is_shared = |sink: &&Part| {
        // Earlier releases recorded only the names of tables.
        let is_same = |old: &Part| match manifest.query {
            Some(_) => old.role == sink.role,
            None => old.is_sink() && old.title == sink.title,
        };
        matches!(sink.role, Role::Sink(Some(_))) && before.0.iter().any(is_same)
    };
    now.0.iter().find(is_shared).map(|sink| sink.title.clone())
}

/// Describes the sources and operators that only one of the queries has.
fn unmatched(before: &[&Part], now: &[&Part]) -> Vec<String> {
    let lacking = |parts: &[&Part], part: &Part| parts.iter().all(|other| other.id != part.id);
    let mut removed: Vec<_> = before.iter().filter(|part| lacking(now, part)).collect();
    let (mut changes, mut downstream) = (Vec::new(), None);
    for part in now.iter().filter(|part| lacking(before, part) && !part.is_side_output) {
        let same_role = || removed.iter().enumerate().filter(|(_, old)| old.role == part.role);
        let closest = same_role().find(|(_, old)| old.title == part.title);
        let Some((place, old)) = closest.or_else(|| same_role().next()) else {
            changes.push(format!("{} is new, and the checkpoint has no state for it", part.title));
            continue;
        };
        let changed = changed_clauses(old, part);
        if changed.is_empty() {
            downstream.get_or_insert(format!("the input of {} changed", part.title));
        }
        changes.extend(changed);
        removed.remove(place);
    }
    let lost = |part: &&Part| format!("{} was removed, and its state would be lost", part.title);
    changes.extend(removed.into_iter().map(lost));
    // An id also changes when an upstream id does. That is reported only if nothing else is.
    if changes.is_empty() { downstream.into_iter().collect() } else { changes }
}

fn changed_clauses(old: &Part, new: &Part) -> Vec<String> {
    if old.clauses.is_empty() {
        let clauses: Vec<_> = new.clauses.iter().map(|(name, _)| name.as_str()).collect();
        return vec![format!(
            "the {} or the input of {} changed",
            clauses.join(", the "),
            new.title
        )];
    }
    let pairs = old.clauses.iter().zip(&new.clauses).filter(|((_, old), (_, new))| old != new);
    let change = |((name, was), (_, now)): (&(String, String), &(String, String))| {
        format!("the {name} of {} changed {}", old.title, was_and_now(was, now))
    };
    pairs.map(change).collect()
}

/// Names the tables that only one of the queries writes. A new table would lack its first rows, and
/// what is staged for a removed one would never be published. A dead-letter table may be new.
fn other_tables(before: &[&Part], now: &[&Part]) -> Vec<String> {
    let has_id = |parts: &[&Part], part: &Part| parts.iter().any(|other| other.id == part.id);
    let has_title = |parts: &[&Part], part: &Part| parts.iter().any(|it| it.title == part.title);
    let removed = before.iter().filter(|old| !has_id(now, old) && !has_title(now, old));
    let removed = removed.map(|old| format!("the INSERT into {} was removed", old.title));
    let added = now.iter().filter(|new| !has_id(before, new) && !new.is_side_output).map(|new| {
        let how = if has_title(before, new) { "reads other rows" } else { "is new" };
        format!("the INSERT into {} {how}", new.title)
    });
    removed.chain(added).collect()
}

fn changed_columns(old: &Part, new: &Part) -> Option<String> {
    let has = |part: &Part, column: &StoredColumn| {
        part.stored.iter().any(|other| other.lineage == column.lineage)
    };
    let fits = |(was, now): (&StoredColumn, &StoredColumn)| {
        // An edited expression applies to future rows. One that has only moved would be misread.
        let is_edited = was.computed && now.computed && !has(new, was) && !has(old, now);
        was.data_type == now.data_type
            && (was.lineage == now.lineage || was.name == now.name || is_edited)
    };
    if old.stored.len() == new.stored.len() && old.stored.iter().zip(&new.stored).all(fits) {
        return None;
    }
    let names = |part: &Part| {
        let names: Vec<_> = part.stored.iter().map(|column| column.name.as_str()).collect();
        with_sql_types(&names.join(", "))
    };
    let (was, now) = (names(old), names(new));
    Some(if was == now {
        format!("the types of the columns that {} stores changed ({now})", new.title)
    } else {
        let change = was_and_now(&was, &now);
        format!("the SELECT list needs other columns than {} has stored {change}", new.title)
    })
}

/// Checks that a sink's retractions find the rows that were written before the checkpoint.
fn changed_output(before: &[&Part], sink: &Part) -> Option<String> {
    let is_stored = sink.role != Role::Sink(None);
    let is_same_table =
        |old: &&&Part| old.role == sink.role && (is_stored || old.title == sink.title);
    let mut same_table = before.iter().filter(is_same_table).peekable();
    if same_table.peek().is_none() {
        let text = format!("{} does not contain the rows that the query would retract", sink.title);
        return (is_stored && !sink.updates.is_empty()).then_some(text);
    }
    // Several INSERTs may write one table.
    let same_id = before.iter().find(|old| old.id == sink.id).filter(is_same_table);
    let mut changes: Vec<_> = match same_id {
        Some(old) => vec![changed_updates(old, sink)],
        None => same_table.map(|old| changed_updates(old, sink)).collect(),
    };
    if changes.contains(&None) { None } else { changes.swap_remove(0) }
}

fn changed_updates(old: &Part, new: &Part) -> Option<String> {
    const CONSEQUENCE: &str = "so retractions would not match the rows already written";
    if old.updates.len() != new.updates.len() {
        return Some(format!("the updated input of {} changed, {CONSEQUENCE}", new.title));
    }
    let changed = |(old, new): (&Updates, &Updates)| {
        let clauses = [
            ("HAVING or WHERE condition", &old.conditions, &new.conditions),
            ("SELECT list", &old.columns, &new.columns),
        ];
        let (clause, was, now) =
            clauses.into_iter().find(|(_, was, now)| was.digest != now.digest)?;
        let change = was_and_now(&was.sql, &now.sql);
        Some(format!("the {clause} above {} changed {change}, {CONSEQUENCE}", new.origin))
    };
    old.updates.iter().zip(&new.updates).find_map(changed)
}

fn was_and_now(was: &str, now: &str) -> String {
    let shown = |text: &str| if text.is_empty() { "none".to_owned() } else { text.to_owned() };
    if was == now {
        format!("(in {now})")
    } else {
        format!("(was {}; now {})", shown(was), shown(now))
    }
}
