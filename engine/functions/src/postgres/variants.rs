//! The functions of this module that version 4 of SQL semantics corrects.

use rainstorm_core::semantics::SemanticsVersion;

use crate::variant::{Applies, Variant};

const EMPTY_MATCH: &str = "finds an empty match directly after another match";
const KEYWORDS: &str = "quotes exactly the keywords that PostgreSQL quotes";
const WINTER_TIME: &str = "reads CET, EET, MET and WET as offsets without summer time";

pub(crate) const VARIANTS: &[Variant] = &[
    since_v4(
        &["postgres_array_replace"],
        "postgres_array_replace_v4",
        "compares the elements and the value in their common type",
    ),
    since_v4(&["postgres_format"], "postgres_format_v4", KEYWORDS),
    since_v4(&["postgres_quote_ident"], "postgres_quote_ident_v4", KEYWORDS),
    since_v4(
        &["postgres_interval_times"],
        "postgres_interval_times_v4",
        "keeps the fractions of the months and of the days apart",
    ),
    since_v4(&["postgres_regexp_matches"], "postgres_regexp_matches_v4", EMPTY_MATCH),
    since_v4(&["postgres_regexp_replace"], "postgres_regexp_replace_v4", EMPTY_MATCH),
    since_v4(&["postgres_to_instant"], "postgres_to_instant_v4", WINTER_TIME),
    since_v4(&["postgres_to_local"], "postgres_to_local_v4", WINTER_TIME),
];

const fn since_v4(
    sql_names: &'static [&'static str],
    function: &'static str,
    difference: &'static str,
) -> Variant {
    Variant { sql_names, function, applies: Applies::Since(SemanticsVersion::V4), difference }
}
