//! Reads a range of a table from a snapshot, and tells which transactions the snapshot has.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::{StreamExt, TryStreamExt};
use postgres_protocol::escape::escape_identifier;
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{
    CopiedRows, Copy, Includes, KeyRange, Shape, Subscription,
};
use tokio_postgres::CopyOutStream;

use super::Source;
use super::catalog::{BEGIN_SNAPSHOT, Catalog, Definition};
use super::rows::{decode_key, encode_key};
use super::stored::{State, TABLE_OID};
use crate::cdc::changes::incompatible;
use crate::cdc::publication::of_change;
use crate::connection::fields::malformed;
use crate::connection::replication::Lsn;
use crate::copy::Splitter;
use crate::error::{Context, of_client, permanent, transient};
use crate::types::{AlteredValues, MirrorDecoder};

/// Returns the snapshot, and passes the values `$1` of a key to COPY, which takes no parameters.
const SNAPSHOT: &str = "SELECT txid_current_snapshot()::text, \
    (SELECT count(set_config('rainstorm.key' || place, value, true)) \
        FROM unnest($1::text[]) WITH ORDINALITY k (value, place))";
const MAY_LOCK: &str = "SELECT has_table_privilege($1::oid, 'SELECT') IS NOT FALSE";
/// Whether one of the tables `$1` has another file now than in the snapshot.
const HAS_NEW_FILE: &str = "SELECT EXISTS (SELECT FROM pg_class WHERE oid = ANY ($1::oid[]) \
    AND relfilenode <> pg_relation_filenode(oid))";

/// The transactions whose changes a query sees, by the 32 bits of their ids that the log has.
struct Snapshot {
    /// This one and all later ones had not ended.
    next: u32,
    running: BTreeSet<u32>,
}

impl Snapshot {
    /// Parses `xmin:xmax:xip,…`.
    fn parse(text: &str) -> Option<Self> {
        let id = |text: &str| text.parse::<u64>().ok().map(|id| id as u32);
        let (next, running) = text.split_once(':')?.1.split_once(':')?;
        let running = running.split_terminator(',').map(id).collect::<Option<_>>()?;
        Some(Self { next: id(next)?, running })
    }

    fn includes(&self, transaction: &str) -> bool {
        transaction.parse().is_ok_and(|id: u32| {
            id.wrapping_sub(self.next).cast_signed() < 0 && !self.running.contains(&id)
        })
    }
}

/// Returns the statement that copies a range of `table`, which is a FROM clause.
fn statement(
    (table, filter): (&str, Option<String>),
    shape: &Shape,
    key: &[(String, String)],
    range: &KeyRange,
) -> String {
    let columns: Vec<_> = shape.names().map(|name| escape_identifier(name)).collect();
    let names: Vec<_> = key.iter().map(|(name, _)| escape_identifier(name)).collect();
    let compare = |operator: &str| {
        let values = key.iter().zip(1..).map(|((_, type_name), place)| {
            format!("current_setting('rainstorm.key{place}')::{type_name}")
        });
        format!(
            " AND ({}) {operator} ({})",
            names.join(", "),
            values.collect::<Vec<_>>().join(", ")
        )
    };
    let clauses = match range {
        KeyRange::All => String::new(),
        KeyRange::Key(_) => compare("="),
        // Without USING, a type whose operators are outside the search path would be sorted by one
        // order and compared by another.
        KeyRange::After(after, limit) => format!(
            "{} ORDER BY {} USING < LIMIT {limit}",
            after.as_ref().map_or_default(|_| compare(">")),
            names.join(" USING <, ")
        ),
    };
    let filter = filter.as_deref().unwrap_or("true");
    format!("COPY (SELECT {} FROM {table} WHERE ({filter}){clauses}) TO STDOUT", columns.join(", "))
}

/// Begins a transaction in which a table, whose FROM clause this is, can be read.
///
/// A table that is truncated or rewritten after a snapshot looks empty in it, so the lock comes first. A user
/// with privileges on only some columns cannot take it so early, and checks the table's files instead.
async fn lock(catalog: &Catalog, state: &State, from: &str) -> Result<()> {
    let name = &state.name;
    let may_lock = catalog.query_one(MAY_LOCK, &[&state.oid]).await.map_err(of_client)?.get(0);
    let lock = if may_lock {
        format!("LOCK {from} IN ACCESS SHARE MODE")
    } else {
        format!("SELECT FROM {from} LIMIT 0")
    };
    // Row security would hide rows whose changes are in the log.
    let begin = format!(
        "{BEGIN_SNAPSHOT}; SET LOCAL row_security = off; SET LOCAL lock_timeout = '2s'; {lock}"
    );
    let locked = catalog.batch_execute(&begin).await.map_err(|error| of_change(error, name));
    locked.during(format_args!("copy {name}"))?;
    if !may_lock {
        let oids: Vec<_> =
            state.fingerprint.part_oids().chain(state.descendants.iter().copied()).collect();
        if catalog.query_one(HAS_NEW_FILE, &[&oids]).await.map_err(of_client)?.get(0) {
            return Err(transient(format!("{name} was rewritten as its copy began")));
        }
    }
    Ok(())
}

