//! Tells VERIFY how a table is compared, and who else depends on its rows.

use arrow::datatypes::DataType;
use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::capability::{TargetFacts, Verification};
use rainstorm_core::connector::{ConnectorContext, TableOptions};
use tokio_postgres::types::Type;

use super::Jdbc;
use super::options::{GUARANTEE, JdbcTable, TABLE};
use super::sink::compared_type;
use crate::Values;
use crate::catalog::{RemoteTable, name_parts};
use crate::error::of_client;

/// The [`TargetFacts`] of table `$1`, of which the columns `$2` are written. A deletion also reaches its
/// partitions and inheriting tables, and the tables below a view.
const FACTS: &str = "WITH RECURSIVE edges (parent, child) AS (
        SELECT inhparent, inhrelid FROM pg_inherits
        UNION ALL SELECT r.ev_class, d.refobjid FROM pg_rewrite r JOIN pg_depend d ON d.objid = r.oid
        WHERE d.classid = 'pg_rewrite'::regclass AND d.refclassid = 'pg_class'::regclass),
    reached (oid) AS (SELECT $1 UNION SELECT e.child FROM edges e JOIN reached r ON r.oid = e.parent)
    SELECT ARRAY(SELECT format('%s/%s/%s/', system_identifier, current_database(), r.oid)
            FROM reached r, pg_control_system()),
        (SELECT min(a.attname::text) FROM pg_attribute a JOIN reached r ON r.oid = a.attrelid
            WHERE a.attnum > 0 AND NOT a.attisdropped AND a.attname::text <> ALL ($2)),
        (SELECT min(c.conrelid::regclass::text) FROM pg_constraint c JOIN reached r ON r.oid = c.confrelid
            WHERE c.contype = 'f' AND c.confdeltype IN ('c', 'n', 'd')),
        (SELECT timeline_id::text FROM pg_control_checkpoint())";

#[async_trait]
impl Verification for Jdbc {
    fn system(&self) -> &'static str {
        "PostgreSQL"
    }

    fn compared_type(&self, declared: &DataType) -> DataType {
        compared_type(declared)
    }

    fn may_share_rows(&self, one: &Values, other: &Values) -> bool {
        let name = |options: &Values| name_parts(&options.get(TABLE.key)?.to_lowercase()).pop();
        name(one) == name(other)
    }

    fn cascades_unordered(&self, own: &Values, cascades_to: &str, other: &Values) -> bool {
        let has_ledger = |options: &Values| {
            options.get(GUARANTEE.key).is_some_and(|value| value == "exactly-once")
        };
        let table = Values::from([(TABLE.key.to_owned(), cascades_to.to_owned())]);
        // A sink orders the changes within its own table.
        self.may_share_rows(&table, other)
            && !self.may_share_rows(&table, own)
            && !(has_ledger(own) && has_ledger(other))
    }

    async fn inspect(
        &self,
        table: &TableOptions,
        context: &ConnectorContext,
    ) -> Result<TargetFacts> {
        let jdbc = JdbcTable::parse(&table.table, &table.options, context)?;
        let connection = jdbc.database.connect().await?;
        jdbc.database.begin_reading(&connection).await?;
        let remote = RemoteTable::find(&connection, &jdbc.name).await?;
        let fields = table.table_schema.fields().iter();
        let written = fields.filter_map(|field| remote.column(field.name()).ok());
        let written: Vec<_> = written.map(|column| column.name.clone()).collect();
        let values = [(&remote.oid as _, Type::OID), (&written as _, Type::TEXT_ARRAY)];
        let facts = connection.query_typed_one(FACTS, &values).await.map_err(of_client)?;
        connection.run("COMMIT").await?;
        Ok(TargetFacts {
            ids: facts.get(0),
            other_column: facts.get(1),
            cascades_to: facts.get(2),
            history: facts.get(3),
        })
    }
}
