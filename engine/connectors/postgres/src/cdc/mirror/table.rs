//! One table of a subscription while the log is read, and the checks of its definition.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{Revision, Shape, Subscription, TransactionId};

use super::Source;
use super::alterations::{
    last_known_number, revision, with_present_names, with_renamed_exclusions, with_wider_types,
};
use super::catalog::{BEGIN_SNAPSHOT, Catalog, Definition};
use super::columns::{Choices, with_new_labels};
use super::rows::Rows;
use super::stored::State;
use crate::catalog::RemoteColumn;
use crate::cdc::changes::incompatible;
use crate::cdc::cursor::Change;
use crate::cdc::fingerprint::{Fingerprint, Guard, await_visibility};
use crate::cdc::pgoutput::{Begin, Relation};
use crate::cdc::published::TREE;
use crate::connection::replication::Lsn;
use crate::error::{of_client, permanent};
use crate::types::MirrorDecoder;

/// Follows [`TREE`]. The text that column `$2` has in the rows that are older than it. Each partition
/// records its own.
const EARLIER_VALUES: &str = "SELECT DISTINCT CASE WHEN a.atthasmissing \
    THEN array_to_string(a.attmissingval, '') END FROM parts p \
    JOIN pg_attribute a ON a.attrelid = p.oid AND a.attname = $2::text WHERE p.relkind = 'r'";

pub(super) struct Table<'a> {
    source: &'a Source,
    catalog: &'a Catalog,
    /// The index of the subscription, which has several tables if some inherit from the subscribed one.
    pub(super) index: usize,
    /// Whether the subscription has other tables too.
    pub(super) has_relatives: bool,
    subscription: Subscription,
    pub(super) state: State,
    /// Whether the state must be stored with the next position.
    has_new_state: bool,
    pub(super) guard: Guard<'a>,
    pub(super) rows: Rows,
    /// The last description. It is checked only if a change follows that is not skipped.
    pub(super) pending: Option<Relation>,
    /// Whether changes since the last check had columns that the shape lacks.
    has_unknown_columns: bool,
}

impl<'a> Table<'a> {
    pub(super) fn new(
        source: &'a Source,
        catalog: &'a Catalog,
        (index, subscription): (usize, Subscription),
        mut state: State,
        start: Lsn,
    ) -> Self {
        let has_new_state = !std::mem::replace(&mut state.is_followed, true);
        if has_new_state {
            state.from = state.from.max(start.0);
        }
        let shape = &subscription.shape;
        let was_ignored = |name: &String| {
            shape.columns.fields().find(name).is_none() && !state.left_out.contains(name)
        };
        if !subscription.ignores_new_columns && state.fingerprint.column_names().any(was_ignored) {
            state.digest = None;
        }
        Self {
            source,
            catalog,
            guard: catalog.guard(&source.server, &source.publication, &state, shape),
            rows: Rows::new(&state, shape),
            index,
            has_relatives: false,
            subscription,
            state,
            has_new_state,
            pending: None,
            has_unknown_columns: false,
        }
    }

    /// Returns whether the subscription gets the transaction with its commit at this position.
    pub(super) fn reads(&self, commit: Lsn) -> bool {
        commit.0 >= self.state.from
    }

    pub(super) fn change(
        &mut self,
        change: Change<'_>,
        transaction: Begin,
        id: &TransactionId,
    ) -> Result<()> {
        if let Some(mut relation) = self.pending.take() {
            self.state.update_names(&mut relation);
            self.has_unknown_columns |= self.rows.describe(&relation, &self.state)?;
            self.guard.describe(&relation, transaction.id)?;
        }
        self.rows.change(change, id)
    }

    /// Returns whether a check is needed, given the table's current digest.
    pub(super) fn needs_check(&self, digest: Option<&i64>) -> bool {
        let is_unchanged = digest.is_some() && digest == self.state.digest.as_ref();
        !is_unchanged || self.has_unknown_columns || self.guard.has_open_question()
    }

