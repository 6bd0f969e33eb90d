//! Generates queries: tables and joins, and the clauses above them.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::expression::{Condition, Number, both};
use super::{COLUMNS, Generator, Part, Place, Row, Scope, TABLES};

pub(super) type Query = Part<Vec<Row>>;
/// FROM and WHERE. Its value is the scope of each of its rows.
type Input = Part<Vec<Vec<Row>>>;
/// An aggregate function, whose value is computed from the scopes of a group.
type Call = (String, Box<dyn Fn(&[Vec<Row>]) -> Option<i64>>);

impl Place {
    /// Returns the place of a subquery, before its own tables are known.
    pub(super) fn inside(self) -> Self {
        Self { outer: self.all, all: self.all, depth: self.depth.saturating_sub(1) }
    }
}

fn with(scope: &Scope, row: Row) -> Vec<Row> {
    [scope, &[row]].concat()
}

fn select_list<'a>(items: impl IntoIterator<Item = &'a String>) -> String {
    let named = items.into_iter().zip(COLUMNS).map(|(item, name)| format!("{item} AS {name}"));
    named.collect::<Vec<_>>().join(", ")
}

fn projected(items: Vec<Number>, input: Input) -> Query {
    let sql = format!("SELECT {} {}", select_list(items.iter().map(|it| &it.sql)), input.sql);
    Part::new(sql, move |scope| {
        input.of(scope).iter().map(|row| items.iter().map(|it| it.of(row)).collect()).collect()
    })
}

fn filtered(input: Input, condition: Condition) -> Input {
    Part::new(format!("{} WHERE {}", input.sql, condition.sql), move |scope| {
        input.of(scope).into_iter().filter(|row| condition.of(row) == Some(true)).collect()
    })
}

fn distinct(mut rows: Vec<Row>) -> Vec<Row> {
    rows.sort();
    rows.dedup();
    rows
}

fn first_rows(query: Query, width: usize, skipped: usize, count: usize) -> Query {
    let order = ["1 NULLS FIRST", "2 NULLS FIRST"][..width].join(", ");
    Part::new(format!("{} ORDER BY {order} LIMIT {count} OFFSET {skipped}", query.sql), move |it| {
        let mut rows = query.of(it);
        rows.sort();
        rows.into_iter().skip(skipped).take(count).collect()
    })
}

impl Generator {
    /// Makes a query that has at least one subquery.
    pub(super) fn statement(&mut self) -> Query {
        let (from, place) = self.tables(Place { outer: 0, all: 0, depth: 2 }, 25);
        self.subqueries = self.subqueries.saturating_sub(1);
        if self.random.percent(60) {
            return projected(vec![self.column(place), self.number_of_subquery(place)], from);
        }
        let input = filtered(from, self.condition_of_subquery(place));
        projected(vec![self.column(place), self.number(place)], input)
    }

    /// Makes a query with this number of columns.
    pub(super) fn query(&mut self, place: Place, width: usize) -> Query {
        match self.random.below(if self.is_simple { 15 } else { 20 }) {
            0..10 => self.rows(place, width),
            10 => {
                let rows = self.rows(place, width);
                let sql = rows.sql.replacen("SELECT", "SELECT DISTINCT", 1);
                Part::new(sql, move |scope| distinct(rows.of(scope)))
            }
            11..13 => self.total(place, width),
            13..15 => self.groups(place, width),
            15 => self.counted_over(place, width),
            16..18 => first_rows(self.rows(place, width), width, self.random.below(2), 2),
            _ => self.set_operation(place, width),
        }
    }

    /// Makes a query with one column and at most one row.
    pub(super) fn one_row(&mut self, place: Place) -> Query {
        if self.is_simple || self.random.percent(70) {
            return self.total(place, 1);
        }
        first_rows(self.rows(place, 1), 1, self.random.below(2), 1)
    }

    fn rows(&mut self, place: Place, width: usize) -> Query {
        let (input, place) = self.input(place);
        projected((0..width).map(|_| self.number(place)).collect(), input)
    }

