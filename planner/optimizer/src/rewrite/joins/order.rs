//! Chooses the order of a graph's joins.
//!
//! The cost of an order is the number of rows between its joins, since a stream's next join stores
//! each of them. The search is greedy: it always joins the two results that give the fewest rows
//! (Fegaras, 1998).

use datafusion::common::Column;
use rainstorm_binder::execution::Engine;

use super::JoinOrder;
use super::graph::{Inputs, JoinGraph, Step, completes, covers, members_on};
use super::sizes::{ROWS_PER_VALUE, Size, selectivity};

/// The estimates are rough, so the written order stays unless another costs at most this share of it.
const COST_SHARE_MAX: f64 = 0.75;

/// Returns an order that is clearly cheaper than the written one, as text for [`parse`].
pub(super) fn cheaper(graph: &JoinGraph<'_>, engine: Engine, order: JoinOrder) -> Option<String> {
    let counts_rows = order == JoinOrder::Cheapest;
    let model = Model::of(graph);
    let steps = model.greedy(engine)?;
    let (new, written) = (model.cost(&steps)?, model.cost(&graph.written)?);
    let has_fewer_rows = counts_rows && new.rows < COST_SHARE_MAX * written.rows;
    let is_better =
        new.keyless < written.keyless || new.keyless == written.keyless && has_fewer_rows;
    let steps = steps.iter().map(|[left, right]| format!("{left}-{right}"));
    is_better.then(|| steps.collect::<Vec<_>>().join(" "))
}

/// Parses an order such as `1-2 0-1`.
pub(super) fn parse(text: &str) -> Option<Vec<Step>> {
    let step = |step: &str| {
        let (left, right) = step.split_once('-')?;
        Some([left.parse().ok()?, right.parse().ok()?])
    };
    text.split(' ').map(step).collect()
}

/// The result of some of the joins.
#[derive(Debug, Clone, Copy)]
struct Joined {
    inputs: Inputs,
    rows: f64,
}

/// Joins without a key count first, because each runs in one task and cannot spill. One without any
/// predicate counts twice.
#[derive(Debug, Clone, Copy, Default, PartialEq, PartialOrd)]
struct Cost {
    keyless: usize,
    rows: f64,
}

struct Model<'a> {
    graph: &'a JoinGraph<'a>,
    /// The size of each input.
    sizes: Vec<Size>,
    /// The number of distinct values of each class.
    values: Vec<f64>,
}

impl<'a> Model<'a> {
    fn of(graph: &'a JoinGraph<'a>) -> Self {
        let sizes: Vec<Size> = graph.inputs.iter().map(|input| Size::of(input.node)).collect();
        let keys = |input: usize| &graph.inputs[input].node.properties.upsert_keys;
        let is_key = |(input, column): &&(usize, Column)| {
            let column = graph.inputs[*input].node.plan.schema().maybe_index_of_column(column);
            keys(*input).iter().any(|key| key.iter().copied().eq(column))
        };
        // Where no key is declared, the smallest table most likely has one all the same.
        let has_keys = (0..sizes.len()).any(|input| keys(input).iter().any(|it| !it.is_empty()));
        let repeats = if has_keys { ROWS_PER_VALUE } else { 1.0 };
        let values = graph.classes.iter().map(|class| {
            let rows = |(input, _): &(usize, Column)| sizes[*input].unfiltered;
            let smallest = class.iter().map(rows).fold(f64::MAX, f64::min);
            let of_key = class.iter().filter(is_key).map(rows).reduce(f64::max);
            of_key.unwrap_or(smallest / repeats).max(1.0)
        });
        Self { graph, values: values.collect(), sizes }
    }

    fn inputs(&self) -> Vec<Joined> {
        let sizes = self.sizes.iter().enumerate();
        sizes.map(|(index, size)| Joined { inputs: 1 << index, rows: size.rows() }).collect()
    }

