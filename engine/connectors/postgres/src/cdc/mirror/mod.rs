//! The database of a shared source.
//!
//! A source has one slot and one `publication`. The `catalog` describes a table, `admission` decides
//! whether it can be mirrored and with which `columns`, and a subscription waits for its earlier `writers`. The leader then reads
//! a `copy` of it, and the `log`. There each `table` turns changes into `rows`, and watches its own
//! definition. Positions and the states of subscriptions are `stored`.

mod admission;
mod alterations;
mod catalog;
mod columns;
mod copy;
mod log;
mod publication;
mod rows;
mod stored;
mod table;
mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{
    Copy, HasHistory, Includes, KeyRange, Listed, Log, RemoteName, Retention, Selection,
    Subscription, TYPES, Upstream,
};
use rainstorm_core::connector::{ConnectorContext, Lease};
use rainstorm_core::option::{OptionError, OptionResult, Options};
use rainstorm_core::time::Instant;

use self::catalog::{Catalog, Definition};
use self::columns::Choices;
use self::publication::Publication;
pub(super) use self::publication::drop_publication;
use self::stored::{SourcePosition, State};
use self::writers::Writers;
use super::obstacle::Obstacle;
use super::options::{self, PUBLICATION, SCHEMA, SLOT, STARTUP, TABLE};
use super::position::Witness;
use super::publication::SOURCE_PREFIX;
use super::slot::{NewSlot, Slot, check_capacity, drop_invalidated, identify, lease_name};
use crate::Values;
use crate::connection::Server;
use crate::connection::replication::{Lsn, Replication};
use crate::error::{of_client, permanent};

/// How long a connection is kept after a call, as for the next range of a copy.
const IDLE_TIME: Duration = Duration::from_secs(5);
/// The size of the log that slot `$1` keeps, and the setting that bounds it.
const RETENTION: &str = "SELECT (SELECT greatest(pg_current_wal_lsn() - restart_lsn, 0)::int8 \
    FROM pg_replication_slots WHERE slot_name::text = $1 AND restart_lsn IS NOT NULL), \
    current_setting('max_slot_wal_keep_size')";
const GENERATED: &str = "it is generated, and only PostgreSQL 18 or later sends a STORED column, to a source \
    with 'types' = 'native'; compute it in a view";

/// The database of one shared source.
#[derive(Debug)]
pub(super) struct Mirror(Arc<Source>);

/// What the calls, the copies and the log of a source share.
struct Source {
    server: Server,
    /// The options that describe the server.
    server_options: Values,
    schema: String,
    slot: String,
    has_native_types: bool,
    publication: Publication,
    /// The connections that no call uses, each with the time of its last use.
    idle: Mutex<Vec<(Catalog, Instant)>>,
    /// The oids of the subscribed tables, by which a table is unsubscribed after it was renamed.
    subscribed: Mutex<BTreeSet<(RemoteName, u32)>>,
}

impl std::fmt::Debug for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.server.fmt(f)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Mirror {
    pub(super) fn parse(
        values: &Values,
        id: &str,
        context: &ConnectorContext,
    ) -> OptionResult<Self> {
        let parsed = Options::new(values);
        options::ALL.iter().try_for_each(|option| parsed.check(option))?;
        let refuse = |key: &str, reason: &str| {
            Err(OptionError::about(key, format_args!("does not apply to a source, {reason}")))
        };
        if parsed.is_set(&TABLE) {
            return refuse(TABLE.key, "which names its tables in FOR TABLES (...)");
        }
        if parsed.choice(&STARTUP)? != Some("initial") {
            return refuse(STARTUP.key, "which always copies the existing rows; remove it");
        }
        let is_policy = |key: &&String| *key == "on-error" || key.starts_with("dead-letter.");
        if let Some(key) = values.keys().find(is_policy) {
            return refuse(
                key,
                "but each of its tables takes 'on-error', as in FOR TABLES (t WITH (...))",
            );
        }
        let (generated, named) = (format!("{SOURCE_PREFIX}{id}"), parsed.string(&PUBLICATION));
        Ok(Self(Arc::new(Source {
            server: options::server(values, context)?,
            server_options: options::of_server(values),
            schema: parsed.string(&SCHEMA).unwrap_or_default().to_owned(),
            publication: Publication {
                name: named.unwrap_or(&generated).to_owned(),
                is_own: named.is_none(),
            },
            slot: options::slot(&parsed)?.unwrap_or(generated),
            has_native_types: parsed.choice(&TYPES)? == Some("native"),
            idle: Mutex::default(),
            subscribed: Mutex::default(),
        })))
    }
}

