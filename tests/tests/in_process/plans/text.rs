//! Prints queries as SQL.

use super::table::Table;
use super::tree::{
    Aggregate, Bound, Call, Cut, Function, Interval, Join, JoinKind, Node, Op, Over, OverCall,
    Question, Semi, Set, Subquery,
};
use super::types::Types;

/// The engine that the SQL is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Streaming,
    /// Plain SQL: a lookup join is a join.
    Batch,
}

/// Writes a query.
pub(crate) fn query(root: &Node, tables: &[Table], dialect: Dialect) -> String {
    let mut text = Text { tables, types: tables[0].types, dialect, with: Vec::new() };
    let body = text.select(root);
    if text.with.is_empty() {
        return body;
    }
    format!("WITH {}\n{body}", text.with.join(",\n"))
}

struct Text<'a> {
    tables: &'a [Table],
    types: Types,
    dialect: Dialect,
    /// What stands in WITH.
    with: Vec<String>,
}

impl Text<'_> {
    /// Writes what stands in FROM for a node.
    fn relation(&mut self, node: &Node) -> String {
        let alias = &node.alias;
        match &node.op {
            Op::Scan(table) => format!("{} AS {alias}", self.tables[*table].name),
            Op::Window { input, window, time } => {
                let source = match &input.op {
                    Op::Scan(table) => self.tables[*table].name.to_owned(),
                    _ => self.named(input),
                };
                let time = &input.columns[*time].name;
                let (function, lengths) = match window.cut {
                    Cut::Tumble(size) => ("TUMBLE", seconds(size)),
                    Cut::Hop(slide, size) => {
                        ("HOP", format!("{}, {}", seconds(slide), seconds(size)))
                    }
                    Cut::Cumulate(step, size) => {
                        ("CUMULATE", format!("{}, {}", seconds(step), seconds(size)))
                    }
                };
                format!(
                    "TABLE({function}(TABLE {source}, DESCRIPTOR({time}), {lengths})) AS {alias}"
                )
            }
            _ if node.named => self.named(node),
            _ => format!("({}) AS {alias}", self.select(node)),
        }
    }

    /// Puts a node into WITH and returns its name.
    fn named(&mut self, node: &Node) -> String {
        let definition = format!("{} AS ({})", node.alias, self.select(node));
        self.with.push(definition);
        node.alias.clone()
    }

    fn select(&mut self, node: &Node) -> String {
        match &node.op {
            Op::Scan(_) | Op::Window { .. } => format!("SELECT * FROM {}", self.relation(node)),
            Op::Select { input, items, filter } => {
                let name = |index: usize| name(input, index);
                let items = items.iter().map(|item| item.sql(self.types, &name));
                let head = head(node, items);
                let from = self.relation(input);
                let filter = filter
                    .as_ref()
                    .map(|filter| format!(" WHERE {}", filter.sql(self.types, &name)));
                format!("SELECT {head} FROM {from}{}", filter.unwrap_or_default())
            }
            Op::Distinct { input, items } => {
                let head = head(node, items.iter().map(|item| name(input, *item)));
                format!("SELECT DISTINCT {head} FROM {}", self.relation(input))
            }
            Op::Aggregate(aggregate) => self.aggregate(node, aggregate),
            Op::Join(join) => self.join(node, join),
            Op::Semi(semi) => self.semi(node, semi),
            Op::Union(left, right) => self.set(node, left, "UNION ALL", right),
            Op::Set(Set { left, right, is_except, all }) => {
                let operator = if *is_except { "EXCEPT" } else { "INTERSECT" };
                let quantifier = if *all { " ALL" } else { "" };
                self.set(node, left, &format!("{operator}{quantifier}"), right)
            }
            Op::Over(over) => self.over(node, over),
            Op::Unnest { input, elements } => {
                let array =
                    elements.iter().map(|it| name(input, *it)).collect::<Vec<_>>().join(", ");
                let head = head(node, names(input).chain(["u.element".to_owned()]));
                let from = self.relation(input);
                format!(
                    "SELECT {head} FROM {from} CROSS JOIN UNNEST(ARRAY[{array}]) AS u (element)"
                )
            }
            Op::Subquery(subquery) => self.subquery(node, subquery),
            Op::Limit { input, order_by, places } => {
                let (head, order_by) = (head(node, names(input)), order(input, order_by));
                let (from, count, offset) = (self.relation(input), places.len(), places.start);
                format!("SELECT {head} FROM {from}{order_by} LIMIT {count} OFFSET {offset}")
            }
            Op::Drawn { input } => {
                let (head, alias) = (head(node, names(input)), &input.alias);
                let (from, first) = (self.relation(input), name(input, 0));
                format!(
                    "SELECT {head} FROM (SELECT *, RAND() AS drawn FROM {from}) AS {alias} \
                     QUALIFY ROW_NUMBER() OVER (PARTITION BY drawn ORDER BY {first}) <= 1000000"
                )
            }
        }
    }

    fn subquery(&mut self, node: &Node, subquery: &Subquery) -> String {
        let Subquery { left, right, correlated, question } = subquery;
        let same =
            correlated.iter().map(|(l, r)| format!("{} = {}", name(right, *r), name(left, *l)));
        let rest = format!("FROM {}{}", self.relation(right), clause("WHERE", same, ""));
        let answer = match question {
            Question::Exists => format!("CAST(EXISTS (SELECT 1 {rest}) AS BIGINT)"),
            Question::In(l, r) => {
                format!("CAST({} IN (SELECT {} {rest}) AS BIGINT)", name(left, *l), name(right, *r))
            }
            Question::Scalar(call) => format!("(SELECT {} {rest})", self.call(call, right)),
        };
        format!("SELECT {} FROM {}", head(node, names(left).chain([answer])), self.relation(left))
    }

    fn set(&mut self, node: &Node, left: &Node, operator: &str, right: &Node) -> String {
        let left_names = head(node, names(left));
        let right_names = names(right).collect::<Vec<_>>().join(", ");
        let (left, right) = (self.relation(left), self.relation(right));
        format!("SELECT {left_names} FROM {left} {operator} SELECT {right_names} FROM {right}")
    }

    fn over(&mut self, node: &Node, over: &Over) -> String {
        let Over { input, keys, order_by, call, at_most } = over;
        let keys = clause("PARTITION BY", keys.iter().map(|key| name(input, *key)), ", ");
        let window = keys + &order(input, order_by);
        let call = match call {
            OverCall::Session { gap_ms, is_end } => {
                return self.session(node, over, *gap_ms, *is_end);
            }
            OverCall::Number => format!("ROW_NUMBER() OVER ({window})"),
            OverCall::Rank => format!("RANK() OVER ({window})"),
            OverCall::DenseRank => format!("DENSE_RANK() OVER ({window})"),
            OverCall::Shifted(column, by) => {
                let function = if *by < 0 { "LAG" } else { "LEAD" };
                format!("{function}({}, {}) OVER ({window})", name(input, *column), by.abs())
            }
            OverCall::Range(call) => format!("{} OVER ({window})", self.call(call, input)),
            OverCall::Rows(call, back) => {
                format!("{} OVER ({window} ROWS {back} PRECEDING)", self.call(call, input))
            }
        };
        let qualify = at_most.map_or_default(|most| format!(" QUALIFY {call} <= {most}"));
        let head = head(node, names(input).chain([call]));
        format!("SELECT {head} FROM {}{qualify}", self.relation(input))
    }

    fn session(&mut self, node: &Node, over: &Over, gap_ms: i64, is_end: bool) -> String {
        let Over { input, keys, order_by, .. } = over;
        let column = |index: usize| input.columns[index].name.clone();
        let keys = clause("PARTITION BY", keys.iter().copied().map(column), ", ");
        let part = if is_end { "window_end" } else { "window_start" };
        let head = head(node, (0..input.columns.len()).map(column).chain([part.to_owned()]));
        let (source, time, gap) = (self.named(input), column(order_by[0].0), seconds(gap_ms));
        format!(
            "SELECT {head} FROM TABLE(SESSION(TABLE {source}{keys}, DESCRIPTOR({time}), {gap}))"
        )
    }

    fn aggregate(&mut self, node: &Node, aggregate: &Aggregate) -> String {
        let Aggregate { input, filter, keys, rollup, calls, having } = aggregate;
        let of_input = |index: usize| name(input, index);
        let outputs = keys.iter().map(|key| of_input(*key));
        let outputs = outputs.chain(calls.iter().map(|call| self.call(call, input)));
        let outputs = outputs.collect::<Vec<_>>();
        let from = self.relation(input);
        let mut text = format!("SELECT {} FROM {from}", head(node, outputs.iter().cloned()));
        if let Some(filter) = filter {
            text += " WHERE ";
            text += &filter.sql(self.types, &of_input);
        }
        if !keys.is_empty() {
            let keys = outputs[..keys.len()].join(", ");
            let keys = if *rollup { format!("ROLLUP ({keys})") } else { keys };
            text += " GROUP BY ";
            text += &keys;
        }
        if let Some(having) = having {
            text += " HAVING ";
            text += &having.sql(self.types, &|index| outputs[index].clone());
        }
        text
    }

    fn join(&mut self, node: &Node, join: &Join) -> String {
        let Join { kind, left, right, bound, on, condition, items } = join;
        let count = left.columns.len();
        let of_both = |index: usize| match index.checked_sub(count) {
            None => name(left, index),
            Some(index) => name(right, index),
        };
        let head = head(node, items.iter().map(|item| of_both(*item)));
        let equal = |(l, r): &(usize, usize)| format!("{} = {}", name(left, *l), name(right, *r));
        let mut on = on.iter().map(equal).collect::<Vec<_>>();
        match bound {
            Bound::Window(pairs) => on.extend(pairs.iter().map(equal)),
            Bound::Interval(interval) => on.push(within(interval, left, right)),
            Bound::Lookup(_) | Bound::None => {}
        }
        on.extend(condition.as_ref().map(|condition| condition.sql(self.types, &of_both)));
        let kind = match kind {
            JoinKind::Inner => "JOIN",
            JoinKind::Left => "LEFT JOIN",
            JoinKind::Right => "RIGHT JOIN",
            JoinKind::Full => "FULL JOIN",
        };
        let left_text = self.relation(left);
        let right_text = match (bound, self.dialect, &right.op) {
            (Bound::Lookup(time), Dialect::Streaming, Op::Scan(table)) => {
                let (table, alias) = (self.tables[*table].name, &right.alias);
                format!("{table} FOR SYSTEM_TIME AS OF {} AS {alias}", name(left, *time))
            }
            _ => self.relation(right),
        };
        format!("SELECT {head} FROM {left_text} {kind} {right_text} ON {}", on.join(" AND "))
    }

    fn semi(&mut self, node: &Node, semi: &Semi) -> String {
        let Semi { left, right, window, on, is_in, negated, items } = semi;
        let head = head(node, items.iter().map(|item| name(left, *item)));
        let same = |(l, r): &(usize, usize)| format!("{} = {}", name(right, *r), name(left, *l));
        let mut conditions = window.iter().flatten().map(same).collect::<Vec<_>>();
        let not = if *negated { "NOT " } else { "" };
        let (left_text, right_text) = (self.relation(left), self.relation(right));
        let (before, item) = if *is_in {
            (format!("{} {not}IN", name(left, on.0)), name(right, on.1))
        } else {
            conditions.push(same(on));
            (format!("{not}EXISTS"), "1".to_owned())
        };
        let conditions = clause("WHERE", conditions.into_iter(), " AND ");
        format!(
            "SELECT {head} FROM {left_text} WHERE {before} (SELECT {item} FROM {right_text}{conditions})"
        )
    }

    fn call(&self, call: &Call, input: &Node) -> String {
        let column = name(input, call.column);
        let text = match call.function {
            Function::Rows => "COUNT(*)".to_owned(),
            Function::Count => format!("COUNT({column})"),
            Function::CountDistinct => format!("COUNT(DISTINCT {column})"),
            Function::Sum => format!("SUM({column})"),
            Function::Min => format!("MIN({column})"),
            Function::Max => format!("MAX({column})"),
            Function::Average => format!("AVG({column})"),
            Function::Variance => format!("VAR_POP({column})"),
            Function::ListAgg => format!("LISTAGG({column}, '/' ORDER BY {column})"),
            Function::First => format!("FIRST_VALUE({column} ORDER BY {column} NULLS LAST)"),
            Function::Last => format!("LAST_VALUE({column} ORDER BY {column} NULLS FIRST)"),
        };
        match &call.filter {
            None => text,
            Some(filter) => {
                format!(
                    "{text} FILTER (WHERE {})",
                    filter.sql(self.types, &|index| name(input, index))
                )
            }
        }
    }
}

