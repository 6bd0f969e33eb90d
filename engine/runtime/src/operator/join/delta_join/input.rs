//! Reads the rows of one input that have given keys, before or after a tick.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::{cast, filter_record_batch};
use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::physical_expr::PhysicalExprRef;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hashbrown::HashTable;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::connector::indexed::Found;
use rainstorm_core::hash::{hash_columns, hash_keys};
use rainstorm_core::memory::Reservation;
use rainstorm_core::{Error, Result};

use super::{Keys, MEMORY_HOLDER, Rows, Tick, Version, later};
use crate::operator::join::probe::keys::without_nulls;
use crate::state::memory::group_table::GroupTable;

impl Tick {
    /// Returns at least the rows of an input that have one of the keys and pass the filter.
    pub(super) fn input_rows<'a>(
        &'a self,
        index: usize,
        version: Version,
        keys: Option<Keys>,
        filter: Option<&'a PhysicalExprRef>,
    ) -> Rows<'a> {
        let (input, schema) = (&self.inputs[index], &self.plan.inputs[index].schema);
        later(async move {
            let keys = match (keys, filter) {
                (Some(keys), Some(filter)) => Some(self.with_constants(index, keys, filter)?),
                (keys, _) => keys,
            };
            let sample = keys.as_ref().and_then(|keys| keys.sample.clone());
            let wanted = keys.map(|keys| Wanted::new(keys, schema)).transpose()?.map(Arc::new);
            if wanted.as_ref().is_some_and(|wanted| wanted.hashes.is_empty()) {
                return Ok(stream::empty().boxed());
            }
            let mut undo = None;
            if version == Version::Old && input.has_changes() {
                undo = self.undo(index, wanted.as_deref()).await?;
            }
            let mut found = None;
            let must_scan = self.is_first || self.scanned_share(index).is_some();
            if let Some(wanted) = wanted.as_ref().filter(|_| !must_scan) {
                let (columns, keys) = (&wanted.columns, wanted.keys.columns());
                found = match &sample {
                    Some(sample) => input.look_up_some(columns, keys, sample.rows_per_key).await,
                    None => {
                        input.look_up(columns, keys).await.map(|rows| Found { rows, is_cut: false })
                    }
                };
            }
            let is_cut = found.as_ref().is_some_and(|found| found.is_cut);
            if let Some(sample) = sample.filter(|_| is_cut) {
                sample.cut();
            }
            let rows = if let Some(found) = found {
                stream::iter(found.rows).map(Batch::insert).map(Ok).boxed()
            } else {
                let filter = filter.filter(|_| undo.is_none());
                let scanned = self.counted(match self.scanned_share(index) {
                    Some(share) => input.scan_share(filter, share),
                    None => input.scan(filter),
                });
                let select = move |batch: Result<Batch>| match &wanted {
                    Some(wanted) => wanted.candidates(&batch?),
                    None => batch,
                };
                scanned.map(select).boxed()
            };
            Ok(match undo {
                Some(undo) => undo.apply(rows, is_cut),
                None => rows,
            })
        })
    }

    /// Returns whether an index of an input is ready, and no key has many more rows than `rows_per_key`.
    pub(super) async fn has_few_rows(
        &self,
        index: usize,
        keys: Keys,
        rows_per_key: usize,
    ) -> Result<bool> {
        let wanted = Wanted::new(keys, &self.plan.inputs[index].schema)?;
        let found =
            self.inputs[index].look_up_some(&wanted.columns, wanted.keys.columns(), rows_per_key);
        Ok(found.await.is_some_and(|found| !found.is_cut))
    }

    /// Collects the changes of the wanted rows of an input, if there are any.
    async fn undo(&self, index: usize, wanted: Option<&Wanted>) -> Result<Option<Undo>> {
        let source = &self.plan.inputs[index];
        let mut undo = Undo {
            table: source.table.clone(),
            retracted: Vec::new(),
            inserted: GroupTable::of_rows(source.schema.fields())?,
            copies: Vec::new(),
            memory: self.memory.hold(MEMORY_HOLDER, 0)?,
        };
        let (mut changes, mut exact) = (self.inputs[index].changes(), None);
        while let Some(mut batch) = changes.try_next().await? {
            if let Some(wanted) = wanted {
                batch = wanted.select(&wanted.candidates(&batch)?, &mut exact)?;
            }
            undo.add(&batch)?;
        }
        Ok(Some(undo).filter(|undo| !undo.retracted.is_empty() || !undo.copies.is_empty()))
    }
}

/// Keys in the types of an input's columns.
struct Wanted {
    columns: Vec<usize>,
    keys: RecordBatch,
    hashes: HashTable<u64>,
}

impl Wanted {
    fn new(Keys { columns, values, .. }: Keys, schema: &SchemaRef) -> Result<Self> {
        let failed = |error| Error::compute("compute the keys of a lookup", error);
        let field = |column: &usize| schema.field(*column).clone().with_nullable(true);
        let fields =
            Arc::new(arrow::datatypes::Schema::new(columns.iter().map(field).collect::<Vec<_>>()));
        // A number that the column cannot hold becomes NULL.
        let typed = |(values, field): (&ArrayRef, &FieldRef)| cast(values, field.data_type());
        let typed = values.iter().zip(fields.fields()).map(typed).collect::<Result<_, _>>();
        let mut keys =
            record_batch(fields, typed.map_err(failed)?, values[0].len()).map_err(failed)?;
        if let Some(valid) = without_nulls(&keys, 0..columns.len()) {
            keys = filter_record_batch(&keys, &BooleanArray::new(valid.into_inner(), None))
                .map_err(failed)?;
        }
        let mut hashes = HashTable::new();
        for hash in hashes_of(keys.columns())? {
            hashes.entry(hash, |known| *known == hash, |known| *known).or_insert(hash);
        }
        Ok(Self { columns, keys, hashes })
    }

