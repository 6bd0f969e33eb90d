//! Numbers that follow from the counts on the wire.

use crate::monitor::SourceCounts;

impl SourceCounts {
    /// Returns the number of rows that were read. Each is either accepted or rejected.
    #[must_use]
    pub fn read_rows(&self) -> u64 {
        self.accepted_rows + self.rejected_rows
    }
}
