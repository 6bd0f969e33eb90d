//! Turns the rows and the changes of one table into batches of a shared source.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryBuilder, Int8Array, RecordBatch, StringViewArray, TimestampMillisecondArray,
    new_null_array,
};
use arrow::datatypes::SchemaRef;
use postgres_protocol::escape::escape_identifier;
use rainstorm_core::connector::{CONTROL_COLUMNS, RejectedRow, RowAction, TableLayout};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::options::Database;
use super::pgoutput::{Relation, Value};
use super::postponed::{Postponed, Row};
use super::published::{PublishedTable, Shape};
use crate::copy::{BATCH_ROWS, Line};
use crate::error::permanent;
use crate::types::{Family, RowDecoder};

/// Collects the changes of one declared table.
pub(super) struct Changes {
    pub(super) table: PublishedTable,
    pub(super) is_lookup: bool,
    pub(super) has_snapshot: bool,
    /// Whether an earlier table of the source reports the same rejected rows.
    is_repeated: bool,
    shape: Shape,
    /// The place in a row from the server of each column that is read, and of each key column.
    places: Vec<usize>,
    key_places: Vec<usize>,
    /// A description that applies to the next change, unless another one comes first.
    pending: Option<Relation>,
    postponed: Option<Postponed>,
    decoder: RowDecoder,
    actions: Vec<i8>,
    times: Vec<TimestampMs>,
    keys: BinaryBuilder,
    unchanged: BinaryBuilder,
    key: Vec<u8>,
    /// The text of each metadata column, or `None` for the commit time.
    metadata: Vec<Option<String>>,
    source_schema: SchemaRef,
    /// The index of the table's first column in that schema.
    first_column: usize,
    /// Each column of the source as NULLs, for more rows than a batch has.
    nulls: Vec<ArrayRef>,
}

impl Changes {
    /// Prepares for the table with this index in its source.
    pub(super) fn new(
        database: &Database,
        index: usize,
        table: PublishedTable,
        shape: Shape,
    ) -> Self {
        let declared = &database.tables[index];
        let layout = TableLayout::of(&declared.schema);
        let metadata = layout.metadata.iter().map(|(key, _)| match key.as_str() {
            "database_name" => Some(database.server.database.clone()),
            "schema_name" => Some(declared.name[0].clone()),
            "table_name" => Some(declared.name[1].clone()),
            _ => None,
        });
        let widths = database.tables[..index]
            .iter()
            .map(|it| it.schema.fields().len() + CONTROL_COLUMNS.len());
        let nulls = database
            .schema
            .fields()
            .iter()
            .map(|it| new_null_array(it.data_type(), BATCH_ROWS + 1));
        Self {
            is_lookup: declared.is_lookup,
            has_snapshot: declared.has_snapshot,
            is_repeated: database.tables[..index].iter().any(|it| {
                (&it.name, &it.schema, &it.policy)
                    == (&declared.name, &declared.schema, &declared.policy)
            }),
            shape,
            places: Vec::new(),
            key_places: Vec::new(),
            pending: None,
            postponed: Postponed::of(&table.columns),
            decoder: RowDecoder::new(&layout.physical, &table.remote.name)
                .with_policy(&declared.policy),
            actions: Vec::new(),
            times: Vec::new(),
            keys: BinaryBuilder::new(),
            unchanged: BinaryBuilder::new(),
            key: Vec::new(),
            metadata: metadata.collect(),
            source_schema: Arc::clone(&database.schema),
            first_column: widths.sum(),
            nulls: nulls.collect(),
            table,
        }
    }

    pub(super) fn is_keyed(&self) -> bool {
        !self.shape.key.is_empty()
    }

    /// Returns the names of the columns that are read, and of those of the key.
    pub(super) fn column_names(&self) -> impl Iterator<Item = &String> {
        self.table.columns.iter().map(|it| &it.name).chain(&self.shape.key)
    }

    fn changed(&self, what: impl std::fmt::Display) -> Error {
        changed(&self.table.remote.name, what)
    }

    /// Finds the columns in rows that have these names and types.
    fn locate(&mut self, columns: &[(&str, (u32, i32))]) -> Result<()> {
        let place = |name: &String| {
            let Some(place) = columns.iter().position(|(known, _)| known == name) else {
                return Err(self.changed(format_args!("column '{name}' is missing")));
            };
            match self.shape.types.get(name) {
                Some(old) if !keeps_values(*old, columns[place].1) => {
                    Err(self.changed(format_args!("column '{name}' has another type")))
                }
                _ => Ok(place),
            }
        };
        let places = self.table.columns.iter().map(|it| place(&it.name)).collect::<Result<_>>()?;
        (self.places, self.key_places) =
            (places, self.shape.key.iter().map(place).collect::<Result<_>>()?);
        Ok(())
    }

