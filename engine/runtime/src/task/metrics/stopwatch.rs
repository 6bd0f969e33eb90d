//! Measures a task's busy, idle and back-pressured time.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The current activity of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    /// It has not started, or has ended.
    Absent,
    /// It is computing, or waiting for a CPU.
    Busy,
    /// It is waiting for input.
    Idle,
    /// It is waiting for a channel, table or client to accept its output.
    BackPressured,
}

const ACTIVITIES: u64 = 4;

/// Accumulates the time of each activity. One task writes it, and any thread can read it, even
/// while the task is stuck.
#[derive(Debug)]
pub struct Stopwatch {
    origin: Instant,
    totals_ns: [AtomicU64; ACTIVITIES as usize],
    /// The current activity and its start in nanoseconds after `origin`, packed into one integer.
    current: AtomicU64,
    /// The activity to enter if the current poll returns `Pending`.
    waits_as: AtomicU64,
}

impl Default for Stopwatch {
    fn default() -> Self {
        let (totals_ns, current, waits_as) = Default::default();
        Self { origin: Instant::now(), totals_ns, current, waits_as }
    }
}

impl Stopwatch {
    /// Returns the time of an activity so far.
    #[must_use]
    pub fn total(&self, activity: Activity) -> Duration {
        let total_ns = self.totals_ns[activity as usize].load(Relaxed);
        let current = self.current.load(Relaxed);
        let is_current = current % ACTIVITIES == activity as u64;
        let open_ns =
            if is_current { self.now_ns().saturating_sub(current / ACTIVITIES) } else { 0 };
        Duration::from_nanos(total_ns + open_ns)
    }

    /// Runs a task. Every wait counts as back pressure unless it goes through [`wait`](Self::wait).
    pub(crate) async fn run<T>(&self, task: impl Future<Output = T>) -> T {
        let mut task = pin!(task);
        poll_fn(|context| {
            self.enter(Activity::Busy as u64);
            self.waits_as.store(Activity::BackPressured as u64, Relaxed);
            let poll = task.as_mut().poll(context);
            self.enter(if poll.is_ready() {
                Activity::Absent as u64
            } else {
                self.waits_as.load(Relaxed)
            });
            poll
        })
        .await
    }

    /// Awaits a future and counts the wait as `activity`.
    pub(crate) async fn wait<T>(&self, activity: Activity, awaited: impl Future<Output = T>) -> T {
        let mut awaited = pin!(awaited);
        poll_fn(|context| {
            let poll = awaited.as_mut().poll(context);
            if poll.is_pending() {
                self.waits_as.store(activity as u64, Relaxed);
            }
            poll
        })
        .await
    }

    fn enter(&self, activity: u64) {
        let now_ns = self.now_ns();
        let last = self.current.swap(now_ns * ACTIVITIES + activity, Relaxed);
        self.totals_ns[(last % ACTIVITIES) as usize].fetch_add(now_ns - last / ACTIVITIES, Relaxed);
    }

    fn now_ns(&self) -> u64 {
        self.origin.elapsed().as_nanos() as u64
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    /// Returns the activities whose time is increasing.
    fn growing(watch: &Stopwatch) -> Vec<Activity> {
        let all = [Activity::Busy, Activity::Idle, Activity::BackPressured];
        let before = all.map(|activity| (activity, watch.total(activity)));
        let now_ns = watch.now_ns();
        while watch.now_ns() == now_ns {}
        before.into_iter().filter(|(it, total)| watch.total(*it) > *total).map(|it| it.0).collect()
    }

    #[tokio::test]
    async fn time_counts_for_what_a_task_waits_for_while_it_waits() {
        let watch = Stopwatch::default();
        let ((rows, input), (room, output)) = (oneshot::channel(), oneshot::channel());
        let mut task = pin!(watch.run(async {
            watch.wait(Activity::Idle, input).await.unwrap();
            assert_eq!(growing(&watch), [Activity::Busy]);
            output.await.unwrap();
        }));
        for (waits_as, ends) in [(Activity::Idle, rows), (Activity::BackPressured, room)] {
            assert!(futures::poll!(&mut task).is_pending());
            assert_eq!(growing(&watch), [waits_as]);
            ends.send(()).unwrap();
        }
        task.await;
        assert_eq!(growing(&watch), []);
    }
}
