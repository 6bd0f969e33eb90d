//! The schemas, tables and views that a session sees, with the ids that PostgreSQL's catalog needs.

use std::collections::BTreeMap;

use arrow::array::{Array as _, ArrayRef};
use arrow::datatypes::DataType;
use arrow::util::display::array_value_to_string;
use rainstorm_sql_service::service::error::Result;
use rainstorm_sql_service::service::session::Session;

use super::super::value::Type;
use super::snapshot::{flag, list, rows_of, string};
use super::tables::{self, Table};
pub(super) use super::tables::{INFORMATION_SCHEMA, PG_CATALOG};
use super::types;

pub(super) const DATABASE: &str = "rainstorm";
pub(super) const PUBLIC: &str = "public";
/// The id and the name of the role that stands for the admins as an owner.
pub(super) const OWNER: (i64, &str) = (10, "rainstorm");
const SCHEMAS: [(i64, &str); 4] =
    [(11, PG_CATALOG), (2200, PUBLIC), (13_000, INFORMATION_SCHEMA), (13_001, "rainstorm")];
/// The lowest id of an object that is not built in.
const FIRST_OID: i64 = 16_384;
/// The ids of one relation: its own, its key's index or its view's rule, and its key's constraint.
const OIDS_EACH: i64 = 3;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Class {
    #[default]
    Table,
    View,
    MaterializedView,
}

/// A table or a view.
#[derive(Default)]
pub(super) struct Object {
    pub(super) oid: i64,
    pub(super) schema: String,
    pub(super) name: String,
    pub(super) class: Class,
    pub(super) is_temporary: bool,
    pub(super) comment: Option<String>,
    /// The query of a view.
    pub(super) definition: Option<String>,
    pub(super) columns: Vec<Attribute>,
    /// The names of the primary key's columns.
    pub(super) key: Vec<String>,
    pub(super) owner: String,
    /// Whether its name needs no schema.
    pub(super) is_visible: bool,
    /// The tables and views that a view reads, as the planner names them.
    pub(super) inputs: Vec<String>,
    /// The names and the conditions of its CHECK constraints.
    pub(super) checks: Vec<(String, String)>,
    pub(super) has_indexes: bool,
}

pub(super) struct Schema {
    pub(super) oid: i64,
    pub(super) name: String,
    pub(super) owner: String,
}

impl Schema {
    pub(super) fn is_system(&self) -> bool {
        is_system(&self.name)
    }
}

fn is_system(schema: &str) -> bool {
    schema != PUBLIC && SCHEMAS.iter().any(|(_, name)| *name == schema)
}

pub(super) fn schema_oid(schema: &str) -> i64 {
    let fixed = SCHEMAS.iter().find(|(_, name)| *name == schema);
    fixed.map_or_else(|| hashed_oid(&format!("{schema}.")), |(oid, _)| *oid)
}

pub(super) struct Attribute {
    pub(super) name: String,
    pub(super) type_oid: i64,
    pub(super) modifier: i64,
    pub(super) is_nullable: bool,
    /// The SQL of its DEFAULT.
    pub(super) default: Option<String>,
    pub(super) is_identity: bool,
    pub(super) comment: Option<String>,
}

/// The schemas, and the tables and views by their ids.
#[derive(Default)]
pub(super) struct Objects {
    by_oid: BTreeMap<i64, Object>,
    /// The ids of the objects with each name, in lower case and without its schema.
    by_name: BTreeMap<String, Vec<i64>>,
    pub(super) schemas: Vec<Schema>,
    /// The schemas of the search path that exist.
    pub(super) path: Vec<String>,
}

