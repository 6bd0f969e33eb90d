//! MySQL's types, and the way from its values to Rainstorm's columns.
//!
//! A copy and the log both decode a value into a [`Cell`], and the [`RowBuilder`] converts that. So a
//! row is the same from either.

mod builder;
mod cell;
mod charset;
mod column;
mod details;
mod mapping;

pub(crate) use self::builder::{BATCH_ROWS, BuiltRows, RowBuilder};
pub(crate) use self::cell::{Cell, Civil};
pub(crate) use self::charset::Charset;
pub(crate) use self::column::{Column, ColumnType, Kind};
pub(crate) use self::details::{compares_bytes, details, known_collation};
pub(crate) use self::mapping::is_supported;
