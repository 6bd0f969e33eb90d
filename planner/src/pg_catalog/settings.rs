//! The settings of PostgreSQL that drivers send and read.
//!
//! Some of them stand for settings of the session. The others are either fixed, or are stored by the
//! connection, which sends them with each statement.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rainstorm_parser::prepared::parse_boolean;
use rainstorm_parser::settings::{INTERVAL_STYLE, ROLE_SETTING, SEARCH_PATH};
use rainstorm_parser::transaction::{SETTING, Transaction};

use self::Effect::{Alias, Fixed, Lenient, Stored};

/// What precedes the name of a stored setting in the variables of a script.
pub const VARIABLE_PREFIX: &str = "setting ";
/// The time zone.
pub const TIME_ZONE: &str = "TimeZone";
/// The isolation level of the open transaction.
pub const ISOLATION: &str = "transaction_isolation";
/// Whether new transactions are read-only.
pub const DEFAULT_READ_ONLY: &str = "default_transaction_read_only";
/// The name of the client's program.
pub const APPLICATION: &str = "application_name";
/// Whether unbounded results are sent as their rows arrive. PostgreSQL has no such setting.
pub const STREAM_RESULTS: &str = "stream_results";
/// The setting of the session that has the time zone.
pub const ZONE_KEY: &str = "table.local-time-zone";
const READ_ONLY: &str = "transaction_read_only";
const VERSION: &str = "server_version";

/// `pg_dump` copies the version into the head of a dump, and shows warnings only with `--verbose`.
const VERSION_IN_DUMPS: &str = concat!(
    "15.0 (Rainstorm ",
    env!("CARGO_PKG_VERSION"),
    "; this dump leaves out functions, sources, sinks, secrets, users, default privileges, and the \
     connectors, options and watermarks of tables; pg_dump --verbose names them)"
);

/// What SET does.
#[derive(Debug, Clone, Copy)]
pub enum Effect {
    /// It changes this setting of the session.
    Alias(&'static str),
    /// Like `Alias`. In a dialect without transactions, it also accepts values that the session refuses.
    Lenient(&'static str),
    /// It succeeds only if the value begins with one of these, ignoring case.
    Fixed(&'static [&'static str]),
    /// The connection stores the value. It changes no setting of the session.
    Stored,
}

/// The name, the default and the effect of a setting.
pub type Known = (&'static str, &'static str, Effect);

/// The settings. Clients are told the first [`REPORTED`] of them.
pub const KNOWN: [Known; 37] = [
    (APPLICATION, "", Stored),
    ("client_encoding", "UTF8", Fixed(&["utf8", "utf-8", "'utf-8'", "unicode", "sql_ascii"])),
    ("DateStyle", "ISO, MDY", Fixed(&["iso"])),
    ("integer_datetimes", "on", Fixed(&[])),
    ("IntervalStyle", "postgres", Alias(INTERVAL_STYLE)),
    ("server_encoding", "UTF8", Fixed(&[])),
    (VERSION, concat!("15.0 (Rainstorm ", env!("CARGO_PKG_VERSION"), ")"), Fixed(&[])),
    ("standard_conforming_strings", "on", Fixed(&["on", "true"])),
    (TIME_ZONE, "UTC", Alias(ZONE_KEY)),
    ("bytea_output", "hex", Fixed(&["hex"])),
    ("check_function_bodies", "on", Stored),
    ("client_min_messages", "notice", Stored),
    ("default_table_access_method", "heap", Fixed(&["heap"])),
    ("default_tablespace", "", Stored),
    ("default_transaction_isolation", "read committed", Lenient("transaction.isolation")),
    (DEFAULT_READ_ONLY, "off", Alias("transaction.read-only")),
    ("extra_float_digits", "1", Stored),
    ("idle_in_transaction_session_timeout", "10min", Lenient("transaction.idle-timeout")),
    ("jit", "off", Stored),
    ("lc_collate", "C", Fixed(&[])),
    ("lc_ctype", "C", Fixed(&[])),
    ("lock_timeout", "0", Lenient("transaction.lock-timeout")),
    ("max_identifier_length", "63", Fixed(&[])),
    ("max_index_keys", "32", Fixed(&[])),
    ("pool", "default", Alias("pool")),
    (ROLE_SETTING, "none", Alias(ROLE_SETTING)),
    ("row_security", "on", Stored),
    (SEARCH_PATH, "public", Alias(SEARCH_PATH)),
    ("server_version_num", "150000", Fixed(&[])),
    ("statement_timeout", "0", Alias("statement-timeout")),
    (STREAM_RESULTS, "off", Stored),
    ("synchronize_seqscans", "off", Stored),
    ("synchronous_commit", "on", Stored),
    ("transaction_timeout", "0", Fixed(&["0"])),
    ("xmloption", "content", Stored),
    (ISOLATION, "read committed", Stored),
    (READ_ONLY, "off", Fixed(&["off", "false"])),
];
/// The number of settings whose values clients are told.
pub const REPORTED: usize = 9;

/// Finds a setting, ignoring case.
#[must_use]
pub fn find(name: &str) -> Option<Known> {
    KNOWN.into_iter().find(|(known, ..)| known.eq_ignore_ascii_case(name))
}

/// Returns the value of a setting. `session` returns a setting of the session, unless that has its default.
pub fn value<'a>(
    (name, default, effect): Known,
    stored: &'a BTreeMap<&'static str, String>,
    session: &dyn Fn(&str) -> Option<&'a str>,
) -> Cow<'a, str> {
    let own = || stored.get(name).map(String::as_str);
    let open = || Transaction::parse(session(SETTING)?);
    let is_postgres =
        || session("table.sql-dialect").is_some_and(|name| name.eq_ignore_ascii_case("postgres"));
    let value = match effect {
        _ if name == VERSION && is_dump(stored) => Some(VERSION_IN_DUMPS),
        _ if name == ISOLATION && is_postgres() => {
            open().map(|open| open.isolation.name()).or(session("transaction.isolation"))
        }
        _ if name == READ_ONLY || name == DEFAULT_READ_ONLY => {
            let of_open = open().filter(|_| name == READ_ONLY).map(|open| open.is_read_only);
            let by_default = || session("transaction.read-only").and_then(parse_boolean);
            (of_open.or_else(by_default) == Some(true)).then_some("on")
        }
        Alias(key) => session(key),
        Lenient(key) => own().or(session(key)),
        Fixed(_) | Stored => own(),
    };
    let value = value.unwrap_or(default);
    let opposite = if name == TIME_ZONE { opposite_offset(value) } else { None };
    opposite.map_or(Cow::Borrowed(value), Cow::Owned)
}

/// Returns whether these are the stored settings of `pg_dump`.
#[must_use]
pub fn is_dump(stored: &BTreeMap<&'static str, String>) -> bool {
    stored.get(APPLICATION).is_some_and(|name| name == "pg_dump")
}

/// Returns the name of a fixed offset with the other sign, or `None` for a region. In PostgreSQL,
/// `GMT+05:00` and `+05:00` lie west of Greenwich.
#[must_use]
pub fn opposite_offset(name: &str) -> Option<String> {
    let name = name.to_ascii_uppercase();
    let offset = ["GMT", "UTC", "UT"].iter().find_map(|prefix| name.strip_prefix(prefix));
    match offset.unwrap_or(&name).split_at_checked(1)? {
        ("+", hours) => Some(format!("GMT-{hours}")),
        ("-", hours) => Some(format!("GMT+{hours}")),
        _ => None,
    }
}
