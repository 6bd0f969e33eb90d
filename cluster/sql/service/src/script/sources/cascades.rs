//! Applies the foreign keys whose actions the log omits, within the open transaction.
//!
//! The affected rows are looked up in the mirror, and become ordinary changes. Those may set off the keys
//! of further tables. A generation whose changes cannot be known in this way stops, and is copied again. If its
//! own copy is under way, that is finished and served first, or frequent actions would never let one finish.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use arrow::compute::concat_batches;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{ForeignKey, ParentChanges, RemoteName, Subscription};
use rainstorm_relation::conform;
use rainstorm_timeline::Timeline;

use super::changes::{TableEvent, failed, named, nullable};
use super::foreign_keys::{Effects, omission};
use super::generation::Generation;
use super::open::OpenTransaction;
use super::spellings::UNKNOWN_CHARACTERS;
use super::status::Key;

/// How often one transaction may look up rows. Each lookup costs more than the last.
const LOOKUPS_MAX: usize = 2000;
const PARENT_IS_COPIED: &str = "its parent is being copied";
const NOT_COMPARABLE: &str = "its columns have a collation or are left out";

type Generations = BTreeMap<Key, Generation>;

/// Returns the foreign keys that the actions on a table can set off, each with its generation and its index.
fn chained_to(generations: &Generations, parent: &RemoteName) -> Vec<(Key, usize, ForeignKey)> {
    let followed = generations.iter().filter(|(_, generation)| !generation.is_stopped());
    let keys = followed.flat_map(|(child, generation)| {
        let keys = generation.subscription().shape.foreign_keys.iter().enumerate();
        keys.filter(|(_, key)| key.is_chained && key.parent == *parent)
            .map(|(index, key)| (*child, index, key.clone()))
    });
    keys.collect()
}

/// Returns the generation that has all rows of a table and follows the log, if there is one.
fn complete_generation(generations: &Generations, table: u64) -> Option<Key> {
    let mut own = generations.iter().filter(|(key, _)| key.0 == table);
    own.find(|(_, generation)| generation.is_complete()).map(|(key, _)| *key)
}

/// Handles an action of a foreign key that a generation cannot apply.
fn omit(generations: &mut Generations, first: Key, key: &ForeignKey, circumstance: &str) {
    let mut open = vec![(first, key.clone(), circumstance)];
    let mut seen = BTreeSet::new();
    while let Some((own, key, circumstance)) = open.pop() {
        let has_complete = complete_generation(generations, own.0).is_some();
        let Some(generation) = generations.get_mut(&own) else { continue };
        let cause = omission(&key, circumstance);
        if has_complete || !generation.omit_cascade(&key, &cause) {
            generation.stop(cause);
        } else if seen.insert(own) {
            let name = generation.subscription().name.clone();
            let children = chained_to(generations, &name).into_iter();
            open.extend(children.map(|(child, _, key)| (child, key, PARENT_IS_COPIED)));
        }
    }
}

/// Stops the generations that would miss actions, because the log is not read for one of their parents.
pub(super) fn stop_orphans(generations: &mut Generations) {
    let is_followed = |name: &RemoteName| {
        generations
            .values()
            .any(|generation| !generation.is_stopped() && generation.subscription().name == *name)
    };
    let orphans = generations.iter().filter(|(_, generation)| !generation.is_stopped()).filter_map(
        |(child, generation)| {
            let mut keys = generation.subscription().shape.foreign_keys.iter();
            Some((*child, keys.find(|key| key.is_chained && !is_followed(&key.parent))?.clone()))
        },
    );
    let orphans: Vec<_> = orphans.collect();
    for (child, key) in &orphans {
        let cause = omission(key, &format!("the source does not follow its parent {}", key.parent));
        generations.entry(*child).and_modify(|generation| generation.stop(cause));
    }
    if !orphans.is_empty() {
        stop_orphans(generations);
    }
}

/// Finds what changed parents do to the rows of a generation, or else says why that is unknown.
async fn effects_on(
    (own, table): (Key, &mut Generation),
    parents: ParentChanges,
    open: &mut OpenTransaction,
    (timeline, context): (&Arc<Timeline>, &ConnectorContext),
) -> Result<Result<Effects, &'static str>> {
    let shape = table.subscription().shape.clone();
    let key = &shape.foreign_keys[parents.foreign_key];
    open.lookups += 1;
    if !shape.can_look_up(key) {
        return Ok(Err(NOT_COMPARABLE));
    } else if open.lookups > LOOKUPS_MAX {
        return Ok(Err("a transaction has set it off too often"));
    }
    let key = shape.by_ids(key);
    let old = named(&parents.old, &key.columns)?;
    let parents = ParentChanges { old, new: named(&parents.new, &key.columns)?, ..parents };
    if !table.note_cascade(&key, &parents) {
        return Ok(Err("that cannot be applied to a copy which is under way"));
    }
    let rows = open.rows_of(own, table, timeline, context).await?;
    let Some(parents) = table.spellings.in_table(&rows, &parents, &shape, context).await? else {
        return Ok(Err(UNKNOWN_CHARACTERS));
    };
    let index = key.columns.iter().map(|id| table.relation.schema.index_of(id));
    let index = index.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    let found =
        timeline.rows_with_values(&rows, &index, std::slice::from_ref(&parents.old)).await?;
    let schema = nullable(&table.relation);
    let found = found.iter().map(|rows| conform(rows, &schema)).collect::<Result<Vec<_>>>()?;
    Effects::of(&key, &parents, &concat_batches(&schema, &found).map_err(failed)?).map(Ok)
}

/// Adds the effects of changed parents to the open transaction. All earlier ones must be committed.
pub(super) async fn apply(
    first: (Key, ParentChanges),
    generations: &mut Generations,
    open: &mut OpenTransaction,
    storage: (&Arc<Timeline>, &ConnectorContext),
) -> Result<()> {
    let mut queue = VecDeque::from([first]);
    while let Some((own, parents)) = queue.pop_front() {
        let Some(table) = generations.get_mut(&own).filter(|table| !table.is_stopped()) else {
            continue;
        };
        let Subscription { name, shape, .. } = table.subscription();
        let name = name.clone();
        let shape = shape.clone();
        let key = &shape.foreign_keys[parents.foreign_key];
        let effects = match effects_on((own, &mut *table), parents, open, storage).await? {
            Ok(effects) => effects,
            Err(circumstance) => {
                omit(generations, own, key, circumstance);
                continue;
            }
        };
        let is_complete = table.is_complete();
        if !effects.is_empty() {
            let changes = effects.changes()?;
            table.lose_track_of_misfits();
            table.spellings.note(&changes.rows);
            open.push(own, TableEvent::Changes(changes));
        }
        // One complete generation speaks for the table.
        let speaker = complete_generation(generations, own.0);
        for (child, index, mut key) in chained_to(generations, &name) {
            let is_concerned = if child.0 == own.0 {
                child == own
            } else {
                speaker.is_none_or(|known| known == own)
            };
            key.parent_columns =
                key.parent_columns.iter().map(|name| shape.id_of(name).to_owned()).collect();
            match effects.for_child((index, &key))? {
                _ if !is_concerned => {}
                _ if !is_complete => omit(generations, child, &key, PARENT_IS_COPIED),
                Some(changes) if changes.is_deletion.is_empty() => {}
                Some(changes) => queue.push_back((child, changes)),
                None => omit(generations, child, &key, NOT_COMPARABLE),
            }
        }
    }
    Ok(())
}
