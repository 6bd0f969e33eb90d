//! The options of CREATE TABLE … LIKE.

use super::{CreateTable, TableOption};

/// How LIKE treats a [part](LikeFeature) of the other table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LikeStrategy {
    Including,
    Excluding,
    /// It is copied, unless the new table has a column of the same name.
    Overwriting,
}

impl LikeStrategy {
    pub(crate) const EACH: [Self; 3] = [Self::Including, Self::Excluding, Self::Overwriting];

    pub fn word(self) -> &'static str {
        match self {
            Self::Including => "INCLUDING",
            Self::Excluding => "EXCLUDING",
            Self::Overwriting => "OVERWRITING",
        }
    }
}

/// A part of a table that LIKE can copy. Its strategy is among [`CreateTable::options`], because
/// that struct can get no new field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LikeFeature {
    All,
    Constraints,
    Distribution,
    Generated,
    Metadata,
    Options,
    Partitions,
    Watermarks,
}

impl LikeFeature {
    pub(crate) const EACH: [Self; 8] = [
        Self::All,
        Self::Constraints,
        Self::Distribution,
        Self::Generated,
        Self::Metadata,
        Self::Options,
        Self::Partitions,
        Self::Watermarks,
    ];

    pub fn word(self) -> &'static str {
        match self {
            Self::All => "ALL",
            Self::Constraints => "CONSTRAINTS",
            Self::Distribution => "DISTRIBUTION",
            Self::Generated => "GENERATED",
            Self::Metadata => "METADATA",
            Self::Options => "OPTIONS",
            Self::Partitions => "PARTITIONS",
            Self::Watermarks => "WATERMARKS",
        }
    }

    /// Returns the key of the option that holds its strategy.
    pub(crate) fn key(self) -> String {
        format!("the LIKE option {}", self.word())
    }

    pub fn allows(self, strategy: LikeStrategy) -> bool {
        strategy != LikeStrategy::Overwriting
            || matches!(self, Self::Generated | Self::Metadata | Self::Options | Self::Watermarks)
    }
}

impl CreateTable {
    /// Returns how LIKE treats a part of the other table.
    pub fn like_strategy(&self, feature: LikeFeature) -> LikeStrategy {
        self.written_like_strategy(feature).unwrap_or(LikeStrategy::Including)
    }

    /// Returns the strategy that the statement names for a part, or for all parts.
    pub fn written_like_strategy(&self, feature: LikeFeature) -> Option<LikeStrategy> {
        let given = |feature: LikeFeature| {
            let option = self.options.iter().find(|option| option.key == feature.key())?;
            LikeStrategy::EACH.into_iter().find(|strategy| strategy.word() == option.value)
        };
        given(feature).or_else(|| given(LikeFeature::All))
    }

    /// Returns the options in WITH.
    pub fn with_options(&self) -> impl Iterator<Item = &TableOption> {
        let keys = LikeFeature::EACH.map(LikeFeature::key);
        self.options
            .iter()
            .filter(move |option| !keys.contains(&option.key) && !option.is_constraint())
    }
}