impl Objects {
    /// Reads the schemas, and finds those of a search path.
    pub(super) async fn read_schemas(
        &mut self,
        session: &mut Session,
        path: &str,
        user: &str,
    ) -> Result<()> {
        let own = |rows: &_, row| {
            Some((
                string(rows, "name", row)?,
                string(rows, "owner", row).filter(|it| !it.is_empty()),
            ))
        };
        let system =
            SCHEMAS.iter().filter(|it| is_system(it.1)).map(|(_, name)| ((*name).to_owned(), None));
        for (name, owner) in system.chain(rows_of(session, "SHOW SCHEMAS", own).await?) {
            let owner = owner.unwrap_or_else(|| OWNER.1.to_owned());
            self.schemas.push(Schema { oid: schema_oid(&name), name, owner });
        }
        self.schemas.sort_by_key(|schema| schema.oid);
        let names = path.split(',').map(|name| name.trim().trim_matches(['"', '\'']));
        let find = |name: &str| {
            let name = if name == "$user" { user } else { name };
            self.schemas.iter().find(|it| !it.is_system() && it.name.eq_ignore_ascii_case(name))
        };
        self.path = names.filter_map(find).map(|schema| schema.name.clone()).collect();
        if self.path.is_empty() && !path.trim().is_empty() && !session.is_postgres() {
            self.path.push(PUBLIC.to_owned());
        }
        Ok(())
    }

    /// Reads the definitions in one query, so that they belong to one version of the catalog.
    pub(super) async fn read_relations(session: &mut Session) -> Result<Vec<Object>> {
        let mut all = rows_of(session, "SELECT * FROM rainstorm.relations", Object::of_row).await?;
        // This port has an `information_schema` of its own.
        all.retain(|object| object.schema != INFORMATION_SCHEMA);
        Ok(all)
    }

    /// Adds tables and views, and the tables of the catalog itself.
    pub(super) fn add(&mut self, mut all: Vec<Object>) {
        for table in tables::all() {
            self.insert(Object::of_table(table), table.oid);
        }
        let place = |it: &Object| self.path.iter().position(|schema| *schema == it.schema);
        all.sort_by_cached_key(|it| {
            (it.name.clone(), !it.is_temporary, place(it).unwrap_or(usize::MAX))
        });
        let mut last = None;
        for mut object in all {
            let is_first = last.replace(object.name.clone()).as_ref() != Some(&object.name);
            object.is_visible =
                is_first && (object.is_temporary || self.path.contains(&object.schema));
            self.insert(object, None);
        }
    }

    /// Adds an object. Its id is a hash of its name, because a client that has learned an id uses it
    /// in later queries, while other objects come and go.
    fn insert(&mut self, object: Object, fixed: Option<i64>) {
        let mut oid = fixed.unwrap_or_else(|| hashed_oid(&object.full_name()));
        while self.by_oid.contains_key(&oid) {
            oid += OIDS_EACH;
        }
        self.by_name.entry(object.name.to_lowercase()).or_default().push(oid);
        self.by_oid.insert(oid, Object { oid, ..object });
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Object> {
        self.by_oid.values()
    }

    /// Returns the objects that have a primary key.
    pub(super) fn keyed(&self) -> impl Iterator<Item = &Object> {
        self.iter().filter(|object| object.has_key())
    }

    pub(super) fn get(&self, oid: i64) -> Option<&Object> {
        self.by_oid.get(&oid)
    }

    pub(super) fn of_index(&self, oid: i64) -> Option<&Object> {
        self.get(oid.checked_sub(1)?).filter(|object| object.has_key())
    }

    pub(super) fn of_constraint(&self, oid: i64) -> Option<&Object> {
        self.of_index(oid.checked_sub(1)?)
    }

    /// Returns the id of the relation with a name such as `orders` or `public."Orders"`. As in the
    /// planner, a name that matches exactly comes before one that differs in case.
    pub(super) fn oid_of(&self, name: &str) -> Option<i64> {
        let parts = parse_name(name)?;
        let (name, qualifiers) = parts.split_last()?;
        let is_in_schema = |object: &&Object| match qualifiers {
            [] => object.is_visible,
            [schema] => object.schema == *schema,
            [database, schema] => database == DATABASE && object.schema == *schema,
            _ => false,
        };
        let candidates = || self.named(name).filter(is_in_schema);
        let exact = candidates().find(|it| it.name == *name);
        let found = exact.or_else(|| candidates().find(|it| it.name.eq_ignore_ascii_case(name)));
        let index = || {
            self.named(name.trim_end_matches("_pkey"))
                .filter(is_in_schema)
                .find(|it| it.has_key() && it.key_name() == *name)
        };
        found.map(|object| object.oid).or_else(|| index().map(Object::index_oid))
    }

    /// Returns the objects that have a name, in any case and in any schema.
    fn named(&self, name: &str) -> impl Iterator<Item = &Object> + use<'_> {
        self.by_name
            .get(&name.to_lowercase())
            .into_iter()
            .flatten()
            .filter_map(|oid| self.get(*oid))
    }

