//! The model: a random graph of relations, their queries, and every state that has become durable.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::array::{AsArray as _, Int8Array, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Int64Type, Schema, SchemaRef};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::{Definition, Following, Timestamp};
use rainstorm_relation::Part;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::state::record::{Input, ViewSpec};

/// Rows of one column, each with its count. A negative value stands for an unmanaged source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Rows(BTreeMap<i64, i64>);

impl Rows {
    pub(crate) fn of(values: &[i64]) -> Self {
        let mut rows = Self::default();
        for value in values {
            rows.add(*value, 1);
        }
        rows
    }

    pub(crate) fn add(&mut self, value: i64, weight: i64) {
        let count = self.0.entry(value).or_default();
        *count += weight;
        if *count == 0 {
            self.0.remove(&value);
        }
    }

    pub(crate) fn add_batch(&mut self, batch: &Batch) {
        for (row, value) in batch.column(0).as_primitive::<Int64Type>().values().iter().enumerate()
        {
            self.add(*value, batch.weights().map_or(1, |weights| weights.value(row).into()));
        }
    }

    pub(crate) fn add_parts<'a>(&mut self, parts: impl IntoIterator<Item = &'a Part>) {
        for part in parts {
            let Part::Rows(batch) = part else { panic!("small parts are inline") };
            self.add_batch(batch);
        }
    }

    pub(crate) fn minus(&self, other: &Self) -> Self {
        let mut rest = self.clone();
        for (value, count) in &other.0 {
            rest.add(*value, -count);
        }
        rest
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = i64> {
        self.0.keys().copied()
    }

    pub(crate) fn parts(&self) -> Vec<Part> {
        let repeated = |(value, count): (&i64, &i64)| {
            std::iter::repeat_n((*value, count.signum() as i8), count.unsigned_abs() as usize)
        };
        let (values, weights): (Vec<i64>, Vec<i8>) = self.0.iter().flat_map(repeated).unzip();
        if values.is_empty() {
            return Vec::new();
        }
        let rows =
            RecordBatch::try_new(schema(), vec![Arc::new(Int64Array::from(values))]).unwrap();
        vec![Part::Rows(Batch::changes(rows, Int8Array::from(weights)).unwrap())]
    }

    fn sum(&self) -> i64 {
        self.0.iter().map(|(value, count)| value * count).sum()
    }
}

fn schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("n", DataType::Int64, true)]))
}

/// Returns the definition of a relation of such rows.
pub(crate) fn definition(name: &str) -> Arc<Definition> {
    let path = format!("sdfs:///tables/{name}-0123456789ab-1-1");
    let options = [("path".to_owned(), path), ("format".to_owned(), "parquet".to_owned())];
    Arc::new(Definition {
        name: name.to_owned(),
        options: options.into(),
        schema: schema(),
        key: Vec::new(),
        partition_by: Vec::new(),
        kind_column: None,
        is_log: false,
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Table,
    /// A view without managed inputs.
    Untimed,
    /// A view whose rows change with every change of an input.
    Plain,
    /// A view whose rows often stay as they are.
    Coarse,
    /// A view that also reads an unmanaged source.
    Restless,
    /// A view with a time predicate.
    Clock,
}

/// A relation. Its inputs come before it in the graph.
pub(super) struct Node {
    pub(super) kind: Kind,
    pub(super) inputs: Vec<usize>,
    pub(super) period_ms: u64,
    pub(super) definition: Arc<Definition>,
    pub(super) is_defined: bool,
    /// The timestamp at which its job has finished.
    pub(super) finished: Option<Timestamp>,
    /// Its durable rows from each timestamp on.
    pub(super) history: Vec<(Timestamp, Rows)>,
}

impl Node {
    pub(super) fn url(&self) -> String {
        self.definition.url().to_owned()
    }

    /// Returns whether its job takes ticks.
    pub(super) fn is_ticked(&self) -> bool {
        !self.inputs.is_empty() && self.finished.is_none()
    }

    /// Returns its last change up to a timestamp, and its rows after that.
    pub(super) fn at(&self, at: Timestamp) -> &(Timestamp, Rows) {
        &self.history[self.history.partition_point(|(from, _)| *from <= at) - 1]
    }

    pub(super) fn latest(&self) -> &Rows {
        &self.at(Timestamp::MAX).1
    }

    /// Evaluates its query, without the row of an unmanaged source.
    pub(super) fn query<'a>(&self, inputs: impl Iterator<Item = &'a Rows>, at: Timestamp) -> Rows {
        let digest = inputs.zip(1..).map(|(rows, factor)| factor * rows.sum()).sum::<i64>();
        let digest = digest.rem_euclid(1_000_003);
        match self.kind {
            Kind::Coarse => Rows::of(&[digest % 2]),
            Kind::Clock => Rows::of(&[digest % 2, 2 + at.ms() / 400]),
            _ => Rows::of(&[digest]),
        }
    }
}

/// All relations.
pub(super) struct Graph(pub(super) Vec<Node>);

impl Graph {
    pub(super) fn random(random: &mut StdRng) -> Self {
        use Kind::{Clock, Coarse, Plain, Restless, Table, Untimed};
        let (tables, views) = (random.random_range(1..=3), random.random_range(1..=7));
        // Half of the graphs can become entirely idle.
        let kinds = [Plain, Plain, Plain, Coarse, Coarse, Untimed, Restless, Clock];
        let kinds = &kinds[..if random.random_bool(0.5) { 6 } else { 8 }];
        let node = |index: usize| {
            let kind = if index < tables { Table } else { *kinds.choose(random).unwrap() };
            let count =
                if matches!(kind, Table | Untimed) { 0 } else { random.random_range(1..=3) };
            Node {
                kind,
                inputs: (0..count).map(|_| random.random_range(0..index)).collect(),
                period_ms: *[8, 40, 75, 300].choose(random).unwrap(),
                definition: definition(&format!("r{index}")),
                is_defined: kind == Table,
                finished: None,
                history: vec![Default::default()],
            }
        };
        Self((0..tables + views).map(node).collect())
    }

    pub(super) fn spec(&self, view: usize) -> ViewSpec {
        let input = |input: &usize| Input {
            relation: Arc::clone(&self.0[*input].definition),
            following: Following::Changes,
        };
        let Node { inputs, period_ms, kind, .. } = &self.0[view];
        let (inputs, uses_clock) = (inputs.iter().map(input).collect(), *kind == Kind::Clock);
        ViewSpec { inputs, period_ms: *period_ms, uses_clock }
    }

    /// Returns the views with ticks among these relations and their ancestors.
    pub(super) fn ancestry(&self, relations: &[usize]) -> BTreeSet<usize> {
        let views = relations.iter().copied().filter(|index| self.0[*index].is_ticked());
        views
            .flat_map(|view| self.ancestry(&self.0[view].inputs).into_iter().chain([view]))
            .collect()
    }

    /// Checks that a view and its ancestors equal their queries over their inputs at a timestamp.
    pub(super) fn check_exact(&self, index: usize, at: Timestamp) {
        let node = &self.0[index];
        if node.inputs.is_empty() || node.finished.is_some_and(|finished| finished <= at) {
            return;
        }
        let expected = node.query(node.inputs.iter().map(|input| &self.0[*input].at(at).1), at);
        let mut rows = node.at(at).1.clone();
        rows.0.retain(|value, _| *value >= 0);
        assert_eq!(rows, expected, "wrong rows: r{index} differs from its query at {at}");
        for input in &node.inputs {
            self.check_exact(*input, at);
        }
    }
}
