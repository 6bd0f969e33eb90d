//! Notices that only a few keys of a relation are read, so that the store need not keep its other rows.

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::compute::concat;

use super::key_set::KeySet;

/// With more keys than this, all rows are kept.
const KEYS_MAX: usize = 64;
/// All rows are also kept after so many reads have missed, because each miss loads the relation again.
const MISSES_MAX: u8 = 3;

/// The requests of the readers of an entry.
#[derive(Debug, Clone, Default)]
pub(crate) struct Polling {
    asked: Asked,
    /// Whether the entry has only the rows of those keys.
    is_narrow: bool,
    misses: u8,
}

#[derive(Debug, Clone, Default)]
enum Asked {
    #[default]
    Nothing,
    Keys(Arc<KeySet>),
    Anything,
}

impl Polling {
    /// Notes a read of these keys, or of any rows. Returns whether the entry has those rows.
    pub(crate) fn note(&mut self, keys: Option<&[ArrayRef]>) -> bool {
        let known = match &self.asked {
            Asked::Anything => return true,
            Asked::Nothing => None,
            Asked::Keys(known) => Some(known),
        };
        let is_known = known.zip(keys).is_some_and(|(known, keys)| {
            known.positions_of(keys).is_ok_and(|found| found.iter().all(Option::is_some))
        });
        if !is_known && !self.is_narrow {
            let all = keys.and_then(|keys| joined(known.map(Arc::as_ref), keys));
            self.asked = all.map_or(Asked::Anything, |all| Asked::Keys(Arc::new(all)));
        }
        is_known || !self.is_narrow
    }

    /// Returns the keys to which the entry must be reduced from now on, if only a few have been read.
    pub(crate) fn narrow(&mut self) -> Option<Arc<KeySet>> {
        let Asked::Keys(keys) = &self.asked else { return None };
        self.is_narrow = true;
        Some(Arc::clone(keys))
    }

    /// Returns the state of the entry that replaces a narrow one.
    pub(crate) fn after_miss(&self) -> Self {
        let misses = self.misses + 1;
        let asked = if misses < MISSES_MAX { self.asked.clone() } else { Asked::Anything };
        Self { asked, is_narrow: false, misses }
    }
}

/// Returns the known keys together with new ones, unless they are too many.
fn joined(known: Option<&KeySet>, keys: &[ArrayRef]) -> Option<KeySet> {
    let known = known.map_or(&[][..], KeySet::columns);
    let count = |columns: &[ArrayRef]| columns.first().map_or(0, |column| column.len());
    (count(known) + count(keys) <= KEYS_MAX).then_some(())?;
    let column = |(index, new): (usize, &ArrayRef)| match known.get(index) {
        Some(old) => concat(&[old, new]).ok(),
        None => Some(Arc::clone(new)),
    };
    KeySet::new(keys.iter().enumerate().map(column).collect::<Option<_>>()?).ok()
}
