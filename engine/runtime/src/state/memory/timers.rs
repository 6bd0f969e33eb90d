//! Timers for the entries of an operator's state.

use std::collections::BTreeMap;

use rainstorm_core::time::TimestampMs;

type Timer = (TimestampMs, u32);

/// Entry ids by due time. Timers are not checkpointed: an operator derives them from its entries on
/// restore, so the two cannot disagree.
///
/// New timers are only appended. They are sorted into a run when the first of them is due, which costs far less
/// than a search in a tree for each.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    new: Vec<Timer>,
    first_new: Option<Timer>,
    /// Runs in descending order, by their earliest time and their number.
    runs: BTreeMap<(TimestampMs, u64), Vec<Timer>>,
    last_run: u64,
    len: usize,
}

impl Timers {
    #[inline]
    pub(crate) fn set(&mut self, time: TimestampMs, id: u32) {
        self.new.push((time, id));
        if self.first_new.is_none_or(|(first, _)| time < first) {
            self.first_new = Some((time, id));
        }
        self.len += 1;
    }

    /// Returns the earliest time.
    pub(crate) fn first(&self) -> Option<TimestampMs> {
        let of_runs = self.runs.keys().next().map(|(time, _)| *time);
        of_runs.into_iter().chain(self.first_new.map(|(time, _)| time)).min()
    }

    /// Returns the ids in no exact order. The earliest is among the first two.
    pub(crate) fn ids(&self) -> impl Iterator<Item = u32> {
        let sorted = self.runs.values().flat_map(|run| run.iter().rev());
        self.first_new.iter().chain(sorted).chain(&self.new).map(|(_, id)| *id)
    }

    /// Removes and returns the ids that are due by `now`, earliest first, and then in the order of setting.
    pub(crate) fn take_due(&mut self, now: TimestampMs) -> Vec<u32> {
        if let Some((first, _)) = self.first_new.take_if(|(first, _)| *first <= now) {
            let mut run = std::mem::take(&mut self.new);
            run.sort_by_key(|(time, _)| *time);
            run.reverse();
            self.last_run += 1;
            self.runs.insert((first, self.last_run), run);
        }
        let mut runs: Vec<_> = self.runs.extract_if(..=(now, u64::MAX), |_, _| true).collect();
        runs.sort_unstable_by_key(|((_, number), _)| *number);
        let mut due = Vec::new();
        for ((_, number), mut run) in runs {
            let waiting = run.partition_point(|(time, _)| *time > now);
            due.extend(run.drain(waiting..).rev());
            if let Some(&(first, _)) = run.last() {
                if run.capacity() > 2 * waiting {
                    run.shrink_to_fit();
                }
                self.runs.insert((first, number), run);
            }
        }
        due.sort_by_key(|(time, _)| *time);
        self.len -= due.len();
        due.iter().map(|(_, id)| *id).collect()
    }

    /// Returns an estimate of the memory in use, assuming half-full nodes, and vectors that are two thirds full.
    pub(crate) fn memory_bytes(&self) -> usize {
        2 * self.runs.len() * size_of::<((TimestampMs, u64), Vec<Timer>)>()
            + self.len * size_of::<Timer>() * 3 / 2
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
                prop_assert_eq!(timers.first(), model.first().map(|(time, _)| i64::from(*time)));
                prop_assert_eq!(timers.memory_bytes() == 0, model.is_empty());
            }
        }
    }
}
