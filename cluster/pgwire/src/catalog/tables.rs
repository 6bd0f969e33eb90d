//! The columns of the catalog's tables.
//!
//! A column is written `name type`, or `name type=value` if all rows have the same value. Each table also
//! has the column [`TABLE_OID`], which `*` leaves out.

use sqlparser::tokenizer::Token;

use super::datum::{Kind, TEXT};

pub(super) const PG_CATALOG: &str = "pg_catalog";
pub(super) const INFORMATION_SCHEMA: &str = "information_schema";
pub(super) const PG_CLASS: i64 = 1259;
pub(super) const PG_NAMESPACE: i64 = 2615;
pub(super) const PG_REWRITE: i64 = 2618;
pub(super) const TABLE_OID: &str = "tableoid";

pub(super) struct Table {
    pub(super) schema: &'static str,
    pub(super) name: &'static str,
    /// The id that PostgreSQL gives it, unless it is a view there.
    pub(super) oid: Option<i64>,
    columns: &'static str,
}

impl Table {
    /// Returns the name, the type and the constant value of each column.
    pub(super) fn columns(
        &self,
    ) -> impl Iterator<Item = (&'static str, Kind, Option<&'static str>)> + use<> {
        self.columns.split(',').map(|column| {
            let (name, rest) = column.trim().split_once(' ').unwrap_or_default();
            let (kind, value) = rest.split_once('=').map_or((rest, None), |it| (it.0, Some(it.1)));
            (name, Kind::named(kind).unwrap_or(TEXT), value)
        })
    }
}

/// Returns whether a token may be this name of a schema or a table.
pub(super) fn is_name(token: &Token, name: &str) -> bool {
    matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case(name))
}

/// Returns all tables.
pub(super) fn all() -> impl Iterator<Item = &'static Table> {
    WITH_ROWS.iter().chain(super::empty_tables::ALL)
}

pub(super) const fn table(name: &'static str, oid: i64, columns: &'static str) -> Table {
    Table { schema: PG_CATALOG, name, oid: Some(oid), columns }
}

pub(super) const fn view(name: &'static str, columns: &'static str) -> Table {
    Table { schema: PG_CATALOG, name, oid: None, columns }
}

const fn standard(name: &'static str, columns: &'static str) -> Table {
    Table { schema: INFORMATION_SCHEMA, name, oid: None, columns }
}

