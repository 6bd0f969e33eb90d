//! Generates queries without a time bound, which emit retractions.

use super::Generator;
use crate::plans::expression::Expr;
use crate::plans::table::{CHANGELOG, Table, UPSERTS};
use crate::plans::tree::{
    Aggregate, Bound, Call, Column, Function, Join, JoinKind, Node, Op, Over, OverCall, Question,
    Role, Semi, Set, Subquery,
};
use crate::plans::value::Type;

/// The event time of a stream.
const TIME: usize = 4;

impl Generator<'_> {
    /// Makes rows of a number, a text and perhaps more, none of which is a time.
    pub(super) fn updated(&mut self, depth: usize) -> Node {
        let Some(below) = depth.checked_sub(1) else {
            let rows = match self.random.below(20) {
                0..3 => self.anything(),
                3..9 => self.node(Op::Scan(CHANGELOG), Table::columns(CHANGELOG)),
                9..12 => self.node(Op::Scan(UPSERTS), Table::columns(UPSERTS)),
                12 => self.windows_of_updates(),
                _ => self.scan(),
            };
            return self.three_columns(rows);
        };
        let input = self.updated(below);
        let other_depth = self.random.below(depth);
        let other = self.updated(other_depth);
        let rows = match self.random.below(21) {
            0..3 => self.unbounded_join(input, other),
            3..5 => self.unbounded_semi(input, other),
            5 => self.set(input, other),
            6..9 => return self.over(input),
            9 => self.select(input),
            10 => self.unnest(input),
            11 => self.rollup(input),
            12..14 => return self.subquery(input, other),
            14 => self.limit(input),
            15 => self.drawn(input),
            16 => self.union(input, other),
            17 => self.distinct(input),
            _ => self.aggregate(input),
        };
        self.three_columns(rows)
    }

    fn three_columns(&mut self, input: Node) -> Node {
        let has_floats = input.find(|column| column.of == Type::Float).is_some();
        let last = if has_floats && self.random.percent(50) { Type::Float } else { Type::Int };
        self.exact(input, &[Type::Int, Type::Text, last])
    }

    /// Gives the columns of an input names of their own, and adds a number.
    pub(super) fn with_number(&mut self, input: &Node) -> Vec<Column> {
        let mut columns = input.columns.iter().map(|it| self.renamed(it)).collect::<Vec<_>>();
        columns.push(self.new_column(Type::Int));
        columns
    }

    /// Makes an aggregate whose result is an integer.
    fn number_call(&mut self, input: &Node) -> Option<Call> {
        self.call(input, &Function::PLAIN).filter(|call| call.result(input) == Type::Int)
    }

    /// Chooses so many columns to sort by.
    fn order(&mut self, input: &Node, sorted: usize) -> Vec<(usize, bool)> {
        let count = input.columns.len();
        let first = self.random.below(count);
        (first..first + sorted).map(|at| (at % count, self.random.percent(50))).collect()
    }

    fn subquery(&mut self, left: Node, right: Node) -> Node {
        let correlated = self.equal_columns(&left, &right).filter(|_| self.random.percent(50));
        let question = match (self.number_call(&right), self.equal_columns(&left, &right)) {
            (Some(call), _) if self.random.percent(60) => Question::Scalar(call),
            (_, Some((l, r))) if self.random.percent(70) => Question::In(l, r),
            _ => Question::Exists,
        };
        let columns = self.with_number(&left);
        let (left, right) = (Box::new(left), Box::new(right));
        self.node(Op::Subquery(Subquery { left, right, correlated, question }), columns)
    }

    fn limit(&mut self, input: Node) -> Node {
        let (order_by, offset) = (self.order(&input, input.columns.len()), self.random.below(3));
        let places = offset..offset + 1 + self.random.below(4);
        let columns = input.columns.iter().map(|it| self.renamed(it)).collect();
        self.node(Op::Limit { input: Box::new(input), order_by, places }, columns)
    }

    fn drawn(&mut self, input: Node) -> Node {
        let columns = input.columns.iter().map(|it| self.renamed(it)).collect();
        self.node(Op::Drawn { input: Box::new(input) }, columns)
    }

    /// Makes rows of two numbers and an event time.
    fn times(&mut self) -> Node {
        let input = Box::new(self.scan());
        let columns = [0, 1, TIME].map(|it| self.renamed(&input.columns[it])).into();
        self.node(
            Op::Select { input, items: [0, 1, TIME].map(Expr::Column).into(), filter: None },
            columns,
        )
    }

    /// Makes rows of a number, a text and a time that changes.
    pub(super) fn latest_times(&mut self) -> Node {
        let (input, keys) = (Box::new(self.scan()), vec![0, 2]);
        let columns = [Type::Int, Type::Text, Type::Time].map(|of| self.new_column(of)).into();
        let calls = vec![Call { function: Function::Max, column: TIME, filter: None }];
        let latest = Aggregate { input, filter: None, keys, rollup: false, calls, having: None };
        self.node(Op::Aggregate(latest), columns)
    }

    /// Makes OVER by event time, or sessions, which may be of times that change.
    pub(super) fn in_order_of_time(&mut self) -> Node {
        let is_updated = self.random.percent(30);
        let input = Box::new(if is_updated { self.latest_times() } else { self.times() });
        let aggregate = self.call(&input, &Function::PLAIN).filter(|_| !is_updated);
        let (call, of) = match aggregate {
            Some(call) if self.random.percent(50) => (OverCall::Range(call), Type::Int),
            Some(call) => (OverCall::Rows(call, self.random.below(4)), Type::Int),
            None => {
                let (gap_ms, is_end) = (self.random.between(1, 4) * 1000, self.random.percent(50));
                (OverCall::Session { gap_ms, is_end }, Type::Time)
            }
        };
        let sorted = if matches!(call, OverCall::Rows(..)) { 3 } else { 1 };
        let order_by = [2, 0, 1].map(|column| (column, false))[..sorted].to_vec();
        let keys = Vec::from_iter(self.random.percent(70).then_some(0));
        let mut columns = input.columns.iter().map(|it| self.new_column(it.of)).collect::<Vec<_>>();
        columns.push(self.new_column(of));
        self.node(Op::Over(Over { input, keys, order_by, call, at_most: None }), columns)
    }

    /// Selects columns of these types, and computes those that are not there.
    fn exact(&mut self, input: Node, types: &[Type]) -> Node {
        let items = types.iter().map(|of| {
            let columns = input.columns.iter().enumerate();
            let fitting = columns.filter(|(_, it)| it.of == *of && it.role == Role::Plain);
            match &fitting.map(|(index, _)| index).collect::<Vec<_>>()[..] {
                [] => self.expression(&input.columns, *of, 1),
                // Of an infinity this makes a NaN with the sign bit.
                [first, ..] if *of == Type::Float && self.random.percent(40) => {
                    let [a, b, c] = [*first; 3].map(|it| Box::new(Expr::Column(it)));
                    Expr::Arithmetic('+', a, Box::new(Expr::Arithmetic('-', b, c)))
                }
                fitting => Expr::Column(*self.random.pick(fitting)),
            }
        });
        let items = items.collect();
        let columns = types.iter().map(|of| self.new_column(*of)).collect();
        self.node(Op::Select { input: Box::new(input), items, filter: None }, columns)
    }

    fn unnest(&mut self, input: Node) -> Node {
        let numbers = (0..input.columns.len()).filter(|at| input.columns[*at].of == Type::Int);
        let elements = numbers.collect();
        let columns = self.with_number(&input);
        self.node(Op::Unnest { input: Box::new(input), elements }, columns)
    }

    fn rollup(&mut self, input: Node) -> Node {
        let keys = (0..=self.random.below(2)).collect();
        let mut node = self.grouped(input, keys);
        if let Op::Aggregate(aggregate) = &mut node.op {
            aggregate.rollup = true;
        }
        node
    }

    fn unbounded_join(&mut self, left: Node, right: Node) -> Node {
        let Some(pair) = self.equal_columns(&left, &right) else { return left };
        let kinds = [JoinKind::Inner, JoinKind::Left, JoinKind::Right, JoinKind::Full];
        let kind = *self.random.pick(&kinds);
        let mut condition = self.join_condition(&left, &right, 35);
        let on = Vec::from_iter(self.random.percent(75).then_some(pair));
        if on.is_empty() {
            let [l, r] = [pair.0, left.columns.len() + pair.1].map(|it| Box::new(Expr::Column(it)));
            let first = if self.random.percent(70) {
                Expr::Distinct(true, l, r)
            } else {
                Expr::Compare("<", l, r)
            };
            condition =
                Some(condition.into_iter().fold(first, |a, b| Expr::And(a.into(), b.into())));
        }
        let (items, columns) = self.joined_columns(&left, &right, kind);
        let (left, right) = (Box::new(left), Box::new(right));
        let join = Join { kind, left, right, bound: Bound::None, on, condition, items };
        self.node(Op::Join(join), columns)
    }

    fn unbounded_semi(&mut self, left: Node, right: Node) -> Node {
        let Some(on) = self.equal_columns(&left, &right) else { return left };
        let (is_in, negated) = (self.random.percent(50), self.random.percent(50));
        let columns = left.columns.iter().map(|column| self.renamed(column)).collect();
        let items = (0..left.columns.len()).collect();
        let (left, right) = (Box::new(left), Box::new(right));
        self.node(Op::Semi(Semi { left, right, window: None, on, is_in, negated, items }), columns)
    }

    fn set(&mut self, left: Node, right: Node) -> Node {
        let first = *self.random.pick(&[Type::Int, Type::Int, Type::Float]);
        let types = &[first, Type::Text][..=self.random.below(2)];
        let (left, right) = (Box::new(self.exact(left, types)), Box::new(self.exact(right, types)));
        let columns = types.iter().map(|of| self.new_column(*of)).collect();
        let (is_except, all) = (self.random.percent(50), self.random.percent(50));
        self.node(Op::Set(Set { left, right, is_except, all }), columns)
    }

    fn over(&mut self, input: Node) -> Node {
        let count = input.columns.len();
        let aggregate = self.call(&input, &Function::PLAIN).filter(|_| self.random.percent(60));
        let of = aggregate.as_ref().map_or(Type::Int, |call| call.result(&input));
        let call = match aggregate {
            Some(call) if self.random.percent(50) => OverCall::Range(call),
            Some(call) => OverCall::Rows(call, self.random.below(4)),
            None if self.random.percent(25) => {
                OverCall::Shifted(0, *self.random.pick(&[-2, -1, 1, 2]))
            }
            None => {
                self.random.pick(&[OverCall::Number, OverCall::Rank, OverCall::DenseRank]).clone()
            }
        };
        // Where the order of peers counts, only equal rows are peers.
        let counts = matches!(call, OverCall::Number | OverCall::Rows(..) | OverCall::Shifted(..));
        let order_by = self.order(&input, if counts { count } else { 1 });
        let keys = (0..count).filter(|_| self.random.percent(25)).collect();
        let at_most =
            (of == Type::Int && self.random.percent(60)).then(|| self.random.between(1, 3));
        let mut columns = self.with_number(&input);
        columns[count].of = of;
        self.node(Op::Over(Over { input: Box::new(input), keys, order_by, call, at_most }), columns)
    }
}
