//! Queries without a bound on time, whose rows are taken back.

use super::Generator;
use crate::expression::Expr;
use crate::table::{CHANGELOG, Table};
use crate::tree::{
    Aggregate, Bound, Call, Function, Join, JoinKind, Node, Op, Over, OverCall, Role, Semi, Set,
};
use crate::value::Type;

impl Generator<'_> {
    /// Makes rows of a number, a text and perhaps more, none of which is a time.
    pub(super) fn updated(&mut self, depth: usize) -> Node {
        let Some(below) = depth.checked_sub(1) else {
            let rows = match self.random.below(20) {
                0..3 => self.anything(),
                3..9 => self.node(Op::Scan(CHANGELOG), Table::columns(CHANGELOG)),
                _ => self.scan(),
            };
            return self.exact(rows, &[Type::Int, Type::Text, Type::Int]);
        };
        let input = self.updated(below);
        let other_depth = self.random.below(depth);
        let other = self.updated(other_depth);
        let rows = match self.random.below(14) {
            0..3 => self.unbounded_join(input, other),
            3..5 => self.unbounded_semi(input, other),
            5 => self.set(input, other),
            6..9 => return self.over(input),
            9 => self.select(input),
            10 => self.unnest(input),
            11 => self.rollup(input),
            _ => self.aggregate(input),
        };
        self.exact(rows, &[Type::Int, Type::Text, Type::Int])
    }

    /// Makes OVER by event time, or sessions, which may be of times that change.
    pub(super) fn in_order_of_time(&mut self) -> Node {
        const TIME: usize = 4;
        let (input, is_updated) = (Box::new(self.scan()), self.random.percent(30));
        let mut columns = Vec::from([0, 1, TIME].map(|it| self.renamed(&input.columns[it])));
        let op = if is_updated {
            columns[1] = self.new_column(Type::Text);
            columns[2].role = Role::Plain;
            let calls = vec![Call { function: Function::Max, column: TIME, filter: None }];
            Op::Aggregate(Aggregate {
                input,
                filter: None,
                keys: vec![0, 2],
                rollup: false,
                calls,
                having: None,
            })
        } else {
            Op::Select { input, items: [0, 1, TIME].map(Expr::Column).into(), filter: None }
        };
        let input = Box::new(self.node(op, columns));
        let aggregate =
            self.call(&input).filter(|it| !is_updated && it.function != Function::Average);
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
        let mut columns = input.columns.iter().map(|it| self.renamed(it)).collect::<Vec<_>>();
        columns.push(self.new_column(Type::Int));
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
        let Some(on) = self.equal_columns(&left, &right) else { return left };
        let kinds = [JoinKind::Inner, JoinKind::Left, JoinKind::Right, JoinKind::Full];
        let kind = *self.random.pick(&kinds);
        let condition = self.join_condition(&left, &right, 35);
        let (items, columns) = self.joined_columns(&left, &right, kind);
        let (left, right) = (Box::new(left), Box::new(right));
        let join = Join { kind, left, right, bound: Bound::None, on: vec![on], condition, items };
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
        let types = &[Type::Int, Type::Text][..=self.random.below(2)];
        let (left, right) = (Box::new(self.exact(left, types)), Box::new(self.exact(right, types)));
        let columns = types.iter().map(|of| self.new_column(*of)).collect();
        let (is_except, all) = (self.random.percent(50), self.random.percent(50));
        self.node(Op::Set(Set { left, right, is_except, all }), columns)
    }

    fn over(&mut self, input: Node) -> Node {
        let count = input.columns.len();
        let aggregate = self.call(&input).filter(|call| {
            input.columns[call.column].of == Type::Int && call.function != Function::Average
        });
        let call = match aggregate.filter(|_| self.random.percent(60)) {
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
        let sorted = if counts { count } else { 1 };
        let first = self.random.below(count);
        let order_by = (first..first + sorted).map(|at| (at % count, self.random.percent(50)));
        let order_by = order_by.collect();
        let keys = (0..count).filter(|_| self.random.percent(25)).collect();
        let at_most = self.random.percent(60).then(|| self.random.between(1, 3));
        let mut columns = input.columns.iter().map(|it| self.renamed(it)).collect::<Vec<_>>();
        columns.push(self.new_column(Type::Int));
        self.node(Op::Over(Over { input: Box::new(input), keys, order_by, call, at_most }), columns)
    }
}