    /// Returns the statement whose lines [`existing`](Self::existing) takes.
    pub(super) fn begin_snapshot(&mut self) -> Result<String> {
        let remote = &self.table.remote;
        let is_read = |name: &String| {
            self.shape.key.contains(name) || self.table.columns.iter().any(|it| it.name == *name)
        };
        let read: Vec<_> = remote.columns.iter().filter(|it| is_read(&it.name)).cloned().collect();
        let names: Vec<_> = read.iter().map(|it| escape_identifier(&it.name)).collect();
        let statement = match remote.kind.as_str() {
            "r" if !names.is_empty() => {
                format!("COPY {} ({}) TO STDOUT", remote.name, names.join(", "))
            }
            _ => format!("COPY (SELECT {} FROM {}) TO STDOUT", names.join(", "), remote.name),
        };
        self.locate(&read.iter().map(|it| (it.name.as_str(), it.type_id)).collect::<Vec<_>>())?;
        Ok(statement)
    }

    /// Takes a row of the snapshot.
    pub(super) fn existing(&mut self, line: &Line<'_>) -> Result<()> {
        let action = if self.is_keyed() { RowAction::Put } else { RowAction::Insert };
        self.push(action, 0, None, |place| line.get(place)).map(drop)
    }

    /// Takes a description from a part of the log that is read again. It may be outdated, so it is
    /// checked only if a change follows it.
    pub(super) fn describe_later(&mut self, relation: Relation) {
        self.pending = Some(relation);
    }

    /// Takes the description that precedes the table's changes in the log.
    pub(super) fn describe(&mut self, relation: &Relation) -> Result<()> {
        self.pending = None;
        let key = relation.columns.iter().filter(|it| it.is_key).map(|it| &it.name);
        let has_same_key = relation.identity == b'd' && self.is_keyed() && key.eq(&self.shape.key);
        self.locate(
            &relation.columns.iter().map(|it| (it.name.as_str(), it.type_id)).collect::<Vec<_>>(),
        )?;
        if relation.identity != b'f' && !has_same_key {
            return Err(self.changed("it has another REPLICA IDENTITY or primary key"));
        }
        Ok(())
    }

