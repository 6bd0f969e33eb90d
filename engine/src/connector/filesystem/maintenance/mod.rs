//! Retention, and the statements that change which files a table has.
