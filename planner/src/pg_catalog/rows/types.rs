//! The rows about types and functions.

use std::sync::{Arc, LazyLock};

use rainstorm_catalog::{FunctionDefinition, Namespace, PUBLIC};
use rainstorm_parser::pg_schema::names::{hashed_oid, quote};
use rainstorm_parser::pg_schema::types::{self, Functions, Type};

use super::server::PG_CATALOG_OID;
use super::{Request, Row};
use crate::pg_catalog::objects::{Class, oid_of};
use crate::pg_catalog::privileges::{ADMINS_OID, role_oid};
use crate::pg_catalog::snapshot::Snapshot;
use crate::pg_catalog::value::Value;

const INTERNAL: i64 = 12;
const SQL: i64 = 14;
const PYTHON: i64 = 15;

pub(super) fn languages(_: &Request<'_>) -> Vec<Row> {
    let all = [(INTERNAL, "internal"), (SQL, "sql"), (PYTHON, "python")];
    all.map(|(oid, name)| {
        row![oid = oid, lanname = name, lanowner = ADMINS_OID, lanpltrusted = oid == SQL]
    })
    .into()
}

/// Completes the row of a type, and adds that of its array.
fn with_array(
    own: Row,
    (oid, array_oid, name): (i64, i64, &str),
    functions: Functions,
    shared: &dyn Fn() -> Row,
) -> Vec<Row> {
    let complete = |row: Row, [input, output, receive, send]: Functions| {
        row.and(shared()).and(row![
            typinput = input.0,
            typoutput = output.0,
            typreceive = receive.0,
            typsend = send.0,
            typisdefined = true,
            typdelim = ",",
            typalign = "i",
            typtypmod = -1,
        ])
    };
    let array = row![
        oid = array_oid,
        typname = format!("_{name}"),
        typlen = -1,
        typtype = "b",
        typcategory = "A",
        typelem = oid,
        typstorage = "x",
    ];
    let mut rows =
        vec![complete(own.and(row![oid = oid, typname = name, typarray = array_oid]), functions)];
    rows.extend((array_oid != 0).then(|| complete(array, types::OF_ARRAYS)));
    rows
}

pub(super) fn types(request: &Request<'_>) -> Vec<Row> {
    let built_in = types::ALL.iter().flat_map(|of| {
        let own = row![
            typlen = of.size,
            typbyval = of.size > 0 && of.size <= 8,
            typcategory = of.category,
            typtype = if matches!(of.category, "P" | "X") { "p" } else { "b" },
            typstorage = of.storage(),
        ];
        let shared = || {
            row![
                typnamespace = PG_CATALOG_OID,
                typowner = ADMINS_OID,
                typcollation = of.collation()
            ]
        };
        with_array(own, (of.oid, of.array_oid, of.name), of.functions, &shared)
    });
    let enums = request.of_class(Class::Enum).flat_map(|of| {
        let own =
            row![typlen = 4, typbyval = true, typtype = "e", typcategory = "E", typstorage = "p"];
        let shared = || row![typnamespace = of.schema_oid, typowner = role_oid(&of.owner)];
        with_array(own, (of.oid, of.oid + 1, &of.name), types::OF_ENUMS, &shared)
    });
    built_in.chain(enums).collect()
}

pub(super) fn labels(request: &Request<'_>) -> Vec<Row> {
    let rows = request.of_class(Class::Enum).flat_map(|of| {
        let labels = of.relation.as_enum().into_iter().flat_map(|of| &of.labels);
        (1_i64..).zip(labels).map(|(position, label)| {
            row![
                oid = hashed_oid(of.oid, label),
                enumtypid = of.oid,
                enumsortorder = position,
                enumlabel = label
            ]
        })
    });
    rows.collect()
}

/// A function of CREATE FUNCTION.
pub(in crate::pg_catalog) struct Routine<'a> {
    pub(in crate::pg_catalog) oid: i64,
    pub(in crate::pg_catalog) definition: &'a Arc<FunctionDefinition>,
    owner: &'a str,
}

impl Snapshot {
    /// Returns the functions of users. A dump has none, because their bodies are not PostgreSQL's.
    pub(in crate::pg_catalog) fn routines(&self) -> impl Iterator<Item = Routine<'_>> {
        self.session.layers().filter(|_| !self.is_dump()).flat_map(move |layer| {
            layer.ordered_functions().map(move |(id, definition)| Routine {
                oid: oid_of(id, definition.temporary),
                definition,
                owner: self.role_name(layer.owner(Namespace::Function, &definition.name)),
            })
        })
    }
}

