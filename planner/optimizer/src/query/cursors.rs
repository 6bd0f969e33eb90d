//! Chooses which managed relations a job follows with a cursor, and so with their retractions.
//!
//! A job that needs append-only input follows the files instead. So does one whose windows would no longer
//! close, whose LIMIT would no longer end it, or whose client would get another kind of result.

use std::collections::BTreeSet;

use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::infer::choose;
use rainstorm_binder::inspect::describe;
use rainstorm_binder::stream::{Derived, Results, derive};
use rainstorm_core::connector::timeline::is_managed_directory;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::settings::{Cursors, TimelineUse};

use super::arrival::depends_on_arrival;
use crate::rejects::tables_of;

/// The choices, best first, each with the name under which a job stores it.
const CHOICES: [(Cursors, &str); 2] = [(Cursors::All, "all"), (Cursors::Mutable, "mutable")];

/// A planned statement.
pub(super) trait Follower: Sized {
    /// Returns its plan and the kind of its output, if it runs in streaming mode.
    fn stream(&self) -> Option<(&LogicalPlan, Results)>;

    /// Returns whether its job ends, or `None` if that cannot run.
    fn ends(&self, context: QueryContext<'_>) -> Option<bool>;

    /// Returns whether a client gets its rows, and no retractions.
    fn shows_only_insertions(&self) -> bool;
}

/// What cursors must not change.
#[derive(PartialEq, Eq)]
struct Behavior {
    /// The number of operators that wait for the watermark.
    waiting: usize,
    ends: bool,
}

/// Plans a statement with as many cursors as it can take. `target` is the table of an INSERT, whose job
/// stores the choice.
pub(super) fn with_cursors<T: Follower>(
    context: QueryContext<'_>,
    target: Option<&str>,
    plan: impl Fn(QueryContext<'_>) -> Result<T, SqlErrors>,
) -> Result<T, SqlErrors> {
    let (on_files, settings) = (plan(context)?, &context.session.settings);
    let may_have_cursors = settings.timeline() != TimelineUse::None
        && !settings.is_view()
        && context.semantics().version >= SemanticsVersion::V4;
    let Some((stream, _)) = on_files.stream().filter(|_| may_have_cursors) else {
        return Ok(on_files);
    };
    let followed = followed_by(stream);
    let expected = (!followed.is_empty()).then(|| behavior(&on_files, context)).flatten();
    let Some(expected) = expected else { return Ok(on_files) };
    let only_appends =
        on_files.shows_only_insertions() || depends_on_arrival(stream).unwrap_or(true);
    let attempt = |(cursors, name): &(Cursors, &'static str)| {
        if *cursors == Cursors::All && only_appends {
            return None;
        }
        let mut session = context.session.clone();
        session.settings.cursors = *cursors;
        let context = QueryContext { session: &session, ..context };
        let planned = plan(context).ok()?;
        (behavior(&planned, context)? == expected).then_some((planned, *name))
    };
    let mut choices = &CHOICES[..];
    if let Some(target) = target {
        let subject = format!("cursors of {} for {target}", followed.join(", "));
        let best = || CHOICES.iter().find_map(attempt).map(|(_, name)| name.to_owned());
        let chosen = choose(&subject, &best);
        let first = CHOICES.iter().position(|(_, name)| Some(*name) == chosen.as_deref());
        choices = &CHOICES[first.unwrap_or(CHOICES.len())..];
    }
    Ok(choices.iter().find_map(attempt).map_or(on_files, |(planned, _)| planned))
}

/// Returns the names of the managed relations whose files a plan follows.
fn followed_by(plan: &LogicalPlan) -> Vec<String> {
    let tables = tables_of(plan).unwrap_or_default();
    let followed = tables.iter().filter(|table| {
        table.options.get("path").is_some_and(|path| is_managed_directory(path))
            && table.scan_mark().is_none()
            && describe(table).is_ok_and(|it| !it.bounded)
    });
    Vec::from_iter(followed.map(|table| table.name.clone()).collect::<BTreeSet<_>>())
}

/// Returns `None` if the statement cannot run.
fn behavior(planned: &impl Follower, context: QueryContext<'_>) -> Option<Behavior> {
    fn waiting(node: &Derived<'_>) -> usize {
        usize::from(node.properties.waits) + node.inputs.iter().map(waiting).sum::<usize>()
    }
    let (plan, results) = planned.stream()?;
    Some(Behavior { waiting: waiting(&derive(plan, results).ok()?), ends: planned.ends(context)? })
}
