//! The names of the date functions in each dialect.

use rainstorm_core::semantics::SemanticsVersion;

use crate::variant::Applies::{InFlink, Since};
use crate::variant::{Applies, Variant};

const CORRECTED: Applies = Since(SemanticsVersion::V2);
const PRINTS: &str = "prints offsets, week fields and nanoseconds, in the session's time zone";
const PARSES: &str = "reads offsets and one-digit fields, and 'hh' reads 15 as 15";
const LENIENT: &str = "ignores trailing text, carries February 30 over to March, and reads the \
                       year 99 as 1999";

/// The date functions that differ by version or dialect.
pub(crate) const VARIANTS: &[Variant] = &[
    variant(&["date_format"], "date_format_v2", CORRECTED, PRINTS),
    variant(&["from_unixtime"], "from_unixtime_v2", CORRECTED, PRINTS),
    variant(&["to_date"], "to_date_v2", CORRECTED, PARSES),
    variant(&["to_timestamp"], "to_timestamp_v2", CORRECTED, PARSES),
    variant(&["to_timestamp_ltz"], "to_timestamp_ltz_v2", CORRECTED, "returns a TIMESTAMP_LTZ"),
    variant(&["unix_timestamp"], "unix_timestamp_v2", CORRECTED, PARSES),
    variant(
        &["date_format"],
        "flink_date_format",
        InFlink,
        "does not print the brackets in a pattern, and returns NULL for a string without a time",
    ),
    variant(
        &["from_unixtime"],
        "flink_from_unixtime",
        InFlink,
        "prints the day of the week for 'u', and milliseconds for any run of 'S'",
    ),
    variant(&["to_date"], "flink_to_date", InFlink, LENIENT),
    variant(
        &["to_timestamp"],
        "flink_to_timestamp",
        InFlink,
        "ignores an offset, needs a pattern for ISO 8601, and reads February 30 as its last day",
    ),
    variant(
        &["to_timestamp_ltz"],
        "flink_to_timestamp_ltz",
        InFlink,
        "drops the fraction of a DECIMAL, and returns NULL outside the years 0 to 9999",
    ),
    variant(&["unix_timestamp"], "flink_unix_timestamp", InFlink, LENIENT),
    variant(
        &["timestampdiff"],
        "flink_timestampdiff",
        InFlink,
        "counts a month from January 31 to the last day of February",
    ),
    variant(
        &["extract"],
        super::fields::FLINK_EXTRACT,
        InFlink,
        "returns a BIGINT, counts DOW from 1, and omits the seconds from MILLISECOND",
    ),
];

const fn variant(
    sql_names: &'static [&'static str],
    function: &'static str,
    applies: Applies,
    difference: &'static str,
) -> Variant {
    Variant { sql_names, function, applies, difference }
}
