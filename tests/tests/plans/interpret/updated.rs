//! OVER, INTERSECT and EXCEPT.

use std::cmp::Ordering;

use super::aggregate::result;
use super::{Interpreter, Row};
use crate::tree::{Node, Over, OverCall, Set};
use crate::value::Value;

impl Interpreter<'_> {
    /// Returns rows of which each may change what becomes of the others.
    pub(super) fn settled(&self, node: &Node) -> Vec<Row> {
        let rows = self.rows(node);
        if rows.iter().any(|row| !row.due) {
            self.unclear.set(true);
        }
        rows
    }

    pub(super) fn set(&self, set: &Set) -> Vec<Row> {
        let mut others = self.settled(&set.right);
        let (mut rows, mut seen) = (self.settled(&set.left), Vec::new());
        rows.retain(|row| {
            let counts = set.all || !seen.contains(&row.values);
            seen.push(row.values.clone());
            let partner = others.iter().position(|other| other.values == row.values);
            counts && partner.map(|at| others.remove(at)).is_some() != set.is_except
        });
        rows
    }

    pub(super) fn over(&self, over: &Over) -> Vec<Row> {
        let mut out = Vec::new();
        for mut group in self.groups(&over.input, &over.keys, self.settled(&over.input)) {
            group.rows.sort_by(|a, b| order(over, a, b));
            for (at, row) in group.rows.iter().enumerate() {
                let value = value_at(over, &group.rows, at);
                let is_within = |most| matches!(value, Value::Int(number) if number <= most);
                if over.at_most.is_none_or(is_within) {
                    out.push(Row { values: [&row.values[..], &[value]].concat(), ..*row });
                }
            }
        }
        out
    }
}

fn order(over: &Over, a: &Row, b: &Row) -> Ordering {
    over.order_by.iter().fold(Ordering::Equal, |before, (column, descending)| {
        let order = a.values[*column].order(&b.values[*column]);
        before.then(if *descending { order.reverse() } else { order })
    })
}

fn value_at(over: &Over, sorted: &[Row], at: usize) -> Value {
    let first_peer = sorted.partition_point(|row| order(over, row, &sorted[at]).is_lt());
    let after_peers = sorted.partition_point(|row| order(over, row, &sorted[at]).is_le());
    let before = match &over.call {
        OverCall::Number => at,
        OverCall::Rank => first_peer,
        OverCall::DenseRank => {
            sorted[..first_peer].chunk_by(|a, b| order(over, a, b).is_eq()).count()
        }
        OverCall::Range(call) => return result(call, &sorted[..after_peers]),
        OverCall::Rows(call, back) => return result(call, &sorted[at.saturating_sub(*back)..=at]),
    };
    Value::Int(before as i64 + 1)
}
