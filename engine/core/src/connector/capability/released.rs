//! Divides the released methods of [`Connector`] among capabilities.

use arrow::array::ArrayRef;
use datafusion::logical_expr::Expr;
use futures::future::BoxFuture;

use super::{Mirroring, Values};
use crate::Result;
use crate::connector::lookup::LookupSource;
use crate::connector::{
    Capabilities, Connector, ConnectorContext, FormatSlot, SinkRef, SourceRef, TableOptions,
};
use crate::graph::{SinkSpec, SourceSpec, TargetRead};
use crate::option::{MetadataColumn, OptionError, OptionResult, OptionSpec};

/// Defines a type that offers only the listed methods of a connector, and the method that returns it.
macro_rules! capability {
    (
        $(#[$doc:meta])*
        $name:ident from $accessor:ident {
            $(fn $method:ident($($argument:ident: $kind:ty),*) $(-> $result:ty)?;)*
        }
    ) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy)]
        pub struct $name<'a>(&'a dyn Connector);

        impl $name<'_> {
            $(
                #[doc = concat!("See [`Connector::", stringify!($method), "`].")]
                pub fn $method(self, $($argument: $kind),*) $(-> $result)? {
                    self.0.$method($($argument),*)
                }
            )*
        }

        impl dyn Connector + '_ {
            #[doc(hidden)]
            pub fn $accessor(&self) -> $name<'_> {
                $name(self)
            }
        }
    };
}

capability! {
    /// The options, formats and metadata columns of a table.
    Declaration from declaration {
        fn options() -> &'static [OptionSpec];
        fn formats() -> &'static [FormatSlot];
        fn own_formats() -> &'static [&'static str];
        fn metadata(options: &Values) -> Vec<MetadataColumn>;
        fn refusal(key: &str, options: &Values) -> Option<OptionError>;
        fn describe(table: &TableOptions) -> OptionResult<Capabilities>;
        fn warnings(options: &Values) -> Vec<String>;
        fn identifies_data(key: &str) -> bool;
        fn affects_rows(key: &str, options: &Values) -> bool;
    }
}

capability! {
    /// How a table is scanned.
    Reading from reading {
        fn source(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef>;
        fn enforces(table: &TableOptions, filter: &Expr) -> bool;
        fn supplies_positions() -> bool;
        fn prefers_batch_mode() -> bool;
        fn is_read_once(options: &Values) -> bool;
        fn is_system() -> bool;
        fn declared_rows(options: &Values) -> Option<u64>;
        fn add_declared_length(options: &mut Values, column: &str, length: u64);
    }
}

capability! {
    /// How a lookup join asks a table for rows.
    Lookups from lookups {
        fn answers_lookups(options: &Values) -> bool;
        fn lookup(spec: &SourceSpec, keys: &[usize], context: &ConnectorContext)
            -> OptionResult<Box<dyn LookupSource>>;
    }
}

capability! {
    /// The log that tables are read from, and the leases on it.
    Log from log {
        fn shared_log(options: &Values) -> Option<String>;
        fn progress_metadata() -> Option<&'static str>;
        fn release(options: Values, context: ConnectorContext) -> BoxFuture<'static, Result<()>>;
        fn log_directory() -> Option<&'static str>;
    }
}

capability! {
    /// How a table is written.
    Writing from writing {
        fn sink(spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef>;
        fn has_one_writer(options: &Values) -> bool;
        fn awaits_watermark(options: &Values) -> bool;
        fn time_zone_option() -> Option<&'static str>;
        fn overlap(one: &Values, other: &Values) -> bool;
        fn can_overwrite() -> bool;
        fn partition_folder(column: &str, values: &ArrayRef) -> Result<String>;
        fn target_read(source: &Values, target: &Values, is_batch: bool) -> TargetRead;
    }
}

capability! {
    /// What can be done with the stored files of a table.
    Files from files {
        fn has_files() -> bool;
        fn can_infer_columns() -> bool;
        fn can_maintain() -> bool;
        fn added_columns_option() -> Option<&'static str>;
    }
}

impl Log<'_> {
    /// Returns whether the positions of its readers are recorded, so that their data is retained.
    pub fn records_positions(self) -> bool {
        self.log_directory().is_some() || self.0.read_effects().retains_for_readers()
    }

    /// Returns whether reading the log needs a replication slot in its database.
    pub fn needs_slot(self) -> bool {
        !self.0.mirroring().is_some_and(Mirroring::reads_without_slot)
    }
}
