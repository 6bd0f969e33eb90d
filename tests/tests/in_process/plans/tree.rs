//! The syntax tree of a query, which is generated, printed as SQL and interpreted.

use std::collections::BTreeSet;
use std::ops::Range;

use super::expression::Expr;
use super::value::Type;

/// The shape of a window, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cut {
    Tumble(i64),
    /// Slide and size.
    Hop(i64, i64),
    /// Step and size.
    Cumulate(i64, i64),
}

impl Cut {
    /// Returns the start and end of each window that contains a time.
    pub(crate) fn windows(self, ms: i64) -> Vec<(i64, i64)> {
        match self {
            Self::Tumble(size) => {
                let start = ms.div_euclid(size) * size;
                vec![(start, start + size)]
            }
            Self::Hop(slide, size) => {
                let last = ms.div_euclid(slide) * slide;
                let starts = (0..size / slide).map(|back| last - back * slide);
                starts.map(|start| (start, start + size)).collect()
            }
            Self::Cumulate(step, size) => {
                let start = ms.div_euclid(size) * size;
                let ends = (1..=size / step).map(|steps| start + steps * step);
                ends.filter(|end| ms < *end).map(|end| (start, end)).collect()
            }
        }
    }
}

/// A window shape and its time attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Window {
    pub(crate) cut: Cut,
    pub(crate) processing: bool,
}

/// The special role of a column, such as a time attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Plain,
    /// A watermark holds for it.
    Event,
    /// PROCTIME().
    Processing,
    Start(Window),
    End(Window),
    /// A window's `window_time`.
    Time(Window),
}

#[derive(Debug, Clone)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) of: Type,
    pub(crate) role: Role,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Function {
    /// COUNT(*).
    Rows,
    Count,
    CountDistinct,
    Sum,
    Min,
    Max,
    Average,
    /// `VAR_POP`.
    Variance,
    /// This and the next two go by the order of their values.
    ListAgg,
    First,
    Last,
}

impl Function {
    /// Those that make an integer of integers.
    pub(crate) const PLAIN: [Self; 6] =
        [Self::Rows, Self::Count, Self::CountDistinct, Self::Sum, Self::Min, Self::Max];
}

#[derive(Debug, Clone)]
pub(crate) struct Call {
    pub(crate) function: Function,
    pub(crate) column: usize,
    pub(crate) filter: Option<Expr>,
}

