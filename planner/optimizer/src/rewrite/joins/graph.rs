//! A tree of regular inner, semi and anti joins, as its inputs and the predicates between them.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use datafusion::common::{Column, DFSchema, JoinConstraint, JoinType, NullEquality};
use datafusion::error::Result;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Expr, ExprSchemable, Join, LogicalPlan, Operator, Projection, binary_expr,
};
use rainstorm_binder::inspect::can_fail;
use rainstorm_binder::stream::{Derived, JoinMethod, conditions};
use rainstorm_catalog::CatalogTable;

/// A set of a graph's inputs, with one bit for each.
pub(super) type Inputs = u64;

/// Joins the results that have these two inputs, as the left and the right side.
pub(super) type Step = [usize; 2];

/// The joins below one node whose order is free.
pub(super) struct JoinGraph<'a> {
    /// In the written order.
    pub(super) inputs: Vec<Input<'a>>,
    pub(super) keys: Vec<Key>,
    /// The other predicates.
    pub(super) conditions: Vec<Condition>,
    /// The sets of columns that the keys make equal, each column with its input.
    pub(super) classes: Vec<Vec<(usize, Column)>>,
    /// The order as it is written.
    pub(super) written: Vec<Step>,
}

/// One of the relations that are joined.
pub(super) struct Input<'a> {
    pub(super) node: &'a Derived<'a>,
    /// The semi or anti join whose right side it is, and the inputs that its left side needs.
    pub(super) filters: Option<(&'a Join, Inputs)>,
}

/// An equality of an inner join.
pub(super) struct Key {
    operands: [Expr; 2],
    /// The inputs whose columns it has.
    uses: Inputs,
    /// The inputs that each operand [needs](JoinGraph::needs).
    pub(super) needs: [Inputs; 2],
    nulls: NullEquality,
    /// Whether its operands are members of a class.
    pub(super) is_in_class: bool,
}

/// A predicate of an inner join that is not a key.
pub(super) struct Condition {
    pub(super) predicate: Expr,
    /// The inputs whose columns it has. Filter pushdown moves it to their first join.
    uses: Inputs,
    /// The inputs that it [needs](JoinGraph::needs).
    pub(super) needs: Inputs,
}

/// Returns whether a set has all the inputs of another.
pub(super) fn covers(set: Inputs, needed: Inputs) -> bool {
    needed & !set == 0
}

/// Returns whether the join of two sides is the first to have all the needed inputs.
pub(super) fn completes([left, right]: [Inputs; 2], needed: Inputs) -> bool {
    covers(left | right, needed) && !covers(left, needed) && !covers(right, needed)
}

/// Returns how many of a node's first inputs may belong to the same graph as the node.
pub(super) fn continues_in(node: &Derived<'_>) -> Result<usize> {
    Ok(match (node.plan, node.inputs.as_slice()) {
        (LogicalPlan::Projection(select), [input]) => {
            let only_selects = select.expr.iter().all(|it| matches!(it, Expr::Column(_)));
            usize::from(only_selects && continues_in(input)? > 0)
        }
        (LogicalPlan::Join(join), [left, right]) => {
            let method = JoinMethod::of(join, &left.properties, &right.properties)?;
            let is_volatile = node.plan.expressions().iter().any(Expr::is_volatile);
            match join.join_type {
                _ if is_volatile || !matches!(method, JoinMethod::Unbounded(None)) => 0,
                JoinType::Inner => 2,
                JoinType::LeftSemi | JoinType::LeftAnti => 1,
                _ => 0,
            }
        }
        _ => 0,
    })
}

impl<'a> JoinGraph<'a> {
    /// Returns the graph that begins at a join, if it has at least three inputs.
    pub(super) fn of(node: &'a Derived<'a>) -> Result<Option<Self>> {
        let (inputs, keys, conditions, classes, written) = Default::default();
        let mut graph = Self { inputs, keys, conditions, classes, written };
        let is_join = matches!(node.plan, LogicalPlan::Join(_));
        if !is_join || graph.add(node)?.is_none() || graph.inputs.len() < 3 {
            return Ok(None);
        }
        Ok(Some(graph))
    }

