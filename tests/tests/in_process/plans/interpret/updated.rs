//! Changelogs, UNNEST, subqueries, LIMIT, OVER, sessions, INTERSECT and EXCEPT.

use std::cmp::Ordering;
use std::ops::Range;

use super::aggregate::result;
use super::{Interpreter, Row};
use crate::plans::expression::is_in;
use crate::plans::table::{CHANGELOG, UPSERTS};
use crate::plans::tree::{Node, Over, OverCall, Question, Role, Set, Subquery};
use crate::plans::value::Value;

impl Interpreter<'_> {
    /// Returns rows of which each may change what becomes of the others.
    pub(super) fn settled(&self, node: &Node) -> Vec<Row> {
        let rows = self.rows(node);
        if rows.iter().any(|row| !row.due) {
            self.unclear.set(true);
        }
        rows
    }

    /// Returns the rows of the changelog that were inserted more often than they were retracted.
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

    /// Returns the last line of each key of the upserts, unless it is a deletion.
    pub(super) fn last_of_keys(&self) -> Vec<Row> {
        let mut rows: Vec<Row> = Vec::new();
        for (kind, values) in
            self.tables[UPSERTS].batches.iter().flatten().filter_map(|it| it.split_last())
        {
            rows.retain(|row| row.values[0] != values[0]);
            if *kind != Value::Text("-D".to_owned()) {
                rows.push(Row { values: values.to_vec(), arrival_ms: None, due: true });
            }
        }
        rows
    }

    pub(super) fn subquery(&self, subquery: &Subquery) -> Vec<Row> {
        let Subquery { left, right, correlated, question } = subquery;
        let (mut rows, all) = (self.settled(left), self.settled(right));
        for row in &mut rows {
            let is_meant = |other: &&Row| {
                correlated
                    .is_none_or(|(l, r)| is_in(&row.values[l], [&other.values[r]]) == Some(true))
            };
            let others = all.iter().filter(is_meant).cloned().collect::<Vec<_>>();
            let truth = |truth: Option<bool>| truth.map_or(Value::Null, |it| Value::Int(it.into()));
            let answer = match question {
                Question::Exists => truth(Some(!others.is_empty())),
                Question::In(l, r) => {
                    truth(is_in(&row.values[*l], others.iter().map(|it| &it.values[*r])))
                }
                Question::Scalar(call) => {
                    // A total is waited for until it has seen a row.
                    let waits = correlated.is_none() && others.is_empty() && !self.ended;
                    self.unclear.set(self.unclear.get() || waits);
                    result(call, &others)
                }
            };
            row.values.push(answer);
        }
        rows
    }

    pub(super) fn limit(
        &self,
        input: &Node,
        order_by: &[(usize, bool)],
        places: &Range<usize>,
    ) -> Vec<Row> {
        let mut rows = self.settled(input);
        rows.sort_by(|a, b| order(order_by, a, b));
        rows.into_iter().take(places.end).skip(places.start).collect()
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

    /// Holds a row back while its window is open, where rows are ranked within windows.
    fn at_end_of_window(&self, over: &Over, row: Row) -> Option<Row> {
        let Some((window, _, end)) = over.input.window_among(&over.keys) else { return Some(row) };
        let (may, due) = self.fired(&[&over.input], window, row.values[end].ms());
        may.then_some(Row { arrival_ms: None, due, ..row })
    }

    pub(super) fn over(&self, over: &Over) -> Vec<Row> {
        let mut out = Vec::new();
        for mut group in self.groups(&over.input, &over.keys, self.admitted(over)) {
            group.rows.sort_by(|a, b| order(&over.order_by, a, b));
            for (at, row) in group.rows.iter().enumerate() {
                let value = value_at(over, &group.rows, at);
                let is_within = |most| matches!(value, Value::Int(number) if number <= most);
                if over.at_most.is_none_or(is_within) && self.is_emitted(over, &group.rows, at) {
                    let row = Row { values: [&row.values[..], &[value]].concat(), ..*row };
                    out.extend(self.at_end_of_window(over, row));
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

fn order(order_by: &[(usize, bool)], a: &Row, b: &Row) -> Ordering {
    order_by.iter().fold(Ordering::Equal, |before, (column, descending)| {
        let order = a.values[*column].order(&b.values[*column]);
        before.then(if *descending { order.reverse() } else { order })
    })
}

fn value_at(over: &Over, sorted: &[Row], at: usize) -> Value {
    let first_peer = sorted.partition_point(|row| order(&over.order_by, row, &sorted[at]).is_lt());
    let after_peers = sorted.partition_point(|row| order(&over.order_by, row, &sorted[at]).is_le());
    let before = match &over.call {
        OverCall::Session { gap_ms, is_end } => {
            return Value::Time(session(over, *gap_ms, sorted, at)[usize::from(*is_end)] * 1000);
        }
        OverCall::Number => at,
        OverCall::Rank => first_peer,
        OverCall::DenseRank => {
            sorted[..first_peer].chunk_by(|a, b| order(&over.order_by, a, b).is_eq()).count()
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
