//! Joins, EXISTS and IN.

use super::{Interpreter, Row};
use crate::plans::expression::{holds, is_in};
use crate::plans::tree::{Bound, Interval, Join, Node, Op, Semi};
use crate::plans::value::Value;

impl Interpreter<'_> {
    pub(super) fn join(&self, join: &Join) -> Vec<Row> {
        let (left, right) = self.sides(join);
        let mut right_found = vec![false; right.len()];
        let mut out = Vec::new();
        for l in &left {
            let mut found = false;
            for (r, right_found) in right.iter().zip(&mut right_found) {
                if !matches(join, l, r) {
                    continue;
                }
                (found, *right_found) = (true, true);
                let values = l.values.iter().chain(&r.values).cloned().collect();
                out.extend(self.joined(join, l, values, true, 0));
            }
            if !found && join.kind.keeps_left() {
                let nulls = join.right.columns.iter().map(|_| Value::Null);
                let values = l.values.iter().cloned().chain(nulls).collect();
                out.extend(self.joined(join, l, values, false, 0));
            }
        }
        let alone = right.iter().zip(&right_found).filter(|(_, found)| !**found);
        for (r, _) in alone.filter(|_| join.kind.keeps_right()) {
            let nulls = join.left.columns.iter().map(|_| Value::Null);
            let values = nulls.chain(r.values.iter().cloned()).collect();
            out.extend(self.joined(join, r, values, false, 1));
        }
        for row in &mut out {
            row.values = join.items.iter().map(|item| row.values[*item].clone()).collect();
        }
        out
    }

    /// Returns the rows of both sides that are not late.
    fn sides(&self, join: &Join) -> (Vec<Row>, Vec<Row>) {
        let (left, right) = (self.rows(&join.left), self.rows(&join.right));
        let inputs = [&*join.left, &*join.right];
        match &join.bound {
            Bound::Lookup(_) => (left, right),
            Bound::None => (self.settled(&join.left), self.settled(&join.right)),
            Bound::Window(pairs) => {
                self.in_window(&inputs, [left, right], pairs[1], self.is_never_met(join))
            }
            Bound::Interval(interval) => {
                let marks = |before| self.marks_of(&inputs, before);
                if self.is_never_met(join) {
                    self.doubt_lateness(&join.left, &left, |row| row.values[interval.left].ms());
                    self.doubt_lateness(&join.right, &right, |row| row.values[interval.right].ms());
                }
                let left = self.in_time(left, marks, |row| row.values[interval.left].ms());
                (left, self.in_time(right, marks, |row| row.values[interval.right].ms()))
            }
        }
    }

    fn in_window(
        &self,
        inputs: &[&Node; 2],
        [left, right]: [Vec<Row>; 2],
        ends: (usize, usize),
        is_never_met: bool,
    ) -> (Vec<Row>, Vec<Row>) {
        let Some((window, ..)) = inputs[0].window() else { return (left, right) };
        if is_never_met && !window.processing {
            let last = |row: &Row, end: usize| row.values[end].ms().map(|end| end - 1);
            self.doubt_lateness(inputs[0], &left, |row| last(row, ends.0));
            self.doubt_lateness(inputs[1], &right, |row| last(row, ends.1));
        }
        let left = self.in_open_windows(left, inputs, window, ends.0);
        (left, self.in_open_windows(right, inputs, window, ends.1))
    }

    /// Makes a row of a join's output, `kept` being the row of the side that it certainly is of.
    fn joined(
        &self,
        join: &Join,
        kept: &Row,
        values: Vec<Value>,
        matched: bool,
        side: usize,
    ) -> Option<Row> {
        let inputs = [&*join.left, &*join.right];
        match &join.bound {
            Bound::Lookup(_) | Bound::None => Some(Row { values, ..*kept }),
            Bound::Window([_, ends]) => {
                let end = kept.values[if side == 0 { ends.0 } else { ends.1 }].ms();
                let (window, ..) = join.left.window()?;
                let (may, must) = self.fired(&inputs, window, end);
                // What has no partner because of a NULL, or whatever its keys, need not wait.
                let mut keys = join.on.iter().map(|(l, r)| if side == 0 { *l } else { *r });
                let is_null = keys.any(|key| kept.values[key].is_null());
                let meets = |other: &Row| {
                    let [l, r] = if side == 0 { [kept, other] } else { [other, kept] };
                    meets_condition(join, l, r)
                };
                let alone = !matched && (is_null || !self.rows(inputs[1 - side]).iter().any(meets));
                (may || alone).then_some(Row { values, arrival_ms: None, due: must })
            }
            Bound::Interval(interval) => {
                let reach = interval.upper_ms - interval.lower_ms;
                let wait = interval.lower_ms.abs().max(interval.upper_ms.abs()) + reach + 1000;
                let time = if side == 0 { interval.left } else { interval.right };
                let last = kept.values[time].ms().map_or(i64::MIN, |time| time + wait);
                let due = matched || self.ended || last <= self.marks_of(&inputs, None).sure;
                Some(Row { values, arrival_ms: None, due })
            }
        }
    }

    /// Tells whether no two rows meet the condition of a join, whatever their keys: the planner may have seen that.
    fn is_never_met(&self, join: &Join) -> bool {
        let (left, right) = (self.rows(&join.left), self.rows(&join.right));
        !left.iter().any(|l| right.iter().any(|r| meets_condition(join, l, r)))
    }

    /// Tells whether the planner may have made one side of a node of two.
    pub(super) fn may_lose_a_side(&self, node: &Node) -> bool {
        match &node.op {
            Op::Join(join) => self.is_never_met(join),
            Op::Union(left, right) => self.rows(left).is_empty() || self.rows(right).is_empty(),
            Op::Semi(semi) => self.rows(&semi.right).is_empty(),
            _ => false,
        }
    }

    pub(super) fn semi(&self, semi: &Semi) -> Vec<Row> {
        let inputs = [&*semi.left, &*semi.right];
        let items = |l: &Row| semi.items.iter().map(|item| l.values[*item].clone()).collect();
        let Some([starts, ends]) = semi.window else {
            let [left, right] = inputs.map(|input| self.settled(input));
            let passed = left.iter().filter(|l| passes(semi, l, right.iter()));
            return passed.map(|l| Row { values: items(l), ..*l }).collect();
        };
        let (left, right) = (self.rows(&semi.left), self.rows(&semi.right));
        let is_never_met = left.is_empty() || right.is_empty();
        let (left, right) = self.in_window(&inputs, [left, right], ends, is_never_met);
        let Some((window, ..)) = semi.left.window() else { return Vec::new() };
        let mut out = Vec::new();
        for l in left {
            let same = |(a, b): (usize, usize), r: &Row| equal(&l.values[a], &r.values[b]);
            let of_window = right.iter().filter(|r| same(starts, r) && same(ends, r));
            let (may, must) = self.fired(&inputs, window, l.values[ends.0].ms());
            // What is decided by NULL, or because there are no others, need not wait.
            let alone = (l.values[semi.on.0].is_null() && !semi.is_in) || right.is_empty();
            if passes(semi, &l, of_window) && (may || alone) {
                out.push(Row { values: items(&l), arrival_ms: None, due: must });
            }
        }
        out
    }
}

