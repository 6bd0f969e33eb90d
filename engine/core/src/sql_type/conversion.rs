//! The implicit conversions between types, as in PostgreSQL.

use super::SqlType;

impl SqlType {
    /// Returns whether PostgreSQL has one type for both, or treats them alike.
    pub fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            _ if let Some((own, other)) = self.element().zip(other.element()) => own.is_like(other),
            _ if self.is_oid() => other.is_oid(),
            _ if self.is_decimal() => other.is_decimal(),
            _ if self.is_text() => other.is_text(),
            _ => self.clone().without_limits() == other.clone().without_limits(),
        }
    }

    /// Returns whether it is converted to another type without a cast. Unlike in PostgreSQL, a
    /// string may hold a JSON document or a UUID.
    pub fn widens_to(&self, to: &Self) -> bool {
        match (self, to) {
            _ if let Some((own, to)) = self.element().zip(to.element()) => own.widens_to(to),
            (_, Self::Named("regclass")) if self.is_text() => true,
            _ if self.is_number() => self.rank() <= to.rank() || self.is_like(to),
            (Self::Date, Self::Timestamp(_) | Self::Instant(_))
            | (Self::Timestamp(_), Self::Instant(_))
            | (Self::Untyped | Self::Other, _) => true,
            _ => self.is_like(to) || (self.is_text() && to.is_logical() && to.element().is_none()),
        }
    }

    /// Returns the position of a number. It is converted implicitly to those with higher positions.
    fn rank(&self) -> Option<u8> {
        Some(match self {
            Self::SmallInt => 0,
            Self::Int => 1,
            Self::BigInt | Self::Oid | Self::Named(_) => 2,
            Self::Decimal => 3,
            Self::Unconstrained => 4,
            Self::Numeric => 5,
            Self::Real => 6,
            Self::Double => 7,
            _ => return None,
        })
    }

    /// Returns the type to which the branches of a CASE or the like are converted. It has modifiers only
    /// if all branches have the same.
    pub fn common<'a>(types: impl IntoIterator<Item = &'a Self>) -> Self {
        let types: Vec<_> = types.into_iter().collect();
        let common = types.iter().fold(Self::Untyped, |common, next| common.combined(next));
        if types.iter().all(|own| **own == common) { common } else { common.without_modifiers() }
    }

    fn combined(self, next: &Self) -> Self {
        match (&self, next) {
            (Self::Other, _) | (_, Self::Other) => Self::Other,
            (_, Self::Untyped) => self,
            (Self::Array(one), Self::Array(other)) => Self::common([&**one, other]).array(),
            (Self::Numeric, Self::Decimal | Self::Unconstrained)
            | (Self::Unconstrained, Self::Decimal)
            | (Self::Text, Self::Varchar(_) | Self::Bpchar(_) | Self::Name | Self::Char)
            | (Self::Bpchar(_), Self::Varchar(_))
            | (Self::Oid, Self::Named(_))
            | (Self::Enum(_), Self::Text | Self::Varchar(_)) => self,
            _ if self.widens_to(next) && !(self.is_text() && next.is_logical()) => next.clone(),
            _ if next.widens_to(&self) && !(next.is_text() && self.is_logical()) => self,
            _ if self.arrow() == next.arrow() => Self::Text,
            _ => Self::Other,
        }
    }
}
