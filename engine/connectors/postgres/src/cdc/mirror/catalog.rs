//! A connection with the statements that describe mirrored tables. None of them locks a table.

use std::collections::BTreeMap;

use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{RemoteName, Shape};
use serde::Deserialize;
use tokio_postgres::Statement;

use super::publication::Publication;
use super::stored::{State, TABLE_OID};
use super::writers::POLL_INTERVAL;
use crate::cdc::changes::incompatible;
use crate::cdc::fingerprint::{Guard, Mirrored, Statements};
use crate::cdc::slot::check_server;
use crate::connection::fields::malformed;
use crate::connection::replication::Lsn;
use crate::connection::{Connection, Server};
use crate::error::{of_client, permanent};

/// Begins a transaction that sees one state of the catalog and the rows.
pub(super) const BEGIN_SNAPSHOT: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";

const OID: &str = "SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE n.nspname = $1::text AND c.relname = $2::text";
const LOG_ENDS: &str = "SELECT pg_current_wal_insert_lsn()::text, pg_current_wal_flush_lsn()::text";
const DEFINITION: &str = "SELECT json_build_object(
    'oid', c.oid::int8, 'name', json_build_object('schema', n.nspname, 'table', c.relname),
    'quoted', format('%I.%I', n.nspname, c.relname), 'kind', c.relkind, 'identity', c.relreplident,
    'is_partition', c.relispartition, 'last_number', c.relnatts,
    'columns', ARRAY(SELECT attname FROM pg_attribute
        WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
    'denied', ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0
        AND NOT has_column_privilege(c.oid, attnum, 'SELECT') AND has_any_column_privilege(c.oid, 'SELECT')),
    'generated', ARRAY(SELECT json_build_array(attname, attgenerated = 's') FROM pg_attribute
        WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated <> ''),
    'descendants', ARRAY(WITH RECURSIVE heirs (oid) AS (
            SELECT inhrelid FROM pg_inherits WHERE inhparent = c.oid AND c.relkind = 'r'
            UNION SELECT i.inhrelid FROM heirs h JOIN pg_inherits i ON i.inhparent = h.oid)
        SELECT h.oid::int8 FROM heirs h JOIN pg_class r ON r.oid = h.oid
        WHERE r.relpersistence <> 't' ORDER BY 1),
    'key', ARRAY(SELECT json_build_array(a.attname, format_type(a.atttypid, a.atttypmod))
        FROM pg_index i, unnest(i.indkey::int2[]) WITH ORDINALITY k (number, place), pg_attribute a
        WHERE i.indrelid = c.oid AND i.indimmediate AND i.indisvalid AND k.place <= i.indnkeyatts
        AND CASE c.relreplident WHEN 'i' THEN i.indisreplident ELSE i.indisprimary END
        AND a.attrelid = c.oid AND a.attnum = k.number ORDER BY k.place),
    'constraint', (SELECT oid::int8 FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p')
    )::text FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1";

/// Returns the statement that hashes the versions of all catalog rows that the definitions and the
/// fingerprints of the tables `$1` in publication `$2` depend on. Built-in types are no enums.
fn digest_statement(version: i32) -> String {
    let schemas = if version >= 15 {
        "(SELECT sum(oid::int8) FROM pg_publication_namespace WHERE pnpubid = p.oid)"
    } else {
        "0"
    };
    format!(
        "WITH RECURSIVE parts (root, oid, kind, version) AS (
            SELECT c.oid, c.oid, c.relkind, concat_ws(' ', c.xmin, c.relfilenode,
                (SELECT xmin FROM pg_namespace WHERE oid = c.relnamespace))
            FROM pg_class c WHERE c.oid = ANY ($1::oid[])
            UNION ALL SELECT p.root, c.oid, c.relkind, concat_ws(' ', c.xmin, c.relfilenode, i.xmin)
            FROM parts p JOIN pg_inherits i ON i.inhparent = p.oid
            JOIN pg_class c ON c.oid = i.inhrelid WHERE p.kind = 'p'),
        publication AS MATERIALIZED (SELECT p.oid, concat_ws(' ', p.oid, p.xmin, {schemas}) AS version
            FROM pg_publication p WHERE p.pubname = $2::text)
        SELECT p.root, hashtextextended(string_agg(concat_ws(',', p.oid, p.version,
            (SELECT sum(a.xmin::text::int8 + CASE WHEN a.atttypid < 16384 THEN 0 ELSE
                (SELECT coalesce(sum(e.xmin::text::int8), 0)::int8 FROM pg_type t JOIN pg_enum e
                    ON e.enumtypid IN (t.oid, t.typelem, t.typbasetype) WHERE t.oid = a.atttypid) END)
                FROM pg_attribute a WHERE a.attrelid = p.oid AND a.attnum > 0),
            (SELECT sum(i.xmin::text::int8) FROM pg_index i WHERE i.indrelid = p.oid),
            (SELECT sum(h.inhrelid::int8) FROM pg_inherits h WHERE h.inhparent = p.oid),
            (SELECT version FROM publication),
            (SELECT r.oid FROM pg_publication_rel r
                WHERE r.prrelid = p.oid AND r.prpubid = (SELECT oid FROM publication))
        ), ';' ORDER BY p.oid), 0) FROM parts p GROUP BY p.root"
    )
}

/// A hash of each table's rows in the catalog, by oid. While it stays the same, a table needs no check.
pub(super) type Digests = BTreeMap<u32, i64>;

