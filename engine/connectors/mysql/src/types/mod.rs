//! MySQL's types, and the way from its values to Rainstorm's columns.
//!
//! A copy and the log both decode a value into a [`Cell`], and the [`RowBuilder`] converts that. So a
//! row is the same from either.

mod builder;
mod cell;
mod column;
mod mapping;

pub(crate) use self::builder::{BATCH_ROWS, RowBuilder};
pub(crate) use self::cell::{Cell, Civil};
pub(crate) use self::column::{Charset, Column, ColumnType, Kind};
pub(crate) use self::mapping::is_supported;
