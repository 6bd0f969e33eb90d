//! Coroutines for the planner, which is synchronous and yet waits for files.
//!
//! A coroutine is a thread that only runs while its task is being polled, and blocks that task
//! meanwhile. So one thread runs at a time, in the order that the scheduler has chosen.

use std::cell::RefCell;
use std::future::poll_fn;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::task::{Context, Poll, Waker};
use std::thread::{self, JoinHandle};

use rainstorm_base::environment::{self, Environment};

thread_local! {
    static TURN: RefCell<Option<Turn>> = const { RefCell::new(None) };
}

/// A coroutine's end of its channels.
struct Turn {
    waker: Waker,
    resumed: Receiver<Waker>,
    pause: Sender<()>,
}

/// The task's end of the channels. Dropping it unwinds a coroutine that has not finished.
struct Coroutine {
    resume: Option<Sender<Waker>>,
    paused: Receiver<()>,
    thread: Option<JoinHandle<()>>,
}

impl Coroutine {
    fn poll(&mut self, context: &Context<'_>) -> Poll<()> {
        let resume = self.resume.as_ref().expect("the coroutine has not been dropped");
        resume.send(context.waker().clone()).expect("the coroutine waits for its turn");
        if self.paused.recv().is_ok() { Poll::Pending } else { Poll::Ready(()) }
    }
}

impl Drop for Coroutine {
    fn drop(&mut self) {
        self.resume = None;
        // The error is that of the unwinding.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

pub(super) async fn run(
    surroundings: &'static dyn Environment,
    stack_bytes: usize,
    work: Box<dyn FnOnce() + Send>,
) {
    let (resume, resumed) = channel();
    let (pause, paused) = channel();
    let thread = thread::Builder::new().stack_size(stack_bytes).spawn(move || {
        let Ok(waker) = resumed.recv() else { return };
        environment::enter(surroundings);
        TURN.set(Some(Turn { waker, resumed, pause }));
        work();
        TURN.set(None);
    });
    let thread = Some(thread.expect("a thread starts"));
    let mut coroutine = Coroutine { resume: Some(resume), paused, thread };
    poll_fn(|context| coroutine.poll(context)).await;
}

/// Passes the turn back to the task until `poll` is ready.
pub(super) fn wait(poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>) {
    TURN.with_borrow_mut(|turn| {
        let turn = turn.as_mut().expect("only a coroutine blocks");
        while poll(&mut Context::from_waker(&turn.waker)).is_pending() {
            let resumed = turn.pause.send(()).ok().and_then(|()| turn.resumed.recv().ok());
            turn.waker = resumed.unwrap_or_else(|| std::panic::resume_unwind(Box::new("killed")));
        }
    });
}
