//! A single-threaded executor whose clock advances whenever all tasks wait.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use async_trait::async_trait;
use futures::channel::oneshot;
use futures::future::{BoxFuture, FutureExt as _};
use futures::stream::{FuturesUnordered, StreamExt as _};
use rainstorm_base::time::{Clock, Instant, TimestampMs};

#[derive(Default)]
pub(super) struct Time {
    passed: Mutex<Duration>,
    sleepers: Mutex<BTreeMap<Instant, Vec<oneshot::Sender<()>>>>,
    spawned: Mutex<Vec<BoxFuture<'static, ()>>>,
    has_work: AtomicBool,
}

const BEGINNING: Instant = Instant::from_millis(0);

impl Time {
    pub(super) fn spawn(&self, task: impl Future + Send + 'static) {
        self.spawned.lock().unwrap().push(task.map(drop).boxed());
        self.has_work.store(true, Ordering::SeqCst);
    }

    /// Advances the clock without running any task.
    pub(super) fn skip(&self, time: Duration) {
        *self.passed.lock().unwrap() += time;
    }

    /// Runs all tasks until a script has ended, with a check before each step of the clock.
    pub(super) fn run<T>(self: &Arc<Self>, script: impl Future<Output = T>, check: impl Fn()) -> T {
        let (waker, mut script, mut tasks) =
            (Waker::from(Arc::clone(self)), Box::pin(script), FuturesUnordered::new());
        let context = &mut Context::from_waker(&waker);
        loop {
            if let Poll::Ready(result) = script.poll_unpin(context) {
                return result;
            }
            tasks.extend(self.spawned.lock().unwrap().drain(..));
            while tasks.poll_next_unpin(context) == Poll::Ready(Some(())) {}
            if !self.has_work.swap(false, Ordering::SeqCst) {
                check();
                let (due, _woken) = self.sleepers.lock().unwrap().pop_first().expect("no deadlock");
                self.skip(due.since(self.instant()));
                assert!(due < BEGINNING + Duration::from_hours(1), "the script does not end");
            }
        }
    }
}

impl Wake for Time {
    fn wake(self: Arc<Self>) {
        self.has_work.store(true, Ordering::SeqCst);
    }
}

#[async_trait]
impl Clock for Time {
    fn now_ms(&self) -> TimestampMs {
        self.passed.lock().unwrap().as_millis() as TimestampMs
    }

    fn instant(&self) -> Instant {
        BEGINNING + *self.passed.lock().unwrap()
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        Instant::from_millis(time)
    }

    async fn sleep_until(&self, deadline: Instant) {
        let (alarm, woken) = oneshot::channel();
        self.sleepers.lock().unwrap().entry(deadline).or_default().push(alarm);
        let _ = woken.await;
    }
}

impl fmt::Debug for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.passed.fmt(f)
    }
}
