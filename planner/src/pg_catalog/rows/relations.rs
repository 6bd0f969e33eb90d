//! The rows about tables, views, their columns, and sequences.

use std::collections::BTreeSet;

use rainstorm_catalog::{Identity, Namespace, PUBLIC, Relation};
use rainstorm_parser::error::SqlError;
use rainstorm_parser::pg_schema::names::hashed_oid;
use rainstorm_parser::pg_schema::tables::{
    PG_ATTRDEF, PG_CLASS, PG_CONSTRAINT, PG_NAMESPACE, PG_REWRITE, PG_TYPE,
};
use rainstorm_parser::pg_schema::types::Type;

use super::server::{BTREE, HASH, HEAP};
use super::{Request, Row};
use crate::pg_catalog::columns::Attribute;
use crate::pg_catalog::objects::{Class, ConstraintKind, NamedSequence, Object};
use crate::pg_catalog::privileges::role_oid;

pub(super) fn classes(request: &Request<'_>) -> Vec<Row> {
    let objects = request.objects();
    let foreign_keys = objects
        .of_users()
        .filter_map(Object::table)
        .flat_map(|table| &table.attributes.declarations.foreign_keys);
    let referenced: BTreeSet<_> = foreign_keys.map(|key| key.table.as_str()).collect();
    let mut rows = Vec::new();
    for object in objects.all.iter().filter(|object| object.class != Class::Enum) {
        let mut add = |oid: i64, name: &str, own: &dyn Fn() -> Row| {
            if request.allows("oid", oid) && request.allows("relname", name) {
                rows.push(own().and(row![
                    oid = oid,
                    relname = name,
                    relnamespace = object.schema_oid,
                    relowner = role_oid(&object.owner),
                    relpersistence = if object.relation.is_temporary() { "t" } else { "p" },
                    reltuples = -1,
                    relispopulated = true,
                    relreplident = "n",
                ]));
            }
        };
        add(object.oid, &object.name, &|| {
            class(object, referenced.contains(object.relation.name()), request)
        });
        for index in &object.indexes {
            let width = index.definition.columns.len() + index.definition.included.len();
            let method = if index.is_hash(object) { HASH } else { BTREE };
            add(index.oid, &index.definition.name, &|| {
                row![relkind = "i", relam = method, relnatts = width]
            });
        }
        for sequence in object.sequences.iter().filter(|sequence| sequence.column.is_some()) {
            add(sequence.oid, &sequence.name, &|| row![relkind = "S", relnatts = 3]);
        }
    }
    rows
}

fn class(object: &Object, is_referenced: bool, request: &Request<'_>) -> Row {
    let (kind, method) = match object.class {
        Class::Table => ("r", HEAP),
        Class::MaterializedView => ("m", HEAP),
        Class::View => ("v", 0),
        Class::Sequence | Class::Enum => ("S", 0),
    };
    let count = |is_counted: fn(&ConstraintKind) -> bool| {
        object.constraints.iter().filter(|constraint| is_counted(&constraint.kind)).count()
    };
    let width =
        request.wants("relnatts").then(|| request.objects().columns(object, request.context).len());
    let list = request.wants("relacl").then(|| {
        request.snapshot.access_list(
            if kind == "S" { "s" } else { "r" },
            object.relation.name(),
            &object.owner,
        )
    });
    row![
        relkind = kind,
        relam = method,
        relnatts = width,
        relhasindex = !object.indexes.is_empty(),
        relchecks = count(|kind| matches!(kind, ConstraintKind::Check)),
        relacl = list,
        // Clients look for foreign keys only in tables that have triggers.
        relhastriggers =
            is_referenced || count(|kind| matches!(kind, ConstraintKind::Foreign(_))) > 0,
        relreplident = if method == HEAP { "d" } else { "n" },
    ]
}

pub(super) fn attributes(request: &Request<'_>) -> Vec<Row> {
    let (objects, mut rows) = (request.objects(), Vec::new());
    for object in objects.all.iter().filter(|object| object.class != Class::Enum) {
        let indexes: Vec<_> =
            object.indexes.iter().filter(|index| request.allows("attrelid", index.oid)).collect();
        let is_wanted = request.allows("attrelid", object.oid);
        if !is_wanted && indexes.is_empty() {
            continue;
        }
        let columns = objects.columns(object, request.context);
        for column in columns.iter().filter(|_| is_wanted) {
            let identity = match column.identity {
                Some((Identity::Always, _)) => "a",
                Some((Identity::ByDefault, _)) => "d",
                None => "",
            };
            let own = row![
                attnum = column.number,
                attnotnull = column.is_required,
                atthasdef = column.has_default,
                attidentity = identity
            ];
            rows.push(own.and(attribute(object.oid, column)));
        }
        for index in indexes {
            let names = index.definition.columns.iter().chain(&index.definition.included);
            let indexed =
                names.filter_map(|name| columns.iter().find(|column| column.name == *name));
            rows.extend(
                (1_i64..).zip(indexed).map(|(number, column)| {
                    row![attnum = number].and(attribute(index.oid, column))
                }),
            );
        }
    }
    rows
}

