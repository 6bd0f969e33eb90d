//! The functions of sequences and of advisory locks.

use rainstorm_catalog::{Privilege, full_name};
use rainstorm_parser::error::SqlErrorCode;

use super::{Body, Call, Result, describe, error};
use crate::pg_catalog::{AdvisoryLock, SequenceFile, parse_name};

#[rustfmt::skip]
pub(super) const BODIES: &[(&str, Body)] = &[
    ("nextval", |call| Ok(call.host()?.next_value(&changed(call, Privilege::Insert)?)?.into())),
    ("setval", set_value),
    ("currval", |call| Ok(call.host()?.current_value(Some(&sequence(call)?.1))?.into())),
    ("pg_sequence_last_value", |call| state(call).map(|(last, is_called)| is_called.then_some(last).into())),
    ("pg_sequence_position", |call| Ok(state(call)?.0.into())),
    ("lastval", |call| Ok(call.host()?.current_value(None)?.into())),
    ("pg_advisory_lock", lock),
    ("pg_advisory_lock_shared", lock),
    ("pg_advisory_xact_lock", lock),
    ("pg_advisory_xact_lock_shared", lock),
    ("pg_try_advisory_lock", lock),
    ("pg_try_advisory_lock_shared", lock),
    ("pg_try_advisory_xact_lock", lock),
    ("pg_try_advisory_xact_lock_shared", lock),
    ("pg_advisory_unlock", unlock),
    ("pg_advisory_unlock_shared", unlock),
    ("pg_advisory_unlock_all", |call| call.host().map(|host| host.unlock(None)).map(|_| "".into())),
];

/// Returns the sequence of the first argument, and the exact name of the object that has its grants.
fn sequence<'a>(call: &Call<'a>) -> Result<(&'a str, SequenceFile)> {
    // Most calls name a sequence of its own, which is found without listing all objects.
    let by_name = || {
        let (parts, session) = (parse_name(call.get(0).text()?)?, &call.snapshot.session);
        let name = match &parts[..] {
            [schema, name] => full_name(schema, name),
            [name] => full_name(call.snapshot.path().first()?, name),
            _ => return None,
        };
        let own = session.own_or_stored(&name, parts.len() == 1)?.as_sequence()?;
        Some((own.name.as_str(), SequenceFile::of_named(own)))
    };
    if let Some(found) = by_name() {
        return Ok(found);
    }
    let oid = describe::relation(call, 0)?;
    let found = call.objects().owner_of(oid).and_then(|object| {
        let own = object.sequences.iter().find(|own| own.oid == oid)?;
        Some((object.relation.name(), object.file_of(own)?))
    });
    found.ok_or_else(|| {
        let name = call.objects().shown_name(oid).unwrap_or_else(|| oid.to_string());
        error(SqlErrorCode::WrongKind, format!("'{name}' is not a sequence"))
    })
}

/// Returns the sequence of the first argument, if the statement may change it. `privilege` is INSERT to take a
/// value, and UPDATE to set one.
fn changed(call: &Call<'_>, privilege: Privilege) -> Result<SequenceFile> {
    let (object, file) = sequence(call)?;
    let (session, holder) = (&call.snapshot.session, &call.snapshot.holder);
    if session.settings.is_read_only() {
        return Err(error(
            SqlErrorCode::ReadOnly,
            format!("cannot call {} in a read-only transaction", call.name),
        ));
    }
    if privilege == Privilege::Insert {
        holder.check_nextval(object)?;
    } else {
        holder.check(object, privilege)?;
    }
    Ok(file)
}

fn state(call: &Call<'_>) -> Result<(i64, bool)> {
    let (object, file) = sequence(call)?;
    call.snapshot.holder.check(object, Privilege::Select)?;
    Ok(call.host()?.state(&file)?)
}

fn set_value(call: &Call<'_>) -> Result {
    let is_called = call.get(2).flag().unwrap_or(true);
    call.host()?.set_value(&changed(call, Privilege::Update)?, call.int(1), is_called)?;
    Ok(call.int(1).into())
}

fn named_lock(call: &Call<'_>) -> AdvisoryLock {
    AdvisoryLock {
        key: (call.int(0), call.get(1).int()),
        is_shared: call.name.ends_with("_shared"),
    }
}

/// The functions that wait return an empty string, as PostgreSQL shows `void`.
fn lock(call: &Call<'_>) -> Result {
    let waits = !call.name.contains("_try_");
    let is_taken = call.host()?.lock(named_lock(call), call.name.contains("_xact_"), waits)?;
    Ok(if waits { "".into() } else { is_taken.into() })
}

fn unlock(call: &Call<'_>) -> Result {
    let host = call.host()?;
    let was_held = host.unlock(Some(named_lock(call)));
    if !was_held {
        host.warn("this session does not hold that advisory lock".to_owned());
    }
    Ok(was_held.into())
}
