//! The queries of views, as SQL and as functions of rows.

use std::collections::{BTreeMap, BTreeSet};

use super::Row;

/// Every relation has the columns `k` and `v`, so each shape can read any two relations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    Filter,
    Sum,
    Max,
    Distinct,
    Union,
    Except,
    JoinCount,
    LeftJoin,
    SemiJoin,
    AntiJoin,
    OuterSelfJoin,
    TopTwo,
    DistinctCount,
    RangeSum,
}

impl Shape {
    pub(crate) const ALL: [Self; 14] = [
        Self::Filter,
        Self::Sum,
        Self::Max,
        Self::Distinct,
        Self::Union,
        Self::Except,
        Self::JoinCount,
        Self::LeftJoin,
        Self::SemiJoin,
        Self::AntiJoin,
        Self::OuterSelfJoin,
        Self::TopTwo,
        Self::DistinctCount,
        Self::RangeSum,
    ];
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Query {
    pub(crate) shape: Shape,
    pub(crate) left: String,
    pub(crate) right: String,
    /// The `v` that is filtered out of the left input. Changing it reads that input again.
    pub(crate) skipped: i64,
    /// Is added to each `v` of the result. Changing it can keep the view's state.
    pub(crate) added: i64,
}

impl Query {
    pub(crate) fn sql(&self) -> String {
        let Self { shape, left, right, skipped, added } = self;
        let x = format!("(SELECT k, v FROM {left} WHERE v <> {skipped}) x");
        let inner = match shape {
            Shape::Filter => format!("SELECT k, v FROM {x}"),
            Shape::Sum => format!("SELECT k, SUM(v) AS v FROM {x} GROUP BY k"),
            Shape::Max => format!("SELECT k % 2 AS k, MAX(v) AS v FROM {x} GROUP BY k % 2"),
            Shape::Distinct => format!("SELECT DISTINCT k, v % 4 AS v FROM {x}"),
            Shape::Union => format!("SELECT k, v FROM {x} UNION ALL SELECT k, v FROM {right}"),
            Shape::Except => format!("SELECT k, v FROM {x} EXCEPT SELECT k, v FROM {right}"),
            Shape::JoinCount => {
                format!(
                    "SELECT x.k, COUNT(*) AS v FROM {x} JOIN {right} y ON x.k = y.k GROUP BY x.k"
                )
            }
            Shape::LeftJoin => format!(
                "SELECT x.k, x.v + COALESCE(y.v, 0) AS v FROM {x} \
                 LEFT JOIN (SELECT k, MIN(v) AS v FROM {right} GROUP BY k) y ON x.k = y.k"
            ),
            Shape::SemiJoin => {
                format!("SELECT k, v FROM {x} WHERE k IN (SELECT k FROM {right} WHERE v > 4)")
            }
            Shape::AntiJoin => format!(
                "SELECT k, v FROM {x} WHERE NOT EXISTS (SELECT 1 FROM {right} y WHERE y.k = x.k AND y.v > x.v)"
            ),
            Shape::OuterSelfJoin => format!(
                "SELECT x.k, COUNT(y.v) AS v FROM {x} JOIN {left} z ON z.k = x.k \
                 LEFT JOIN {right} y ON y.k = z.v GROUP BY x.k"
            ),
            Shape::TopTwo => format!(
                "SELECT k, v FROM (SELECT k, v, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v DESC) \
                 AS place FROM {x}) ranked WHERE place <= 2"
            ),
            Shape::DistinctCount => {
                format!("SELECT k, COUNT(DISTINCT v) + SUM(v) AS v FROM {x} GROUP BY k")
            }
            Shape::RangeSum => {
                format!("SELECT k, SUM(v) OVER (ORDER BY k RANGE 1 PRECEDING) AS v FROM {x}")
            }
        };
        format!("SELECT k, v + {added} AS v FROM ({inner}) result")
    }