    /// Adds a node, and returns its inputs. Returns `None` if they do not fit into the graph.
    fn add(&mut self, node: &'a Derived<'a>) -> Result<Option<Inputs>> {
        let parts = continues_in(node)?;
        let LogicalPlan::Join(join) = node.plan else {
            return if parts > 0 { self.add(&node.inputs[0]) } else { Ok(self.add_input(node)) };
        };
        if parts == 0 {
            return Ok(self.add_input(node));
        }
        let Some(left) = self.add(&node.inputs[0])? else { return Ok(None) };
        let right =
            if parts == 2 { self.add(&node.inputs[1])? } else { self.add_input(&node.inputs[1]) };
        let Some(right) = right else { return Ok(None) };
        let step = [left, right].map(|side| side.trailing_zeros() as usize);
        self.written.push(step);
        let schema = join.left.schema().join(join.right.schema())?;
        if parts == 2 {
            self.add_predicates(join, [left, right], &schema)?;
        } else {
            let predicates = join.on.iter().map(|(key, _)| key).chain(&join.filter);
            let needs = predicates.fold(0, |all, it| all | self.needs(it, left, &schema));
            self.inputs[step[1]].filters = Some((join, if needs == 0 { left } else { needs }));
        }
        Ok(Some(left | right))
    }