impl Call {
    /// Returns the type of its result.
    pub(crate) fn result(&self, input: &Node) -> Type {
        match self.function {
            Function::Rows | Function::Count | Function::CountDistinct => Type::Int,
            Function::Average | Function::Variance => Type::Float,
            _ => input.columns[self.column].of,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
}

impl JoinKind {
    pub(crate) fn keeps_left(self) -> bool {
        matches!(self, Self::Left | Self::Full)
    }

    pub(crate) fn keeps_right(self) -> bool {
        matches!(self, Self::Right | Self::Full)
    }
}

/// `lower <= left time - right time <= upper`, or `<` if strict.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Interval {
    pub(crate) left: usize,
    pub(crate) right: usize,
    pub(crate) lower_ms: i64,
    pub(crate) upper_ms: i64,
    pub(crate) strict: bool,
}

/// The time bound of a join.
#[derive(Debug, Clone)]
pub(crate) enum Bound {
    /// The window of both sides is the same: start and end, left and right.
    Window([(usize, usize); 2]),
    Interval(Interval),
    /// The right side is the bounded table; this column of the left is PROCTIME().
    Lookup(usize),
    None,
}

#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) op: Op,
    /// What comes out, with names that are its own (but those of tables and windows).
    pub(crate) columns: Vec<Column>,
    /// What the relation is called where it is read.
    pub(crate) alias: String,
    /// Whether it stands in WITH rather than where it is read.
    pub(crate) named: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Op {
    Scan(usize),
    Select {
        input: Box<Node>,
        items: Vec<Expr>,
        filter: Option<Expr>,
    },
    Window {
        input: Box<Node>,
        window: Window,
        time: usize,
    },
    Aggregate(Aggregate),
    Distinct {
        input: Box<Node>,
        items: Vec<usize>,
    },
    Join(Join),
    Semi(Semi),
    Union(Box<Node>, Box<Node>),
    Set(Set),
    Over(Over),
    /// The columns of the input, and each element of an array of these.
    Unnest {
        input: Box<Node>,
        elements: Vec<usize>,
    },
    Subquery(Subquery),
    /// `ORDER BY` all columns, `LIMIT` and `OFFSET`.
    Limit {
        input: Box<Node>,
        order_by: Vec<(usize, bool)>,
        places: Range<usize>,
    },
    /// The rows of the input, by way of a state that has them under a number of `RAND()` each.
    Drawn {
        input: Box<Node>,
    },
}

#[derive(Debug, Clone)]
pub(crate) struct Aggregate {
    pub(crate) input: Box<Node>,
    pub(crate) filter: Option<Expr>,
    pub(crate) keys: Vec<usize>,
    /// Whether rows are grouped by each beginning of the keys too.
    pub(crate) rollup: bool,
    pub(crate) calls: Vec<Call>,
    /// Over keys and then calls.
    pub(crate) having: Option<Expr>,
}

#[derive(Debug, Clone)]
pub(crate) struct Join {
    pub(crate) kind: JoinKind,
    pub(crate) left: Box<Node>,
    pub(crate) right: Box<Node>,
    pub(crate) bound: Bound,
    pub(crate) on: Vec<(usize, usize)>,
    /// Over the left columns and then the right ones.
    pub(crate) condition: Option<Expr>,
    pub(crate) items: Vec<usize>,
}

/// `[NOT] EXISTS` or `[NOT] IN`, perhaps within the window of both sides.
#[derive(Debug, Clone)]
pub(crate) struct Semi {
    pub(crate) left: Box<Node>,
    pub(crate) right: Box<Node>,
    pub(crate) window: Option<[(usize, usize); 2]>,
    pub(crate) on: (usize, usize),
    pub(crate) is_in: bool,
    pub(crate) negated: bool,
    pub(crate) items: Vec<usize>,
}

/// The columns of the left side, plus the result of a subquery over the right side for each row.
#[derive(Debug, Clone)]
pub(crate) struct Subquery {
    pub(crate) left: Box<Node>,
    pub(crate) right: Box<Node>,
    /// Columns of both sides that its WHERE wants to be equal.
    pub(crate) correlated: Option<(usize, usize)>,
    pub(crate) question: Question,
}

/// The kind of subquery. Boolean results are 1, 0 and NULL.
#[derive(Debug, Clone)]
pub(crate) enum Question {
    Exists,
    In(usize, usize),
    Scalar(Call),
}

/// `INTERSECT [ALL]` or `EXCEPT [ALL]`.
#[derive(Debug, Clone)]
pub(crate) struct Set {
    pub(crate) left: Box<Node>,
    pub(crate) right: Box<Node>,
    pub(crate) is_except: bool,
    pub(crate) all: bool,
}

/// The columns of the input, and a function OVER the rows of each key.
#[derive(Debug, Clone)]
pub(crate) struct Over {
    pub(crate) input: Box<Node>,
    pub(crate) keys: Vec<usize>,
    /// Columns, and whether they descend; NULL is least.
    pub(crate) order_by: Vec<(usize, bool)>,
    pub(crate) call: OverCall,
    /// A bound on the function's value: of a rank, this is Top-N.
    pub(crate) at_most: Option<i64>,
}

#[derive(Debug, Clone)]
pub(crate) enum OverCall {
    Number,
    Rank,
    DenseRank,
    /// Of all rows up to the last peer.
    Range(Call),
    /// Of the row and so many before it.
    Rows(Call, usize),
    /// A column of the row so many later (LEAD) or, if negative, before (LAG).
    Shifted(usize, isize),
    /// `window_start` or `window_end` of SESSION, by the time that rows are ordered by first.
    Session {
        gap_ms: i64,
        is_end: bool,
    },
}

impl Node {
    pub(crate) fn inputs(&self) -> Vec<&Self> {
        match &self.op {
            Op::Scan(_) => Vec::new(),
            Op::Select { input, .. }
            | Op::Window { input, .. }
            | Op::Distinct { input, .. }
            | Op::Unnest { input, .. }
            | Op::Limit { input, .. }
            | Op::Drawn { input } => {
                vec![input]
            }
            Op::Aggregate(aggregate) => vec![&aggregate.input],
            Op::Join(join) => vec![&join.left, &join.right],
            Op::Semi(semi) => vec![&semi.left, &semi.right],
            Op::Subquery(subquery) => vec![&subquery.left, &subquery.right],
            Op::Union(left, right) => vec![left, right],
            Op::Set(set) => vec![&set.left, &set.right],
            Op::Over(over) => vec![&over.input],
        }
    }

