//! Describes the tables of the server.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_core::connector::upstream::RemoteName;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use crate::connection::Connection;
use crate::error::{code, permanent};
use crate::foreign_keys::{self, Reference};
use crate::settings::Settings;
use crate::sql::{SqlMode, Tokens, identifier, literal, table_name, tokenize};
use crate::types::{Charset, Column, ColumnType, Kind, compares_bytes};

const TABLES: &str = "SELECT TABLE_NAME, ENGINE FROM information_schema.TABLES WHERE TABLE_SCHEMA";
const COLUMNS: &str = "SELECT TABLE_NAME, COLUMN_NAME, COLUMN_TYPE, CHARACTER_SET_NAME, \
    COLLATION_NAME, IS_NULLABLE = 'YES', EXTRA LIKE '%auto_increment%', EXTRA LIKE '%VIRTUAL GENERATED%' \
    FROM information_schema.COLUMNS WHERE TABLE_SCHEMA";
const KEYS: &str = "SELECT TABLE_NAME, COLUMN_NAME, COLLATION <=> 'D', SUB_PART IS NOT NULL \
    FROM information_schema.STATISTICS WHERE INDEX_NAME = 'PRIMARY' AND TABLE_SCHEMA";

/// A column of the primary key, with all that decides the order of the rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyPart {
    /// Its name in lower case.
    pub(crate) column: String,
    pub(crate) collation: Option<String>,
    pub(crate) is_descending: bool,
    /// Whether the index has only the beginning of each value.
    pub(crate) is_prefix: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct RemoteColumn {
    pub(crate) name: String,
    /// The type as the server writes it.
    pub(crate) type_text: String,
    pub(crate) collation: Option<String>,
    pub(crate) is_virtual: bool,
    /// The column, or else why it cannot be read.
    pub(crate) column: Result<Column, String>,
}

/// A table as it is now.
#[derive(Debug, Clone)]
pub(crate) struct RemoteTable {
    pub(crate) name: RemoteName,
    pub(crate) columns: Vec<RemoteColumn>,
    pub(crate) primary_key: Vec<KeyPart>,
    /// Its foreign keys with actions, unless the log has those.
    pub(crate) references: Vec<Reference>,
    /// Why the log does not have all of its changes, with the remedy.
    pub(crate) refusal: Option<String>,
}

impl RemoteTable {
    pub(crate) fn column(&self, name: &str) -> Option<&RemoteColumn> {
        self.columns.iter().find(|column| crate::sql::is_same_column(&column.name, name))
    }

    /// Returns why a job cannot read it, if it cannot.
    pub(crate) fn refusal_of_job(&self) -> Option<String> {
        self.refusal.clone().or_else(|| Some(foreign_keys::refusal(&self.references.first()?.key)))
    }

    /// Completes one of its foreign keys, or else says why its parent cannot be followed.
    fn complete(&self, reference: &mut Reference, parent: Option<&Self>) -> Result<(), String> {
        let key = &mut reference.key;
        let unreadable = |reason: &str| {
            format!(
                "MySQL's log omits the changes of its foreign key '{}', and its parent {} cannot be read: {reason}",
                key.name, key.parent
            )
        };
        let missing =
            || unreadable("it does not exist, or the user lacks the SELECT privilege on it");
        let parent = parent.ok_or_else(missing)?;
        parent.refusal.as_deref().map_or(Ok(()), |reason| Err(unreadable(reason)))?;
        for name in &key.parent_columns {
            reference.parent_columns.push(parent.column(name).ok_or_else(missing)?.column.clone()?);
        }
        // A constraint keeps the spelling of its statement.
        key.parent_columns =
            reference.parent_columns.iter().map(|column| column.name.clone()).collect();
        let columns: Vec<_> = key.columns.iter().filter_map(|name| self.column(name)).collect();
        key.is_exact = columns
            .iter()
            .all(|column| compares_bytes(column.collation.as_deref()) && !column.is_virtual);
        key.is_chained = parent.references.iter().any(|own| foreign_keys::sets_off(&own.key, key));
        Ok(())
    }

