//! The statements that write the rows of one layout to a table.

use std::hash::{DefaultHasher, Hash, Hasher};

use postgres_protocol::escape::escape_literal;
use rainstorm_core::Result;
use tokio_postgres::types::Type;

use super::record::Layout;
use crate::catalog::{RemoteColumn, RemoteTable};
use crate::connection::Connection;
use crate::error::of_client;

const KEEPS: &str = "\"keeps the row\"";
const NUMBER: &str = "\"number of the change\"";

/// Whether a deferrable unique index has exactly the columns `$2`.
const IS_DEFERRABLE: &str = "SELECT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = $1 \
    AND i.indisunique AND NOT i.indimmediate AND i.indnkeyatts = cardinality($2) \
    AND i.indnkeyatts = (SELECT count(*) FROM pg_attribute a WHERE a.attrelid = $1 \
        AND a.attname::text = ANY ($2) \
        AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1])))";

pub(super) struct Statements {
    pub(super) layout: Layout,
    /// Copies rows without a key straight into the table.
    pub(super) copy_directly: String,
    /// The name of the temporary table. It differs for other columns or types, because the table may
    /// outlive the job in a session of a pooler.
    pub(super) changes: String,
    pub(super) create_changes: String,
    pub(super) copy_changes: String,
    /// Deletes the rows whose changed key has a NULL, which neither `=` nor ON CONFLICT finds.
    pub(super) delete_null_keys: String,
    /// These two apply the temporary table.
    pub(super) delete: String,
    pub(super) insert: String,
    /// The end of a query, from FROM on, that has each row `t` which `delete` deletes.
    pub(super) deleted_rows: String,
    /// Replaces `insert` if that violates a unique index. `None` without a key.
    pub(super) insert_in_order: Option<String>,
}

impl Statements {
    /// Composes the statements. The connection must be in a transaction.
    pub(super) async fn new(
        connection: &Connection,
        table: &RemoteTable,
        layout: Layout,
    ) -> Result<Self> {
        let columns = layout.columns.iter().map(|name| table.column(name));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let key: Vec<_> = layout.key.iter().map(|index| columns[*index]).collect();
        let changes = name_of_changes(table, &columns);
        let (names, target) = (list(&columns, ", ", str::to_owned), &table.name);
        let insert =
            format!("INSERT INTO {target} ({names}) OVERRIDING SYSTEM VALUE SELECT {names}");
        let mut statements = Self {
            layout,
            copy_directly: format!("COPY {target} ({names}) FROM STDIN"),
            create_changes: format!(
                "CREATE TEMPORARY TABLE {changes} ON COMMIT DELETE ROWS AS \
                 SELECT {names}, true AS {KEEPS} FROM {target} WITH NO DATA; \
                 ALTER TABLE {changes} ADD {NUMBER} int8 GENERATED ALWAYS AS IDENTITY (CACHE 100000)"
            ),
            copy_changes: format!("COPY {changes} ({names}) FROM STDIN"),
            delete_null_keys: String::new(),
            delete: String::new(),
            deleted_rows: String::new(),
            insert: format!("{insert} FROM {changes} ORDER BY {NUMBER}"),
            insert_in_order: None,
            changes: changes.clone(),
        };
        if key.is_empty() {
            return Ok(statements);
        }
        let is_deferrable = is_deferrable(connection, table, &key).await?;
        let mut others = columns.clone();
        others.retain(|column| key.iter().all(|part| part.name != column.name));
        let assign = |from: &str| list(&others, ", ", |name| format!("{name} = {from}.{name}"));
        let same_key = list(&key, " AND ", |name| format!("t.{name} = c.{name}"));
        statements.delete_null_keys = delete_null_keys(target, &changes, &key);
        let key = list(&key, ", ", str::to_owned);
        let last = format!(
            "(SELECT DISTINCT ON ({key}) * FROM {changes} ORDER BY {key}, {NUMBER} DESC) c"
        );
        let is_new = format!("NOT EXISTS (SELECT FROM {target} t WHERE {same_key})");
        statements.copy_changes = format!("COPY {changes} ({names}, {KEEPS}) FROM STDIN");
        statements.delete =
            format!("DELETE FROM {target} t USING {last} WHERE NOT c.{KEEPS} AND {same_key}");
        statements.deleted_rows = format!("{target} t, {last} WHERE NOT c.{KEEPS} AND {same_key}");
        let upsert = |rows: &str| {
            let insert = format!("{insert} FROM {rows} WHERE {KEEPS}");
            // ON CONFLICT cannot use a deferrable index.
            match (is_deferrable, others.is_empty()) {
                (false, true) => format!("{insert} ON CONFLICT ({key}) DO NOTHING"),
                (false, false) => {
                    format!("{insert} ON CONFLICT ({key}) DO UPDATE SET {}", assign("excluded"))
                }
                (true, true) => format!("{insert} AND {is_new}"),
                (true, false) => format!(
                    "WITH updated AS (UPDATE {target} t SET {} FROM {rows} \
                     WHERE c.{KEEPS} AND {same_key}) {insert} AND {is_new}",
                    assign("c")
                ),
            }
        };
        statements.insert_in_order = Some(in_order(&changes, &key, upsert));
        statements.insert = upsert(&last);
        Ok(statements)
    }
}