    /// Returns the tables and views that a view reads.
    pub(super) fn inputs_of<'a>(&'a self, view: &'a Object) -> impl Iterator<Item = &'a Object> {
        view.inputs.iter().filter_map(|input| {
            let short = input.split_once('.').map_or(&**input, |(_, short)| short);
            self.named(short).chain(self.named(input)).find(|it| it.planner_name() == *input)
        })
    }

    /// Returns the name by which a query finds a relation.
    pub(super) fn name_of(&self, oid: i64) -> Option<String> {
        let index = || self.of_index(oid).map(|object| quote(&object.key_name()));
        let object = self.get(oid);
        object.map(|it| if it.is_visible { quote(&it.name) } else { it.full_name() }).or_else(index)
    }
}

impl Object {
    /// Converts a row of `rainstorm.relations`.
    fn of_row(rows: &ArrayRef, row: usize) -> Option<Self> {
        let (columns, key) = (list(rows, "columns", row)?, list(rows, "primary_key", row)?);
        let (defaults, types) =
            (list(rows, "column_defaults", row), list(rows, "column_types", row));
        let identities = list(rows, "column_identities", row);
        let element = |texts: &Option<ArrayRef>, index| {
            let texts = texts.as_ref().filter(|it| index < it.len() && it.is_valid(index))?;
            array_value_to_string(texts, index).ok()
        };
        let columns = (0..columns.len()).map(|at| {
            let declared = element(&types, at).unwrap_or_default();
            let column = Attribute::of_row(&columns, at, &declared, element(&defaults, at))?;
            Some(Attribute { is_identity: element(&identities, at).is_some(), ..column })
        });
        let (inputs, checks) = (list(rows, "depends_on", row)?, list(rows, "checks", row));
        let checks = checks.iter().flat_map(|all| {
            (0..all.len())
                .filter_map(move |at| string(all, "name", at).zip(string(all, "definition", at)))
        });
        let key = (0..key.len()).map(|index| array_value_to_string(&key, index).ok());
        Some(Self {
            oid: 0,
            schema: string(rows, "schema_name", row)?,
            name: string(rows, "name", row)?,
            class: match string(rows, "kind", row)?.as_str() {
                "table" => Class::Table,
                "materialized view" => Class::MaterializedView,
                _ => Class::View,
            },
            is_temporary: flag(rows, "is_temporary", row)?,
            comment: string(rows, "comment", row),
            definition: string(rows, "definition", row),
            columns: columns.collect::<Option<_>>()?,
            key: key.collect::<Option<_>>()?,
            owner: string(rows, "owner", row).unwrap_or_else(|| OWNER.1.to_owned()),
            is_visible: false,
            inputs: (0..inputs.len())
                .filter_map(|at| array_value_to_string(&inputs, at).ok())
                .collect(),
            checks: checks.collect(),
            has_indexes: list(rows, "indexes", row).is_some_and(|all| !all.is_empty()),
        })
    }

    fn of_table(table: &Table) -> Self {
        let columns = table.columns().map(|(name, kind, _)| Attribute {
            name: name.to_owned(),
            type_oid: types::oid_of(&kind.to_string()).unwrap_or_default(),
            modifier: -1,
            is_nullable: true,
            default: None,
            is_identity: false,
            comment: None,
        });
        Self {
            schema: table.schema.to_owned(),
            name: table.name.to_owned(),
            class: if table.oid.is_some() { Class::Table } else { Class::View },
            columns: columns.collect(),
            owner: OWNER.1.to_owned(),
            is_visible: table.schema == PG_CATALOG,
            ..Self::default()
        }
    }

    pub(super) fn is_system(&self) -> bool {
        is_system(&self.schema)
    }

    pub(super) fn full_name(&self) -> String {
        format!("{}.{}", quote(&self.schema), quote(&self.name))
    }