    fn add_input(&mut self, node: &'a Derived<'a>) -> Option<Inputs> {
        // The projections between the joins may have kept two columns of one name apart.
        let is_distinct = |other: &Input<'_>| {
            let other = other.node.plan.schema();
            node.plan.schema().join(other).and_then(|both| both.check_names()).is_ok()
        };
        let set = Inputs::checked_shl(1, self.inputs.len() as u32)?;
        self.inputs.iter().all(is_distinct).then(|| {
            self.inputs.push(Input { node, filters: None });
            set
        })
    }

    fn add_predicates(&mut self, join: &Join, sides: [Inputs; 2], schema: &DFSchema) -> Result<()> {
        for (left, right) in &join.on {
            let needs = [self.needs(left, sides[0], schema), self.needs(right, sides[1], schema)];
            let [one, other] = needs.map(|it| it.trailing_zeros() as usize);
            let is_plain = join.null_equality == NullEquality::NullEqualsNothing
                && left.get_type(schema)? == right.get_type(schema)?;
            let columns = left.try_as_col().zip(right.try_as_col()).filter(|_| is_plain);
            if let Some((left, right)) = columns {
                unite(&mut self.classes, [(one, left.clone()), (other, right.clone())]);
            }
            let (operands, nulls) = ([left.clone(), right.clone()], join.null_equality);
            let uses = self.uses(left, sides[0]) | self.uses(right, sides[1]);
            self.keys.push(Key { operands, uses, needs, nulls, is_in_class: columns.is_some() });
        }
        let all = sides[0] | sides[1];
        for predicate in conditions(join) {
            let needs =
                Some(self.needs(&predicate, all, schema)).filter(|it| completes(sides, *it));
            let (uses, needs) = (self.uses(&predicate, all), needs.unwrap_or(all));
            self.conditions.push(Condition { predicate, uses, needs });
        }
        Ok(())
    }

    /// Returns which of the `written` inputs have columns in an expression.
    fn uses(&self, expr: &Expr, written: Inputs) -> Inputs {
        let columns = expr.column_refs();
        let has_column = |input: &Input<'_>| {
            let own = input.node.plan.schema();
            columns.iter().any(|column| own.has_column(column))
        };
        let used = self.inputs.iter().enumerate().filter(|(_, input)| has_column(input));
        used.fold(0, |all, (index, _)| all | 1 << index) & written
    }

    /// Returns which of the `written` inputs must be joined before an expression is evaluated. If it can
    /// fail, that is all of them, so that it sees no row that the written order would have dropped.
    fn needs(&self, expr: &Expr, written: Inputs, schema: &DFSchema) -> Inputs {
        let used = self.uses(expr, written);
        if used == 0 || can_fail(expr, schema) { written } else { used }
    }

    /// Returns the inputs that a side of one input filters, if it is the right side of a semi join.
    pub(super) fn filter_of(&self, side: Inputs) -> Option<(&'a Join, Inputs)> {
        self.inputs[side.trailing_zeros() as usize].filters.filter(|_| side.is_power_of_two())
    }

    /// Returns whether two results can be the left and the right side of a join.
    pub(super) fn can_join(&self, sides: [Inputs; 2]) -> bool {
        let keys = self.keys.iter().map(|key| key.needs[0] | key.needs[1]);
        let mut predicates = keys.chain(self.conditions.iter().map(|it| it.needs));
        let is_key_early = |it: &Key| {
            let can_fail = it.uses != it.needs[0] | it.needs[1];
            can_fail && completes(sides, it.uses) && it.left_operand(sides).is_none()
        };
        let is_early =
            |it: &Condition| completes(sides, it.uses) && !covers(sides[0] | sides[1], it.needs);
        self.filter_of(sides[0]).is_none()
            && !self.keys.iter().any(is_key_early)
            && !self.conditions.iter().any(is_early)
            && self.filter_of(sides[1]).is_none_or(|(_, needs)| {
                covers(sides[0], needs) && !predicates.any(|needs| completes(sides, needs))
            })
    }

    /// Joins the plans of the inputs. Returns `None` if the steps do not fit the graph.
    pub(super) fn build(
        &self,
        inputs: Vec<LogicalPlan>,
        steps: &[Step],
    ) -> Result<Option<LogicalPlan>> {
        let mut results: Vec<(Inputs, LogicalPlan)> =
            inputs.into_iter().enumerate().map(|(index, plan)| (1 << index, plan)).collect();
        let mut equal = Vec::new();
        for step in steps {
            let mut take = |input: usize| {
                let input = Inputs::checked_shl(1, input.try_into().ok()?)?;
                Some(results.swap_remove(results.iter().position(|it| covers(it.0, input))?))
            };
            let (Some(left), Some(right)) = (take(step[0]), take(step[1])) else { return Ok(None) };
            let (sides, plans) = ([left.0, right.0], [left.1, right.1].map(Arc::new));
            if !self.can_join(sides) {
                return Ok(None);
            }
            let join = self.join(sides, plans, &mut equal)?;
            results.push((sides[0] | sides[1], LogicalPlan::Join(join)));
        }
        Ok(results.pop().filter(|_| results.is_empty()).map(|(_, plan)| plan))
    }

    /// `equal` has the sets of columns that earlier joins have made equal.
    fn join(
        &self,
        sides: [Inputs; 2],
        [left, right]: [Arc<LogicalPlan>; 2],
        equal: &mut Vec<Vec<Column>>,
    ) -> Result<Join> {
        if let Some((written, _)) = self.filter_of(sides[1]) {
            return Ok(Join { schema: Arc::clone(left.schema()), left, right, ..written.clone() });
        }
        let (mut on, mut nullable_on, mut filter) = (Vec::new(), Vec::new(), Vec::new());
        let mut is_new = |one: &Expr, other: &Expr| {
            let columns = one.try_as_col().cloned().zip(other.try_as_col().cloned());
            columns.is_none_or(|columns| unite(equal, columns.into()))
        };
        for key in self.keys.iter().filter(|it| completes(sides, it.needs[0] | it.needs[1])) {
            let [one, other] = key.operands.clone();
            let (keys, operator) = match key.nulls {
                NullEquality::NullEqualsNothing => (&mut on, Operator::Eq),
                NullEquality::NullEqualsNull => (&mut nullable_on, Operator::IsNotDistinctFrom),
            };
            match key.left_operand(sides) {
                _ if key.is_in_class && !is_new(&one, &other) => {}
                Some(0) => keys.push((one, other)),
                Some(_) => keys.push((other, one)),
                None => filter.push(binary_expr(one, operator, other)),
            }
        }
        // Equalities that follow from the others.
        for [one, other] in self.classes.iter().filter_map(|class| members_on(class, sides)) {
            let key = (Expr::Column(one.1.clone()), Expr::Column(other.1.clone()));
            if is_new(&key.0, &key.1) {
                on.push(key);
            }
        }
        let mut nulls = NullEquality::NullEqualsNothing;
        if on.is_empty() && !nullable_on.is_empty() {
            (on, nulls) = (std::mem::take(&mut nullable_on), NullEquality::NullEqualsNull);
        }
        let nullable = nullable_on.into_iter();
        filter.extend(
            nullable.map(|(one, other)| binary_expr(one, Operator::IsNotDistinctFrom, other)),
        );
        let conditions = self.conditions.iter().filter(|it| completes(sides, it.needs));
        let filter =
            conjunction(filter.into_iter().chain(conditions.map(|it| it.predicate.clone())));
        Join::try_new(left, right, on, filter, JoinType::Inner, JoinConstraint::On, nulls, false)
    }
}

