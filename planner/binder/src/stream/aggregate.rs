//! Properties of GROUP BY and DISTINCT.
//!
//! An aggregation with a window among its keys emits once per window. Any other one keeps every
//! group.

use datafusion::logical_expr::{Aggregate, Expr, GroupingSet};
use rainstorm_core::graph::{ChangelogMode, Emit};

use super::Firing;
use super::property::{
    OutputWatermark, Properties, Results, RowWindow, State, TimeColumn, WindowPart,
};
use super::rules::column_of;

/// The window by which an aggregation groups.
#[derive(Debug)]
pub struct GroupWindow {
    pub window: RowWindow,
    /// The window column that each grouping expression is, or `None` for an ordinary key.
    pub parts: Vec<Option<WindowPart>>,
}

impl GroupWindow {
    /// Finds the window among the grouping expressions. If there are several, it is the innermost
    /// one, which closes first.
    pub fn of(aggregate: &Aggregate, input: &Properties) -> Option<Self> {
        Self::among(&grouping_columns(aggregate), input)
    }

    fn among(groups: &[Option<usize>], input: &Properties) -> Option<Self> {
        let windows: Vec<Option<(WindowPart, RowWindow)>> =
            groups.iter().map(|group| input.times[(*group)?]?.window()).collect();
        let mut candidates: Vec<RowWindow> =
            windows.iter().flatten().map(|(_, window)| *window).collect();
        candidates.retain(|window| window.kind.firing.closes(input.changes));
        candidates.sort_by_key(|window| window.number);
        candidates.into_iter().find_map(|window| {
            let part = |found: &Option<(WindowPart, RowWindow)>| {
                found.filter(|(_, found)| found.number == window.number).map(|(part, _)| part)
            };
            let parts: Vec<Option<WindowPart>> = windows.iter().map(part).collect();
            let has = |part| parts.contains(&Some(part));
            let (start, end) = (has(WindowPart::Start), has(WindowPart::End));
            let named = window.kind.one_part_names_it() || (start && end);
            let window = if start || end { window } else { window.of_its_time() };
            named.then_some(Self { window, parts })
        })
    }
}

/// Returns the input column of each grouping expression, if it is a plain column.
fn grouping_columns(aggregate: &Aggregate) -> Vec<Option<usize>> {
    let schema = aggregate.input.schema();
    aggregate.group_expr.iter().map(|expr| column_of(expr, schema)).collect()
}

/// Returns when an aggregation without a window emits its groups.
pub fn emission(keys: usize, calls: usize, input: &Properties, results: Results) -> Emit {
    if keys > 0 && calls == 0 && input.changes == ChangelogMode::AppendOnly {
        return Emit::First;
    }
    match results {
        Results::Final if input.bounded => Emit::Final,
        Results::Final | Results::Changes => Emit::Changes,
    }
}

pub(super) fn properties(
    aggregate: &Aggregate,
    input: &Properties,
    results: Results,
) -> Properties {
    let columns = aggregate.schema.fields().len();
    let mut groups = grouping_columns(aggregate);
    let emit = emission(groups.len(), aggregate.aggr_expr.len(), input, results);
    if let [Expr::GroupingSet(sets)] = aggregate.group_expr.as_slice() {
        // Only keys that all sets share are never NULL-padded.
        let is_common = |key: &Expr| match sets {
            GroupingSet::GroupingSets(sets) => sets.iter().all(|set| set.contains(key)),
            GroupingSet::Rollup(_) | GroupingSet::Cube(_) => false,
        };
        let column = |key| column_of(key, aggregate.input.schema()).filter(|_| is_common(key));
        groups = sets.distinct_expr().into_iter().map(column).collect();
        groups.resize(columns - aggregate.aggr_expr.len(), None);
    }
    grouped(&groups, columns, input, emit)
}

/// DISTINCT groups by all columns.
pub(super) fn distinct(input: &Properties, results: Results) -> Properties {
    let columns = input.times.len();
    let groups: Vec<Option<usize>> = (0..columns).map(Some).collect();
    grouped(&groups, columns, input, emission(columns, 0, input, results))
}

/// Returns the properties of rows grouped by these input columns. `None` is a computed key.
fn grouped(groups: &[Option<usize>], columns: usize, input: &Properties, emit: Emit) -> Properties {
    let mut times: Vec<Option<TimeColumn>> =
        groups.iter().map(|group| input.times[(*group)?]).collect();
    times.resize(columns, None);
    if let Some(GroupWindow { window, .. }) = GroupWindow::among(groups, input) {
        let mut known = Properties {
            changes: ChangelogMode::AppendOnly,
            upsert_keys: vec![(0..groups.len()).collect()],
            times: times_of_window(times, window, input),
            waits: true,
            state: State::OpenWindows,
            ..input.clone()
        };
        if let Some(updates) = window.kind.firing.updates() {
            known.changes = ChangelogMode::Retract;
            known.times.iter_mut().flatten().for_each(|time| *time = time.updating());
            if let OutputWatermark::Passes(domain) = known.watermark
                && updates.lateness_ms > 0
            {
                known.watermark = OutputWatermark::Delayed(domain);
            }
        }
        return known;
    }
    // A row that changes a group has the group's time, which is above the watermark.
    for time in &mut times {
        time.take_if(|time| *time == TimeColumn::Processing || time.firing() != Firing::Once);
    }
    let held = input.watermark.domain().map_or(OutputWatermark::None, OutputWatermark::HeldToEnd);
    Properties {
        changes: match emit {
            Emit::Changes | Emit::Always => ChangelogMode::Retract,
            Emit::First | Emit::Final => ChangelogMode::AppendOnly,
        },
        upsert_keys: vec![(0..groups.len()).collect()],
        times,
        watermark: if emit == Emit::Final { held } else { input.watermark },
        waits: false,
        state: State::EveryKey,
        bounded: input.bounded,
    }
}

/// Keeps the time attributes that remain valid for rows held until a window closes: those of the
/// window, and of windows that contain it.
pub(super) fn times_of_window(
    times: Vec<Option<TimeColumn>>,
    window: RowWindow,
    input: &Properties,
) -> Vec<Option<TimeColumn>> {
    let stays = |time: &TimeColumn| match time {
        TimeColumn::Window(_, outer) => {
            input.contains(*outer, window.number) && time.can_wait_in(window.kind.zone)
        }
        TimeColumn::Event | TimeColumn::Processing | TimeColumn::Nested(_) => false,
    };
    times.into_iter().map(|time| time.filter(stays)).collect()
}
