//! The positions of subscribers.
//!
//! A position is a timestamp and an *origin*. The origin names the relation, which keeps its identity when it
//! is replaced, and the cluster's *incarnation*: the first timestamp after its last restore, or zero.

use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::{Error, Result};

use crate::timeline::Timeline;

impl Timeline {
    /// Returns the origin of the positions in a relation that has been read.
    ///
    /// # Errors
    /// `Invalid` if it has been dropped.
    pub fn origin(&self, relation: &Definition) -> Result<String> {
        let identity = self.with(relation.url(), |known| known.stored.identity())?;
        let restored = self.shared().state.discarded().last().map(|period| period.until);
        Ok(format!("{identity:016x}.{:x}", restored.unwrap_or_default().0))
    }

    /// Checks that a position belongs to a relation that has been read, and that no restore has discarded it.
    ///
    /// # Errors
    /// `Invalid` otherwise.
    pub fn check_position(&self, relation: &Definition, origin: &str, at: Timestamp) -> Result<()> {
        let refused = |cause: &str| {
            let name = &relation.name;
            Err(Error::Invalid(format!(
                "cannot resume '{name}' at position {at}@{origin}: {cause}; subscribe again with a snapshot"
            )))
        };
        let Some((identity, incarnation)) = parse(origin) else {
            return refused("no subscription has had this position");
        };
        if identity != self.with(relation.url(), |known| known.stored.identity())? {
            return refused("it belongs to another table or view");
        }
        let state = &self.shared().state;
        let mut began = Timestamp::default();
        for period in state.discarded() {
            if began == incarnation && at <= period.after {
                return Ok(());
            }
            began = period.until;
        }
        if began == incarnation {
            Ok(())
        } else {
            refused("the restore of a backup has discarded it")
        }
    }
}

/// Returns the identity and the incarnation of an origin.
fn parse(origin: &str) -> Option<(u64, Timestamp)> {
    let (identity, incarnation) = origin.split_once('.')?;
    let number = |text| u64::from_str_radix(text, 16).ok();
    Some((number(identity)?, Timestamp(number(incarnation)?)))
}
