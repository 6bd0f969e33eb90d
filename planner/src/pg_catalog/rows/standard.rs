//! The rows of `information_schema`.

use rainstorm_catalog::{DATABASE, Deferral, EVERYONE, Identity, Namespace, PUBLIC, Privilege};
use rainstorm_parser::pg_schema::types::Type;

use super::{Request, Row};
use crate::pg_catalog::columns::Attribute;
use crate::pg_catalog::objects::{Class, Constraint, ConstraintKind, Object};
use crate::pg_catalog::{PG_CATALOG, spelling};

pub(super) fn rows(table: &str, request: &Request<'_>) -> Vec<Row> {
    let rows = match table {
        "check_constraints" => check_constraints,
        "columns" => columns,
        "constraint_column_usage" => constraint_column_usage,
        "key_column_usage" => key_column_usage,
        "parameters" => parameters,
        "referential_constraints" => referential_constraints,
        "role_table_grants" | "table_privileges" => table_privileges,
        "routines" => routines,
        "schemata" => schemata,
        "sequences" => sequences,
        "table_constraints" => table_constraints,
        "tables" => tables,
        "views" => views,
        _ => return Vec::new(),
    };
    rows(request)
}

fn yes_or_no(is_true: bool) -> &'static str {
    if is_true { "YES" } else { "NO" }
}

fn of_table(table: &Object) -> Row {
    row![table_catalog = DATABASE, table_schema = &table.schema, table_name = &table.name]
}

fn of_constraint(table: &Object, constraint: &Constraint) -> Row {
    row![
        constraint_catalog = DATABASE,
        constraint_schema = &table.schema,
        constraint_name = &constraint.name
    ]
}

impl Request<'_> {
    /// Returns the tables and views that can pass the filter.
    fn relations(&self) -> impl Iterator<Item = &Object> {
        let relations = self
            .objects()
            .all
            .iter()
            .filter(|object| !matches!(object.class, Class::Sequence | Class::Enum));
        relations.filter(|object| {
            self.allows("table_name", &object.name) && self.allows("table_schema", &object.schema)
        })
    }

    /// Returns the columns that name a type.
    fn described_type(&self, of: Type) -> Row {
        let (kind, schema, name) = match (of.built_in(), self.objects().enum_type(of.oid)) {
            (Some((of, false)), _) => (of.sql, PG_CATALOG, of.name.to_owned()),
            (Some((of, true)), _) => ("ARRAY", PG_CATALOG, format!("_{}", of.name)),
            (None, Some((own, _))) => ("USER-DEFINED", own.schema.as_str(), own.name.clone()),
            (None, None) => return row![],
        };
        row![data_type = kind, udt_catalog = DATABASE, udt_schema = schema, udt_name = name]
    }
}

fn schemata(request: &Request<'_>) -> Vec<Row> {
    let schemas = request.objects().schemas.iter();
    schemas
        .map(|schema| {
            row![catalog_name = DATABASE, schema_name = &schema.name, schema_owner = &schema.owner]
        })
        .collect()
}

fn tables(request: &Request<'_>) -> Vec<Row> {
    let rows = request.relations().map(|table| {
        let kind = match table.class {
            _ if table.is_system() => "SYSTEM VIEW",
            Class::Table if table.relation.is_temporary() => "LOCAL TEMPORARY",
            Class::Table => "BASE TABLE",
            Class::MaterializedView => "MATERIALIZED VIEW",
            _ => "VIEW",
        };
        let is_insertable = table.class == Class::Table && !table.is_system();
        of_table(table).and(row![
            table_type = kind,
            is_insertable_into = yes_or_no(is_insertable),
            is_typed = "NO"
        ])
    });
    rows.collect()
}

fn views(request: &Request<'_>) -> Vec<Row> {
    let rows = request.relations().filter(|object| object.class == Class::View).map(|view| {
        of_table(view).and(row![
            view_definition = request.snapshot.view_sql(view),
            check_option = "NONE",
            is_updatable = "NO",
            is_insertable_into = "NO",
            is_trigger_updatable = "NO",
            is_trigger_deletable = "NO",
            is_trigger_insertable_into = "NO",
        ])
    });
    rows.collect()
}