    /// Returns the columns of the primary key, unless the table cannot be copied in ranges of it.
    pub(crate) fn range_key(&self) -> Option<Vec<usize>> {
        let index = |part: &KeyPart| {
            let index = self.columns.iter().position(|it| it.name.to_lowercase() == part.column)?;
            let ColumnType { kind, labels, .. } =
                &self.columns[index].column.as_ref().ok()?.sql_type;
            // A label must give its number. The catalog has '?' for a character that it cannot show.
            let is_plain = |label: &String| !label.is_empty() && !label.contains(['?', '\\']);
            let is_ordered = match kind {
                Kind::Float | Kind::Double | Kind::Set | Kind::Opaque => false,
                Kind::Enum => {
                    let is_unique = labels.iter().collect::<BTreeSet<_>>().len() == labels.len();
                    !part.is_descending && is_unique && labels.iter().all(is_plain)
                }
                _ => !part.is_prefix,
            };
            is_ordered.then_some(index)
        };
        self.primary_key.iter().map(index).collect()
    }
}

pub(crate) fn missing(name: &RemoteName) -> Error {
    permanent(format!("table {name} does not exist, or the user lacks the SELECT privilege on it"))
}

/// Returns the tables of a database, or else those of the database that it names if case is ignored.
/// Views come only `with_views`.
pub(crate) async fn names(
    connection: &mut Connection,
    database: &str,
    with_views: bool,
) -> Result<Vec<RemoteName>> {
    let all: Vec<String> = connection.rows("SHOW DATABASES").await?;
    let schema = choose(&all, String::as_str, database).ok_or_else(|| {
        permanent(format!(
            "database '{database}' does not exist, or the user lacks the SELECT privilege on it"
        ))
    })?;
    let query = format!("SHOW FULL TABLES FROM {}", identifier(schema));
    let tables = connection.rows::<(String, String)>(&query).await?.into_iter();
    let tables = tables.filter(|(_, kind)| with_views || kind == "BASE TABLE");
    Ok(tables.map(|(table, _)| RemoteName { schema: schema.clone(), table }).collect())
}

/// Returns the server's spelling of tables, which are found by their exact names, or else ignoring case.
pub(crate) async fn find(
    connection: &mut Connection,
    wanted: &[RemoteName],
) -> Result<Vec<RemoteName>> {
    let (mut known, mut found) = (BTreeMap::new(), Vec::new());
    for name in wanted {
        if !known.contains_key(&name.schema) {
            known.insert(&name.schema, names(connection, &name.schema, true).await?);
        }
        let table = choose(&known[&name.schema], |it| &it.table, &name.table);
        found.push(table.ok_or_else(|| missing(name))?.clone());
    }
    Ok(found)
}

fn choose<'a, T>(all: &'a [T], name: impl Fn(&T) -> &str, wanted: &str) -> Option<&'a T> {
    let mut similar = all.iter().filter(|it| name(it).to_lowercase() == wanted.to_lowercase());
    let exact = all.iter().find(|it| name(it) == wanted);
    exact.or_else(|| similar.next().filter(|_| similar.next().is_none()))
}

/// Checks that the user may read a table. Within a transaction, the table then cannot be altered
/// until that ends, and its rows can still be written.
pub(crate) async fn open(connection: &mut Connection, name: &RemoteName) -> Result<()> {
    let query = format!("SELECT * FROM {} LIMIT 0", table_name(name));
    match connection.attempt(&query, &[code::NO_TABLE, code::NO_DATABASE]).await? {
        Some(_) => Err(missing(name)),
        None => Ok(()),
    }
}

/// Opens tables in the present transaction, and describes them in this order.
pub(crate) async fn hold(
    connection: &mut Connection,
    settings: &Settings,
    names: &[RemoteName],
) -> Result<Vec<RemoteTable>> {
    for name in names {
        open(connection, name).await?;
    }
    let tables = describe(connection, settings, names).await?;
    names.iter().map(|name| tables.get(name).cloned().ok_or_else(|| missing(name))).collect()
}

/// Describes the tables that exist. The names must have the server's spelling.
pub(crate) async fn describe(
    connection: &mut Connection,
    settings: &Settings,
    names: &[RemoteName],
) -> Result<BTreeMap<RemoteName, RemoteTable>> {
    let mut tables = describe_alone(connection, settings, names).await?;
    let references = tables.values().flat_map(|table| &table.references);
    let parents: Vec<_> = references.map(|reference| reference.key.parent.clone()).collect();
    let parents = describe_alone(connection, settings, &parents).await?;
    for table in tables.values_mut() {
        for mut reference in std::mem::take(&mut table.references) {
            let parent = parents.get(&reference.key.parent);
            if let Err(reason) = table.complete(&mut reference, parent) {
                table.refusal.get_or_insert(reason);
            }
            table.references.push(reference);
        }
    }
    let columns = tables.values().chain(parents.values()).flat_map(|table| &table.columns);
    let charsets: Vec<_> =
        columns.filter_map(|column| Some(column.column.as_ref().ok()?.charset)).collect();
    for charset in charsets {
        if let Some(query) = charset.missing_characters() {
            charset.set_characters(connection.rows(&query).await?);
        }
    }
    Ok(tables)
}