/// What a subscription relies on, and a fingerprint lacks.
#[derive(Debug, Deserialize)]
pub(super) struct Definition {
    pub(super) oid: u32,
    pub(super) name: RemoteName,
    /// The name with its schema, quoted where SQL needs that.
    pub(super) quoted: String,
    /// `pg_class.relkind`.
    pub(super) kind: String,
    /// `pg_class.relreplident`.
    pub(super) identity: String,
    pub(super) is_partition: bool,
    /// The highest column number, which may be that of a dropped column.
    pub(super) last_number: i16,
    /// Its columns, apart from those that are left out.
    pub(super) columns: Vec<String>,
    #[serde(default)]
    pub(super) left_out: Vec<String>,
    /// Why each column is left out, unless the user has excluded it.
    #[serde(default)]
    pub(super) reasons: BTreeMap<String, String>,
    /// The columns that the user may not read, if there are others.
    pub(super) denied: Vec<String>,
    /// The generated columns, each with whether it is stored.
    pub(super) generated: Vec<(String, bool)>,
    /// The oids of the tables that inherit from it at any level, in ascending order.
    pub(super) descendants: Vec<u32>,
    /// The name and the type of each column of the index that identifies rows, in its order.
    pub(super) key: Vec<(String, String)>,
    /// The oid of the primary key.
    pub(super) constraint: Option<u32>,
}

impl Definition {
    pub(super) fn has_columns_beyond(&self, shape: &Shape) -> bool {
        self.columns.iter().any(|name| shape.columns.fields().find(name).is_none())
    }

    /// Fails unless rows are still identified as a subscription expects.
    pub(super) fn check(&self, state: &State, shape: &Shape) -> Result<()> {
        let key = shape.key.iter().map(|index| shape.columns.field(*index).name());
        let key = key.filter(|name| *name != TABLE_OID);
        // With FULL, the log does not show that the table had no key for a while.
        let has_same_key = key.eq(self.key.iter().map(|(name, _)| name))
            && (self.identity != "f" || self.constraint == state.constraint);
        let what = if self.is_partition {
            "it has become a partition"
        } else if self.identity != state.identity {
            "it has another REPLICA IDENTITY"
        } else if !shape.key.is_empty() && !has_same_key {
            "it has another key"
        } else if self.descendants != state.descendants {
            "other tables inherit from it"
        } else {
            return Ok(());
        };
        Err(incompatible(&state.name, what))
    }
}

pub(super) struct Catalog {
    connection: Connection,
    /// The server's major version.
    pub(super) version: i32,
    pub(super) statements: Statements,
    definition: Statement,
    digests: Statement,
}

impl std::ops::Deref for Catalog {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.connection
    }
}

impl Catalog {
    /// Connects, and checks that the server can replicate.
    pub(super) async fn connect(server: &Server) -> Result<Self> {
        let connection = server.connect().await?;
        let version = check_server(&connection).await?;
        let statements = Statements::prepare(&connection, version).await?;
        let definition = connection.prepare(DEFINITION).await.map_err(of_client)?;
        let digests = connection.prepare(&digest_statement(version)).await.map_err(of_client)?;
        Ok(Self { connection, version, statements, definition, digests })
    }

    /// Returns the oid of the table with exactly this name.
    pub(super) async fn find(&self, name: &RemoteName) -> Result<Option<u32>> {
        let row = self.query_opt(OID, &[&name.schema, &name.table]).await;
        Ok(row.map_err(of_client)?.map(|row| row.get(0)))
    }

    /// Describes a table, unless it has been dropped.
    pub(super) async fn definition(&self, oid: u32) -> Result<Option<Definition>> {
        let row = self.query_opt(&self.definition, &[&oid]).await.map_err(of_client)?;
        row.map(|row| serde_json::from_str(row.get(0)).map_err(permanent)).transpose()
    }

    pub(super) async fn digests(&self, oids: &[u32], publication: &Publication) -> Result<Digests> {
        let rows = self.query(&self.digests, &[&oids, &publication.name]).await;
        Ok(rows.map_err(of_client)?.iter().map(|row| (row.get(0), row.get(1))).collect())
    }

    /// Returns the guard of a subscription.
    pub(super) fn guard<'a>(
        &'a self,
        server: &'a Server,
        publication: &Publication,
        state: &State,
        shape: &Shape,
    ) -> Guard<'a> {
        let table = Mirrored {
            oid: state.oid,
            name: &state.name,
            kind: &state.kind,
            shape,
            publication: &publication.name,
            has_own_publication: publication.is_own,
            accepted: Some(&state.fingerprint),
        };
        Guard::of_mirrored(server, self, &self.statements, &table)
    }

    /// Returns how far the log has been written in memory, and how far it can be read.
    pub(super) async fn log_ends(&self) -> Result<(Lsn, Lsn)> {
        let row = self.query_one(LOG_ENDS, &[]).await.map_err(of_client)?;
        Lsn::parse(row.get(0)).zip(Lsn::parse(row.get(1))).ok_or_else(malformed)
    }

    /// Waits until the log can be read up to `lsn`, and returns how far it can.
    pub(super) async fn await_flush(&self, server: &Server, lsn: Lsn) -> Result<Lsn> {
        loop {
            match self.log_ends().await? {
                (_, flushed) if flushed >= lsn => return Ok(flushed),
                _ => server.context.clock.sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Makes the server flush its log soon, by committing a transaction that has an id but no change.
    pub(super) async fn request_flush(&self) -> Result<()> {
        self.run("SELECT txid_current()").await
    }
}