    /// Returns the rows whose keys have a wanted hash.
    fn candidates(&self, batch: &Batch) -> Result<Batch> {
        let hashes = hash_keys(batch.rows(), &self.columns)?;
        let is_wanted = |hash: &u64| self.hashes.find(*hash, |known| known == hash).is_some();
        batch.filter(&BooleanArray::from(hashes.iter().map(is_wanted).collect::<Vec<_>>()))
    }

    /// Returns exactly the rows with a wanted key. `known` is filled with these keys and their number.
    fn select(&self, batch: &Batch, known: &mut Option<(GroupTable, usize)>) -> Result<Batch> {
        if batch.is_empty() {
            return Ok(batch.clone());
        }
        let (table, count) = if let Some(known) = known {
            known
        } else {
            let mut table = GroupTable::new(self.keys.schema_ref().fields())?;
            ids_of(&mut table, self.keys.columns())?;
            let count = table.id_bound();
            known.insert((table, count))
        };
        let keys: Vec<_> = self.columns.iter().map(|key| batch.column(*key).clone()).collect();
        let is_wanted = ids_of(table, &keys)?.into_iter().map(|id| (id as usize) < *count);
        batch.filter(&BooleanArray::from(is_wanted.collect::<Vec<_>>()))
    }
}

/// Turns the rows after a tick into those before it.
struct Undo {
    table: String,
    retracted: Vec<Batch>,
    /// The rows that the tick has inserted, and how many copies of each have yet to be left out.
    inserted: GroupTable,
    copies: Vec<u64>,
    memory: Reservation,
}

impl Undo {
    fn add(&mut self, changes: &Batch) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        let mut inserted = changes.clone();
        if let Some(weights) = changes.weights() {
            let retracted =
                changes.filter(&BooleanArray::from_unary(weights, |weight| weight < 0))?;
            inserted = changes.filter(&BooleanArray::from_unary(weights, |weight| weight > 0))?;
            if !retracted.is_empty() {
                self.memory.grow(retracted.memory_bytes())?;
                self.retracted.push(Batch::insert(retracted.into_parts().0));
            }
        }
        let before = self.inserted.memory_bytes();
        for id in ids_of(&mut self.inserted, inserted.rows().columns())? {
            self.copies.resize(self.inserted.id_bound(), 0);
            self.copies[id as usize] += 1;
        }
        self.memory.grow(self.inserted.memory_bytes().saturating_sub(before))
    }

    /// If `new` lacks some rows, so does the result.
    fn apply(mut self, new: Rows<'_>, is_cut: bool) -> Rows<'_> {
        let retracted = stream::iter(std::mem::take(&mut self.retracted)).map(Ok);
        let next = move |(mut undo, mut rows): (Self, _)| async move {
            let rows_of: &mut Rows<'_> = &mut rows;
            match rows_of.try_next().await? {
                Some(batch) => Ok(Some((undo.without_inserted(&batch)?, (undo, rows)))),
                None if is_cut || undo.copies.iter().all(|copies| *copies == 0) => Ok(None),
                None => Err(Error::Internal(format!(
                    "the rows of '{}' lack one that its changes insert",
                    undo.table
                ))),
            }
        };
        stream::try_unfold((self, retracted.chain(new).boxed()), next).boxed()
    }

    fn without_inserted(&mut self, batch: &Batch) -> Result<Batch> {
        let columns = batch.rows().columns();
        let hashes = hashes_of(columns)?;
        let may_be_inserted = |hash: &u64| self.inserted.ids_with_hash(*hash).next().is_some();
        let mut is_kept: Vec<bool> = hashes.iter().map(|hash| !may_be_inserted(hash)).collect();
        let candidates: Vec<bool> = is_kept.iter().map(|is_kept| !is_kept).collect();
        let candidates = batch.filter(&BooleanArray::from(candidates))?;
        let ids = ids_of(&mut self.inserted, candidates.rows().columns())?;
        for (is_kept, id) in is_kept.iter_mut().filter(|is_kept| !**is_kept).zip(ids) {
            match self.copies.get_mut(id as usize).filter(|copies| **copies > 0) {
                Some(copies) => *copies -= 1,
                None => *is_kept = true,
            }
        }
        batch.filter(&BooleanArray::from(is_kept))
    }
}

pub(super) fn hashes_of(columns: &[ArrayRef]) -> Result<Vec<u64>> {
    let mut hashes = Vec::new();
    hash_columns(columns, &mut hashes).map(|()| hashes)
}

/// Returns the id of each row of some columns, and adds the new ones to the table.
pub(super) fn ids_of(table: &mut GroupTable, columns: &[ArrayRef]) -> Result<Vec<u32>> {
    let (hashes, mut ids) = (hashes_of(columns)?, Vec::new());
    table.intern(hashes.len(), columns, &hashes, &mut ids).map(|()| ids)
}