    /// Takes an insertion, an update or a deletion. The `old` row of an update is empty if the server
    /// sends only keys and the key is unchanged.
    pub(super) fn change(
        &mut self,
        old: &[Value<'_>],
        new: &[Value<'_>],
        is_insertion: bool,
        time: TimestampMs,
    ) -> Result<()> {
        if let Some(relation) = self.pending.take() {
            self.describe(&relation)?;
        }
        let of_old = |place: usize| old.get(place).and_then(Value::text);
        let is_unchanged = |place: usize| new.get(place) == Some(&Value::Unchanged);
        let of_new = |place: usize| {
            if is_unchanged(place) { of_old(place) } else { new.get(place).and_then(Value::text) }
        };
        if !self.is_keyed() {
            let (mut retracts, mut inserts) = (!old.is_empty(), !new.is_empty());
            if let Some(postponed) = &mut self.postponed {
                let old = retracts.then(|| owned(&self.places, of_old));
                let new = inserts.then(|| owned(&self.places, of_new));
                (retracts, inserts) = postponed.change(old.as_ref(), new);
            }
            // A row that was rejected has never been inserted.
            if retracts && !self.decoder.rejects(|column| of_old(self.places[column])) {
                self.push(RowAction::Retract, time, None, of_old)?;
            }
            if inserts {
                self.push(RowAction::Insert, time, None, of_new)?;
            }
            return Ok(());
        }
        if new.is_empty()
            || (!old.is_empty() && self.key_places.iter().any(|it| of_old(*it) != of_new(*it)))
        {
            self.push(RowAction::Delete, time, None, of_old)?;
        }
        if new.is_empty() {
            return Ok(());
        }
        let lacks = |place: &usize| is_unchanged(*place) && of_old(*place).is_none();
        let unchanged = self
            .places
            .iter()
            .any(lacks)
            .then(|| self.places.iter().map(|it| lacks(it).into()).collect());
        if !self.push(RowAction::Put, time, unchanged, of_new)? && !is_insertion {
            // The previous version of a rejected row must not stay.
            self.push(RowAction::Delete, time, None, of_new)?;
        }
        Ok(())
    }

    /// Inserts rows that have waited for the end of their transaction, until the batch is full.
    /// Returns whether more may be left.
    pub(super) fn insert_postponed(&mut self, time: TimestampMs) -> Result<bool> {
        while let Some(row) = self.postponed.as_mut().and_then(Postponed::pop) {
            let mut values = vec![None; self.places.iter().max().map_or(0, |last| last + 1)];
            for (place, value) in self.places.iter().zip(&row) {
                values[*place] = value.as_deref();
            }
            self.push(RowAction::Insert, time, None, |place| values[place])?;
            if self.is_full() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) fn truncate(&mut self, time: TimestampMs) -> Result<()> {
        if self.is_keyed() {
            return self.push(RowAction::Truncate, time, None, |_| None).map(drop);
        }
        Err(permanent(format!(
            "TRUNCATE has emptied {}, whose rows the job does not keep with REPLICA IDENTITY FULL; \
             start the job without a checkpoint, and use DELETE or REPLICA IDENTITY DEFAULT",
            self.table.remote.name
        )))
    }

    /// Appends an action, and returns `false` if its row is rejected instead.
    /// `value` gives the text at a place of the server's row.
    fn push<'v>(
        &mut self,
        action: RowAction,
        time: TimestampMs,
        unchanged: Option<Vec<u8>>,
        value: impl Fn(usize) -> Option<&'v [u8]>,
    ) -> Result<bool> {
        let has_values = !matches!(action, RowAction::Delete | RowAction::Truncate);
        let places = &self.places;
        let is_accepted = self.decoder.push(has_values && unchanged.is_none(), |column| {
            has_values.then(|| value(places[column]))?
        })?;
        if !is_accepted {
            return Ok(false);
        }
        self.actions.push(action as i8);
        self.times.push(time);
        if self.is_keyed() {
            // The text of a value has no zero byte.
            self.key.clear();
            for place in &self.key_places {
                self.key.extend_from_slice(value(*place).unwrap_or_default());
                self.key.push(0);
            }
            self.keys.append_value(&self.key);
            self.unchanged.append_option(unchanged);
        }
        Ok(true)
    }

    pub(super) fn is_full(&self) -> bool {
        self.decoder.is_full()
    }

    pub(super) fn take_rejected(&mut self) -> Vec<RejectedRow> {
        let rejected = self.decoder.take_rejected();
        if self.is_repeated { Vec::new() } else { rejected }
    }

    /// Takes the collected actions, if there are any.
    pub(super) fn take(&mut self) -> Result<Option<RecordBatch>> {
        let count @ 1.. = self.decoder.rows() else { return Ok(None) };
        let times = TimestampMillisecondArray::from(std::mem::take(&mut self.times));
        let mut own = self.decoder.finish()?;
        for text in &self.metadata {
            let data_type = self.source_schema.field(self.first_column + own.len()).data_type();
            own.push(match text {
                Some(text) => {
                    Arc::new(StringViewArray::from_iter_values(std::iter::repeat_n(text, count)))
                }
                None => Arc::new(times.clone().with_data_type(data_type.clone())),
            });
        }
        own.push(Arc::new(Int8Array::from(std::mem::take(&mut self.actions))));
        if self.is_keyed() {
            own.extend(
                [self.keys.finish(), self.unchanged.finish()].map(|it| Arc::new(it) as ArrayRef),
            );
        }
        let mut columns: Vec<_> = self.nulls.iter().map(|nulls| nulls.slice(0, count)).collect();
        columns.splice(self.first_column..self.first_column + own.len(), own);
        RecordBatch::try_new(Arc::clone(&self.source_schema), columns).map(Some).map_err(permanent)
    }
}

/// Returns the error for a change of a table that a job cannot follow.
pub(super) fn changed(table: &str, what: impl std::fmt::Display) -> Error {
    permanent(format!(
        "{table} has changed: {what}; adapt the declaration if necessary, and REFRESH the view or \
         start the job without a checkpoint"
    ))
}

/// Returns the error for a change that a shared source cannot follow. The leader adds the remedy.
pub(super) fn incompatible(table: &str, what: impl std::fmt::Display) -> Error {
    permanent(format!("{table} has changed: {what}"))
}

/// Returns the error for a table that is not the one with which the job began.
pub(super) fn replaced(table: &str) -> Error {
    permanent(format!(
        "{table} has been dropped, renamed or replaced; REFRESH the view, or start the job without \
         a checkpoint"
    ))
}

/// Copies the values at these places of a row from the server.
fn owned<'v>(places: &[usize], value: impl Fn(usize) -> Option<&'v [u8]>) -> Row {
    places.iter().map(|place| value(*place).map(Box::from)).collect()
}

/// Returns whether a change of a column's type leaves the text of its values as it is. The log does
/// not have the rows that ALTER TABLE rewrites.
pub(super) fn keeps_values(old: (u32, i32), new: (u32, i32)) -> bool {
    let scale = |modifier: i32| (modifier >= 0).then_some((modifier - 4) & 0xffff);
    let is_wider = new.1 < 0 || (0..=new.1).contains(&old.1);
    match (Family::of(old.0), Family::of(new.0)) {
        (Family::Integer, Family::Integer) => true,
        (Family::Text, Family::Text) => is_wider,
        (Family::Numeric, Family::Numeric) => new.1 < 0 || scale(old.1) == scale(new.1),
        _ => old == new,
    }
}
