//! Changelogs, UNNEST, OVER, sessions, INTERSECT and EXCEPT.

use std::cmp::Ordering;

use super::aggregate::result;
use super::{Interpreter, Row};
use crate::table::CHANGELOG;
use crate::tree::{Node, Over, OverCall, Role, Set};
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

    /// Returns the rows of the changelog that have come more often than they were taken back.
    pub(super) fn standing(&self) -> Vec<Row> {
        let lines =
            self.tables[CHANGELOG].batches.iter().flatten().filter_map(|it| it.split_last());
        let (mut came, gone): (Vec<_>, Vec<_>) =
            lines.partition(|(kind, _)| matches!(kind, Value::Text(kind) if kind.starts_with('+')));
        for (_, row) in gone {
            came.iter().position(|(_, other)| *other == row).map(|at| came.remove(at));
        }
        came.into_iter()
            .map(|(_, row)| Row { values: row.to_vec(), arrival_ms: None, due: true })
            .collect()
    }

    pub(super) fn unnest(&self, input: &Node, elements: &[usize]) -> Vec<Row> {
        let with = |row: &Row, at: usize| Row {
            values: [&row.values, &row.values[at..=at]].concat(),
            ..*row
        };
        let rows = self.rows(input);
        rows.iter().flat_map(|row| elements.iter().map(|at| with(row, *at))).collect()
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

    /// Returns the rows of OVER or SESSION that have a time where they need one, and are not late.
    fn admitted(&self, over: &Over) -> Vec<Row> {
        let (mut rows, time) = (self.settled(&over.input), over.order_by[0].0);
        let is_session = matches!(over.call, OverCall::Session { .. });
        rows.retain(|row| !(waits(over) || is_session) || row.values[time].ms().is_some());
        if !waits(over) {
            return rows;
        }
        let all = rows.len();
        let rows = self.in_time(
            rows,
            |before| self.marks(&over.input, before),
            |row| row.values[time].ms(),
        );
        // Whether a row behind the watermark still finds its session is left to the operator's own tests.
        self.unclear.set(self.unclear.get() || (is_session && rows.len() < all));
        rows
    }

    fn is_emitted(&self, over: &Over, sorted: &[Row], at: usize) -> bool {
        let due_ms = match over.call {
            _ if !waits(over) => return true,
            OverCall::Session { gap_ms, .. } => Some(session(over, gap_ms, sorted, at)[1]),
            _ => sorted[at].values[over.order_by[0].0].ms(),
        };
        let mark = Some(self.marks(&over.input, None).sure);
        // Some functions wait for a watermark beyond the row, and some for one at it.
        self.unclear.set(self.unclear.get() || due_ms == mark);
        due_ms <= mark
    }

    pub(super) fn over(&self, over: &Over) -> Vec<Row> {
        let mut out = Vec::new();
        for mut group in self.groups(&over.input, &over.keys, self.admitted(over)) {
            group.rows.sort_by(|a, b| order(over, a, b));
            for (at, row) in group.rows.iter().enumerate() {
                let value = value_at(over, &group.rows, at);
                let is_within = |most| matches!(value, Value::Int(number) if number <= most);
                if over.at_most.is_none_or(is_within) && self.is_emitted(over, &group.rows, at) {
                    out.push(Row { values: [&row.values[..], &[value]].concat(), ..*row });
                }
            }
        }
        out
    }
}

/// Tells whether rows wait for the watermark.
fn waits(over: &Over) -> bool {
    over.input.columns[over.order_by[0].0].role == Role::Event
}

/// Returns the start and the end of a row's session.
fn session(over: &Over, gap_ms: i64, sorted: &[Row], at: usize) -> [i64; 2] {
    let ms = |row: usize| sorted[row].values[over.order_by[0].0].ms().unwrap_or_default();
    let begins = |row: &usize| ms(*row) - ms(row - 1) > gap_ms;
    let first = (1..=at).rfind(begins).unwrap_or(0);
    let next = (at + 1..sorted.len()).find(begins).unwrap_or(sorted.len());
    [ms(first), ms(next - 1) + gap_ms]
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
        OverCall::Session { gap_ms, is_end } => {
            return Value::Time(session(over, *gap_ms, sorted, at)[usize::from(*is_end)] * 1000);
        }
        OverCall::Number => at,
        OverCall::Rank => first_peer,
        OverCall::DenseRank => {
            sorted[..first_peer].chunk_by(|a, b| order(over, a, b).is_eq()).count()
        }
        OverCall::Shifted(column, by) => {
            let other = at.checked_add_signed(*by).and_then(|at| sorted.get(at));
            return other.map_or(Value::Null, |row| row.values[*column].clone());
        }
        OverCall::Range(call) => return result(call, &sorted[..after_peers]),
        OverCall::Rows(call, back) => return result(call, &sorted[at.saturating_sub(*back)..=at]),
    };
    Value::Int(before as i64 + 1)
}