    /// Estimates the join of two results.
    fn join(&self, [left, right]: [Joined; 2]) -> Cost {
        let (graph, sides) = (self.graph, [left.inputs, right.inputs]);
        if let Some((join, _)) = graph.filter_of(right.inputs) {
            let kept = self.sizes[right.inputs.trailing_zeros() as usize].kept_by(join.join_type);
            return Cost { keyless: join.on.is_empty().into(), rows: left.rows * kept };
        }
        let classes = graph.classes.iter().zip(&self.values).filter_map(|(class, values)| {
            Some((members_on(class, sides)?.map(|(input, _)| 1 << input), *values))
        });
        let computed = graph.keys.iter().filter(|key| !key.is_in_class).filter_map(|key| {
            let first = key.left_operand(sides)?;
            let needs = [key.needs[first], key.needs[1 - first]];
            Some((needs, self.largest(needs[0]).min(self.largest(needs[1]))))
        });
        let (mut used, mut most, mut all) = ([0; 2], 1.0, 1.0);
        for (needs, values) in classes.chain(computed) {
            used = [used[0] | needs[0], used[1] | needs[1]];
            (most, all) = (values.max(most), values * all);
        }
        // The columns of a composite key are not independent: a table has a row for each combination.
        let combinations = all.min(self.largest(used[0]).min(self.largest(used[1]))).max(most);
        let conditions = graph.conditions.iter().filter(|it| completes(sides, it.needs));
        let kept: f64 = conditions.map(|it| selectivity(&it.predicate)).product();
        let keyless = if used[0] == 0 { 1 + usize::from(kept >= 1.0) } else { 0 };
        Cost { keyless, rows: left.rows * right.rows / combinations * kept }
    }

    /// Returns the unfiltered rows of the largest of some inputs.
    fn largest(&self, inputs: Inputs) -> f64 {
        let sizes = self.sizes.iter().enumerate().filter(|(it, _)| covers(inputs, 1 << it));
        sizes.map(|(_, size)| size.unfiltered).fold(1.0, f64::max)
    }

    /// Replaces two results with their join, and returns its cost.
    fn apply(&self, results: &mut Vec<Joined>, step: Step) -> Option<Cost> {
        let find = |input: usize| results.iter().find(|it| covers(it.inputs, 1 << input)).copied();
        let sides = [find(step[0])?, find(step[1])?];
        let (cost, inputs) = (self.join(sides), sides[0].inputs | sides[1].inputs);
        results.retain(|it| !covers(inputs, it.inputs));
        results.push(Joined { inputs, rows: cost.rows });
        results.sort_by_key(|it| it.inputs.trailing_zeros());
        Some(cost)
    }

    fn cost(&self, steps: &[Step]) -> Option<Cost> {
        let (mut results, mut total) = (self.inputs(), Cost::default());
        for step in steps {
            let cost = self.apply(&mut results, *step)?;
            total.keyless += cost.keyless;
            // The final rows are the same in any order.
            total.rows += if results.len() > 1 { cost.rows } else { 0.0 };
        }
        Some(total)
    }

    fn greedy(&self, engine: Engine) -> Option<Vec<Step>> {
        let (mut results, mut steps) = (self.inputs(), Vec::new());
        while results.len() > 1 {
            let pairs = results
                .iter()
                .enumerate()
                .flat_map(|(index, left)| results[index + 1..].iter().map(|right| [*left, *right]));
            let pairs = pairs.filter(|sides| self.graph.can_join(sides.map(|it| it.inputs)));
            let costs = pairs.map(|sides| (self.join(sides), sides));
            let (_, mut sides) = costs.reduce(|best, it| if it.0 < best.0 { it } else { best })?;
            // The batch engine holds the left side in memory.
            let can_swap =
                engine == Engine::Batch && self.graph.filter_of(sides[1].inputs).is_none();
            if can_swap && sides[1].rows < sides[0].rows {
                sides.reverse();
            }
            let step = sides.map(|it| it.inputs.trailing_zeros() as usize);
            self.apply(&mut results, step)?;
            steps.push(step);
        }
        Some(steps)
    }
}