impl Source {
    /// Returns an idle connection, or else a new one.
    async fn catalog(&self) -> Result<Catalog> {
        let idle = std::iter::from_fn(|| lock(&self.idle).pop())
            .map(|(it, _)| it)
            .find(|it| !it.is_closed());
        match idle {
            Some(catalog) => Ok(catalog),
            None => Box::pin(Catalog::connect(&self.server)).await,
        }
    }

    /// Keeps a connection that is outside any transaction. After an error it is dropped instead.
    fn keep(&self, catalog: Catalog) {
        lock(&self.idle).push((catalog, self.server.context.clock.instant()));
    }

    fn close_idle_connections(&self) {
        let now = self.server.context.clock.instant();
        lock(&self.idle).retain(|(_, used)| now.since(*used) < IDLE_TIME);
    }

    /// Leaves out the columns of a table that the user has excluded or may not read, or that the log lacks.
    async fn selected(
        &self,
        catalog: &Catalog,
        mut table: Definition,
        selection: &Selection,
    ) -> Result<Definition> {
        let has_stored = self.has_native_types
            && !table.generated.is_empty()
            && self.publication.sends_generated(catalog).await?;
        let listed = self.publication.columns(catalog, table.oid).await?;
        for name in &table.columns {
            let mut unsent =
                table.generated.iter().filter(|(_, is_stored)| !(*is_stored && has_stored));
            let reason = if selection.excluded.contains(name) {
                None
            } else if unsent.any(|(generated, _)| generated == name) {
                Some(GENERATED)
            } else if listed.as_ref().is_some_and(|listed| !listed.contains(name)) {
                Some("the publication's column list lacks it")
            } else if table.denied.contains(name) {
                Some("the user lacks the SELECT privilege on it")
            } else {
                continue;
            };
            table.left_out.push(name.clone());
            table.reasons.extend(reason.map(|reason| (name.clone(), reason.to_owned())));
        }
        table.columns.retain(|name| !table.left_out.contains(name));
        Ok(table)
    }

    /// Unpublishes the tables that have been subscribed to under a name, apart from those that are `kept`,
    /// and those that another subscription has.
    async fn unpublish(&self, catalog: &Catalog, name: &RemoteName, kept: &[u32]) -> Result<()> {
        let (own, others): (Vec<_>, Vec<_>) =
            lock(&self.subscribed).iter().cloned().partition(|(known, _)| known == name);
        let current = catalog.find(name).await?;
        for oid in own.iter().map(|(_, oid)| *oid).chain(current) {
            if !kept.contains(&oid) && !others.iter().any(|(_, other)| *other == oid) {
                self.publication.remove(catalog, oid).await?;
            }
        }
        lock(&self.subscribed).retain(|(known, oid)| known != name || kept.contains(oid));
        Ok(())
    }

    /// Returns a position after which the log of an existing slot has no change that is older than
    /// the publication. The server could not decode such a change.
    async fn end_of_earlier_transactions(&self, catalog: &Catalog) -> Result<Lsn> {
        Writers::OfServer.wait(&self.server, catalog).await?;
        let (inserted, _) = catalog.log_ends().await?;
        catalog.request_flush().await?;
        catalog.await_flush(&self.server, inserted).await
    }
}

