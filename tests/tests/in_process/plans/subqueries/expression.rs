//! Generates values and conditions, with subqueries among them.

use std::cmp::Ordering;

use super::{COLUMNS, Generator, Part, Place, Row, Scope};

pub(super) type Number = Part<Option<i64>>;
/// `None` is unknown.
pub(super) type Condition = Part<Option<bool>>;

type Comparison = (&'static str, fn(Ordering) -> bool);

const EQUALS: Comparison = ("=", Ordering::is_eq);
const COMPARISONS: [Comparison; 6] = [
    EQUALS,
    EQUALS,
    EQUALS,
    ("<", Ordering::is_lt),
    (">=", Ordering::is_ge),
    ("<>", Ordering::is_ne),
];

fn compared(left: Number, (operator, holds): Comparison, right: Number) -> Condition {
    Part::new(format!("{} {operator} {}", left.sql, right.sql), move |scope| {
        Some(holds(left.of(scope)?.cmp(&right.of(scope)?)))
    })
}

/// Combines truth values by OR if `decisive` is true, and otherwise by AND.
fn combined(values: impl Iterator<Item = Option<bool>>, decisive: bool) -> Option<bool> {
    let values: Vec<_> = values.collect();
    if values.contains(&Some(decisive)) {
        return Some(decisive);
    }
    (!values.contains(&None)).then_some(!decisive)
}

pub(super) fn both(left: Condition, right: Condition, is_or: bool) -> Condition {
    let sql = format!("({} {} {})", left.sql, if is_or { "OR" } else { "AND" }, right.sql);
    Part::new(sql, move |scope| combined([left.of(scope), right.of(scope)].into_iter(), is_or))
}

fn column_of(table: usize, column: usize) -> Number {
    Part::new(format!("t{table}.{}", COLUMNS[column]), move |scope| scope[table][column])
}

impl Generator {
    /// Returns a column of the query's own tables.
    pub(super) fn column(&mut self, place: Place) -> Number {
        column_of(place.outer + self.random.below(place.all - place.outer), self.random.below(2))
    }

    /// Returns a column of an enclosing query, usually of the nearest, or else a constant.
    pub(super) fn outer_value(&mut self, place: Place) -> Number {
        if place.outer == 0 || self.is_closed || self.random.percent(15) {
            let value = self.random.between(0, 2) + self.shift;
            return Part::new(value.to_string(), move |_| Some(value));
        }
        let is_nearest = self.random.percent(70);
        let table = if is_nearest { place.outer - 1 } else { self.random.below(place.outer) };
        column_of(table, self.random.below(2))
    }

    /// Returns whether an expression gets a subquery, which happens so many times in a hundred.
    fn takes_subquery(&mut self, place: Place, percent: usize) -> bool {
        let takes = place.depth > 0 && self.subqueries > 0 && self.random.percent(percent);
        self.subqueries -= usize::from(takes);
        takes
    }

    pub(super) fn number(&mut self, place: Place) -> Number {
        if self.takes_subquery(place, 20) {
            return self.number_of_subquery(place);
        }
        let column = self.column(place);
        if self.random.percent(85) {
            return column;
        }
        let other = self.outer_value(place);
        Part::new(format!("COALESCE({}, {})", column.sql, other.sql), move |scope| {
            column.of(scope).or(other.of(scope))
        })
    }

    pub(super) fn number_of_subquery(&mut self, place: Place) -> Number {
        match self.random.below(10) {
            0..5 => self.scalar(place),
            5..8 => self.difference_of_twins(place),
            _ => {
                let test = self.predicate(place);
                let sql = format!("CAST({} AS BIGINT)", test.sql);
                Part::new(sql, move |scope| test.of(scope).map(i64::from))
            }
        }
    }

    fn scalar(&mut self, place: Place) -> Number {
        let query = self.one_row(place.inside());
        Part::new(format!("({})", query.sql), move |scope| query.of(scope).first()?[0])
    }

    /// Subtracts two subqueries that differ only in their constants.
    fn difference_of_twins(&mut self, place: Place) -> Number {
        let was_closed = self.is_closed;
        self.is_closed |= self.random.percent(70);
        let place = Place { depth: 1, ..place };
        let start = self.random.clone();
        let left = self.scalar(place);
        (self.random, self.shift) = (start, self.shift + 1);
        let right = self.scalar(place);
        (self.is_closed, self.shift) = (was_closed, self.shift - 1);
        if self.is_simple {
            let sql = format!("({} - {})", left.sql, right.sql);
            return Part::new(sql, move |scope| Some(left.of(scope)? - right.of(scope)?));
        }
        Part::new(
            format!("(COALESCE({}, 9) - COALESCE({}, 9))", left.sql, right.sql),
            move |scope| Some(left.of(scope).unwrap_or(9) - right.of(scope).unwrap_or(9)),
        )
    }

    /// Compares a column with an outer value.
    pub(super) fn correlation(&mut self, place: Place) -> Condition {
        let (own, comparison) = (self.column(place), *self.random.pick(&COMPARISONS));
        compared(own, if self.is_simple { EQUALS } else { comparison }, self.outer_value(place))
    }

    /// Equates columns of the two sides of a join.
    pub(super) fn join_key(&mut self, place: Place) -> Condition {
        let [left, right] = [2, 1].map(|back| column_of(place.all - back, self.random.below(2)));
        compared(left, EQUALS, right)
    }

    pub(super) fn condition(&mut self, place: Place) -> Condition {
        if self.takes_subquery(place, 25) {
            return self.condition_of_subquery(place);
        }
        match self.random.below(10) {
            0..7 => self.correlation(place),
            7 => {
                let column = self.column(place);
                Part::new(format!("{} IS NULL", column.sql), move |it| {
                    Some(column.of(it).is_none())
                })
            }
            _ => both(self.correlation(place), self.condition(place), self.random.percent(30)),
        }
    }

    pub(super) fn condition_of_subquery(&mut self, place: Place) -> Condition {
        if self.random.percent(75) {
            return self.predicate(place);
        }
        let (own, comparison) = (self.column(place), *self.random.pick(&COMPARISONS));
        compared(own, comparison, self.number_of_subquery(place))
    }

    /// Returns EXISTS, IN, ANY or ALL, or its negation.
    fn predicate(&mut self, place: Place) -> Condition {
        let query = self.query(place.inside(), 1);
        let is_outer = place.outer > 0 && self.random.percent(20);
        let own = if is_outer { self.outer_value(place) } else { self.column(place) };
        let comparison = *self.random.pick(&COMPARISONS);
        let (word, (_, holds), is_any) = match self.random.below(10) {
            0..5 => {
                let sql = format!("EXISTS ({})", query.sql);
                return self.maybe_not(Part::new(sql, move |it| Some(!query.of(it).is_empty())));
            }
            5..8 => ("IN".to_owned(), EQUALS, true),
            8 => (format!("{} ANY", comparison.0), comparison, true),
            _ => (format!("{} ALL", comparison.0), comparison, false),
        };
        let sql = format!("({} {word} ({}))", own.sql, query.sql);
        self.maybe_not(Part::new(sql, move |scope: &Scope| {
            let test = |row: Row| Some(holds(own.of(scope)?.cmp(&row[0]?)));
            combined(query.of(scope).into_iter().map(test), is_any)
        }))
    }

    fn maybe_not(&mut self, test: Condition) -> Condition {
        if self.random.percent(60) {
            return test;
        }
        Part::new(format!("(NOT {})", test.sql), move |scope| test.of(scope).map(|is| !is))
    }
}
