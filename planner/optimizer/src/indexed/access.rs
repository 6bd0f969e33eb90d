//! Chooses the index through which a relation is read.

use std::cmp::Reverse;

use datafusion::arrow::compute::SortOptions;

use super::chain::Chain;
use super::plan::{Access, Node, Path, Search, Top};

/// A key of ORDER BY.
#[derive(Debug, Clone, Copy)]
pub(super) struct SortKey {
    /// The stored column that it is, if any.
    pub(super) column: Option<usize>,
    pub(super) options: SortOptions,
}

/// The rows that a query needs of a relation.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wanted<'a> {
    All,
    /// This many of the first rows in an order, which may be empty.
    First(usize, &'a [SortKey]),
}

impl Chain {
    /// Returns the node that reads the wanted rows, and perhaps others.
    pub(super) fn search(&self, wanted: Wanted<'_>) -> Node {
        let search = |path| Node::Search(Box::new(Search { read: self.read.clone(), path }));
        let mut all: Vec<_> = self.indexes.iter().map(|index| self.access(index, wanted)).collect();
        all.sort_by_key(|access| {
            let has_key =
                access.values.len() == access.index.len() && access.index == self.read.relation.key;
            Reverse((has_key, access.values.len(), access.bounds.len(), access.top.is_some()))
        });
        let selects = |access: &Access| !access.values.is_empty() || !access.bounds.is_empty();
        let best = all.first().filter(|access| selects(access));
        // An index that has the order may be better than one that selects, if that selects many rows.
        let has_order =
            |access: &&Access| access.top.as_ref().is_some_and(|top| top.order.is_some());
        let ordered =
            all.iter().find(has_order).filter(|_| best.is_none_or(|best| best.top.is_none()));
        let paths =
            best.into_iter().chain(ordered).map(|access| search(Path::Index(access.clone())));
        let mut paths: Vec<_> = paths.collect();
        match paths.len() {
            0 => search(Path::Scan),
            1 => paths.remove(0),
            _ => Node::Either(paths),
        }
    }

    fn access(&self, index: &[usize], wanted: Wanted<'_>) -> Access {
        let values_of = |column: &usize| {
            let lists = self.values.iter().filter(|(own, _)| own == column);
            lists.map(|(_, values)| values).min_by_key(|values| values.len()).cloned()
        };
        let values: Vec<_> = index.iter().map_while(values_of).collect();
        let next = index.get(values.len());
        let bounds = self.bounds.iter().filter(|(column, _)| Some(column) == next);
        let bounds = bounds.map(|(_, bound)| bound.clone()).collect();
        let mut access = Access { index: index.to_vec(), values, bounds, top: None };
        if let Wanted::First(count, keys) = wanted {
            access.top = self.top(&access, count, keys);
        }
        access
    }

    /// Returns `None` unless the index has its rows in the order of the first of these keys.
    fn top(&self, access: &Access, count: usize, keys: &[SortKey]) -> Option<Top> {
        let is_fixed = |key: &&SortKey| {
            self.values
                .iter()
                .any(|(column, values)| key.column == Some(*column) && values.len() == 1)
        };
        let keys: Vec<_> = keys.iter().filter(|key| !is_fixed(key)).collect();
        let (relation, ties) = (&self.read.relation, Vec::new());
        let Some(first) = keys.first() else { return Some(Top { count, order: None, ties }) };
        access.values.iter().all(|values| values.len() == 1).then_some(())?;
        // The key orders the rows that are equal in an index.
        let rest = relation.key.iter().filter(|column| !access.index.contains(column));
        let mut ordered = access.index.iter().chain(rest).skip(access.values.len()).peekable();
        // Only a key makes sure that no two rows have these values.
        if ordered.peek().is_none() && !relation.key.is_empty() {
            return Some(Top { count, order: None, ties });
        }
        let follows = |(position, (key, column)): &(usize, (&&SortKey, &usize))| {
            let SortOptions { descending, nulls_first } = key.options;
            // The NULLs of the first column are read separately.
            let has_nulls_right = *position == 0
                || nulls_first == descending
                || !relation.schema.field(**column).is_nullable();
            key.column == Some(**column)
                && descending == first.options.descending
                && has_nulls_right
        };
        let matched = keys.iter().zip(ordered).enumerate().take_while(follows);
        let matched: Vec<usize> = matched.map(|(_, (_, column))| *column).collect();
        let in_result = |column: &usize| self.origins.iter().position(|it| *it == Some(*column));
        let ties = matched.iter().filter(|_| matched.len() < keys.len()).map(in_result);
        let (order, ties) = (Some(first.options), ties.collect::<Option<_>>()?);
        (!matched.is_empty()).then_some(Top { count, order, ties })
    }
}
