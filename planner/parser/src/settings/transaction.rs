//! The open transaction, and the settings of transactions.

use super::keys::transaction::{IDLE_TIMEOUT, ISOLATION, LOCK_TIMEOUT, READ_ONLY, SIZE_LIMIT};
use super::{Settings, parse_memory};
use crate::transaction::{Isolation, Modes, SETTING, Transaction, TransactionLimits};

impl Settings {
    /// Returns the open transaction.
    #[doc(hidden)]
    pub fn transaction(&self) -> Option<Transaction> {
        Transaction::parse(self.values.get(SETTING)?)
    }

    #[doc(hidden)]
    pub fn is_in_transaction(&self) -> bool {
        self.values.contains_key(SETTING)
    }

    #[doc(hidden)]
    pub fn set_transaction(&mut self, transaction: Option<&Transaction>) {
        match transaction {
            Some(transaction) => self.values.insert(SETTING, transaction.to_string()),
            None => self.values.remove(SETTING),
        };
    }

    /// Returns a transaction with the session's default modes.
    #[doc(hidden)]
    pub fn new_transaction(&self, id: String) -> Transaction {
        let isolation =
            Isolation::named(self.value(ISOLATION.name)).unwrap_or(Isolation::ReadCommitted);
        Transaction { id, isolation, is_read_only: self.is_read_only() }
    }

    #[doc(hidden)]
    pub fn set_default_modes(&mut self, Modes { isolation, is_read_only }: Modes) {
        self.values.extend(isolation.map(|level| (ISOLATION.name, level.name().to_owned())));
        self.values.extend(is_read_only.map(|value| (READ_ONLY.name, value.to_string())));
    }

    /// Returns whether statements must not change anything.
    #[doc(hidden)]
    pub fn is_read_only(&self) -> bool {
        let by_default = || self.value(READ_ONLY.name).eq_ignore_ascii_case("true");
        self.transaction().map_or_else(by_default, |open| open.is_read_only)
    }

    /// Returns the limits of transactions.
    #[doc(hidden)]
    pub fn transaction_limits(&self) -> TransactionLimits {
        TransactionLimits {
            idle_timeout: self.duration(IDLE_TIMEOUT.name),
            lock_timeout: self.duration(LOCK_TIMEOUT.name),
            bytes_max: parse_memory(self.value(SIZE_LIMIT.name)).unwrap_or(u64::MAX) as usize,
        }
    }
}
