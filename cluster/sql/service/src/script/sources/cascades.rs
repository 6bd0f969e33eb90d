//! Applies the foreign keys whose actions the log omits, within the open transaction.
//!
//! The affected rows are looked up in the mirror, and become ordinary changes. Those may set off the keys
//! of further tables. A generation whose changes cannot be known in this way stops, and is copied again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use arrow::compute::concat_batches;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{ForeignKey, ParentChanges, RemoteName};
use rainstorm_relation::conform;
use rainstorm_timeline::Timeline;

use super::changes::{TableEvent, failed, nullable};
use super::foreign_keys::Effects;
use super::generation::Generation;
use super::open::OpenTransaction;
use super::status::Key;

/// How often one transaction may look up rows. Each lookup costs more than the last.
const LOOKUPS_MAX: usize = 2000;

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

fn stop(generations: &mut Generations, child: Key, key: &ForeignKey, circumstance: &str) {
    let cause =
        format!("the log omits what its foreign key '{}' does, and {circumstance}", key.name);
    generations.entry(child).and_modify(|generation| generation.stop(cause));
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
        stop(
            generations,
            *child,
            key,
            &format!("the source does not follow its parent {}", key.parent),
        );
    }
    if !orphans.is_empty() {
        stop_orphans(generations);
    }
}

/// Adds the effects of changed parents to the open transaction. All earlier ones must be committed.
pub(super) async fn apply(
    first: (Key, ParentChanges),
    generations: &mut Generations,
    open: &mut OpenTransaction,
    (timeline, context): (&Arc<Timeline>, &ConnectorContext),
) -> Result<()> {
    let mut queue = VecDeque::from([first]);
    while let Some((own, parents)) = queue.pop_front() {
        let Some(table) = generations.get_mut(&own).filter(|table| !table.is_stopped()) else {
            continue;
        };
        let (name, key) = (
            table.subscription().name.clone(),
            table.subscription().shape.foreign_keys[parents.foreign_key].clone(),
        );
        open.lookups += 1;
        if open.lookups > LOOKUPS_MAX {
            stop(generations, own, &key, "a transaction has set it off too often");
            continue;
        } else if !table.note_cascade(&key, &parents) {
            stop(generations, own, &key, "that cannot be applied to a copy which is under way");
            continue;
        }
        let (relation, is_copying) = (Arc::clone(&table.relation), table.is_copying());
        let rows = open.rows_of(own, table, timeline, context).await?;
        let index = key
            .columns
            .iter()
            .map(|name| relation.schema.index_of(name))
            .collect::<Result<Vec<_>, _>>();
        let found = timeline
            .rows_with_values(&rows, &index.map_err(failed)?, std::slice::from_ref(&parents.old))
            .await?;
        let schema = nullable(&relation);
        let found = found.iter().map(|rows| conform(rows, &schema)).collect::<Result<Vec<_>>>()?;
        let effects =
            Effects::of(&key, &parents, &concat_batches(&schema, &found).map_err(failed)?)?;
        if !effects.is_empty() {
            table.lose_track_of_misfits();
            open.push(own, TableEvent::Changes(effects.changes()?));
        }
        // One complete generation speaks for the table.
        let is_complete = |(known, table): &(&Key, &Generation)| {
            known.0 == own.0 && !table.is_copying() && !table.is_stopped()
        };
        let speaker = generations.iter().find(is_complete).map(|(known, _)| *known);
        for (child, index, key) in chained_to(generations, &name) {
            let is_concerned = if child.0 == own.0 {
                child == own
            } else {
                speaker.is_none_or(|known| known == own)
            };
            match effects.for_child((index, &key))? {
                _ if !is_concerned => {}
                _ if is_copying => stop(generations, child, &key, "its parent is being copied"),
                Some(changes) if changes.is_deletion.is_empty() => {}
                Some(changes) if key.is_exact => queue.push_back((child, changes)),
                _ => stop(generations, child, &key, "its columns have a collation or are left out"),
            }
        }
    }
    Ok(())
}