#[async_trait]
impl Upstream for Mirror {
    fn default_schema(&self) -> String {
        self.0.schema.clone()
    }

    async fn list(&self, names: Option<&[(RemoteName, Selection)]>) -> Result<Vec<Listed>> {
        let (source, catalog) = (&self.0, self.0.catalog().await?);
        if Slot::find(&catalog, &source.slot).await?.is_none() {
            Replication::connect(&source.server).await?;
            // Unlike a job that restarts, a statement should not wait for a free slot.
            check_capacity(&catalog).await.map_err(permanent)?;
        }
        source.publication.check(&catalog).await?;
        let listed = Box::pin(source.list(&catalog, names)).await?;
        source.keep(catalog);
        Ok(listed)
    }

    async fn lease(&self) -> Result<Option<Lease>> {
        let Source { server, slot, publication, .. } = &*self.0;
        let catalog = self.0.catalog().await?;
        let (system, _) = identify(&mut Replication::connect(server).await?).await?;
        let mut options = self.0.server_options.clone();
        let has_own_slot = slot.starts_with(SOURCE_PREFIX)
            || Slot::find(&catalog, slot).await?.is_none()
            || publication.records_slot(&catalog, slot).await?;
        // The lease of a publication must leave a slot that the user has created.
        if has_own_slot || !publication.is_own {
            options.insert(SLOT.key.to_owned(), slot.clone());
        }
        if publication.is_own {
            options.insert(PUBLICATION.key.to_owned(), publication.name.clone());
        }
        self.0.keep(catalog);
        let is_new = has_own_slot || publication.is_own;
        Ok(Some(Lease { name: lease_name(slot, &system), options, is_new }))
    }

    async fn begin(&self) -> Result<String> {
        let Source { server, slot, publication, .. } = &*self.0;
        let (catalog, mut replication) =
            (self.0.catalog().await?, Replication::connect(server).await?);
        let (system, _) = identify(&mut replication).await?;
        drop_invalidated(&catalog, slot).await?;
        let existing = Slot::find(&catalog, slot).await?;
        existing.as_ref().map_or(Ok(()), |it| it.check_free(slot))?;
        publication.create(&catalog, existing.is_none().then_some(slot)).await?;
        let lsn = if existing.is_some() {
            self.0.end_of_earlier_transactions(&catalog).await?
        } else {
            let new = NewSlot { name: slot, is_temporary: false, version: catalog.version };
            new.create(&mut replication, server, &catalog, &Obstacle::default()).await?.0
        };
        self.0.keep(catalog);
        let witness = Witness::none_before(lsn);
        Ok(SourcePosition { slot: slot.clone(), system, lsn: lsn.0, witness }.encode())
    }

    async fn subscribe(
        &self,
        name: &RemoteName,
        selection: &Selection,
        kept: &SchemaRef,
    ) -> Result<Subscription> {
        let catalog = self.0.catalog().await?;
        let choices = Choices { is_native: self.0.has_native_types, selection, kept };
        let subscription = Box::pin(self.0.subscribe(&catalog, name, &choices)).await?;
        self.0.keep(catalog);
        Ok(subscription)
    }

    fn former_names(
        &self,
        earlier: &Subscription,
        later: &Subscription,
    ) -> BTreeMap<String, String> {
        let states = State::decode(&earlier.state).ok().zip(State::decode(&later.state).ok());
        states.map_or_default(|(earlier, later)| alterations::former_names(&earlier, &later))
    }

    async fn unsubscribe(&self, name: &RemoteName) -> Result<()> {
        let catalog = self.0.catalog().await?;
        self.0.unpublish(&catalog, name, &[]).await?;
        self.0.keep(catalog);
        Ok(())
    }

    async fn await_visibility(&self, subscription: &Subscription) -> Result<()> {
        let (state, catalog) = (State::decode(&subscription.state)?, self.0.catalog().await?);
        for member in state.into_members() {
            Writers::Committing(member.oid).wait(&self.0.server, &catalog).await?;
        }
        self.0.keep(catalog);
        Ok(())
    }

