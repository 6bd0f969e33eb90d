//! The publication of a source, whose tables change with its subscriptions.

use postgres_protocol::escape::{escape_identifier, escape_literal};
use rainstorm_core::Result;

use super::catalog::Catalog;
use crate::cdc::publication::{
    BEGIN, GENERATED_COLUMNS_VERSION, SOURCE_COMMENT, incomplete, is_complete, of_change, settings,
};
use crate::connection::{Connection, Server};
use crate::error::{Context, of_client, permanent};

const COMMENT: &str =
    "SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname = $1::text";
const MAY_CREATE: &str = "SELECT has_database_privilege(current_database(), 'CREATE'), \
    format('GRANT CREATE ON DATABASE %I TO %I', current_database(), current_user)";
/// The name of table `$2` if publication `$1` lists it, and its column list if it has one.
const ENTRY: &str = "SELECT r.prrelid::regclass::text, (SELECT array_agg(attname::text) FROM pg_attribute \
        WHERE attrelid = r.prrelid AND attnum::text = ANY (regexp_split_to_array(to_jsonb(r) ->> 'prattrs', '\\D+'))) \
    FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid \
    WHERE p.pubname = $1::text AND r.prrelid = $2";
const ROW_FILTER: &str = "SELECT to_jsonb(t) ->> 'rowfilter' FROM pg_publication_tables t \
    WHERE pubname = $1::text AND format('%I.%I', schemaname, tablename) = $2";
const SENDS_GENERATED: &str = "SELECT to_jsonb(p) ->> 'pubgencols' IS NOT DISTINCT FROM 's' \
    FROM pg_publication p WHERE pubname = $1::text";

pub(super) struct Publication {
    pub(super) name: String,
    /// Whether Rainstorm creates, changes and drops it.
    pub(super) is_own: bool,
}

/// Runs statements that change a publication and lock `object`. After an error, the connection must
/// be closed.
async fn change(connection: &Connection, statements: &str, object: &str) -> Result<()> {
    let changed = connection.batch_execute(&format!("{BEGIN}; {statements}; COMMIT")).await;
    changed.map_err(|error| of_change(error, object)).during(format_args!("run {statements}"))
}

/// Drops the publication of a source, if it exists.
pub(in crate::cdc) async fn drop_publication(server: &Server, name: &str) -> Result<()> {
    let name = escape_identifier(name);
    change(&server.connect().await?, &format!("DROP PUBLICATION IF EXISTS {name}"), &name).await
}

impl Publication {
    fn quoted(&self) -> String {
        escape_identifier(&self.name)
    }

    /// Returns its comment, which may be empty, if it exists.
    async fn comment(&self, catalog: &Catalog) -> Result<Option<String>> {
        let row = catalog.query_opt(COMMENT, &[&self.name]).await.map_err(of_client)?;
        Ok(row.map(|row| row.get::<_, Option<String>>(0).unwrap_or_default()))
    }

    async fn entry(
        &self,
        catalog: &Catalog,
        oid: u32,
    ) -> Result<Option<(String, Option<Vec<String>>)>> {
        let row = catalog.query_opt(ENTRY, &[&self.name, &oid]).await.map_err(of_client)?;
        Ok(row.map(|row| (row.get(0), row.get(1))))
    }

    /// Checks that it exists or can be created. Returns whether it exists.
    pub(super) async fn check(&self, catalog: &Catalog) -> Result<bool> {
        if self.comment(catalog).await?.is_some() {
            return Ok(true);
        }
        if !self.is_own {
            let (name, settings) = (self.quoted(), settings(catalog.version));
            return Err(permanent(format!(
                "publication {name} does not exist; run CREATE PUBLICATION {name} FOR TABLE ... {settings}"
            )));
        }
        let row = catalog.query_one(MAY_CREATE, &[]).await.map_err(of_client)?;
        if row.get(0) {
            return Ok(false);
        }
        let grant: &str = row.get(1);
        Err(permanent(format!(
            "the user cannot create a publication; run {grant}, or name an existing publication in \
             'debezium.publication.name'"
        )))
    }