impl Routine<'_> {
    pub(in crate::pg_catalog) fn result(&self) -> Type {
        Type::of_arrow(&self.definition.return_type)
    }

    pub(super) fn parameters(&self) -> impl Iterator<Item = (&String, Type)> {
        self.definition.args.iter().map(|(name, of)| (name, Type::plain(Type::of_arrow(of).oid)))
    }

    /// Returns the list of its parameters in SQL.
    pub(in crate::pg_catalog) fn arguments(&self) -> String {
        let each = self
            .parameters()
            .map(|(name, of)| format!("{} {}", quote(name), of.sql().unwrap_or_default()));
        each.collect::<Vec<_>>().join(", ")
    }

    /// Returns the body of a function in SQL. The code of one in Python is shown by SHOW CREATE alone.
    pub(super) fn source(&self) -> String {
        if self.definition.python.is_some() {
            String::new()
        } else {
            self.definition.pinned_body().1.to_string()
        }
    }
}

/// A function of PostgreSQL's dialect whose parameters and result have fixed types.
pub(in crate::pg_catalog) struct BuiltInFunction {
    pub(in crate::pg_catalog) oid: i64,
    pub(in crate::pg_catalog) name: &'static str,
    pub(in crate::pg_catalog) parameters: Vec<Type>,
    pub(in crate::pg_catalog) result: Type,
}

pub(in crate::pg_catalog) static BUILT_IN_FUNCTIONS: LazyLock<Vec<BuiltInFunction>> =
    LazyLock::new(|| {
        /// PostgreSQL leaves the ids from here on unused.
        const FIRST_OID: i64 = 8000;
        let parse = |(oid, line): (i64, &'static str)| {
            let (name, rest) = line.trim_start_matches("+ ").split_once('(')?;
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_').then_some(())?;
            let (parameters, rest) = rest.split_once(") -> ")?;
            let parameters =
                parameters.split_terminator(", ").map(Type::parse).collect::<Option<_>>()?;
            Some(BuiltInFunction {
                oid,
                name,
                parameters,
                result: Type::parse(rest.split(" = ").next()?)?,
            })
        };
        (FIRST_OID..)
            .zip(rainstorm_parser::pg_schema::signature_lines())
            .filter_map(parse)
            .collect()
    });

pub(super) fn functions(request: &Request<'_>) -> Vec<Row> {
    let shared = || row![prokind = "f", procost = 100, provolatile = "i", proparallel = "s"];
    let built_in = types::functions().map(|(oid, name)| {
        row![
            oid = oid,
            proname = name,
            pronamespace = PG_CATALOG_OID,
            proowner = ADMINS_OID,
            prolang = INTERNAL,
            prosrc = name
        ]
        .and(shared())
    });
    let of_dialect =
        BUILT_IN_FUNCTIONS.iter().filter(|own| request.allows("proname", own.name)).map(|own| {
            row![
                oid = own.oid,
                proname = own.name,
                pronamespace = PG_CATALOG_OID,
                proowner = ADMINS_OID,
                prolang = INTERNAL,
                prosrc = own.name,
                provolatile = "v",
                pronargs = own.parameters.len(),
                prorettype = own.result.oid,
                proargtypes = own.parameters.iter().map(|of| of.oid).collect::<Value>(),
            ]
            .and(shared())
        });
    let public = request
        .objects()
        .schemas
        .iter()
        .find(|schema| schema.name == PUBLIC)
        .map_or(0, |schema| schema.oid);
    let own = request.snapshot.routines().map(|routine| {
        let python = routine.definition.python.as_ref();
        let row = row![
            oid = routine.oid,
            proname = &routine.definition.name,
            pronamespace = public,
            proowner = role_oid(routine.owner),
            prolang = if python.is_some() { PYTHON } else { SQL },
            provolatile =
                if python.is_some_and(|python| python.is_deterministic) { "i" } else { "v" },
            proisstrict = python.is_some_and(|python| python.is_strict),
            pronargs = routine.definition.args.len(),
            prorettype = routine.result().oid,
            prosrc = routine.source(),
            proargtypes = routine.parameters().map(|(_, of)| of.oid).collect::<Value>(),
            proargnames = routine.parameters().map(|(name, _)| name).collect::<Value>(),
        ];
        row.and(shared())
    });
    built_in.chain(of_dialect).chain(own).collect()
}