    async fn end_of_log(&self) -> Result<String> {
        let catalog = self.0.catalog().await?;
        let (end, flushed) = catalog.log_ends().await?;
        // A commit may be asynchronous.
        if flushed < end {
            catalog.request_flush().await?;
        }
        self.0.keep(catalog);
        Ok(end.to_string())
    }

    async fn are_checked(&self, subscriptions: &[Subscription]) -> Result<bool> {
        let mut members = Vec::new();
        for subscription in subscriptions {
            members.extend(State::decode(&subscription.state)?.into_members());
        }
        let oids: Vec<_> = members.iter().map(|member| member.oid).collect();
        let catalog = self.0.catalog().await?;
        let digests = catalog.digests(&oids, &self.0.publication).await?;
        self.0.keep(catalog);
        Ok(members.iter().all(|member| {
            member.digest.is_some() && member.digest.as_ref() == digests.get(&member.oid)
        }))
    }

    async fn retention(&self) -> Result<Option<Retention>> {
        let connection = self.0.server.connect().await?;
        let row = connection.query_one(RETENTION, &[&self.0.slot]).await.map_err(of_client)?;
        let limit = match row.get(1) {
            "-1" => "none: max_slot_wal_keep_size = -1".to_owned(),
            size => format!("max_slot_wal_keep_size = {size}"),
        };
        Ok(Some(Retention { bytes: row.get::<_, Option<i64>>(0).map(i64::cast_unsigned), limit }))
    }

    async fn copy(&self, subscription: &Subscription, range: KeyRange) -> Result<Copy> {
        Ok(Box::pin(copy::begin(&self.0, subscription, range)).await?.0)
    }

    async fn copy_described(
        &self,
        subscription: &Subscription,
        range: KeyRange,
    ) -> Result<Option<(Copy, String)>> {
        Box::pin(copy::begin(&self.0, subscription, range)).await.map(Some)
    }

    fn included_in(&self, snapshot: &str) -> Option<Includes> {
        copy::included_in(snapshot)
    }

    fn has_passed(&self, position: &str, end: &str) -> bool {
        let both = SourcePosition::decode(position).ok().zip(Lsn::parse(end));
        both.is_some_and(|(position, end)| position.lsn >= end.0)
    }

    async fn follow(
        &self,
        position: &str,
        tables: Vec<Subscription>,
        has_history: HasHistory,
    ) -> Result<Box<dyn Log>> {
        Box::pin(log::follow(&self.0, SourcePosition::decode(position)?, tables, has_history)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(more: &[(&str, &str)]) -> OptionResult<Mirror> {
        let required = [("hostname", "h"), ("database-name", "d"), ("username", "u")];
        let values = required.iter().chain(more).map(|it| (it.0.to_owned(), it.1.to_owned()));
        Mirror::parse(&values.collect(), "0a", &ConnectorContext::for_planning())
    }

    #[test]
    fn the_options_of_a_single_table_are_refused() {
        for (key, value) in [
            ("table-name", "t"),
            ("scan.startup.mode", "latest-offset"),
            ("on-error", "skip"),
            ("dead-letter.table", "d"),
        ] {
            let message = parse(&[(key, value)]).unwrap_err().to_string();
            assert!(message.contains(key) && message.contains("to a source"), "{message}");
        }
    }

    #[test]
    fn the_slot_and_the_publication_are_named_after_the_source_by_default() {
        let Mirror(source) = parse(&[("scan.startup.mode", "initial")]).unwrap();
        assert_eq!([&source.slot, &source.publication.name], ["rainstorm_source_0a"; 2]);
        let Mirror(source) = parse(&[(SLOT.key, "s"), (PUBLICATION.key, "p")]).unwrap();
        assert_eq!([&source.slot, &source.publication.name], ["s", "p"]);
        assert!(!source.publication.is_own);
    }
}
