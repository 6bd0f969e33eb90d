//! The rows about constraints and indexes.

use rainstorm_catalog::{Deferral, ForeignKey, ReferentialAction, Uniqueness};
use rainstorm_parser::pg_schema::types::{TEXT, Type};

use super::server::{BTREE, PG_CATALOG_OID};
use super::{Request, Row};
use crate::pg_catalog::objects::{Constraint, ConstraintKind, Index, Object, Objects};
use crate::pg_catalog::privileges::ADMINS_OID;
use crate::pg_catalog::spelling;
use crate::pg_catalog::value::Value;

const ANY_ENUM: i64 = 3500;

/// The id, the name and the type of each operator class. The first for a type is its default.
const OPERATOR_CLASSES: [(i64, &str, i64); 21] = [
    (10_003, "bool_ops", 16),
    (10_004, "bpchar_ops", 1042),
    (10_006, "bytea_ops", 17),
    (3122, "date_ops", 1082),
    (10_012, "float4_ops", 700),
    (3123, "float8_ops", 701),
    (1979, "int2_ops", 21),
    (1978, "int4_ops", 23),
    (3124, "int8_ops", 20),
    (3125, "numeric_ops", 1700),
    (3126, "text_ops", TEXT),
    (10_038, "time_ops", 1083),
    (3127, "timestamptz_ops", 1184),
    (3128, "timestamp_ops", 1114),
    (10_065, "uuid_ops", 2950),
    (10_069, "enum_ops", ANY_ENUM),
    (10_088, "jsonb_ops", 3802),
    (10_044, "varchar_ops", TEXT),
    (4217, "text_pattern_ops", TEXT),
    (4218, "varchar_pattern_ops", TEXT),
    (4219, "bpchar_pattern_ops", 1042),
];

fn default_class(of: Type) -> i64 {
    let wanted =
        of.built_in().map_or(ANY_ENUM, |(of, _)| if of.name == "varchar" { TEXT } else { of.oid });
    OPERATOR_CLASSES.iter().find(|(.., of)| *of == wanted).map_or(0, |(oid, ..)| *oid)
}

pub(super) fn operator_classes(_: &Request<'_>) -> Vec<Row> {
    let row = |(oid, name, of): (i64, &str, i64)| {
        row![
            oid = oid,
            opcmethod = BTREE,
            opcname = name,
            opcnamespace = PG_CATALOG_OID,
            opcowner = ADMINS_OID,
            opcintype = of,
            opcdefault = default_class(Type::plain(of)) == oid || of == ANY_ENUM,
        ]
    };
    OPERATOR_CLASSES.map(row).into()
}

impl Objects {
    /// Returns the table that a foreign key refers to, and the index of the referenced columns.
    pub(super) fn referenced(&self, key: &ForeignKey) -> Option<(&Object, &Index)> {
        let table = self.declared(&key.table)?;
        let index = table.indexes.iter().find(|index| {
            let columns = &index.definition.columns;
            index.definition.unique.is_some()
                && columns.len() == key.referenced.len()
                && columns.iter().all(|column| key.referenced.contains(column))
        })?;
        Some((table, index))
    }
}

impl Request<'_> {
    pub(super) fn constraints(&self) -> impl Iterator<Item = (&Object, &Constraint)> {
        self.objects().of_users().flat_map(|object| {
            object.constraints.iter().map(move |constraint| (object, constraint))
        })
    }

    fn indexes(&self) -> impl Iterator<Item = (&Object, &Index)> {
        self.objects()
            .of_users()
            .flat_map(|object| object.indexes.iter().map(move |index| (object, index)))
    }
}

impl Constraint {
    /// Returns the columns of its own table that it is about.
    pub(super) fn columns(&self, table: &Object) -> Vec<String> {
        match &self.kind {
            ConstraintKind::Key(index) => table.indexes[*index].definition.columns.clone(),
            ConstraintKind::Foreign(key) => key.columns.clone(),
            ConstraintKind::Check => {
                let mut columns = Vec::new();
                for name in spelling::check(table, &self.name).unwrap_or_default().1 {
                    columns.extend(
                        (table.number_of(&name).is_some() && !columns.contains(&name))
                            .then_some(name),
                    );
                }
                columns
            }
        }
    }

    /// Returns its kind as a letter and in words.
    pub(super) fn kind_names(&self, table: &Object) -> (&'static str, &'static str) {
        match &self.kind {
            ConstraintKind::Key(index)
                if table.indexes[*index].definition.unique == Some(Uniqueness::PrimaryKey) =>
            {
                ("p", "PRIMARY KEY")
            }
            ConstraintKind::Key(_) => ("u", "UNIQUE"),
            ConstraintKind::Check => ("c", "CHECK"),
            ConstraintKind::Foreign(_) => ("f", "FOREIGN KEY"),
        }
    }

    pub(super) fn deferral(&self) -> Deferral {
        if let ConstraintKind::Foreign(key) = &self.kind {
            key.deferral
        } else {
            Deferral::NotDeferrable
        }
    }
}

