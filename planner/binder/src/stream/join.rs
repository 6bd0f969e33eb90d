//! The choice of a join algorithm, and the properties of joins.

use datafusion::common::{JoinSide, JoinType, NullEquality};
use datafusion::error::Result;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Join, Operator};
use rainstorm_core::graph::{ChangelogMode, OneSidedBound};
use rainstorm_core::time::Zone;

use super::aggregate::times_of_window;
use super::as_of::as_of;
use super::interval::{self, Bounds};
use super::property::{
    OutputWatermark, Properties, RowWindow, State, TimeColumn, WindowPart, together,
};
use super::rules::{column_of, unaliased};

/// The algorithm of a streaming join.
#[derive(Debug)]
pub enum JoinMethod {
    /// A lookup join. The right side is a bounded table, which is loaded first.
    Lookup,
    /// A window join. The rows of a window are joined when it closes.
    Window(WindowPairs),
    /// An interval join. Rows match if their times are within the bounds.
    Interval(Bounds),
    /// A regular join, for inputs that have no time bounds or that retract rows. It keeps all rows,
    /// except that one side can expire if time is bounded in one direction.
    Unbounded(Option<OneSidedBound>),
}

/// The windows on which the two sides of a window join are matched.
#[derive(Debug)]
pub struct WindowPairs {
    /// The indices in `Join::on` of the equalities that compare window columns.
    pub on: Vec<usize>,
    pub left: RowWindow,
    pub right: RowWindow,
}

impl JoinMethod {
    /// Chooses the algorithm for a join.
    ///
    /// # Errors
    /// If the join refers to a missing column.
    pub fn of(join: &Join, left: &Properties, right: &Properties) -> Result<Self> {
        if is_lookup(join) {
            return Ok(Self::Lookup);
        }
        let equal_nulls = join.null_equality == NullEquality::NullEqualsNull;
        let marks = join.join_type == JoinType::LeftMark;
        if equal_nulls || marks || together(left.changes, right.changes) == ChangelogMode::Retract {
            return Ok(Self::Unbounded(None));
        }
        if let Some(pairs) = window_pairs(join, left, right) {
            return Ok(Self::Window(pairs));
        }
        let emits_pairs = matches!(
            join.join_type,
            JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full
        );
        Ok(match bounds(join, left, right)?.filter(|_| emits_pairs) {
            Some(bounds) if bounds.one_sided().is_none() => Self::Interval(bounds),
            Some(bounds) if join.join_type == JoinType::Inner => {
                let is_local = left.zone_of(bounds.left_time) != Zone::UTC;
                Self::Unbounded(bounds.one_sided().filter(|_| !is_local))
            }
            _ => Self::Unbounded(None),
        })
    }
}

/// Returns whether the right side of a join is read as of a time.
pub fn is_lookup(join: &Join) -> bool {
    as_of(&join.right).is_some()
}

/// Returns the predicates of a join other than its equi-join keys.
pub fn conditions(join: &Join) -> Vec<Expr> {
    let all = join.filter.as_ref().map_or_default(split_conjunction);
    all.into_iter().cloned().collect()
}

/// A window column that a join equates with the same window column of the other side.
struct Compared {
    /// The equality's index in `Join::on`. Before optimization it is in the filter instead.
    on: Option<usize>,
    part: WindowPart,
    left: RowWindow,
    right: RowWindow,
}

fn compared(join: &Join, left: &Properties, right: &Properties) -> Vec<Compared> {
    let (left_schema, right_schema) = (join.left.schema(), join.right.schema());
    let of_columns = |one: &Expr, other: &Expr| {
        let (one_part, one) = left.times[column_of(one, left_schema)?]?.window()?;
        let (other_part, other) = right.times[column_of(other, right_schema)?]?.window()?;
        let same = one_part == other_part
            && (one.kind.domain, one.kind.zone) == (other.kind.domain, other.kind.zone);
        same.then_some((one_part, one, other))
    };
    let mut found = Vec::new();
    for (place, (one, other)) in join.on.iter().enumerate() {
        if let Some((part, left, right)) = of_columns(one, other) {
            found.push(Compared { on: Some(place), part, left, right });
        }
    }
    for condition in conditions(join) {
        if let Expr::BinaryExpr(BinaryExpr { left: one, op: Operator::Eq, right: other }) =
            unaliased(&condition)
            && let Some((part, left, right)) =
                of_columns(one, other).or_else(|| of_columns(other, one))
        {
            found.push(Compared { on: None, part, left, right });
        }
    }
    found
}

