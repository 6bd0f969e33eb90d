//! Timers for the entries of an operator's state.

use std::collections::BTreeMap;

use rainstorm_core::time::TimestampMs;

/// Entry ids by due time. Timers are not checkpointed: an operator derives them from its entries on
/// restore, so the two cannot disagree.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    ids: BTreeMap<TimestampMs, Vec<u32>>,
    len: usize,
}

impl Timers {
    pub(crate) fn set(&mut self, time: TimestampMs, id: u32) {
        self.ids.entry(time).or_default().push(id);
        self.len += 1;
    }

    /// Returns the earliest time.
    pub(crate) fn first(&self) -> Option<TimestampMs> {
        self.ids.keys().next().copied()
    }

    /// Returns the ids, earliest first.
    pub(crate) fn ids(&self) -> impl Iterator<Item = u32> {
        self.ids.values().flatten().copied()
    }

    /// Removes and returns the ids that are due by `now`, earliest first.
    pub(crate) fn take_due(&mut self, now: TimestampMs) -> Vec<u32> {
        let due: Vec<u32> =
            self.ids.extract_if(..=now, |_, _| true).flat_map(|(_, ids)| ids).collect();
        self.len -= due.len();
        due
    }

    /// Returns an estimate of the memory in use, assuming half-full nodes and vectors.
    pub(crate) fn memory_bytes(&self) -> usize {
        2 * (self.ids.len() * size_of::<(TimestampMs, Vec<u32>)>() + self.len * size_of::<u32>())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_timer_fires_once_and_in_order(steps: Vec<(i8, bool)>) {
            let (mut timers, mut model) = (Timers::default(), BTreeSet::new());
            for (id, (time, fires)) in (0..).zip(steps) {
                if fires {
                    let due = model.extract_if(.., |(due, _)| *due <= time).map(|(_, id)| id);
                    prop_assert_eq!(timers.take_due(time.into()), due.collect::<Vec<_>>());
                } else {
                    timers.set(time.into(), id);
                    model.insert((time, id));
                }
                prop_assert_eq!(timers.memory_bytes() == 0, model.is_empty());
            }
        }
    }
}