    /// Computes the result from the rows that `rows_of` returns for each input.
    pub(super) fn evaluate(&self, rows_of: &dyn Fn(&str) -> Vec<Row>) -> Vec<Row> {
        let pairs_of = |relation| rows_of(relation).into_iter().map(|row| (row.k, row.v));
        let left = pairs_of(&self.left).filter(|(_, v)| *v != self.skipped);
        let right = || pairs_of(&self.right);
        let pairs: Vec<(i64, i64)> = match self.shape {
            Shape::Filter => left.collect(),
            Shape::Sum => reduce(left, i64::wrapping_add).into_iter().collect(),
            Shape::Max => reduce(left.map(|(k, v)| (k % 2, v)), i64::max).into_iter().collect(),
            Shape::Distinct => {
                Vec::from_iter(left.map(|(k, v)| (k, v % 4)).collect::<BTreeSet<_>>())
            }
            Shape::Union => left.chain(right()).collect(),
            Shape::Except => {
                left.collect::<BTreeSet<_>>().difference(&right().collect()).copied().collect()
            }
            Shape::JoinCount => {
                let counts = reduce(right().map(|(k, _)| (k, 1)), i64::wrapping_add);
                let matches = left.filter_map(|(k, _)| Some((k, *counts.get(&k)?)));
                reduce(matches, i64::wrapping_add).into_iter().collect()
            }
            Shape::LeftJoin => {
                let least = reduce(right(), i64::min);
                left.map(|(k, v)| (k, v + least.get(&k).unwrap_or(&0))).collect()
            }
            Shape::SemiJoin => {
                let keys: BTreeSet<_> = right().filter(|(_, v)| *v > 4).map(|(k, _)| k).collect();
                left.filter(|(k, _)| keys.contains(k)).collect()
            }
            Shape::AntiJoin => {
                let greatest = reduce(right(), i64::max);
                left.filter(|(k, v)| greatest.get(k).is_none_or(|greatest| greatest <= v)).collect()
            }
            Shape::OuterSelfJoin => {
                let counts = reduce(right().map(|(k, _)| (k, 1)), i64::wrapping_add);
                let matches = pairs_of(&self.left).map(|(k, v)| (k, *counts.get(&v).unwrap_or(&0)));
                let matches = reduce(matches, i64::wrapping_add);
                reduce(left.map(|(k, _)| (k, matches[&k])), i64::wrapping_add).into_iter().collect()
            }
            Shape::TopTwo => {
                let mut pairs: Vec<_> = left.collect();
                pairs.sort_unstable();
                let groups = pairs.chunk_by(|one, other| one.0 == other.0);
                groups.flat_map(|group| group.iter().rev().take(2)).copied().collect()
            }
            Shape::DistinctCount => {
                let pairs: Vec<_> = left.collect();
                let distinct: BTreeSet<_> = pairs.iter().copied().collect();
                let ones = distinct.into_iter().map(|(k, _)| (k, 1));
                reduce(ones.chain(pairs), i64::wrapping_add).into_iter().collect()
            }
            Shape::RangeSum => {
                let pairs: Vec<_> = left.collect();
                let frame =
                    |k: i64| pairs.iter().filter(move |other| (k - 1..=k).contains(&other.0));
                pairs.iter().map(|(k, _)| (*k, frame(*k).map(|(_, v)| v).sum())).collect()
            }
        };
        pairs.into_iter().map(|(k, v)| Row { id: 0, k, v: v + self.added }).collect()
    }
}

/// Combines the values of each key.
fn reduce(
    pairs: impl Iterator<Item = (i64, i64)>,
    combine: fn(i64, i64) -> i64,
) -> BTreeMap<i64, i64> {
    let mut groups = BTreeMap::new();
    for (k, v) in pairs {
        groups.entry(k).and_modify(|held| *held = combine(*held, v)).or_insert(v);
    }
    groups
}