fn delete_null_keys(target: &str, changes: &str, key: &[&RemoteColumn]) -> String {
    let has_null = |of: &str| list(key, " OR ", |name| format!("{of}.{name} IS NULL"));
    let is_same = list(key, " AND ", |name| format!("t.{name} IS NOT DISTINCT FROM c.{name}"));
    format!(
        "DELETE FROM {target} t WHERE ({}) AND EXISTS (SELECT FROM {changes} c WHERE ({}) AND {is_same})",
        has_null("t"),
        has_null("c")
    )
}

/// Returns a block that upserts the rows one by one, so that a unique value can pass from one row to
/// another. A row whose value is still taken waits for the next pass. The passes alternate in direction,
/// so two suffice for values that shift along the key. If a pass moves no row, the violation is raised.
fn in_order(changes: &str, key: &str, upsert: impl Fn(&str) -> String) -> String {
    let upsert = upsert(&format!("(SELECT * FROM {changes} WHERE ctid = \"the row\") c"));
    let block = format!(
        r#"DECLARE "the row" tid; "blocked rows" tid[]; "pending rows" tid[] := ARRAY(
            SELECT "its place" FROM (SELECT DISTINCT ON ({key}) ctid AS "its place", {KEEPS}
            FROM {changes} ORDER BY {key}, {NUMBER} DESC) c WHERE {KEEPS});
        BEGIN WHILE cardinality("pending rows") > 0 LOOP
            "blocked rows" := '{{}}';
            FOR "its position" IN REVERSE cardinality("pending rows") .. 1 LOOP
                "the row" := "pending rows"["its position"];
                BEGIN {upsert};
                EXCEPTION WHEN unique_violation THEN
                    "blocked rows" := array_append("blocked rows", "the row");
                    IF cardinality("blocked rows") = cardinality("pending rows") THEN RAISE; END IF;
                END;
            END LOOP;
            "pending rows" := "blocked rows";
        END LOOP; END"#
    );
    format!("DO {}", escape_literal(&block))
}

/// Joins what `item` makes of each column's quoted name.
fn list(columns: &[&RemoteColumn], separator: &str, item: impl Fn(&str) -> String) -> String {
    columns.iter().map(|column| item(&column.quoted())).collect::<Vec<_>>().join(separator)
}

fn name_of_changes(table: &RemoteTable, columns: &[&RemoteColumn]) -> String {
    let mut hasher = DefaultHasher::new();
    for column in columns {
        (table.oid, &column.name, column.type_id).hash(&mut hasher);
    }
    format!("pg_temp.rainstorm_changes_{:x}", hasher.finish())
}

async fn is_deferrable(
    connection: &Connection,
    table: &RemoteTable,
    key: &[&RemoteColumn],
) -> Result<bool> {
    let names: Vec<_> = key.iter().map(|column| column.name.clone()).collect();
    let values = [(&table.oid as _, Type::OID), (&names as _, Type::TEXT_ARRAY)];
    Ok(connection.query_typed_one(IS_DEFERRABLE, &values).await.map_err(of_client)?.get(0))
}
