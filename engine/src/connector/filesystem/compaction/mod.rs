//! Rewrites the small files of a table as fewer, larger ones.

mod keyed;