fn columns(request: &Request<'_>) -> Vec<Row> {
    let rows = request.relations().flat_map(|table| {
        let columns = request.objects().columns(table, request.context);
        columns.into_iter().map(move |attribute| column(table, &attribute, request))
    });
    rows.collect()
}

fn column(table: &Object, column: &Attribute<'_>, request: &Request<'_>) -> Row {
    let scalar = column.of.built_in().filter(|(_, is_array)| !is_array);
    let of = scalar.map(|_| column.of);
    let (length, precision) = (of.and_then(Type::length), of.and_then(Type::precision));
    let is_string = scalar.is_some_and(|(of, _)| of.category == "S");
    let is_numeric = scalar.is_some_and(|(of, _)| of.name == "numeric");
    let default =
        request.wants("column_default").then(|| request.objects().default_sql(table, column));
    let identity = column.identity.map_or(
        row![is_identity = "NO", identity_cycle = "NO"],
        |(identity, sequence)| {
            let options = sequence.definition.options;
            row![
                is_identity = "YES",
                identity_generation =
                    if identity == Identity::Always { "ALWAYS" } else { "BY DEFAULT" },
                identity_start = options.start.to_string(),
                identity_increment = options.increment.to_string(),
                identity_maximum = options.max.to_string(),
                identity_minimum = options.min.to_string(),
                identity_cycle = yes_or_no(options.cycles),
            ]
        },
    );
    let own = row![
        column_name = &column.name,
        ordinal_position = column.number,
        column_default = default,
        is_nullable = yes_or_no(!column.is_required),
        character_maximum_length = length,
        character_octet_length = is_string.then(|| length.map_or(1 << 30, |length| 4 * length)),
        numeric_precision = precision.map(|(digits, ..)| digits),
        numeric_precision_radix = precision.map(|(_, radix, _)| radix).or(is_numeric.then_some(10)),
        numeric_scale = precision.and_then(|(.., scale)| scale),
        datetime_precision = of.and_then(Type::datetime_precision),
        dtd_identifier = column.number.to_string(),
        is_self_referencing = "NO",
        is_generated = "NEVER",
        is_updatable = yes_or_no(table.class == Class::Table),
    ];
    of_table(table).and(own).and(request.described_type(column.of)).and(identity)
}

fn table_constraints(request: &Request<'_>) -> Vec<Row> {
    let rows = request.constraints().map(|(table, constraint)| {
        let (letter, kind) = constraint.kind_names(table);
        of_constraint(table, constraint).and(of_table(table)).and(row![
            constraint_type = kind,
            is_deferrable = yes_or_no(constraint.deferral() != Deferral::NotDeferrable),
            initially_deferred = yes_or_no(constraint.deferral() == Deferral::InitiallyDeferred),
            enforced = yes_or_no(letter != "f"),
            nulls_distinct = (letter == "u").then_some("YES"),
        ])
    });
    rows.collect()
}

fn key_column_usage(request: &Request<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for (table, constraint) in request
        .constraints()
        .filter(|(_, constraint)| !matches!(constraint.kind, ConstraintKind::Check))
    {
        for (index, column) in constraint.columns(table).into_iter().enumerate() {
            let mut in_unique = None;
            if let ConstraintKind::Foreign(key) = &constraint.kind
                && let Some((_, unique)) = request.objects().referenced(key)
            {
                in_unique = unique
                    .definition
                    .columns
                    .iter()
                    .position(|name| *name == key.referenced[index]);
            }
            let own = row![
                column_name = column,
                ordinal_position = index + 1,
                position_in_unique_constraint = in_unique.map(|index| index + 1)
            ];
            rows.push(of_constraint(table, constraint).and(of_table(table)).and(own));
        }
    }
    rows
}

fn constraint_column_usage(request: &Request<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for (table, constraint) in request.constraints() {
        let (used, columns) = match &constraint.kind {
            ConstraintKind::Foreign(key) => {
                (request.objects().declared(&key.table), key.referenced.clone())
            }
            _ => (Some(table), constraint.columns(table)),
        };
        let Some(used) = used else { continue };
        let row = |column: String| {
            of_table(used).and(row![column_name = column]).and(of_constraint(table, constraint))
        };
        rows.extend(columns.into_iter().map(row));
    }
    rows
}

