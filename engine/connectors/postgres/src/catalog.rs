//! What the server's catalog says about a table.

use arrow::datatypes::{Field, Schema};
use postgres_protocol::escape::escape_identifier;
use rainstorm_core::Result;
use rainstorm_core::wording::type_sql;

use crate::connection::Connection;
use crate::error::{of_client, permanent};
use crate::types::RemoteType;

const TABLE: &str = "SELECT c.oid, format('%I.%I', n.nspname, c.relname), c.relkind::text, \
    c.relreplident::text, c.reltuples::float8 \
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE c.oid = coalesce(to_regclass($1), to_regclass($2))";

/// `b` is the type without its domain, and `e` that of its elements.
const COLUMNS: &str = "SELECT a.attname::text, a.atttypid, a.atttypmod, \
    format_type(a.atttypid, a.atttypmod), coalesce(nullif(e.typbasetype, 0), e.oid, b.oid), \
    e.oid IS NOT NULL, a.attgenerated <> '', EXISTS (SELECT FROM pg_index i \
        WHERE i.indrelid = a.attrelid AND i.indisprimary AND i.indimmediate \
        AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1])), \
    EXISTS (SELECT FROM pg_index i \
        WHERE i.indrelid = a.attrelid AND i.indisunique AND NOT i.indimmediate \
        AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]) \
        AND (i.indisprimary OR NOT EXISTS (SELECT FROM pg_index p \
            WHERE p.indrelid = a.attrelid AND p.indisprimary))), \
    a.attnum, greatest(a.atttypmod, t.typtypmod, e.typtypmod), \
    greatest(a.attndims, t.typndims), e.typdelim::text \
    FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid \
    JOIN pg_type b ON b.oid = coalesce(nullif(t.typbasetype, 0), t.oid) \
    LEFT JOIN pg_type e ON e.typarray = b.oid \
    WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum";

/// A table or a view on the server.
#[derive(Debug, Clone)]
pub(crate) struct RemoteTable {
    pub(crate) oid: u32,
    /// The name with its schema, quoted where SQL needs that.
    pub(crate) name: String,
    /// `pg_class.relkind`.
    pub(crate) kind: String,
    /// `pg_class.relreplident`.
    pub(crate) identity: String,
    pub(crate) estimated_rows: f64,
    pub(crate) columns: Vec<RemoteColumn>,
}

#[derive(Debug, Clone)]
pub(crate) struct RemoteColumn {
    pub(crate) name: String,
    /// The oid and the modifier of its type.
    pub(crate) type_id: (u32, i32),
    pub(crate) type_name: String,
    pub(crate) remote_type: RemoteType,
    pub(crate) is_generated: bool,
    pub(crate) is_key: bool,
    /// Whether it is in a deferrable primary key, or in a deferrable unique constraint of a table
    /// that has no primary key.
    pub(crate) is_deferrable_key: bool,
    /// `pg_attribute.attnum`.
    pub(crate) number: i16,
    /// The oid and the modifier of its type or its elements, without a domain.
    pub(crate) scalar_type: (u32, i32),
    /// The number of dimensions with which an array is declared, or zero if they are not known.
    pub(crate) dimensions: i32,
    /// The character between the elements of an array.
    pub(crate) delimiter: Option<String>,
}

impl RemoteColumn {
    /// Returns the columns of a table, in their order.
    pub(crate) async fn all(connection: &Connection, table: u32) -> Result<Vec<Self>> {
        let columns = connection.query(COLUMNS, &[&table]).await.map_err(of_client)?;
        let columns = columns.iter().map(|column| Self {
            name: column.get(0),
            type_id: (column.get(1), column.get(2)),
            type_name: column.get(3),
            remote_type: RemoteType::of(column.get(4), column.get(5)),
            is_generated: column.get(6),
            is_key: column.get(7),
            is_deferrable_key: column.get(8),
            number: column.get(9),
            scalar_type: (column.get(4), column.get(10)),
            dimensions: column.get(11),
            delimiter: column.get(12),
        });
        Ok(columns.collect())
    }

    pub(crate) fn quoted(&self) -> String {
        escape_identifier(&self.name)
    }
}

/// Splits a name at the periods outside double quotes, and removes those quotes.
pub(crate) fn name_parts(name: &str) -> Vec<String> {
    let (mut parts, mut part, mut is_quoted) = (Vec::new(), String::new(), false);
    let mut characters = name.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => part.push('"'),
            '"' => is_quoted = !is_quoted,
            '.' if !is_quoted => parts.push(std::mem::take(&mut part)),
            other => part.push(other),
        }
    }
    parts.push(part);
    parts
}

/// Joins the parts of a name for SQL.
pub(crate) fn quoted(parts: &[String]) -> String {
    parts.iter().map(|part| escape_identifier(part)).collect::<Vec<_>>().join(".")
}

impl RemoteTable {
    /// Finds a table by its exact name, or else by that in lower case.
    pub(crate) async fn find(connection: &Connection, name: &[String]) -> Result<Self> {
        let exact = quoted(name);
        let found = connection.query_opt(TABLE, &[&exact, &exact.to_lowercase()]).await;
        let Some(table) = found.map_err(of_client)? else {
            return Err(permanent(format!(
                "there is no table {exact}; create it, or correct 'table-name'"
            )));
        };
        let oid: u32 = table.get(0);
        Ok(Self {
            oid,
            name: table.get(1),
            kind: table.get(2),
            identity: table.get(3),
            estimated_rows: table.get(4),
            columns: RemoteColumn::all(connection, oid).await?,
        })
    }

    /// Finds a column by its exact name, or else case-insensitively.
    pub(crate) fn column(&self, name: &str) -> Result<&RemoteColumn> {
        let exact = self.columns.iter().find(|column| column.name == name);
        let folded = || self.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        let missing =
            || permanent(format!("{} has no column '{name}'; correct the declaration", self.name));
        exact.or_else(folded).ok_or_else(missing)
    }

    /// Finds the columns from which declared ones are read, and checks their types.
    pub(crate) fn read_as(&self, declared: &Schema) -> Result<Vec<RemoteColumn>> {
        let find = |field: &Field| {
            let column = self.column(field.name())?;
            if column.remote_type.can_be_read_as(field.data_type()) {
                return Ok(column.clone());
            }
            Err(permanent(format!(
                "column '{}' of {} has type {}, which cannot be read as {}; declare another type, \
                 such as STRING",
                column.name,
                self.name,
                column.type_name,
                type_sql(field.data_type())
            )))
        };
        declared.fields().iter().map(|field| find(field)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_split_outside_quotes_and_quoted_again() {
        let parts = name_parts(r#"Shop."a.b""; DROP""#);
        assert_eq!(parts, ["Shop", "a.b\"; DROP"]);
        assert_eq!(quoted(&parts), r#""Shop"."a.b""; DROP""#);
    }
}
