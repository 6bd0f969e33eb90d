//! What a task spends its time on.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// What a task does at some moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    /// It has not begun, or has ended.
    Absent,
    /// It computes, or waits for a core to do so.
    Busy,
    /// It waits for input.
    Idle,
    /// It waits until a channel, a table or a client takes its output.
    BackPressured,
}

const ACTIVITIES: u64 = 4;

/// Adds up the time of each activity. Written by one task and read by anyone, also while the task is stuck.
#[derive(Debug)]
pub struct Stopwatch {
    origin: Instant,
    totals_ns: [AtomicU64; ACTIVITIES as usize],
    /// The activity and when it began, in nanoseconds after the origin, as one number.
    current: AtomicU64,
    /// What it is if the poll that is under way ends in waiting.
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
        let goes_on = current % ACTIVITIES == activity as u64;
        let open_ns = if goes_on { self.now_ns().saturating_sub(current / ACTIVITIES) } else { 0 };
        Duration::from_nanos(total_ns + open_ns)
    }

    /// Runs a task. Whatever it waits for is back-pressure, but for what [`wait`](Self::wait) says.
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

    /// Waits for something, and counts that as an activity.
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

    /// Returns the activities whose time grows.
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
