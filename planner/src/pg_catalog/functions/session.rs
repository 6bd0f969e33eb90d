//! The functions about the session, its settings, and other sessions.

use std::time::Duration;

use rainstorm_catalog::DATABASE;
use rainstorm_parser::error::{SqlErrorCode, unsupported};
use rainstorm_parser::pg_schema::names::KEYWORDS;
use rainstorm_parser::users::Role;
use sqlparser::tokenizer::Span;

use super::{Body, Call, Result, error};
use crate::pg_catalog::{PG_CATALOG, settings};

const UTF8: i64 = 6;

#[rustfmt::skip]
pub(super) const BODIES: &[(&str, Body)] = &[
    ("current_catalog", |_| Ok(DATABASE.into())),
    ("current_database", |_| Ok(DATABASE.into())),
    ("current_role", |call| Ok((&call.snapshot.user).into())),
    ("current_user", |call| Ok((&call.snapshot.user).into())),
    ("user", |call| Ok((&call.snapshot.user).into())),
    ("session_user", |call| Ok((&call.snapshot.session_user).into())),
    ("current_schema", |call| Ok(call.snapshot.path().first().copied().into())),
    ("current_setting", current_setting),
    ("pg_backend_pid", |call| Ok(call.host()?.session_id().into())),
    ("version", |_| Ok(concat!("PostgreSQL 15.0 (Rainstorm ", env!("CARGO_PKG_VERSION"), ")").into())),
    ("current_schemas", |call| Ok(call.flag(0).then_some(PG_CATALOG).into_iter().chain(call.snapshot.path()).collect())),
    ("pg_blocking_pids", |call| {
        let sessions = call.host()?.sessions().into_iter();
        Ok(sessions.filter(|session| i64::from(session.id) == call.int(0)).filter_map(|session| session.blocked_by).collect())
    }),
    ("pg_client_encoding", |_| Ok("UTF8".into())),
    ("pg_encoding_to_char", |call| Ok(if call.int(0) == UTF8 { "UTF8" } else { "" }.into())),
    ("pg_is_in_recovery", |_| Ok(false.into())),
    ("pg_is_other_temp_schema", |_| Ok(false.into())),
    ("pg_keywords", |_| Ok(KEYWORDS.split(' ').collect())),
    ("pg_my_temp_schema", |_| Ok(0.into())),
    ("pg_cancel_backend", |call| Ok(call.host()?.signal(call.int(0), false)?.into())),
    ("pg_terminate_backend", |call| Ok(call.host()?.signal(call.int(0), true)?.into())),
    ("set_config", set_config),
    ("pg_sleep", sleep),
    ("pg_stat_statements_reset", reset_statements),
];

fn reset_statements(call: &Call<'_>) -> Result {
    if call.snapshot.holder.role != Role::Admin {
        return Err(call.snapshot.holder.lacking("is not an admin"));
    }
    call.host()?.statements(true);
    Ok("".into())
}

fn known(name: &str) -> Result<settings::Known> {
    let unknown = || {
        error(
            SqlErrorCode::UnknownObject,
            format!("unrecognized configuration parameter \"{name}\""),
        )
    };
    settings::find(name).ok_or_else(unknown)
}

fn current_setting(call: &Call<'_>) -> Result {
    match known(call.text(0)) {
        Err(_) if call.flag(1) => Ok(None::<&str>.into()),
        found => Ok(call.snapshot.setting(found?).into()),
    }
}

fn set_config(call: &Call<'_>) -> Result {
    if !call.snapshot.is_on_postgres_port {
        return Err(unsupported(
            Span::empty(),
            "set_config is supported only on the PostgreSQL port",
        )
        .with_help("use SET"));
    }
    call.host()?.set_config(known(call.text(0))?.0, call.text(1), call.flag(2));
    Ok(call.text(1).into())
}

fn sleep(call: &Call<'_>) -> Result {
    let seconds = call.text(0).parse::<f64>().ok();
    let duration = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds.max(0.0)).ok());
    let invalid = || {
        error(SqlErrorCode::InvalidValue, format!("'{}' is not a number of seconds", call.text(0)))
    };
    call.host()?.sleep(duration.ok_or_else(invalid)?)?;
    Ok("".into())
}
