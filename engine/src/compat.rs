//! Public paths of earlier releases. New code uses the paths that these point to.

/// The former path of [`batch::size`](crate::batch::size).
#[doc(hidden)]
pub mod held {
    pub use crate::batch::size::{held_bytes, row_bytes};
}

/// The former path of [`batch::views`](crate::batch::views).
#[doc(hidden)]
pub mod views {
    pub use crate::batch::views::compact;
}

/// The former name of [`Reservation`](crate::memory::Reservation).
#[deprecated(note = "renamed to `Reservation`")]
pub type Hold = crate::memory::Reservation;

/// The former name of [`MemoryUsage`](crate::memory::MemoryUsage).
#[deprecated(note = "renamed to `MemoryUsage`")]
pub type Holding = crate::memory::MemoryUsage;

// Re-exports instead of aliases, because variants cannot be imported through an alias.
#[doc(hidden)]
pub use crate::graph::{ColumnOrigins as Origins, RequiredDistribution as Needs};

/// The former name of [`is_non_deterministic`](crate::function::is_non_deterministic).
#[deprecated(note = "use `function::is_non_deterministic`")]
#[must_use]
pub fn is_drawn(function: &datafusion::logical_expr::ScalarUDF) -> bool {
    crate::function::is_non_deterministic(function)
}

/// The former name of [`loses_time_precision`](crate::function::loses_time_precision).
#[deprecated(note = "use `function::loses_time_precision`")]
#[must_use]
pub fn gets_coarser(from: &arrow::datatypes::DataType, to: &arrow::datatypes::DataType) -> bool {
    crate::function::loses_time_precision(from, to)
}

/// The former name of [`with_new_call_number`](crate::function::with_new_call_number).
#[deprecated(note = "use `function::with_new_call_number`")]
#[must_use]
pub fn function_of_call(
    function: std::sync::Arc<datafusion::logical_expr::ScalarUDF>,
) -> std::sync::Arc<datafusion::logical_expr::ScalarUDF> {
    crate::function::with_new_call_number(function)
}

/// The former name of [`renumbered`](crate::function::renumbered).
#[deprecated(note = "use `function::renumbered`")]
#[must_use]
pub fn called_again(
    call: &datafusion::logical_expr::ScalarUDF,
) -> Option<std::sync::Arc<datafusion::logical_expr::ScalarUDF>> {
    crate::function::renumbered(call)
}

/// The former name of [`is_read_once`](crate::connector::is_read_once).
#[deprecated(note = "use `connector::is_read_once`")]
#[must_use]
pub fn comes_once(connector: &str, options: &std::collections::BTreeMap<String, String>) -> bool {
    crate::connector::is_read_once(connector, options)
}

/// The former name of [`is_read_once`](crate::connector::filesystem::is_read_once).
#[deprecated(note = "use `connector::filesystem::is_read_once`")]
#[must_use]
pub fn filesystem_comes_once(options: &std::collections::BTreeMap<String, String>) -> bool {
    crate::connector::filesystem::is_read_once(options)
}

/// The former name of [`is_output_closed`](crate::connector::print::is_output_closed).
#[deprecated(note = "use `connector::print::is_output_closed`")]
#[must_use]
pub fn is_unread() -> bool {
    crate::connector::print::is_output_closed()
}

/// The former name of [`has_jargon`](crate::wording::has_jargon).
#[deprecated(note = "use `wording::has_jargon`")]
#[must_use]
pub fn is_foreign(message: &str) -> bool {
    crate::wording::has_jargon(message)
}

/// The former name of [`unless_jargon`](crate::wording::unless_jargon).
#[deprecated(note = "use `wording::unless_jargon`")]
#[must_use]
pub fn in_plain_words(message: String, instead: &str) -> String {
    crate::wording::unless_jargon(message, instead)
}

// A type alias would not allow `use Ours::Words`.
pub use crate::wording::sentence::Rewrite as Ours;