/// Finds the window on which a join matches its sides, by both bounds or by one column that
/// identifies it. If there are several, it is the innermost; the other equalities are ordinary
/// keys.
fn window_pairs(join: &Join, left: &Properties, right: &Properties) -> Option<WindowPairs> {
    let all = compared(join, left, right);
    let mut windows: Vec<(RowWindow, RowWindow)> =
        all.iter().map(|found| (found.left, found.right)).collect();
    windows.sort_by_key(|(left, right)| (left.number, right.number));
    windows.into_iter().find_map(|(left, right)| {
        let of_these: Vec<&Compared> = all
            .iter()
            .filter(|found| found.left.number == left.number && found.right.number == right.number)
            .collect();
        let has = |part| of_these.iter().any(|found| found.part == part);
        let one_part_is_enough = left.kind == right.kind && left.kind.one_part_names_it();
        let (start, end) = (has(WindowPart::Start), has(WindowPart::End));
        let named = one_part_is_enough || (start && end);
        let [left, right] =
            [left, right].map(|it| if start || end { it } else { it.of_its_time() });
        let on = of_these.iter().filter_map(|found| found.on).collect();
        named.then_some(WindowPairs { on, left, right })
    })
}

fn bounds(join: &Join, left: &Properties, right: &Properties) -> Result<Option<Bounds>> {
    let both = join.left.schema().join(join.right.schema())?;
    let left_columns = left.times.len();
    let domain = left.watermark.least(right.watermark).domain();
    let bounds = interval::bounds(&conditions(join), &join.on, |column| {
        let index = both.maybe_index_of_column(column)?;
        let (side, times, column) = match index.checked_sub(left_columns) {
            None => (JoinSide::Left, &left.times, index),
            Some(column) => (JoinSide::Right, &right.times, column),
        };
        let counts = domain.is_some() && times[column]?.above_watermark() == domain;
        let is_fine = interval::is_fine(both.field(index).data_type());
        counts.then_some(interval::Time { side, column, is_fine })
    });
    // An operator has one watermark for both sides.
    Ok(bounds.filter(|it| left.zone_of(it.left_time) == right.zone_of(it.right_time)))
}

/// Derives the properties of a join.
///
/// # Errors
/// If the join refers to a missing column.
pub(super) fn properties(join: &Join, left: &Properties, right: &Properties) -> Result<Properties> {
    let method = JoinMethod::of(join, left, right)?;
    let watermark = left.watermark.least(right.watermark);
    let changes = together(left.changes, right.changes);
    let (left_times, right_times) = (left.times.clone(), renumbered(left, right));
    let joined = |left_times, right_times, watermark, waits, state| Properties {
        changes,
        upsert_keys: Vec::new(),
        times: output_times(join, left_times, right_times),
        watermark,
        waits,
        state,
        bounded: left.bounded && right.bounded,
    };
    Ok(match method {
        JoinMethod::Lookup => Properties {
            changes: left.changes,
            bounded: left.bounded,
            // The lookup table's columns are not time attributes.
            ..joined(left_times, vec![None; right.times.len()], left.watermark, false, State::Table)
        },
        JoinMethod::Window(pairs) => {
            let left_times = times_of_window(left_times, pairs.left, left);
            let of_right = times_of_window(right.times.clone(), pairs.right, right);
            let right_times = shifted(of_right, left.next_window());
            joined(left_times, right_times, watermark, true, State::OpenWindows)
        }
        JoinMethod::Interval(bounds) => {
            let only = |times: Vec<Option<TimeColumn>>, column: usize| {
                let of_column =
                    |(index, time): (usize, Option<TimeColumn>)| time.filter(|_| index == column);
                times.into_iter().enumerate().map(of_column).collect()
            };
            let left_times = only(left_times, bounds.left_time);
            let right_times = only(right_times, bounds.right_time);
            let delayed =
                watermark.domain().map_or(OutputWatermark::None, OutputWatermark::Delayed);
            joined(left_times, right_times, delayed, true, State::Interval)
        }
        // A row may match one of any age.
        JoinMethod::Unbounded(bound) => Properties {
            changes: changes_of(join.join_type, changes),
            upsert_keys: upsert_keys(join, left, right),
            ..joined(
                vec![None; left.times.len()],
                vec![None; right.times.len()],
                OutputWatermark::None,
                bound.is_some(),
                State::EveryRow,
            )
        },
    })
}

