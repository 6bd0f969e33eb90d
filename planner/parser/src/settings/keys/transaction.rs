//! The settings of transactions.

use super::{Key, Kind};

pub(in crate::settings) const IDLE_TIMEOUT: Key = Key {
    name: "transaction.idle-timeout",
    default: "10 min",
    kind: Kind::Duration,
    description: "a transaction that runs no statement for this long is rolled back; 0: never",
};

pub(in crate::settings) const IMPLICIT: Key = Key {
    name: crate::transaction::IMPLICIT_SETTING,
    default: "true",
    kind: Kind::OneOf(&["true", "false"]),
    description: "whether the statements of one message or batch commit together, in the dialect postgres",
};

pub(in crate::settings) const ISOLATION: Key = Key {
    name: "transaction.isolation",
    default: "read committed",
    kind: Kind::OneOf(&["read committed", "repeatable read"]),
    description: "isolation level of a BEGIN that names none",
};

pub(in crate::settings) const LOCK_TIMEOUT: Key = Key {
    name: "transaction.lock-timeout",
    default: "0 ms",
    kind: Kind::Duration,
    description: "maximum wait for a row or a table that a transaction has locked; 0: no limit",
};

pub(in crate::settings) const READ_ONLY: Key = Key {
    name: "transaction.read-only",
    default: "false",
    kind: Kind::OneOf(&["true", "false"]),
    description: "refuse changes, except in a transaction that is READ WRITE",
};

pub(in crate::settings) const SIZE_LIMIT: Key = Key {
    name: "transaction.size-limit",
    default: "256 mb",
    kind: Kind::Memory,
    description: "memory for the uncommitted changes and the locks of a transaction",
};