    /// Makes `SELECT *` with a predicate that usually refers to an enclosing query.
    fn whole_rows(&mut self, place: Place) -> Query {
        let (from, place) = self.tables(Place { depth: 0, ..place }, 0);
        let input = filtered(from, self.correlation(place));
        Part::new(format!("SELECT * {}", input.sql), move |scope| {
            input.of(scope).into_iter().filter_map(|mut tables| tables.pop()).collect()
        })
    }

    /// Makes the rows of two arrays of outer values. The second array is shorter.
    fn elements(&mut self, place: Place) -> Query {
        let [first, second, other] = [(); 3].map(|()| self.outer_value(place));
        let arrays = format!("ARRAY[{}, {}], ARRAY[{}]", first.sql, second.sql, other.sql);
        Part::new(format!("(SELECT * FROM UNNEST({arrays}) AS u (k, v))"), move |scope| {
            vec![vec![first.of(scope), other.of(scope)], vec![second.of(scope), None]]
        })
    }

    fn call(&mut self, place: Place) -> Call {
        let argument = self.column(place);
        let function = *self.random.pick(&["COUNT", "ROWS", "SUM", "MIN", "MAX"]);
        let sql = format!("{function}({})", argument.sql);
        let value = move |group: &[Vec<Row>]| {
            let values = group.iter().filter_map(|row| argument.of(row));
            match function {
                "ROWS" => Some(group.len() as i64),
                "COUNT" => Some(values.count() as i64),
                "SUM" => values.reduce(|sum, value| sum + value),
                "MIN" => values.min(),
                _ => values.max(),
            }
        };
        (if function == "ROWS" { "COUNT(*)".to_owned() } else { sql }, Box::new(value))
    }

    /// Makes an aggregate without GROUP BY, which may have HAVING.
    fn total(&mut self, place: Place, width: usize) -> Query {
        let (input, place) = self.input(place);
        let calls: Vec<_> = (0..width).map(|_| self.call(place)).collect();
        let mut sql = format!("SELECT {} {}", select_list(calls.iter().map(|it| &it.0)), input.sql);
        let limit = self.random.percent(10).then(|| 1 + self.random.below(2));
        if let Some(limit) = limit {
            // Writing into a string does not fail.
            let _ = write!(sql, " HAVING COUNT(*) < {limit}");
        }
        Part::new(sql, move |scope| {
            let group = input.of(scope);
            let row = calls.iter().map(|(_, value)| value(&group)).collect();
            if limit.is_none_or(|limit| group.len() < limit) { vec![row] } else { Vec::new() }
        })
    }

    fn groups(&mut self, place: Place, width: usize) -> Query {
        let (input, place) = self.input(place);
        let (key, (call, value)) = (self.column(place), self.call(place));
        let items = select_list([&call, &key.sql].into_iter().take(width));
        Part::new(format!("SELECT {items} {} GROUP BY {}", input.sql, key.sql), move |scope| {
            let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for row in input.of(scope) {
                groups.entry(key.of(&row)).or_default().push(row);
            }
            groups.iter().map(|(key, group)| [value(group), *key][..width].to_vec()).collect()
        })
    }

    fn counted_over(&mut self, place: Place, width: usize) -> Query {
        let (input, place) = self.input(place);
        let key = self.column(place);
        let count = format!("COUNT(*) OVER (PARTITION BY {})", key.sql);
        let items = select_list([&count, &key.sql].into_iter().take(width));
        Part::new(format!("SELECT {items} {}", input.sql), move |scope| {
            let keys: Vec<_> = input.of(scope).iter().map(|row| key.of(row)).collect();
            let count = |key| keys.iter().filter(|other| **other == key).count() as i64;
            keys.iter().map(|key| [Some(count(*key)), *key][..width].to_vec()).collect()
        })
    }