    /// Tells whether rows may come out long after the last one has gone in.
    pub(crate) fn has_times(&self) -> bool {
        let is_time = |column: &Column| column.role != Role::Plain;
        let passes_times = !matches!(self.op, Op::Scan(_)) && self.columns.iter().any(is_time);
        passes_times || self.inputs().into_iter().any(Self::has_times)
    }

    /// Returns the place of the first column for which `is` holds.
    pub(crate) fn find(&self, is: impl Fn(&Column) -> bool) -> Option<usize> {
        self.columns.iter().position(is)
    }

    /// Returns the window that rows carry, with the columns of its start and end.
    pub(crate) fn window(&self) -> Option<(Window, usize, usize)> {
        self.window_among(&(0..self.columns.len()).collect::<Vec<_>>())
    }

    /// Returns the window whose start and end are among these columns.
    pub(crate) fn window_among(&self, columns: &[usize]) -> Option<(Window, usize, usize)> {
        columns.iter().find_map(|start| {
            let Role::Start(window) = self.columns[*start].role else { return None };
            let is_end = |column: &&usize| self.columns[**column].role == Role::End(window);
            columns.iter().find(is_end).map(|end| (window, *start, *end))
        })
    }
}

/// Names what a query consists of, so that faults of one cause can be told from others.
pub(crate) fn parts(node: &Node) -> BTreeSet<String> {
    let own = match &node.op {
        Op::Scan(_) => String::new(),
        Op::Select { filter, .. } if filter.is_none() => String::new(),
        Op::Select { .. } => "WHERE".to_owned(),
        Op::Window { window, .. } if window.processing => "window of PROCTIME()".to_owned(),
        Op::Window { .. } => "window".to_owned(),
        Op::Aggregate(aggregate) if aggregate.input.window_among(&aggregate.keys).is_some() => {
            "GROUP BY window".to_owned()
        }
        Op::Aggregate(_) => "GROUP BY".to_owned(),
        Op::Distinct { .. } => "DISTINCT".to_owned(),
        Op::Join(Join { kind, bound, .. }) => match bound {
            Bound::Window(_) => format!("{kind:?} window join"),
            Bound::Interval(_) => format!("{kind:?} interval join"),
            Bound::Lookup(_) => format!("{kind:?} lookup join"),
            Bound::None => format!("{kind:?} join"),
        },
        Op::Semi(Semi { is_in, negated, .. }) => {
            format!(
                "{}{}",
                if *negated { "NOT " } else { "" },
                if *is_in { "IN" } else { "EXISTS" }
            )
        }
        Op::Union(..) => "UNION ALL".to_owned(),
        Op::Set(_) => "INTERSECT or EXCEPT".to_owned(),
        Op::Over(_) => "OVER".to_owned(),
        Op::Unnest { .. } => "UNNEST".to_owned(),
        Op::Subquery(_) => "subquery".to_owned(),
        Op::Limit { .. } => "LIMIT".to_owned(),
        Op::Drawn { .. } => "RAND".to_owned(),
    };
    let mut all = node.inputs().into_iter().flat_map(parts).collect::<BTreeSet<_>>();
    if !own.is_empty() {
        all.insert(own);
    }
    all
}
