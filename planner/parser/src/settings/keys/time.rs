//! The settings of watermarks and windows.

use super::{Key, Kind};

pub(in crate::settings) const ALLOWED_LATENESS: Key = Key {
    name: "table.exec.emit.allow-lateness",
    default: "0 ms",
    kind: Kind::Duration,
    description: "ALLOW LATENESS of the queries that have no EMIT or ALLOW LATENESS clause",
};

pub(in crate::settings) const EARLY_FIRE: Key = Key {
    name: "table.exec.emit.early-fire.enabled",
    default: "false",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether queries without an EMIT or ALLOW LATENESS clause run as with EMIT CHANGES",
};

pub(in crate::settings) const LATE_FIRE: Key = Key {
    name: "table.exec.emit.late-fire.enabled",
    default: "",
    kind: Kind::OneOf(&["true", "false"]),
    description: "true: the allowed lateness defaults to the state TTL; false: it is ignored",
};

pub(in crate::settings) const HOLD_WATERMARK: Key = Key {
    name: "table.exec.source.hold-watermark",
    default: "auto",
    kind: Kind::OneOf(&["auto", "true", "false"]),
    description: "whether a new job reads all stored rows before its watermark advances; auto: in views and batch mode",
};

pub(in crate::settings) const IDLE_TIMEOUT: Key = Key {
    name: "table.exec.source.idle-timeout",
    default: "0 ms",
    kind: Kind::Duration,
    description: "time without rows after which a split no longer holds back the watermark; 0: never",
};

pub(in crate::settings) const LATE_ROWS_TABLE: Key = Key {
    name: super::LATE_ROWS_TABLE,
    default: "",
    kind: Kind::String,
    description: "dead-letter table that receives the rows that are dropped for being late",
};
