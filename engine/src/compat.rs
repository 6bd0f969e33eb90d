//! The released modules that differ from a module of one crate: they have former names, or join
//! several crates.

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

/// Memory budgets.
pub mod memory {
    pub use rainstorm_core::memory::*;

    /// The former name of [`Reservation`].
    #[deprecated(note = "renamed to `Reservation`")]
    pub type Hold = Reservation;

    /// The former name of [`MemoryUsage`].
    #[deprecated(note = "renamed to `MemoryUsage`")]
    pub type Holding = MemoryUsage;
}

/// The job graph and the spec of each operator.
pub mod graph {
    pub use rainstorm_core::graph::*;
    // Re-exports instead of aliases, because variants cannot be imported through an alias.
    #[doc(hidden)]
    pub use rainstorm_core::graph::{ColumnOrigins as Origins, RequiredDistribution as Needs};

    /// The former name of [`OneSidedBound`].
    #[deprecated(note = "renamed to `OneSidedBound`")]
    pub type Horizon = OneSidedBound;
}

/// Formats: how rows are stored in files and messages.
pub mod format {
    pub use rainstorm_formats::{
        Compression, CsvStyle, Format, json_text, message, message_format, message_formats, notes,
        saved, write_csv,
    };
}

/// The SQL functions.
pub mod function {
    use std::sync::Arc;

    use arrow::datatypes::DataType;
    use datafusion::logical_expr::ScalarUDF;
    pub use rainstorm_functions::*;

    /// The former name of [`is_non_deterministic`].
    #[deprecated(note = "use `function::is_non_deterministic`")]
    #[must_use]
    pub fn is_drawn(function: &ScalarUDF) -> bool {
        is_non_deterministic(function)
    }

    /// The former name of [`loses_time_precision`].
    #[deprecated(note = "use `function::loses_time_precision`")]
    #[must_use]
    pub fn gets_coarser(from: &DataType, to: &DataType) -> bool {
        loses_time_precision(from, to)
    }

    /// The former name of [`with_new_call_number`].
    #[deprecated(note = "use `function::with_new_call_number`")]
    #[must_use]
    pub fn function_of_call(function: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
        with_new_call_number(function)
    }

    /// The former name of [`renumbered`].
    #[deprecated(note = "use `function::renumbered`")]
    #[must_use]
    pub fn called_again(call: &ScalarUDF) -> Option<Arc<ScalarUDF>> {
        renumbered(call)
    }
}

/// The traits and the registry of [connectors](rainstorm_core::connector), and the built-in ones.
pub mod connector {
    use std::collections::BTreeMap;

    pub use rainstorm_builtin::{blackhole, datagen, http, nexmark, system, values};
    pub use rainstorm_core::connector::*;

    /// The former name of [`is_read_once`].
    #[deprecated(note = "use `connector::is_read_once`")]
    #[must_use]
    pub fn comes_once(connector: &str, options: &BTreeMap<String, String>) -> bool {
        is_read_once(connector, options)
    }

    /// The maintenance of a table's stored data.
    pub mod maintenance {
        pub use rainstorm_core::connector::maintenance::*;
        // Re-exports, because a trait cannot have an alias.
        #[doc(hidden)]
        pub use rainstorm_core::connector::maintenance::{
            BackgroundMaintenance as Upkeep, RetainedCheckpoints as Horizon,
        };
    }

    /// The `filesystem` connector.
    pub mod filesystem {
        use std::collections::BTreeMap;

        pub use rainstorm_filesystem::*;

        /// The former name of [`is_read_once`].
        #[deprecated(note = "use `connector::filesystem::is_read_once`")]
        #[must_use]
        pub fn comes_once(options: &BTreeMap<String, String>) -> bool {
            is_read_once(options)
        }
    }

    /// The `print` connector.
    pub mod print {
        pub use rainstorm_builtin::print::*;

        /// The former name of [`is_output_closed`].
        #[deprecated(note = "use `connector::print::is_output_closed`")]
        #[must_use]
        pub fn is_unread() -> bool {
            is_output_closed()
        }
    }
}

/// Types, expressions and errors as users see them.
pub mod wording {
    pub use rainstorm_core::wording::*;

    /// The former name of [`has_jargon`].
    #[deprecated(note = "use `wording::has_jargon`")]
    #[must_use]
    pub fn is_foreign(message: &str) -> bool {
        has_jargon(message)
    }

    /// The former name of [`unless_jargon`].
    #[deprecated(note = "use `wording::unless_jargon`")]
    #[must_use]
    pub fn in_plain_words(message: String, instead: &str) -> String {
        unless_jargon(message, instead)
    }

    /// Templates for the messages of libraries.
    pub mod sentence {
        // A type alias would not allow `use Ours::Words`.
        pub use rainstorm_core::wording::sentence::{Rewrite as Ours, *};
    }
}
