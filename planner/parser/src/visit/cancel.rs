//! Cancellation of planning.
//!
//! A script is planned on one thread, mostly in callbacks of DataFusion that carry no context of
//! ours. So the flag is thread-local. Every rewrite checks it at every node.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use sqlparser::tokenizer::Span;

use crate::error::{SqlError, SqlErrorCode};

thread_local! {
    static CANCELLED: RefCell<Option<Arc<AtomicBool>>> = const { RefCell::new(None) };
}

/// Makes [`check_cancelled`] read a flag on this thread, until it is dropped.
pub struct CancelScope(Option<Arc<AtomicBool>>);

impl CancelScope {
    pub fn enter(cancelled: &Arc<AtomicBool>) -> Self {
        Self(CANCELLED.replace(Some(Arc::clone(cancelled))))
    }
}

impl Drop for CancelScope {
    fn drop(&mut self) {
        CANCELLED.set(self.0.take());
    }
}

/// Fails if the planning on this thread has been cancelled.
pub fn check_cancelled() -> Result<(), SqlError> {
    let is_set = |flag: &Arc<AtomicBool>| flag.load(Ordering::Relaxed);
    if CANCELLED.with_borrow(|flag| flag.as_ref().is_some_and(is_set)) {
        return Err(SqlError::at(SqlErrorCode::Cancelled, Span::empty(), "planning was cancelled"));
    }
    Ok(())
}