impl Key {
    /// Returns the operand of the left side, if each side of a join has one.
    pub(super) fn left_operand(&self, [left, right]: [Inputs; 2]) -> Option<usize> {
        (0..2).find(|it| covers(left, self.needs[*it]) && covers(right, self.needs[1 - *it]))
    }
}

/// Returns a member of a class on each side of a join, if both have one.
pub(super) fn members_on(
    class: &[(usize, Column)],
    [left, right]: [Inputs; 2],
) -> Option<[&(usize, Column); 2]> {
    let member = |side| class.iter().find(|(input, _)| covers(side, 1 << input));
    Some([member(left)?, member(right)?])
}

/// Merges the sets of two members. Returns false if they were already in the same set.
fn unite<T: PartialEq>(sets: &mut Vec<Vec<T>>, pair: [T; 2]) -> bool {
    if sets.iter().any(|set| pair.iter().all(|member| set.contains(member))) {
        return false;
    }
    let united = pair.into_iter().flat_map(|member| {
        let known = sets.iter().position(|set| set.contains(&member));
        known.map_or_else(|| vec![member], |known| sets.remove(known))
    });
    let united = united.collect();
    sets.push(united);
    true
}

/// Gives reordered joins the columns of the written ones.
pub(super) fn with_columns_of(written: &LogicalPlan, joins: LogicalPlan) -> Result<LogicalPlan> {
    let columns = written.schema().columns().into_iter().map(Expr::Column).collect();
    Projection::try_new(columns, Arc::new(joins)).map(LogicalPlan::Projection)
}

/// Jobs store their orders under this text, so it must not change. It has the tables of each input and
/// the inputs that keys connect, but no filter, which a user may change before a restore.
impl fmt::Display for JoinGraph<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let inputs: Vec<_> = self.inputs.iter().map(|it| tables_of(it.node).join("+")).collect();
        let pairs = self.keys.iter().map(|key| key.needs.map(Inputs::trailing_zeros));
        write!(f, "{} on", inputs.join(", "))?;
        let pairs: BTreeSet<_> = pairs.collect();
        pairs.into_iter().try_for_each(|[one, other]| write!(f, " {one}={other}"))
    }
}

fn tables_of<'a>(node: &Derived<'a>) -> Vec<&'a str> {
    let LogicalPlan::TableScan(scan) = node.plan else {
        return node.inputs.iter().flat_map(tables_of).collect();
    };
    CatalogTable::definition_of(&scan.source).map(|table| table.name.as_str()).into_iter().collect()
}
