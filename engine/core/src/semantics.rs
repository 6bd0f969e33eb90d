//! What decides the meaning of SQL text: a dialect, a time zone and a version.

use crate::time::Zone;

/// The value of `table.sql-dialect`. All dialects have the same syntax.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Dialect {
    /// Functions that both PostgreSQL and Flink have follow PostgreSQL.
    #[default]
    Default,
    /// Everything follows Flink.
    Flink,
    /// Everything follows PostgreSQL. Name resolution translates it to the default dialect.
    Postgres,
}

impl Dialect {
    /// Returns the name, as SET takes it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Flink => "flink",
            Self::Postgres => "postgres",
        }
    }

    /// Finds a dialect by its name, in any case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::Default, Self::Flink, Self::Postgres]
            .into_iter()
            .find(|it| it.name().eq_ignore_ascii_case(name))
    }
}

/// The version of SQL semantics. It rises when a release corrects a result or a type.
///
/// New queries use [`CURRENT`](Self::CURRENT). A restored job keeps the version that it started
/// with, so that it retracts exactly the rows that it emitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SemanticsVersion(pub u32);

impl SemanticsVersion {
    /// The semantics of release 0.1.0 and earlier.
    pub const V1: Self = Self(1);
    /// `TIMESTAMP_LTZ` is a type of its own, and decimal arithmetic and some functions are corrected.
    pub const V2: Self = Self(2);
    /// Date patterns and correlated subqueries are corrected.
    pub const V3: Self = Self(3);
    /// Casts, simplifications, whole rows and some functions are corrected.
    pub const V4: Self = Self(4);
    /// Named windows, the order within aggregates, and rows that fail in joins and subqueries are corrected.
    pub const V5: Self = Self(5);
    /// The version of new queries.
    pub const CURRENT: Self = Self::V5;
}

impl Default for SemanticsVersion {
    fn default() -> Self {
        Self::CURRENT
    }
}

/// Everything outside a statement's text that decides its result.
///
/// Only the planner reads it. A job graph names the functions and zones that were chosen.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Semantics {
    /// The dialect.
    pub dialect: Dialect,
    /// The session time zone.
    pub zone: Zone,
    /// The version.
    pub version: SemanticsVersion,
}

impl Semantics {
    /// Returns whether the dialect is Flink's.
    #[must_use]
    pub fn is_flink(self) -> bool {
        self.dialect == Dialect::Flink
    }
}