fn name(node: &Node, column: usize) -> String {
    format!("{}.{}", node.alias, node.columns[column].name)
}

fn names(node: &Node) -> impl Iterator<Item = String> {
    (0..node.columns.len()).map(|column| name(node, column))
}

fn order(node: &Node, order_by: &[(usize, bool)]) -> String {
    let items = order_by.iter().map(|(column, descending)| {
        name(node, *column) + if *descending { " DESC NULLS LAST" } else { " NULLS FIRST" }
    });
    clause("ORDER BY", items, ", ")
}

/// Writes a clause after a space, or nothing where it has no items.
fn clause(keyword: &str, items: impl Iterator<Item = String>, separator: &str) -> String {
    let items = items.collect::<Vec<_>>().join(separator);
    if items.is_empty() { items } else { format!(" {keyword} {items}") }
}

fn head(node: &Node, items: impl Iterator<Item = String>) -> String {
    let items = items.zip(&node.columns).map(|(item, column)| format!("{item} AS {}", column.name));
    items.collect::<Vec<_>>().join(", ")
}

fn seconds(ms: i64) -> String {
    format!("INTERVAL '{}' SECOND", ms / 1000)
}

fn within(interval: &Interval, left: &Node, right: &Node) -> String {
    let (left, right) = (name(left, interval.left), name(right, interval.right));
    let plus = |ms: i64| match ms {
        negative if negative < 0 => format!("{right} - {}", seconds(-negative)),
        ms => format!("{right} + {}", seconds(ms)),
    };
    let (lower, upper) = (plus(interval.lower_ms), plus(interval.upper_ms));
    if interval.strict {
        format!("{left} > {lower} AND {left} < {upper}")
    } else {
        format!("{left} BETWEEN {lower} AND {upper}")
    }
}