/// Checks that the table in the current snapshot is the one that a subscription describes.
async fn check(
    source: &Source,
    catalog: &Catalog,
    subscription: &Subscription,
    state: &State,
) -> Result<Definition> {
    let shape = &subscription.shape;
    catalog.guard(&source.server, &source.publication, state, shape).check_catalog().await?;
    let table = catalog.definition(state.oid).await?;
    let table = table.ok_or_else(|| incompatible(&state.name, "it has been dropped"))?;
    let mut table = source.selected(catalog, table, &subscription.selection).await?;
    table.check(state, shape)?;
    // These rows may have other values in a new column than the log will announce for earlier rows.
    if table.has_columns_beyond(shape) && !subscription.ignores_new_columns {
        return Err(transient(format!("{} has a new column", state.name)));
    }
    if !state.heirs.is_empty() {
        table.key.push((TABLE_OID.to_owned(), "oid".to_owned()));
    }
    Ok(table)
}

/// Returns the transactions of a snapshot that [`begin`] has described.
pub(super) fn included_in(snapshot: &str) -> Option<Includes> {
    let snapshot = Snapshot::parse(snapshot)?;
    Some(Box::new(move |transaction| snapshot.includes(transaction)))
}

/// Starts a copy, and describes its snapshot.
pub(super) async fn begin(
    source: &Arc<Source>,
    subscription: &Subscription,
    range: KeyRange,
) -> Result<(Copy, String)> {
    let (state, shape) = (State::decode(&subscription.state)?, &subscription.shape);
    let (name, catalog) = (&state.name, source.catalog().await?);
    let is_whole = state.kind == "p" || !state.heirs.is_empty();
    let from = if is_whole { name.clone() } else { format!("ONLY {name}") };
    lock(&catalog, &state, &from).await?;
    let bound = match &range {
        KeyRange::After(Some(key), _) | KeyRange::Key(key) => decode_key(key)?,
        KeyRange::After(None, _) | KeyRange::All => Vec::new(),
    };
    let row = catalog.query_one(SNAPSHOT, &[&bound]).await.map_err(of_client)?;
    let snapshot: String = row.get(0);
    let includes = included_in(&snapshot).ok_or_else(malformed)?;
    // The snapshot may have an asynchronous commit that has not been flushed.
    let (end, flushed) = catalog.log_ends().await?;
    if flushed < end {
        let other = source.catalog().await?;
        other.request_flush().await?;
        source.keep(other);
    }
    let table = check(source, &catalog, subscription, &state).await?;
    let filter = source.publication.row_filter(&catalog, name).await?;
    let lines = catalog.copy_out(&statement((&from, filter), shape, &table.key, &range)).await;
    let reader = Reader {
        lines: Some(Box::pin(lines.map_err(of_client).during(format_args!("copy {name}"))?)),
        decoder: MirrorDecoder::new(shape, &state.forms, name),
        altered: AlteredValues::new(subscription),
        shape: shape.clone(),
        source: Arc::clone(source),
        catalog,
        end,
    };
    let rows = futures::stream::try_unfold(reader, Reader::next).boxed();
    Ok((Copy { rows, includes, end: end.to_string() }, snapshot))
}

/// A COPY that is running.
struct Reader {
    /// Its lines, until they have ended.
    lines: Option<Pin<Box<CopyOutStream>>>,
    decoder: MirrorDecoder,
    altered: AlteredValues,
    shape: Shape,
    source: Arc<Source>,
    catalog: Catalog,
    /// The end of the log at the snapshot.
    end: Lsn,
}

impl Reader {
    async fn next(mut self) -> Result<Option<(CopiedRows, Self)>> {
        let (mut splitter, mut last) = (Splitter::default(), None);
        while let Some(lines) = self.lines.as_mut().filter(|_| !self.decoder.is_full()) {
            if let Some(text) = lines.try_next().await.map_err(of_client)? {
                let line = splitter.split(&text);
                self.decoder.push(|column| line.get(column))?;
                self.altered.push(|column| line.get(column));
                last = Some(text);
            } else {
                self.lines = None;
                self.catalog.run("COMMIT").await?;
                // Until then, a crash of the server could undo a transaction that the rows include.
                self.catalog.await_flush(&self.source.server, self.end).await?;
            }
        }
        let Some(last) = last else {
            self.source.keep(self.catalog);
            return Ok(None);
        };
        let (line, key) = (splitter.split(&last), &self.shape.key);
        let last_key = (!key.is_empty()).then(|| encode_key(key, |column| line.get(column)));
        let (columns, misfits) = self.decoder.finish()?;
        let rows =
            RecordBatch::try_new(Arc::clone(&self.shape.columns), columns).map_err(permanent)?;
        let altered = self.altered.finish(&misfits);
        Ok(Some((CopiedRows { rows, last_key, misfits, altered }, self)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_includes_the_transactions_that_had_ended() {
        let snapshot = Snapshot::parse("10:20:10,15").unwrap();
        let included = ["9", "10", "14", "15", "19", "20", "21"].map(|id| snapshot.includes(id));
        assert_eq!(included, [true, false, true, false, true, false, false]);
    }

    #[test]
    fn transaction_ids_wrap_around() {
        let snapshot = Snapshot::parse("4294967300:4294967300:").unwrap();
        assert_eq!(["4294967290", "3", "4"].map(|id| snapshot.includes(id)), [true, true, false]);
    }
}
