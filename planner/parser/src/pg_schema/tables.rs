//! The definitions of the catalog's tables, from `tables.txt`.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use rainstorm_catalog::{Column, ColumnKind, Relation, TableDefinition};

use super::types;

pub const PG_CATALOG: &str = "pg_catalog";
pub const INFORMATION_SCHEMA: &str = "information_schema";
pub const PG_ATTRDEF: i64 = 2604;
pub const PG_CLASS: i64 = 1259;
pub const PG_CONSTRAINT: i64 = 2606;
pub const PG_NAMESPACE: i64 = 2615;
pub const PG_REWRITE: i64 = 2618;
pub const PG_TYPE: i64 = 1247;

/// A table of the catalog.
pub struct Table {
    pub relation: Relation,
    pub oid: i64,
    /// Whether it is a view in PostgreSQL.
    pub is_view: bool,
    /// For each column, whether it is never NULL.
    pub required: Vec<bool>,
    /// The type of each column.
    pub types: Vec<types::Type>,
}

/// The tables by their names, which include their schemas.
pub static TABLES: LazyLock<BTreeMap<&str, Table>> = LazyLock::new(|| {
    let blocks = include_str!("tables.txt").split("\n\n").skip(1);
    blocks.map(|block| parse(block).expect("tests read each table")).collect()
});

fn parse(block: &'static str) -> Option<(&'static str, Table)> {
    let mut words = block.split_whitespace();
    let (name, kind, oid) = (words.next()?, words.next()?, words.next()?.parse().ok()?);
    let mut columns = Vec::new();
    let mut required = Vec::new();
    let mut column_types = Vec::new();
    for word in words {
        let (name, declared) = word.trim_end_matches('!').split_once(':')?;
        required.push(word.ends_with('!'));
        column_types.push(types::Type::parse(declared)?);
        columns.push(Column {
            name: name.to_owned(),
            data_type: types::arrow_type(declared),
            sql_type: types::sql_type(declared),
            nullable: true,
            kind: ColumnKind::Physical,
            comment: None,
        });
    }
    let relation = Relation::Table(Arc::new(TableDefinition {
        name: name.to_owned(),
        columns,
        connector: "values".to_owned(),
        options: [("rows".to_owned(), String::new())].into(),
        ..TableDefinition::default()
    }));
    Some((name, Table { relation, oid, is_view: kind == "view", required, types: column_types }))
}

/// Finds a table by its name in any case. That of a table in `pg_catalog` needs no schema.
pub fn find_table(name: &str) -> Option<&'static Relation> {
    let is = |prefix: &str| {
        name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
    };
    if !is("pg_") && !is(INFORMATION_SCHEMA) {
        return None;
    }
    let name = name.to_ascii_lowercase();
    let found =
        TABLES.get(name.as_str()).or_else(|| TABLES.get(format!("{PG_CATALOG}.{name}").as_str()));
    found.map(|table| &table.relation)
}

/// Returns the entry of a definition, if that is of a table of the catalog.
pub fn entry_of(table: &TableDefinition) -> Option<&'static Table> {
    let is_same = |entry: &&Table| matches!(&entry.relation, Relation::Table(own) if own.columns == table.columns);
    table.name.contains('.').then(|| TABLES.get(table.name.as_str()))?.filter(is_same)
}

/// Returns the id of a table of the catalog, or `None` for any other.
pub fn table_oid(table: &TableDefinition) -> Option<i64> {
    entry_of(table).map(|entry| entry.oid)
}

/// Returns whether the rows of a table are made for each statement.
pub fn is_virtual(table: &TableDefinition) -> bool {
    entry_of(table).is_some() || table.kind == rainstorm_catalog::TableKind::SequenceState
}