/// Derives the properties of a join before optimization, when its time bounds may still be in a
/// filter above it.
///
/// # Errors
/// As [`properties`].
pub(super) fn bound_properties(
    join: &Join,
    left: &Properties,
    right: &Properties,
) -> Result<Properties> {
    let known = properties(join, left, right)?;
    let JoinMethod::Unbounded(_) = JoinMethod::of(join, left, right)? else { return Ok(known) };
    let times = output_times(join, left.times.clone(), renumbered(left, right));
    Ok(Properties { times, watermark: left.watermark.least(right.watermark), ..known })
}

/// Returns the changelog mode of a regular join. An unmatched row is retracted when it gets a
/// match.
fn changes_of(join_type: JoinType, inputs: ChangelogMode) -> ChangelogMode {
    match join_type {
        JoinType::Inner | JoinType::LeftSemi | JoinType::RightSemi => inputs,
        _ => ChangelogMode::Retract,
    }
}

/// Derives the unique keys of a join: the key of one side if each of its rows has at most one
/// match, or else the keys of both sides together.
fn upsert_keys(join: &Join, left: &Properties, right: &Properties) -> Vec<Vec<usize>> {
    let first = |side: &Properties| side.upsert_keys.first().cloned();
    let shift = left.times.len();
    let (left_key, right_key) = match join.join_type {
        JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => {
            return left.upsert_keys.clone();
        }
        JoinType::RightSemi | JoinType::RightAnti => return right.upsert_keys.clone(),
        // A row padded on the left may equal one padded on the right.
        JoinType::Full | JoinType::RightMark => return Vec::new(),
        JoinType::Inner | JoinType::Left | JoinType::Right => (first(left), first(right)),
    };
    let compared = |on: &dyn Fn(&(Expr, Expr)) -> Option<usize>, key: &[usize]| {
        key.iter().all(|column| join.on.iter().any(|pair| on(pair) == Some(*column)))
    };
    let has_one_right = right_key
        .as_ref()
        .is_some_and(|key| compared(&|(_, right)| column_of(right, join.right.schema()), key));
    let has_one_left = left_key
        .as_ref()
        .is_some_and(|key| compared(&|(left, _)| column_of(left, join.left.schema()), key));
    let shifted = right_key.map(|key| key.into_iter().map(|column| column + shift).collect());
    let both = || Some([left_key.clone()?, shifted.clone()?].concat());
    let key = match join.join_type {
        JoinType::Inner | JoinType::Left if has_one_right => left_key.clone().or_else(both),
        JoinType::Inner | JoinType::Right if has_one_left => shifted.clone().or_else(both),
        _ => both(),
    };
    key.into_iter().collect()
}

/// Gives the windows of the right side numbers that the left side does not use.
fn renumbered(left: &Properties, right: &Properties) -> Vec<Option<TimeColumn>> {
    shifted(right.times.clone(), left.next_window())
}

fn shifted(times: Vec<Option<TimeColumn>>, by: usize) -> Vec<Option<TimeColumn>> {
    let shift = |time: TimeColumn| match time {
        TimeColumn::Window(part, window) => {
            let (number, over) = (window.number + by, window.over.map(|over| over + by));
            TimeColumn::Window(part, RowWindow { number, over, ..window })
        }
        time => time,
    };
    times.into_iter().map(|time| time.map(shift)).collect()
}

/// Concatenates the time attributes of both sides. A NULL-padded side has none.
fn output_times(
    join: &Join,
    left: Vec<Option<TimeColumn>>,
    right: Vec<Option<TimeColumn>>,
) -> Vec<Option<TimeColumn>> {
    let nothing = |times: Vec<Option<TimeColumn>>| vec![None; times.len()];
    let mut times = match join.join_type {
        JoinType::Inner => [left, right].concat(),
        JoinType::Left => [left, nothing(right)].concat(),
        JoinType::Right => [nothing(left), right].concat(),
        JoinType::Full => [nothing(left), nothing(right)].concat(),
        JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => left,
        JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => right,
    };
    // A mark join adds a column.
    times.resize(join.schema.fields().len(), None);
    times
}