fn numbers<'a>(table: &Object, columns: impl IntoIterator<Item = &'a String>) -> Value {
    columns.into_iter().map(|column| table.number_of(column)).collect()
}

fn letter(action: ReferentialAction) -> &'static str {
    match action {
        ReferentialAction::NoAction => "a",
        ReferentialAction::Restrict => "r",
        ReferentialAction::Cascade => "c",
        ReferentialAction::SetNull => "n",
        ReferentialAction::SetDefault => "d",
    }
}

pub(super) fn constraints(request: &Request<'_>) -> Vec<Row> {
    let wanted = request.constraints().filter(|(table, own)| {
        request.allows("conrelid", table.oid) && request.allows("contype", own.kind_names(table).0)
    });
    let rows = wanted.map(|(table, constraint)| {
        let own = match &constraint.kind {
            ConstraintKind::Key(index) => row![conindid = table.indexes[*index].oid],
            ConstraintKind::Check => {
                row![
                    conbin = spelling::check(table, &constraint.name).map(|(sql, _)| sql),
                    connoinherit = false
                ]
            }
            ConstraintKind::Foreign(key) => {
                let other = request.objects().declared(&key.table);
                row![
                    confrelid = other.map_or(0, |other| other.oid),
                    conindid = request.objects().referenced(key).map_or(0, |(_, index)| index.oid),
                    confkey = other.map(|other| numbers(other, &key.referenced)),
                    confupdtype = letter(key.on_update),
                    confdeltype = letter(key.on_delete),
                    confmatchtype = if key.matches_fully { "f" } else { "s" },
                ]
            }
        };
        own.and(row![
            oid = constraint.oid,
            conname = &constraint.name,
            connamespace = table.schema_oid,
            conrelid = table.oid,
            contype = constraint.kind_names(table).0,
            conkey = numbers(table, &constraint.columns(table)),
            condeferrable = constraint.deferral() != Deferral::NotDeferrable,
            condeferred = constraint.deferral() == Deferral::InitiallyDeferred,
            convalidated = true,
            conislocal = true,
            connoinherit = true,
            confupdtype = " ",
            confdeltype = " ",
            confmatchtype = " ",
        ])
    });
    rows.collect()
}

pub(super) fn indexes(request: &Request<'_>) -> Vec<Row> {
    let wanted = request.indexes().filter(|(table, index)| {
        request.allows("indrelid", table.oid) && request.allows("indexrelid", index.oid)
    });
    let rows = wanted.map(|(table, index)| {
        let rainstorm_catalog::Index { columns, included, unique, .. } = &index.definition;
        let needs_types = request.wants("indclass") || request.wants("indcollation");
        let all = if needs_types { request.objects().columns_of_table(table) } else { Vec::new() };
        let typed =
            || columns.iter().filter_map(|name| all.iter().find(|column| column.name == *name));
        let classes = typed().enumerate().map(|(position, column)| {
            let named = index.order(table, position).operator_class;
            let named = OPERATOR_CLASSES.iter().find(|(_, name, _)| named.as_deref() == Some(name));
            named.map_or_else(|| default_class(column.of), |(oid, ..)| *oid)
        });
        let collations =
            typed().map(|column| column.of.built_in().map_or(0, |(of, _)| of.collation()));
        let orders = (0..columns.len()).map(|position| index.order(table, position));
        let options = orders
            .map(|order| i64::from(order.is_descending) + 2 * i64::from(order.has_nulls_first));
        row![
            indexrelid = index.oid,
            indrelid = table.oid,
            indnatts = columns.len() + included.len(),
            indnkeyatts = columns.len(),
            indisunique = unique.is_some(),
            indisprimary = *unique == Some(Uniqueness::PrimaryKey),
            indimmediate = true,
            indisvalid = true,
            indisready = true,
            indislive = true,
            indkey = numbers(table, columns.iter().chain(included)),
            indclass = classes.collect::<Value>(),
            indcollation = collations.collect::<Value>(),
            indoption = options.collect::<Value>(),
        ]
    });
    rows.collect()
}

pub(super) fn index_definitions(request: &Request<'_>) -> Vec<Row> {
    let wanted = request.indexes().filter(|(table, _)| request.allows("tablename", &table.name));
    let rows = wanted.map(|(table, index)| {
        let definition = request.objects().index_sql(table, index, false);
        row![
            schemaname = &table.schema,
            tablename = &table.name,
            indexname = &index.definition.name,
            indexdef = definition
        ]
    });
    rows.collect()
}

/// Nothing is counted, so these rows have only names.
pub(super) fn statistics(request: &Request<'_>) -> Vec<Row> {
    let rows = request.indexes().map(|(table, index)| {
        row![
            relid = table.oid,
            indexrelid = index.oid,
            schemaname = &table.schema,
            relname = &table.name,
            indexrelname = &index.definition.name
        ]
    });
    rows.collect()
}
