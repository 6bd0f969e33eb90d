//! The rows about roles, schemas, settings and sessions.

use rainstorm_catalog::{DATABASE, Namespace};
use rainstorm_core::hash::hash_bytes;
use rainstorm_parser::error::SqlError;
use rainstorm_parser::pg_schema::types::DEFAULT_COLLATION;

use super::{Request, Row};
use crate::pg_catalog::privileges::{ADMINS_OID, role_oid};
use crate::pg_catalog::settings::{Effect, KNOWN};
use crate::pg_catalog::{Activity, ListedStatement};

pub(super) const HEAP: i64 = 2;
pub(super) const BTREE: i64 = 403;
pub(super) const HASH: i64 = 405;
pub(super) const PG_CATALOG_OID: i64 = 11;
const DATABASE_OID: i64 = 5;
const TABLESPACE_OID: i64 = 1663;
const UTF8: i64 = 6;

pub(super) fn access_methods(_: &Request<'_>) -> Vec<Row> {
    let all = [(HEAP, "heap", "t"), (BTREE, "btree", "i"), (HASH, "hash", "i")];
    all.map(|(oid, name, kind)| row![oid = oid, amname = name, amtype = kind]).into()
}

pub(super) fn collations(_: &Request<'_>) -> Vec<Row> {
    let all = [(DEFAULT_COLLATION, "default", "d"), (950, "C", "c"), (951, "POSIX", "c")];
    let row = |(oid, name, provider): (i64, &str, &str)| {
        row![
            oid = oid,
            collname = name,
            collnamespace = PG_CATALOG_OID,
            collowner = ADMINS_OID,
            collprovider = provider,
            collisdeterministic = true,
            collencoding = -1
        ]
    };
    all.map(row).into()
}

pub(super) fn databases(_: &Request<'_>) -> Vec<Row> {
    vec![row![
        oid = DATABASE_OID,
        datname = DATABASE,
        datdba = ADMINS_OID,
        encoding = UTF8,
        datlocprovider = "c",
        datallowconn = true,
        datconnlimit = -1,
        dattablespace = TABLESPACE_OID,
        datcollate = "C",
        datctype = "C",
    ]]
}

pub(super) fn tablespaces(_: &Request<'_>) -> Vec<Row> {
    vec![row![oid = TABLESPACE_OID, spcname = "pg_default", spcowner = ADMINS_OID]]
}

pub(super) fn schemas(request: &Request<'_>) -> Vec<Row> {
    let rows = request.objects().schemas.iter().map(|schema| {
        let list = request.snapshot.access_list("n", &schema.name, &schema.owner);
        row![
            oid = schema.oid,
            nspname = &schema.name,
            nspowner = role_oid(&schema.owner),
            nspacl = list
        ]
    });
    rows.collect()
}

pub(super) fn roles(request: &Request<'_>) -> Vec<Row> {
    let rows = request.snapshot.roles().iter().map(|(name, login)| {
        row![
            oid = role_oid(name),
            rolname = name,
            rolsuper = login.is_admin,
            rolinherit = true,
            rolcreaterole = login.is_admin,
            rolcreatedb = false,
            rolcanlogin = login.can_log_in,
            rolreplication = false,
            rolconnlimit = -1,
            rolpassword = "********",
            rolbypassrls = false,
        ]
    });
    rows.collect()
}

pub(super) fn users(request: &Request<'_>) -> Vec<Row> {
    let users = request.snapshot.roles().iter();
    let rows = users.filter(|(name, login)| login.can_log_in || role_oid(name) == ADMINS_OID).map(
        |(name, login)| {
            row![
                usename = name,
                usesysid = role_oid(name),
                usecreatedb = false,
                usesuper = login.is_admin,
                userepl = false,
                usebypassrls = false,
                passwd = "********",
            ]
        },
    );
    rows.collect()
}

pub(super) fn members(request: &Request<'_>) -> Vec<Row> {
    let groups = request.snapshot.session.catalog.shared().names_in(Namespace::Role).into_iter();
    let rows = groups.flat_map(|group| {
        let members = request.snapshot.grants(Namespace::Role, group).into_keys();
        members.map(move |member| {
            row![roleid = role_oid(group), member = role_oid(member), grantor = ADMINS_OID]
        })
    });
    rows.collect()
}

pub(super) fn settings(request: &Request<'_>) -> Vec<Row> {
    let row = |known @ (name, default, effect)| {
        let context = if matches!(effect, Effect::Fixed([])) { "internal" } else { "user" };
        let value = request.snapshot.setting(known);
        let source = if value == default { "default" } else { "session" };
        row![
            name = name,
            setting = value,
            context = context,
            vartype = "string",
            source = source,
            boot_val = default,
            reset_val = default,
            pending_restart = false,
        ]
    };
    KNOWN.map(row).into()
}

pub(super) fn activity(request: &Request<'_>) -> Result<Vec<Row>, SqlError> {
    let row = |session: Activity| {
        let waits_for_client = (session.state != "active").then_some(("Client", "ClientRead"));
        let wait = session.awaited.map(|lock| ("Lock", lock)).or(waits_for_client);
        row![
            datid = DATABASE_OID,
            datname = DATABASE,
            pid = session.id,
            usesysid = session.user.as_deref().map(role_oid),
            usename = session.user,
            application_name = session.application,
            backend_start = session.started_ms * 1000,
            query_start = session.statement_ms * 1000,
            state_change = session.changed_ms * 1000,
            wait_event_type = wait.map(|(kind, _)| kind),
            wait_event = wait.map(|(_, event)| event),
            state = session.state,
            query = session.statement,
            backend_type = "client backend",
        ]
    };
    Ok(request.snapshot.host()?.sessions().into_iter().map(row).collect())
}

pub(super) fn statements(request: &Request<'_>) -> Result<Vec<Row>, SqlError> {
    let row = |ListedStatement { user, text, totals }| {
        let ms = |seconds: f64| format!("{:.6}", 1000.0 * seconds);
        let mean = totals.time.as_secs_f64() / totals.calls as f64;
        let variance = (totals.squares / totals.calls as f64 - mean * mean).max(0.0);
        row![
            userid = user.as_deref().map_or(ADMINS_OID, role_oid),
            dbid = DATABASE_OID,
            toplevel = true,
            queryid = hash_bytes(text.as_bytes()).cast_signed(),
            query = text,
            calls = totals.calls.cast_signed(),
            total_exec_time = ms(totals.time.as_secs_f64()),
            min_exec_time = ms(totals.time_min.as_secs_f64()),
            max_exec_time = ms(totals.time_max.as_secs_f64()),
            mean_exec_time = ms(mean),
            stddev_exec_time = ms(variance.sqrt()),
            rows = totals.rows.cast_signed(),
        ]
    };
    Ok(request.snapshot.host()?.statements(false).into_iter().map(row).collect())
}
