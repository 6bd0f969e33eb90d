//! Counts statements and their times: in all for the metrics, and by their shapes for `pg_stat_statements`.

use std::cell::Cell;
use std::num::NonZero;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_planner::pg_catalog::StatementTotals;
use rainstorm_planner::prepared::StatementText;

/// The most shapes that are counted. The least recently used one is forgotten.
const SHAPES_MAX: NonZero<usize> = NonZero::new(5000).expect("not zero");

/// The identity of a user, and the text of a statement without its constants.
type Key = (Option<String>, String);
/// The totals of one shape. A cached plan keeps them, so that its statements need no search.
pub(crate) type Counter = Arc<Mutex<StatementTotals>>;

tokio::task_local! {
    /// The rows that the statement of this task has sent, and those that it has written.
    static ROWS: Cell<[u64; 2]>;
}

/// The statements that have ended on a master, or on its replicas.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default)]
pub struct StatementCounts {
    pub succeeded: u64,
    pub failed: u64,
    pub time: Duration,
}

#[derive(Debug)]
pub(crate) struct Statistics {
    all: Mutex<StatementCounts>,
    shapes: Mutex<LruCache<Key, Counter>>,
}

impl Default for Statistics {
    fn default() -> Self {
        Self { all: Mutex::default(), shapes: Mutex::new(LruCache::sparse(SHAPES_MAX)) }
    }
}

impl Statistics {
    /// Returns the counter of a statement, if that is a query or changes rows.
    pub(crate) fn counter(&self, user: Option<&str>, statement: &StatementText) -> Option<Counter> {
        Some(self.counter_of((user.map(str::to_owned), statement.without_constants()?)))
    }

    fn counter_of(&self, key: Key) -> Counter {
        Arc::clone(lock(&self.shapes).get_or_insert(key, Counter::default))
    }

    /// Counts a statement that has succeeded.
    pub(crate) fn count(&self, counter: Option<&Counter>, time: Duration, rows: u64) {
        self.add(counter, StatementTotals::of_one(time, rows));
    }

    fn add(&self, counter: Option<&Counter>, totals: StatementTotals) {
        counter.inspect(|counter| lock(counter).add(totals));
        let mut all = lock(&self.all);
        all.succeeded += totals.calls;
        all.time += totals.time;
    }

    pub(crate) fn count_failure(&self, time: Duration) {
        let mut all = lock(&self.all);
        all.failed += 1;
        all.time += time;
    }

    pub(crate) fn counts(&self) -> StatementCounts {
        *lock(&self.all)
    }

    /// Returns the totals of the shapes that have had a statement. If it `resets`, they then start from zero.
    pub(crate) fn list(&self, resets: bool) -> Vec<(Key, StatementTotals)> {
        let shapes = lock(&self.shapes);
        let totals = shapes.iter().filter_map(|(key, counter)| {
            let mut totals = lock(counter);
            let totals = if resets { std::mem::take(&mut *totals) } else { *totals };
            (totals.calls > 0).then(|| (key.clone(), totals))
        });
        totals.collect()
    }

    /// Returns what a replica reports to its leader, and starts from zero.
    pub(crate) fn take_report(&self) -> Option<String> {
        let shapes = self.list(true);
        serde_json::to_string(&shapes).ok().filter(|_| !shapes.is_empty())
    }

    /// Adds the report of a replica.
    pub(crate) fn add_report(&self, report: &str) {
        for (key, totals) in serde_json::from_str::<Vec<_>>(report).unwrap_or_default() {
            self.add(Some(&self.counter_of(key)), totals);
        }
    }
}

/// Runs a statement, and also returns how many rows it has sent or written.
pub(crate) async fn counting_rows<T>(statement: impl Future<Output = T>) -> (T, u64) {
    let counted = async {
        let outcome = statement.await;
        let [sent, written] = ROWS.with(Cell::get);
        (outcome, sent.max(written))
    };
    ROWS.scope(Cell::default(), counted).await
}

/// Notes that the statement of this task has sent more rows, and how many it has written so far.
pub(crate) fn note_rows(more: u64, written: u64) {
    // No statement is counted in other tasks.
    let _ = ROWS.try_with(|rows| {
        let [sent, before] = rows.get();
        rows.set([sent + more, before.max(written)]);
    });
}
