//! Pools of workers. A job, a view or a large query runs only on the workers of its pool.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// The longest name in bytes. Names are part of gossip packets.
const NAME_BYTES_MAX: usize = 32;
const DEFAULT_NAME: &str = "default";

/// The name of a pool, in lower case.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pool(Option<Arc<str>>);

impl Pool {
    /// Describes the valid names.
    pub const EXPECTED: &str = "a name of at most 32 letters, digits, '-' and '_'";

    /// Returns whether this is the pool of the workers that were started without one.
    #[must_use]
    pub fn is_default(&self) -> bool {
        self.0.is_none()
    }

    /// Describes what a statement waits for while the pool is empty.
    #[must_use]
    pub fn awaited(&self) -> String {
        match &self.0 {
            None => "waiting for a worker".to_owned(),
            Some(name) => format!("waiting for a worker in pool '{name}'"),
        }
    }
}

impl FromStr for Pool {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(format!("expected {}", Self::EXPECTED));
        }
        let name = name.to_ascii_lowercase();
        Ok(Self((name != DEFAULT_NAME).then(|| name.into())))
    }
}

impl fmt::Display for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_deref().unwrap_or(DEFAULT_NAME))
    }
}

/// The number of slots in each pool that has workers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PoolSlots(pub BTreeMap<Pool, usize>);

impl PoolSlots {
    /// Returns the default parallelism of a pool's jobs. A job of an empty pool is planned with 1.
    #[must_use]
    pub fn of(&self, pool: &Pool) -> usize {
        self.0.get(pool).copied().unwrap_or(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_ignore_case_and_are_validated() {
        assert_eq!("Default".parse(), Ok(Pool::default()));
        assert_eq!("BI_2".parse::<Pool>().map(|pool| pool.to_string()), Ok("bi_2".to_owned()));
        for name in ["", "a b", "größe", &"a".repeat(33)] {
            assert!(name.parse::<Pool>().is_err(), "{name}");
        }
    }
}