    /// Creates it without tables if it is missing. It records the slot that the source then creates.
    pub(super) async fn create(&self, catalog: &Catalog, new_slot: Option<&str>) -> Result<()> {
        if self.check(catalog).await? {
            return Ok(());
        }
        let (name, settings) = (self.quoted(), settings(catalog.version));
        let comment = new_slot.map(|slot| escape_literal(&format!("{SOURCE_COMMENT}{slot}")));
        let comment = comment.as_deref().unwrap_or("NULL");
        let create = format!(
            "CREATE PUBLICATION {name} {settings}; COMMENT ON PUBLICATION {name} IS {comment}"
        );
        change(catalog, &create, &name).await
    }

    /// Returns whether it records that the source has created this slot.
    pub(super) async fn records_slot(&self, catalog: &Catalog, slot: &str) -> Result<bool> {
        Ok(self.comment(catalog).await? == Some(format!("{SOURCE_COMMENT}{slot}")))
    }

    /// Returns whether the log has the stored generated columns.
    pub(super) async fn sends_generated(&self, catalog: &Catalog) -> Result<bool> {
        if self.is_own && catalog.version < GENERATED_COLUMNS_VERSION {
            return Ok(false);
        }
        let row = catalog.query_opt(SENDS_GENERATED, &[&self.name]).await.map_err(of_client)?;
        Ok(row.map_or(self.is_own, |row| row.get(0)))
    }

    /// Returns the columns of a table that the log has, if the publication lists them.
    pub(super) async fn columns(&self, catalog: &Catalog, oid: u32) -> Result<Option<Vec<String>>> {
        if self.is_own {
            return Ok(None);
        }
        Ok(self.entry(catalog, oid).await?.and_then(|(_, columns)| columns))
    }

    /// Returns the condition that the rows of a table meet in the log, if the publication has one.
    pub(super) async fn row_filter(
        &self,
        catalog: &Catalog,
        table: &str,
    ) -> Result<Option<String>> {
        if self.is_own {
            return Ok(None);
        }
        let row = catalog.query_opt(ROW_FILTER, &[&self.name, &table]).await.map_err(of_client)?;
        Ok(row.and_then(|row| row.get(0)))
    }

    /// Explains why the user's publication does not serve for a table, if it does not. Only a table that
    /// `is_alone`, without inheritance, may be published in part.
    pub(super) async fn lack(
        &self,
        catalog: &Catalog,
        oid: u32,
        table: &str,
        is_alone: bool,
    ) -> Result<Option<String>> {
        if is_complete(catalog, &self.name, table, is_alone).await? != Some(true) {
            return Ok(Some(incomplete(&self.name, table, is_alone)));
        }
        Ok((!is_alone && self.columns(catalog, oid).await?.is_some()).then(|| {
            format!("publication {} has a column list for {table}; remove that list", self.quoted())
        }))
    }

    /// Adds a table if the publication is ours and lacks it. Returns whether it has done so.
    pub(super) async fn add(&self, catalog: &Catalog, oid: u32, table: &str) -> Result<bool> {
        if !self.is_own || self.entry(catalog, oid).await?.is_some() {
            return Ok(false);
        }
        let add = format!("ALTER PUBLICATION {} ADD TABLE ONLY {table}", self.quoted());
        change(catalog, &add, table).await.map(|()| true)
    }

    /// Removes a table if the publication is ours and has it.
    pub(super) async fn remove(&self, catalog: &Catalog, oid: u32) -> Result<()> {
        let entry = self.entry(catalog, oid).await?.filter(|_| self.is_own);
        let Some((table, _)) = entry else { return Ok(()) };
        let remove = format!("ALTER PUBLICATION {} DROP TABLE ONLY {table}", self.quoted());
        change(catalog, &remove, &table).await
    }

    /// Makes whoever decodes the log forget, at its current end, which tables are published.
    ///
    /// Before the minor releases of May 2025, a transaction that was writing a table while it was
    /// published left it cached as unpublished, and its later changes were lost. A change of any
    /// publication clears that cache.
    pub(super) async fn clear_caches(&self, catalog: &Catalog) -> Result<()> {
        if !self.is_own {
            return Ok(());
        }
        let name = escape_identifier(&format!("{}_reset", self.name));
        change(catalog, &format!("CREATE PUBLICATION {name}; DROP PUBLICATION {name}"), &name).await
    }
}