fn attribute(relation: i64, column: &Attribute<'_>) -> Row {
    let (size, storage, collation, is_array) = match column.of.built_in() {
        Some((of, false)) => (of.size, of.storage(), of.collation(), false),
        Some((of, true)) => (-1, "x", of.collation(), true),
        None => (4, "p", 0, false),
    };
    row![
        attrelid = relation,
        attname = &column.name,
        atttypid = column.of.oid,
        atttypmod = column.of.modifier,
        attlen = size,
        attndims = i64::from(is_array),
        attstorage = storage,
        attcollation = collation,
        attbyval = size > 0 && size <= 8,
        attalign = "i",
        attstattarget = -1,
        attcacheoff = -1,
        attislocal = true,
    ]
}

fn default_oid(object: &Object, column: &str) -> i64 {
    hashed_oid(-object.oid, column)
}

pub(super) fn defaults(request: &Request<'_>) -> Vec<Row> {
    let (objects, mut rows) = (request.objects(), Vec::new());
    let has_any = |object: &&Object| {
        object.table().is_some_and(|table| {
            !table.constraints.defaults.is_empty() || !object.sequences.is_empty()
        })
    };
    for object in
        objects.of_users().filter(has_any).filter(|object| request.allows("adrelid", object.oid))
    {
        for column in objects.columns_of_table(object).iter().filter(|column| column.has_default) {
            let (oid, sql) =
                (default_oid(object, &column.name), objects.default_sql(object, column));
            rows.push(row![oid = oid, adrelid = object.oid, adnum = column.number, adbin = sql]);
        }
    }
    rows
}

pub(super) fn descriptions(request: &Request<'_>) -> Vec<Row> {
    let objects = request.objects();
    let public = objects.schemas.iter().filter(|schema| schema.name == PUBLIC);
    let mut rows: Vec<_> = public
        .map(|schema| {
            row![
                objoid = schema.oid,
                classoid = PG_NAMESPACE,
                description = "standard public schema"
            ]
        })
        .collect();
    for object in objects.of_users() {
        let class = if object.class == Class::Enum { PG_TYPE } else { PG_CLASS };
        for (number, comment) in object.comments() {
            rows.push(row![
                objoid = object.oid,
                classoid = class,
                objsubid = number,
                description = comment
            ]);
        }
    }
    rows
}

impl Object {
    /// Returns its comment with the number 0, and those of its columns with theirs.
    pub(in crate::pg_catalog) fn comments(&self) -> Vec<(usize, &String)> {
        let all = match &self.relation {
            Relation::View(view) => vec![&view.comment],
            Relation::Table(table) => [&table.comment]
                .into_iter()
                .chain(table.visible_columns().into_iter().map(|column| &column.comment))
                .collect(),
            Relation::Sequence(sequence) => vec![&sequence.comment],
            Relation::Enum(of) => vec![&of.comment],
            Relation::Sink(_) | Relation::Source(_) | Relation::Errors(_) => Vec::new(),
        };
        all.into_iter()
            .enumerate()
            .filter_map(|(number, comment)| Some((number, comment.as_ref()?)))
            .collect()
    }
}

fn has_query(object: &Object) -> bool {
    matches!(object.class, Class::View | Class::MaterializedView)
}

/// The rule of a view has the id after the view's.
pub(super) fn rules(request: &Request<'_>) -> Vec<Row> {
    let rows = request.objects().of_users().filter(|object| has_query(object)).map(|view| {
        row![
            oid = view.oid + 1,
            rulename = "_RETURN",
            ev_class = view.oid,
            ev_type = "1",
            ev_enabled = "O",
            is_instead = true
        ]
    });
    rows.collect()
}

/// Returns the relations that a view reads.
fn inputs_of<'a>(view: &Object, request: &'a Request<'_>) -> Vec<&'a Object> {
    let session = &request.snapshot.session;
    let layers = session.layers().filter(|_| has_query(view));
    let mentions =
        layers.flat_map(|layer| layer.mentions(Namespace::Relation, view.relation.name()));
    let names =
        mentions.filter_map(|mention| session.layers().find_map(|layer| mention.find(layer)));
    names
        .filter_map(|name| request.objects().declared(name))
        .filter(|input| input.class != Class::Enum)
        .collect()
}

