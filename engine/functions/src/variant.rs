//! Functions whose meaning depends on the dialect or on the version of SQL semantics.
//!
//! A registered function never changes its results: workers find it by name, and operator ids
//! contain that name. Another meaning is therefore another function, and a [`Variant`] says when a
//! call in SQL means it.

use rainstorm_core::semantics::{Semantics, SemanticsVersion};

use super::scalar::datetime::pattern::CORRECTIONS;

/// The condition under which a variant replaces a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Applies {
    /// In the Flink dialect. It takes precedence over a correction.
    InFlink,
    /// In both dialects, from this version on.
    Since(SemanticsVersion),
}

/// Another meaning of a function. It is hidden from users.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variant {
    /// The names that SQL calls it by, in lower case. Plans and messages show the first.
    pub sql_names: &'static [&'static str],
    /// The name of the registered function.
    pub function: &'static str,
    /// When the names mean this function.
    pub applies: Applies,
    /// What is different, as a clause: "returns NULL if any argument is NULL".
    pub difference: &'static str,
}

impl Variant {
    /// Defines a variant for the Flink dialect.
    pub(super) const fn in_flink(
        sql_names: &'static [&'static str],
        function: &'static str,
        difference: &'static str,
    ) -> Self {
        Self { sql_names, function, applies: Applies::InFlink, difference }
    }
}

/// The functions that the planner chooses by the form of a call, each with its name in SQL.
const FORMS: &[(&str, &str)] = &[
    (super::DECODE_CHARSET, "decode"),
    (super::ENCODE_CHARSET, "encode"),
    (super::INSTR_FROM, "instr"),
    (super::TO_TIMESTAMP_IN_ZONE, "to_timestamp"),
    (super::TO_TIMESTAMP_IN_ZONE_V3, "to_timestamp"),
];

/// The variants, by family.
const FAMILIES: &[&[Variant]] = &[
    // Numbers
    super::scalar::math::VARIANTS,
    // Strings
    super::scalar::string::flink::VARIANTS,
    super::scalar::regexp::flink::VARIANTS,
    super::scalar::conditional::VARIANTS,
    // Collections
    super::scalar::collection::arrays::VARIANTS,
    super::scalar::collection::maps::VARIANTS,
    // Dates and times
    super::scalar::datetime::variants::VARIANTS,
    super::postgres::interval_input::VARIANTS,
    // Time zones
    super::scalar::datetime::current_time::VARIANTS,
    // PostgreSQL's functions
    super::postgres::variants::VARIANTS,
    // Aggregates
    super::aggregate::composite::VARIANTS,
];

/// Returns all variants.
pub fn variants() -> impl Iterator<Item = &'static Variant> {
    FAMILIES.iter().copied().flatten()
}

/// Returns the name of the registered function that a name in SQL means.
#[must_use]
pub fn function_for(sql_name: &str, semantics: Semantics) -> &str {
    let is_named = |variant: &&Variant| {
        variant.sql_names.iter().any(|name| name.eq_ignore_ascii_case(sql_name))
    };
    let ranked = variants().filter(is_named).filter_map(|variant| match variant.applies {
        Applies::InFlink => semantics.is_flink().then_some((u32::MAX, variant.function)),
        Applies::Since(since) => {
            (since <= semantics.version).then_some((since.0, variant.function))
        }
    });
    ranked.max().map_or(sql_name, |(_, function)| function)
}

/// Returns the name in SQL of a registered function.
#[must_use]
pub fn sql_name(function: &str) -> &str {
    let corrected = CORRECTIONS.iter().find(|(_, corrected, _)| *corrected == function);
    let function = corrected.map_or(function, |(earlier, ..)| earlier);
    let variant = variants().find(|variant| variant.function == function);
    let form = || FORMS.iter().find(|(known, _)| *known == function).map(|(_, name)| *name);
    variant.and_then(|variant| variant.sql_names.first().copied()).or_else(form).unwrap_or(function)
}