    fn set_operation(&mut self, place: Place, width: usize) -> Query {
        let (left, right) = (self.rows(place, width), self.rows(place, width));
        let word = *self.random.pick(&["UNION ALL", "UNION", "INTERSECT", "EXCEPT", "EXCEPT ALL"]);
        Part::new(format!("{} {word} {}", left.sql, right.sql), move |scope| {
            let (mut rows, mut others) = (left.of(scope), right.of(scope));
            match word {
                "UNION ALL" | "UNION" => rows.append(&mut others),
                "EXCEPT ALL" => rows.retain(|row| {
                    others.iter().position(|it| it == row).map(|at| others.remove(at)).is_none()
                }),
                _ => rows.retain(|row| others.contains(row) == (word == "INTERSECT")),
            }
            if word.ends_with("ALL") { rows } else { distinct(rows) }
        })
    }

    /// Makes FROM and WHERE, and returns the place of the expressions above them.
    fn input(&mut self, place: Place) -> (Input, Place) {
        let (from, place) = self.tables(place, if place.depth > 0 { 45 } else { 10 });
        let is_plain = !from.sql.contains("SELECT");
        if !self.random.percent(if is_plain { 90 } else { 30 }) {
            return (from, place);
        }
        (filtered(from, self.condition(place)), place)
    }

    /// Makes a table, or a derived one so many times in a hundred. It sees the tables of `place`.
    fn table(&mut self, place: Place, percent: usize) -> Query {
        if place.all > 0 && !self.is_simple && self.random.percent(10) {
            return self.elements(place.inside());
        }
        if place.depth > 0 && self.random.percent(percent) {
            let is_plain = self.is_simple || self.random.percent(25);
            let query = if is_plain {
                self.whole_rows(place.inside())
            } else {
                self.query(place.inside(), 2)
            };
            return Part { sql: format!("({})", query.sql), ..query };
        }
        let index = self.random.below(TABLES.len());
        let rows = self.tables[index].clone();
        Part::new(TABLES[index].to_owned(), move |_| rows.clone())
    }

    /// Makes FROM, with a join so many times in a hundred.
    fn tables(&mut self, place: Place, percent: usize) -> (Input, Place) {
        let (first, is_join) = (place.all, self.random.percent(percent));
        let left = self.table(place, if first == 0 { 10 } else { 30 });
        let sql = format!("FROM {} AS t{first}", left.sql);
        let (one, two) = (Place { all: first + 1, ..place }, Place { all: first + 2, ..place });
        if !is_join {
            let rows = move |it: &Scope| left.of(it).into_iter().map(|row| with(it, row)).collect();
            return (Part::new(sql, rows), one);
        }
        let kind = *self.random.pick(&["INNER", "LEFT", "LEFT", "RIGHT", "FULL"]);
        let (keeps_left, keeps_right) =
            (["LEFT", "FULL"].contains(&kind), ["RIGHT", "FULL"].contains(&kind));
        let is_lateral = !keeps_right
            && place.depth > 0
            && self.random.percent(25 + 50 * usize::from(first == 0));
        let right = if is_lateral { self.table(one, 100) } else { self.table(place, 70) };
        let mut on = self.join_key(two);
        if is_lateral && self.random.percent(70) {
            on = Part::new("TRUE".to_owned(), |_| Some(true));
        } else if self.random.percent(25) {
            on = both(on, self.condition(two), false);
        }
        let lateral = if is_lateral { "LATERAL " } else { "" };
        let sql =
            format!("{sql} {kind} JOIN {lateral}{} AS t{} ON {}", right.sql, first + 1, on.sql);
        let rows = move |scope: &Scope| {
            let (lefts, mut rows) = (left.of(scope), Vec::new());
            let pair = |left: &Row, right: &Row| with(&with(scope, left.clone()), right.clone());
            let matches = |row: &Vec<Row>| on.of(row) == Some(true);
            let nulls = vec![None; 2];
            for left in &lefts {
                let rights =
                    right.of(&with(scope, left.clone())[..first + usize::from(is_lateral)]);
                let before = rows.len();
                rows.extend(rights.iter().map(|right| pair(left, right)).filter(matches));
                if keeps_left && rows.len() == before {
                    rows.push(pair(left, &nulls));
                }
            }
            for right in if keeps_right { right.of(scope) } else { Vec::new() } {
                if !lefts.iter().any(|left| matches(&pair(left, &right))) {
                    rows.push(pair(&nulls, &right));
                }
            }
            rows
        };
        (Part::new(sql, rows), two)
    }
}
