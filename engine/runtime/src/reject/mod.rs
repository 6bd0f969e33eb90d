//! Rejected rows: finding them among the rows of a read, and turning them into dead letters.
//!
//! A *dead letter* is a row of a dead-letter table. It describes input that a source rejected, a
//! row that an operator dropped because it was late, or a row that a sink could not write.

mod letter;
mod log;
mod row_filter;

pub use self::letter::check_column;
#[doc(hidden)]
pub use self::letter::unwritable_rows;
pub(crate) use self::letter::{DeadLetter, json_lines, late_letters, letter_rows, letters_of};
pub(crate) use self::log::RejectionLog;
pub(crate) use self::row_filter::RowFilter;