fn referential_constraints(request: &Request<'_>) -> Vec<Row> {
    let rows = request.constraints().filter_map(|(table, constraint)| {
        let ConstraintKind::Foreign(key) = &constraint.kind else { return None };
        let unique = request.objects().referenced(key);
        Some(of_constraint(table, constraint).and(row![
            unique_constraint_catalog = unique.map(|_| DATABASE),
            unique_constraint_schema = unique.map(|(table, _)| &table.schema),
            unique_constraint_name = unique.map(|(_, index)| &index.definition.name),
            match_option = if key.matches_fully { "FULL" } else { "NONE" },
            update_rule = key.on_update.sql(),
            delete_rule = key.on_delete.sql(),
        ]))
    });
    rows.collect()
}

fn check_constraints(request: &Request<'_>) -> Vec<Row> {
    let checks = request
        .constraints()
        .filter(|(_, constraint)| matches!(constraint.kind, ConstraintKind::Check));
    let rows = checks.map(|(table, constraint)| {
        let clause = spelling::check(table, &constraint.name).map(|(sql, _)| format!("({sql})"));
        of_constraint(table, constraint).and(row![check_clause = clause])
    });
    rows.collect()
}

fn sequences(request: &Request<'_>) -> Vec<Row> {
    // As in PostgreSQL, that of an identity is left out.
    let listed = request
        .sequences()
        .filter(|(_, sequence)| sequence.column.is_none() || sequence.definition.is_serial);
    let rows = listed.map(|(object, sequence)| {
        let options = sequence.definition.options;
        row![
            sequence_catalog = DATABASE,
            sequence_schema = &object.schema,
            sequence_name = &sequence.name,
            data_type = sequence.data_type().sql(),
            numeric_precision = i64::from(options.bits),
            numeric_precision_radix = 2,
            numeric_scale = 0,
            start_value = options.start.to_string(),
            minimum_value = options.min.to_string(),
            maximum_value = options.max.to_string(),
            increment = options.increment.to_string(),
            cycle_option = yes_or_no(options.cycles),
        ]
    });
    rows.collect()
}

fn table_privileges(request: &Request<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for table in request.relations().filter(|table| !table.is_system()) {
        let mut grants = request.snapshot.grants(Namespace::Relation, table.relation.name());
        grants.insert(&table.owner, Privilege::ON_RELATIONS.to_vec());
        for (grantee, privileges) in grants {
            rows.extend(privileges.into_iter().map(|privilege| {
                of_table(table).and(row![
                    grantor = &table.owner,
                    grantee = if grantee == EVERYONE { "PUBLIC" } else { grantee },
                    privilege_type = privilege.name(),
                    is_grantable = yes_or_no(grantee == table.owner),
                    with_hierarchy = yes_or_no(privilege == Privilege::Select),
                ])
            }));
        }
    }
    rows
}

fn specific_name(name: &str, oid: i64) -> Row {
    row![
        specific_catalog = DATABASE,
        specific_schema = PUBLIC,
        specific_name = format!("{name}_{oid}")
    ]
}

fn routines(request: &Request<'_>) -> Vec<Row> {
    let rows = request.snapshot.routines().map(|routine| {
        let (name, is_sql) = (&routine.definition.name, routine.definition.python.is_none());
        specific_name(name, routine.oid).and(row![
            routine_catalog = DATABASE,
            routine_schema = PUBLIC,
            routine_name = name,
            routine_type = "FUNCTION",
            data_type = Type::plain(routine.result().oid).sql(),
            routine_body = if is_sql { "SQL" } else { "EXTERNAL" },
            routine_definition = routine.source(),
            external_language = if is_sql { "SQL" } else { "PYTHON" },
            security_type = "INVOKER",
        ])
    });
    rows.collect()
}

fn parameters(request: &Request<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for routine in request.snapshot.routines() {
        rows.extend((1_i64..).zip(routine.parameters()).map(|(position, (name, of))| {
            let own =
                row![ordinal_position = position, parameter_mode = "IN", parameter_name = name];
            specific_name(&routine.definition.name, routine.oid)
                .and(own)
                .and(request.described_type(of))
        }));
    }
    rows
}