fn passes<'a>(semi: &Semi, l: &'a Row, right: impl Iterator<Item = &'a Row>) -> bool {
    let mut others = right.map(|r| &r.values[semi.on.1]);
    let value = &l.values[semi.on.0];
    let truth = if semi.is_in {
        is_in(value, others)
    } else {
        Some(others.any(|other| equal(value, other)))
    };
    truth == Some(!semi.negated)
}

fn equal(a: &Value, b: &Value) -> bool {
    a.compare(b).is_some_and(std::cmp::Ordering::is_eq)
}

fn matches(join: &Join, l: &Row, r: &Row) -> bool {
    let same = |(a, b): &(usize, usize)| equal(&l.values[*a], &r.values[*b]);
    let bound = match &join.bound {
        Bound::Window(pairs) => pairs.iter().all(same),
        Bound::Interval(interval) => within(interval, l, r),
        Bound::Lookup(_) | Bound::None => true,
    };
    bound && join.on.iter().all(same) && meets_condition(join, l, r)
}

fn meets_condition(join: &Join, l: &Row, r: &Row) -> bool {
    let both = [&l.values[..], &r.values].concat();
    join.condition.as_ref().is_none_or(|condition| condition.truth(&both) == Some(true))
}

fn within(interval: &Interval, l: &Row, r: &Row) -> bool {
    let Value::Time(left) = l.values[interval.left] else { return false };
    let Value::Time(right) = r.values[interval.right] else { return false };
    let distance = left - right;
    let (above, below) = if interval.strict { (">", "<") } else { (">=", "<=") };
    holds(above, distance.cmp(&(interval.lower_ms * 1000)))
        && holds(below, distance.cmp(&(interval.upper_ms * 1000)))
}