    /// Returns the name that the planner has for it.
    pub(super) fn planner_name(&self) -> String {
        if self.schema == PUBLIC {
            self.name.clone()
        } else {
            format!("{}.{}", self.schema, self.name)
        }
    }

    pub(super) fn schema_oid(&self) -> i64 {
        schema_oid(&self.schema)
    }

    /// Returns the id, the name and the condition of each CHECK constraint.
    pub(super) fn checks(&self) -> impl Iterator<Item = (i64, &str, &str)> {
        let oid = |name: &str| hashed_oid(&format!("{} {name}", self.full_name()));
        self.checks
            .iter()
            .map(move |(name, condition)| (oid(name), name.as_str(), condition.as_str()))
    }

    pub(super) fn has_key(&self) -> bool {
        !self.key.is_empty()
    }

    pub(super) fn key_name(&self) -> String {
        format!("{}_pkey", self.name)
    }

    /// Returns the columns of the primary key, each with its number in the table.
    pub(super) fn key_columns(&self) -> impl Iterator<Item = (i64, &Attribute)> {
        self.key.iter().filter_map(|name| (1..).zip(&self.columns).find(|it| it.1.name == *name))
    }

    pub(super) fn key_sql(&self) -> String {
        self.key.iter().map(|name| quote(name)).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn index_oid(&self) -> i64 {
        self.oid + 1
    }

    pub(super) fn constraint_oid(&self) -> i64 {
        self.oid + 2
    }
}

impl Attribute {
    fn of_row(
        columns: &ArrayRef,
        row: usize,
        declared: &str,
        default: Option<String>,
    ) -> Option<Self> {
        // Only the name of a nested type can fail to parse, because it contains names of fields.
        let parsed = string(columns, "arrow_type", row)?.parse();
        let data_type = parsed.unwrap_or(DataType::Struct(arrow::datatypes::Fields::empty()));
        Some(Self {
            name: string(columns, "name", row)?,
            type_oid: Type::of_column(declared, &data_type).oid().into(),
            modifier: Type::of_arrow(&data_type).modifier(&data_type).into(),
            is_nullable: flag(columns, "is_nullable", row)?,
            default,
            is_identity: false,
            comment: string(columns, "comment", row),
        })
    }
}

/// Returns the id for a name, from its FNV-1a hash.
pub(super) fn hashed_oid(name: &str) -> i64 {
    let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    FIRST_OID + i64::from(name.bytes().fold(0x811c_9dc5, step) >> 3) * OIDS_EACH
}

/// The words that PostgreSQL reserves.
pub(super) const RESERVED: &str = "all analyse analyze and any array as asc asymmetric authorization between \
    binary both case cast check collate collation column concurrently constraint create cross \
    current_catalog current_date current_role current_schema current_time current_timestamp \
    current_user default deferrable desc distinct do else end except false fetch for foreign freeze \
    from full grant group having ilike in initially inner intersect interval into is isnull join \
    lateral leading left like limit localtime localtimestamp natural not notnull null offset on \
    only or order outer overlaps placing primary references returning right row select \
    session_user similar some symmetric table tablesample then time timestamp to trailing true \
    union unique user using values variadic verbose when where window with";

/// Puts a name in double quotes, if it needs them.
pub(super) fn quote(name: &str) -> String {
    let is_plain = name.starts_with(|it: char| !it.is_ascii_digit())
        && name.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && !RESERVED.split(' ').any(|word| word == name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// Splits a qualified name. Its parts are folded to lower case, unless they are quoted.
pub(super) fn parse_name(text: &str) -> Option<Vec<String>> {
    let (mut parts, mut is_quoted) = (vec![String::new()], false);
    let mut characters = text.trim().chars().peekable();
    while let Some(next) = characters.next() {
        match next {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => {
                parts.last_mut()?.push('"');
            }
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => parts.last_mut()?.push(next),
            '.' if parts.last()?.is_empty() => return None,
            '.' => parts.push(String::new()),
            _ => parts.last_mut()?.push(next.to_ascii_lowercase()),
        }
    }
    (!is_quoted && !parts.last()?.is_empty()).then_some(parts)
}