/// Describes tables without the parents of their foreign keys.
async fn describe_alone(
    connection: &mut Connection,
    settings: &Settings,
    names: &[RemoteName],
) -> Result<BTreeMap<RemoteName, RemoteTable>> {
    let mut all = BTreeMap::new();
    for schema in names.iter().map(|name| &name.schema).collect::<BTreeSet<_>>() {
        let own = names.iter().filter(|name| name.schema == *schema);
        let own: Vec<_> = own.map(|name| literal(&name.table)).collect();
        let filter = format!("= {} AND TABLE_NAME IN ({})", literal(schema), own.join(", "));
        let tables = describe_where(connection, settings, schema, &filter).await?;
        all.extend(tables.into_values().map(|table| (table.name.clone(), table)));
    }
    Ok(all)
}

async fn describe_where(
    connection: &mut Connection,
    settings: &Settings,
    schema: &str,
    filter: &str,
) -> Result<BTreeMap<String, RemoteTable>> {
    let mut tables = BTreeMap::new();
    let query = format!("{TABLES} {filter}");
    for (table, engine) in connection.rows::<(String, Option<String>)>(&query).await? {
        let refusal = match engine.as_deref() {
            None => Some("it is a view; read its tables instead".to_owned()),
            Some("InnoDB") => (!settings.is_logged(schema)).then(|| {
                "binlog-ignore-db names its database; restart the server without that".to_owned()
            }),
            Some(engine) => Some(format!(
                "its engine is {engine}, which has no snapshots; run ALTER TABLE … ENGINE = InnoDB"
            )),
        };
        let name = RemoteName { schema: schema.to_owned(), table: table.clone() };
        let described = RemoteTable {
            name,
            columns: Vec::new(),
            primary_key: Vec::new(),
            references: Vec::new(),
            refusal,
        };
        tables.insert(table, described);
    }
    let query = format!("{COLUMNS} {filter} ORDER BY ORDINAL_POSITION");
    for row in connection.rows::<ColumnRow>(&query).await? {
        if let Some(table) = tables.get_mut(&row.0) {
            table.columns.push(column(row));
        }
    }
    let query = format!("{KEYS} {filter} ORDER BY SEQ_IN_INDEX");
    for (table, name, is_descending, is_prefix) in
        connection.rows::<(String, String, bool, bool)>(&query).await?
    {
        let Some(table) = tables.get_mut(&table) else { continue };
        let collation = table.column(&name).and_then(|column| column.collation.clone());
        let column = name.to_lowercase();
        table.primary_key.push(KeyPart { column, collation, is_descending, is_prefix });
    }
    if !settings.logs_cascades {
        for (table, key) in foreign_keys::read(connection, filter).await? {
            let Some(table) = tables.get_mut(&table) else { continue };
            table.references.push(Reference { key, parent_columns: Vec::new() });
        }
    }
    Ok(tables)
}

type ColumnRow = (String, String, Vec<u8>, Option<String>, Option<String>, bool, bool, bool);

fn column(row: ColumnRow) -> RemoteColumn {
    let (_, name, type_text, charset, collation, is_nullable, is_auto_increment, is_virtual) = row;
    let type_text = String::from_utf8_lossy(&type_text).into_owned();
    let column = || {
        let sql_type = ColumnType::parse(&mut Tokens(&tokenize(&type_text, SqlMode::default())))
            .ok_or_else(|| {
                format!("column '{name}' has type {type_text}, which is not supported")
            })?;
        let charset = match charset.as_deref() {
            None if !matches!(sql_type.kind, Kind::Enum | Kind::Set) => Charset::Binary,
            other => other.and_then(Charset::named).ok_or_else(|| {
                format!(
                    "column '{name}' has the character set {}, which is not supported; convert \
                     it to utf8mb4",
                    other.unwrap_or("binary")
                )
            })?,
        };
        Ok(Column { name: name.clone(), sql_type, charset, is_nullable, is_auto_increment })
    };
    RemoteColumn { column: column(), name, type_text, collation, is_virtual }
}