pub(super) fn dependencies(request: &Request<'_>) -> Vec<Row> {
    let (objects, mut rows) = (request.objects(), Vec::new());
    let mut add = |(class, oid): (i64, i64),
                   (other_class, other, number): (i64, i64, Option<usize>),
                   kind: &str| {
        rows.push(row![
            classid = class,
            objid = oid,
            refclassid = other_class,
            refobjid = other,
            refobjsubid = number.unwrap_or(0),
            deptype = kind
        ]);
    };
    for object in objects.of_users() {
        for input in inputs_of(object, request) {
            add((PG_REWRITE, object.oid + 1), (PG_CLASS, input.oid, None), "n");
        }
        for NamedSequence { oid, column, definition, .. } in &object.sequences {
            let owner = definition
                .owned_by
                .as_ref()
                .and_then(|(table, column)| Some((objects.declared(table)?, column)));
            let Some((table, name)) = column.as_ref().map(|column| (object, column)).or(owner)
            else {
                continue;
            };
            let kind = if column.is_some() && !definition.is_serial { "i" } else { "a" };
            add((PG_CLASS, *oid), (PG_CLASS, table.oid, table.number_of(name)), kind);
            if definition.is_serial {
                add((PG_ATTRDEF, default_oid(table, name)), (PG_CLASS, *oid, None), "n");
            }
        }
        for (column, declared) in
            object.table().iter().flat_map(|table| &table.attributes.declarations.columns)
        {
            if let Some(of) = declared.enum_type.as_ref().and_then(|name| objects.declared(name)) {
                add((PG_CLASS, object.oid), (PG_TYPE, of.oid, None), "n");
            }
            for sequence in
                declared.default_sequences.iter().filter_map(|name| objects.declared(name))
            {
                add((PG_ATTRDEF, default_oid(object, column)), (PG_CLASS, sequence.oid, None), "n");
            }
        }
        for constraint in &object.constraints {
            match &constraint.kind {
                ConstraintKind::Key(index) => add(
                    (PG_CLASS, object.indexes[*index].oid),
                    (PG_CONSTRAINT, constraint.oid, None),
                    "i",
                ),
                ConstraintKind::Foreign(key) if let Some((_, index)) = objects.referenced(key) => {
                    add((PG_CONSTRAINT, constraint.oid), (PG_CLASS, index.oid, None), "n");
                }
                _ => {}
            }
        }
    }
    rows
}

pub(super) fn tables(request: &Request<'_>) -> Vec<Row> {
    let rows = request.of_class(Class::Table).map(|table| {
        row![
            schemaname = &table.schema,
            tablename = &table.name,
            tableowner = &table.owner,
            hasindexes = !table.indexes.is_empty(),
            hasrules = false,
            hastriggers = false,
            rowsecurity = false,
        ]
    });
    rows.collect()
}

pub(super) fn views(request: &Request<'_>) -> Vec<Row> {
    let rows = request.of_class(Class::View).map(|view| {
        let definition = request.wants("definition").then(|| request.snapshot.view_sql(view));
        row![
            schemaname = &view.schema,
            viewname = &view.name,
            viewowner = &view.owner,
            definition = definition
        ]
    });
    rows.collect()
}

pub(super) fn materialized_views(request: &Request<'_>) -> Vec<Row> {
    let rows = request.of_class(Class::MaterializedView).map(|view| {
        row![
            schemaname = &view.schema,
            matviewname = &view.name,
            matviewowner = &view.owner,
            hasindexes = !view.indexes.is_empty(),
            ispopulated = true,
            definition = request.snapshot.view_sql(view),
        ]
    });
    rows.collect()
}

/// Nothing is counted, so these rows have only names.
pub(super) fn statistics(request: &Request<'_>) -> Vec<Row> {
    let tables = request
        .objects()
        .of_users()
        .filter(|object| matches!(object.class, Class::Table | Class::MaterializedView));
    tables
        .map(|table| row![relid = table.oid, schemaname = &table.schema, relname = &table.name])
        .collect()
}

impl Request<'_> {
    pub(super) fn sequences(&self) -> impl Iterator<Item = (&Object, &NamedSequence)> {
        self.objects()
            .of_users()
            .flat_map(|object| object.sequences.iter().map(move |sequence| (object, sequence)))
    }
}

impl NamedSequence {
    pub(super) fn data_type(&self) -> Type {
        Type::plain(match self.definition.options.bits {
            ..=16 => 21,
            32 => 23,
            _ => 20,
        })
    }
}

pub(super) fn sequences(request: &Request<'_>) -> Vec<Row> {
    let rows = request.sequences().map(|(_, sequence)| {
        let options = sequence.definition.options;
        row![
            seqrelid = sequence.oid,
            seqtypid = sequence.data_type().oid,
            seqstart = options.start,
            seqincrement = options.increment,
            seqmax = options.max,
            seqmin = options.min,
            seqcache = options.cache,
            seqcycle = options.cycles,
        ]
    });
    rows.collect()
}

pub(super) fn sequence_states(request: &Request<'_>) -> Result<Vec<Row>, SqlError> {
    let wanted =
        request.sequences().filter(|(_, sequence)| request.allows("sequencename", &sequence.name));
    let rows = wanted.map(|(object, sequence)| {
        let mut last_value = None;
        if let Some(file) = object.file_of(sequence).filter(|_| request.wants("last_value")) {
            let (last, is_called) = request.snapshot.host()?.state(&file)?;
            last_value = is_called.then_some(last);
        }
        let options = sequence.definition.options;
        Ok(row![
            schemaname = &object.schema,
            sequencename = &sequence.name,
            sequenceowner = &object.owner,
            data_type = sequence.data_type().oid,
            start_value = options.start,
            min_value = options.min,
            max_value = options.max,
            increment_by = options.increment,
            cycle = options.cycles,
            cache_size = options.cache,
            last_value = last_value,
        ])
    });
    rows.collect()
}