    /// Returns whether the state has changed since the last call.
    pub(super) fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.has_new_state)
    }

    /// Compares the table with the catalog, after the log has been read up to `read`. A permanent
    /// error concerns only this table. After any error, the connection must be closed.
    pub(super) async fn check(&mut self, read: Lsn) -> Result<Option<Revision>> {
        self.catalog.run(BEGIN_SNAPSHOT).await?;
        let revision = self.compare(read).await?;
        self.catalog.run("COMMIT").await?;
        Ok(revision)
    }

    /// Looks for renamed and dropped columns, once the table has been found incompatible in a transaction.
    pub(super) async fn follow_names(&self, transaction: u32) -> Result<Option<Revision>> {
        // A failed check leaves its connection in a transaction.
        let catalog = self.source.catalog().await?;
        await_visibility(&self.source.server, &catalog, &[transaction]).await?;
        let revision =
            with_present_names(&catalog, self.subscription.clone(), self.state.clone()).await?;
        self.source.keep(catalog);
        Ok(revision)
    }

    async fn compare(&mut self, read: Lsn) -> Result<Option<Revision>> {
        let (oid, old) = (self.state.oid, self.guard.accepted());
        self.guard.check(read).await?;
        if self.guard.has_doubt() {
            return Ok(None);
        }
        let (new, table) = (self.guard.accepted(), self.catalog.definition(oid).await?);
        let (Some(old), Some(new), Some(table)) = (old.get(&oid), new.get(&oid), table) else {
            return Err(incompatible(&self.state.name, "it has been dropped"));
        };
        let Subscription { shape, selection, .. } = &self.subscription;
        let table = self.source.selected(self.catalog, table, selection).await?;
        table.check(&self.state, shape)?;
        if table.has_columns_beyond(shape) && !selection.excluded.is_empty() {
            let all = RemoteColumn::all(self.catalog, oid).await?;
            if let Some(revision) = with_renamed_exclusions(&self.subscription, &self.state, &all)
                .filter(|_| !self.has_relatives)
            {
                return Ok(Some(revision));
            }
        }
        if table.has_columns_beyond(shape) && !self.subscription.ignores_new_columns {
            return self.extend(table, old, new).await.map(Some);
        }
        if let Some(shape) = with_new_labels(self.catalog, oid, shape).await? {
            return Ok(Some(revision(
                Subscription { shape, ..self.subscription.clone() },
                &self.state,
            )));
        }
        let choices =
            Choices { is_native: self.source.has_native_types, selection, kept: &Schema::empty() };
        let own = (&self.subscription, &self.state);
        // The subscription of an heir lacks the states of its relatives.
        if !self.has_relatives
            && let Some(revision) =
                with_wider_types(self.catalog, &choices, (&table, new), own).await?
        {
            return Ok(Some(revision));
        }
        let digests = self.catalog.digests(&[oid], &self.source.publication).await?;
        let digest = digests.get(&oid).copied().filter(|_| !self.guard.is_harmful());
        let has_ignored = std::mem::take(&mut self.has_unknown_columns);
        let state = &mut self.state;
        let last_number = state.last_number.filter(|_| !has_ignored);
        if (digest, last_number) != (state.digest, state.last_number)
            || !new.has_files_of(&state.fingerprint)
            || new.outdates(&state.fingerprint)
        {
            (state.digest, state.last_number) = (digest, last_number);
            (state.left_out, state.fingerprint) = (table.left_out, new.clone());
            self.has_new_state = true;
        }
        Ok(None)
    }

    /// Returns the revision for the columns that were added between two fingerprints.
    async fn extend(
        &self,
        table: Definition,
        old: &Fingerprint,
        new: &Fingerprint,
    ) -> Result<Revision> {
        let (shape, mut state) = (&self.subscription.shape, self.state.clone());
        let all = RemoteColumn::all(self.catalog, state.oid).await?;
        let Some(last) = last_known_number(&state, &table, &all) else {
            return Ok(Revision::NeedsCopy);
        };
        let (is_native, selection) = (self.source.has_native_types, &self.subscription.selection);
        let choices = Choices { is_native, selection, kept: &Schema::empty() };
        let Ok(mut columns) = choices.columns(self.catalog, &table).await? else {
            return Ok(Revision::NeedsCopy);
        };
        columns.retain(|column| shape.columns.fields().find(column.field.name()).is_none());
        // The log may still have another column under a former name.
        let is_new = |column: &RemoteColumn| {
            column.number > last
                && !old.has_column_number(column.number)
                && !state.former_names.contains_key(&column.name)
        };
        // A rewrite stores values in the rows, and erases them from the catalog.
        if !columns.iter().all(|column| is_new(&column.remote)) || !new.has_files_of(old) {
            return Ok(Revision::NeedsCopy);
        }
        let fields: Vec<_> = columns.iter().map(|column| column.field.clone()).collect();
        let added = Shape::new(Arc::new(Schema::new(fields)), Vec::new());
        let fields: Vec<_> =
            shape.columns.fields().iter().chain(added.columns.fields()).cloned().collect();
        let mut shape = Shape { columns: Arc::new(Schema::new(fields)), ..shape.clone() };
        for column in &columns {
            let (name, statement) = (column.field.name(), format!("{TREE} {EARLIER_VALUES}"));
            let values = self.catalog.query(&statement, &[&state.oid, name]).await;
            let values = values.map_err(of_client)?;
            let [value] = values.as_slice() else { return Ok(Revision::NeedsCopy) };
            state.added.insert(name.clone(), value.get(0));
            state.types.push(column.remote.type_id);
            state.forms.extend(column.form.map(|form| (name.clone(), form)));
            shape.describe(name, column.details.clone());
        }
        let mut decoder = MirrorDecoder::new(&added, &state.forms, &state.name);
        decoder
            .push(|index| state.added[columns[index].field.name()].as_deref().map(str::as_bytes))?;
        let (values, misfits) = decoder.finish()?;
        if !misfits.is_empty() {
            return Ok(Revision::NeedsCopy);
        }
        (state.last_number, state.digest) = (Some(table.last_number), None);
        (state.left_out, state.fingerprint) = (table.left_out, new.clone());
        Ok(Revision::Extended {
            subscription: Box::new(Subscription {
                shape,
                state: state.encode(),
                ..self.subscription.clone()
            }),
            values: RecordBatch::try_new(added.columns, values).map_err(permanent)?,
        })
    }
}