#[rustfmt::skip]
static WITH_ROWS: &[Table] = &[
    table("pg_am", 2601, "oid oid, amname name, amtype text=i, amhandler regproc=0"),
    table("pg_auth_members", 1261, "roleid oid, member oid, grantor oid=10, admin_option bool=f"),
    table("pg_attrdef", 2604, "oid oid, adrelid oid, adnum int2, adbin text"),
    table("pg_attribute", 1249, "attrelid oid, attname name, atttypid oid, attlen int2, attnum int2,
        attndims int4, atttypmod int4, attnotnull bool, attcollation oid, atthasdef bool,
        attstorage text=p, attcompression text=, attstattarget int4=-1, atthasmissing bool=f,
        attidentity text=, attgenerated text=, attisdropped bool=f, attislocal bool=t,
        attinhcount int4=0, attacl text[], attoptions text[], attfdwoptions text[],
        attalign text=i, attmissingval text"),
    table("pg_class", PG_CLASS, "oid oid, relname name, relnamespace oid, relkind text,
        relpersistence text, relnatts int2, relhasindex bool, relam oid, relowner oid,
        relchecks int2, relacl text[], relfrozenxid oid=0, relminmxid oid=0, relfilenode oid=0,
        reltype oid=0, reloftype oid=0, reltablespace oid=0, relpages int4=0, reltuples int8=-1,
        reltoastrelid oid=0, relisshared bool=f, relhasrules bool=f,
        relhastriggers bool=f, relhassubclass bool=f, relrowsecurity bool=f,
        relforcerowsecurity bool=f, relispopulated bool=t, relreplident text=d,
        relispartition bool=f, reloptions text[], relpartbound text"),
    table("pg_collation", 3456, "oid oid, collname name, collnamespace oid=11, collowner oid=10,
        collencoding int4=-1"),
    table("pg_constraint", 2606, "oid oid, conname name, connamespace oid, conrelid oid,
        conindid oid, conkey int2[], contype text=p, condeferrable bool=f, condeferred bool=f,
        convalidated bool=t, contypid oid=0, conparentid oid=0, confrelid oid=0, confupdtype text=,
        confdeltype text=, confmatchtype text=, conislocal bool=t, coninhcount int4=0,
        connoinherit bool=t, confkey int2[], conbin text"),
    table("pg_database", 1262, "oid oid, datname name, datdba oid=10, encoding int4=6,
        datlocprovider text=c, datistemplate bool=f, datallowconn bool=t, datconnlimit int4=-1,
        dattablespace oid=1663, datcollate text=C, datctype text=C, daticulocale text, datacl text[]"),
    table("pg_depend", 2608, "classid oid, objid oid, refclassid oid, refobjid oid, objsubid int4=0,
        refobjsubid int4=0, deptype text=n"),
    table("pg_description", 2609, "objoid oid, classoid oid, objsubid int4, description text"),
    table("pg_index", 2610, "indexrelid oid, indrelid oid, indnatts int2, indnkeyatts int2,
        indkey int2vector, indoption int2vector, indisunique bool=t, indisprimary bool=t,
        indnullsnotdistinct bool=f, indisexclusion bool=f, indimmediate bool=t,
        indisclustered bool=f, indisvalid bool=t, indisready bool=t, indislive bool=t,
        indisreplident bool=f, indclass oidvector, indcollation oidvector, indexprs text,
        indpred text"),
    table("pg_namespace", PG_NAMESPACE, "oid oid, nspname name, nspowner oid, nspacl text[]"),
    table("pg_rewrite", PG_REWRITE, "oid oid, ev_class oid, rulename name=_RETURN, ev_type text=1,
        ev_enabled text=O, is_instead bool=t"),
    table("pg_tablespace", 1213, "oid oid, spcname name, spcowner oid=10, spcoptions text[]"),
    table("pg_type", 1247, "oid oid, typname name, typlen int2, typcategory text, typelem oid,
        typarray oid, typcollation oid, typinput regproc, typoutput regproc, typreceive regproc,
        typsend regproc, typdelim text, typnamespace oid=11,
        typowner oid=10, typtype text=b, typisdefined bool=t, typrelid oid=0, typnotnull bool=f,
        typbasetype oid=0, typtypmod int4=-1, typndims int4=0, typdefault text, typacl text[],
        typstorage text=p"),
    view("pg_matviews", "schemaname name, matviewname name, matviewowner name, hasindexes bool,
        definition text, tablespace name, ispopulated bool=t"),
    view("pg_roles", "oid oid, rolname name, rolcanlogin bool, rolsuper bool, rolcreaterole bool,
        rolinherit bool=t, rolcreatedb bool=f, rolreplication bool=f, rolbypassrls bool=f,
        rolconnlimit int4=-1, rolvaliduntil text"),
    view("pg_settings", "name text, setting text, reset_val text"),
    view("pg_stat_user_tables", "relid oid, schemaname name, relname name, n_live_tup int8"),
    view("pg_tables", "schemaname name, tablename name, tableowner name, hasindexes bool,
        tablespace name, hasrules bool=f, hastriggers bool=f, rowsecurity bool=f"),
    view("pg_views", "schemaname name, viewname name, viewowner name, definition text"),

    standard("columns", "table_catalog name, table_schema name, table_name name, column_name name,
        ordinal_position int4, is_nullable text, data_type text, udt_name name,
        numeric_precision int4, numeric_scale int4, udt_schema name, column_default text,
        is_identity text, character_maximum_length int4, collation_name name,
        is_generated text=NEVER"),
    standard("key_column_usage", "constraint_catalog name, constraint_schema name,
        constraint_name name, table_catalog name, table_schema name, table_name name,
        column_name name, ordinal_position int4"),
    standard("schemata", "catalog_name name, schema_name name"),
    standard("table_constraints", "constraint_catalog name, constraint_schema name,
        constraint_name name, table_catalog name, table_schema name, table_name name,
        constraint_type text=PRIMARY KEY, is_deferrable text=NO, initially_deferred text=NO"),
    standard("tables", "table_catalog name, table_schema name, table_name name, table_type text"),
    standard("views", "table_catalog name, table_schema name, table_name name,
        view_definition text"),
];
