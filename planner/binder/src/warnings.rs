//! The warnings about the statement that this thread is planning. They are thread-local, because many
//! arise in callbacks of DataFusion.

use std::cell::RefCell;
use std::collections::BTreeSet;

thread_local! {
    static WARNINGS: RefCell<BTreeSet<String>> = RefCell::default();
}

/// Adds a warning, unless the statement has it already.
pub(crate) fn add(warning: String) {
    WARNINGS.with_borrow_mut(|warnings| warnings.insert(warning));
}

/// Returns the warnings since the last call.
pub fn take() -> BTreeSet<String> {
    WARNINGS.take()
}
