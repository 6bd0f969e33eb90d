//! Reads from the graph of a job which view it maintains on the timeline.

use std::collections::BTreeSet;
use std::sync::Arc;

use rainstorm_core::connector::WatermarkOptions;
use rainstorm_core::connector::timeline::{Following, ManagedScan, ManagedSink, Reads};
use rainstorm_core::connector::{Connector, named};
use rainstorm_core::graph::{JobGraph, OperatorSpec, PatternTime, SinkTarget, SourceSpec, Stage};
use rainstorm_core::{Error, OperatorId, Result};
use rainstorm_jobs::Prepared;
use rainstorm_timeline::{Definition, Input, Opener, Timeline, ViewSpec};

use super::committer::tables;

/// No sink has this id, so the committables of an external table stay in the checkpoint.
const NO_SINK: OperatorId = OperatorId(0);

/// The view that a job maintains.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(super) struct ViewPlan {
    pub(super) relation: Arc<Definition>,
    /// See [`ManagedSink::has_upserts`].
    pub(super) has_upserts: bool,
    pub(super) sink: OperatorId,
    /// The sources that read its managed inputs.
    pub(super) ticked: BTreeSet<OperatorId>,
    /// Whether it may change as time passes, apart from its time predicates.
    pub(super) has_timers: bool,
    /// Whether it is a sink whose connector [notifies](Connector::notifies), and so takes each refresh.
    pub(super) notifies: bool,
    spec: ViewSpec,
    skips_errors: bool,
}

impl ViewPlan {
    /// Returns `None` for any other job. Its tasks report a mark that cannot be read.
    pub(super) fn of(graph: &JobGraph) -> Option<Self> {
        let (sink, mark, connector) = tables(graph).find_map(|spec| match &spec.target {
            SinkTarget::Connector { connector, options, .. } => {
                Some((spec.id, ManagedSink::of(options).ok()??, connector))
            }
            SinkTarget::Client => None,
        })?;
        let sources = || graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let operators = || graph.stages.iter().flat_map(|it| &it.chain).map(|node| &node.spec);
        let (mut ticked, mut inputs) = (BTreeSet::new(), Vec::new());
        for (id, input) in sources().filter_map(|spec| Some((spec.id, input_of(spec)?))) {
            ticked.insert(id);
            if !inputs.contains(&input) {
                inputs.push(input);
            }
        }
        let settings = &graph.settings;
        let may_be_idle = |spec: &SourceSpec| {
            let options = WatermarkOptions::of(&spec.options).ok();
            spec.watermark.is_some()
                && options.is_some_and(|options| {
                    options.idle_timeout(settings.idle_timeout).or(options.idle_advance).is_some()
                })
        };
        let has_timers = settings.state_ttl.is_some()
            || operators().any(has_timers)
            || sources().any(may_be_idle);
        let spec = ViewSpec {
            inputs,
            period_ms: settings.checkpoint_interval.unwrap_or_default().as_millis() as u64,
            uses_clock: operators().any(OperatorSpec::compares_with_clock),
        };
        let ManagedSink { relation, has_upserts, is_external } = mark;
        let sink = if is_external { NO_SINK } else { sink };
        let notifies = is_external && named(connector).is_some_and(Connector::notifies);
        Some(Self {
            relation,
            has_upserts,
            sink,
            ticked,
            has_timers,
            notifies,
            spec,
            skips_errors: graph.errors_stage().is_some(),
        })
    }

    /// Adds the view to the timeline, unless it is there.
    pub(super) async fn define(&self, opener: &Arc<Opener>) -> Result<Arc<Timeline>> {
        let timeline = opener.open().await?;
        Box::pin(timeline.define_view(&self.relation, self.spec.clone())).await?;
        if self.skips_errors {
            timeline.define_errors(self.relation.url()).await?;
        }
        Ok(timeline)
    }

    /// Refuses to start from another checkpoint than the one whose output the view has.
    pub(super) fn check_start(&self, timeline: &Timeline, start: &Prepared) -> Result<()> {
        let committed = timeline.checkpoint(self.relation.url()).map_or(0, |it| it.number);
        let restored = start.restored.as_ref().map_or(0, |it| it.checkpoint.epoch);
        if committed == restored {
            return Ok(());
        }
        let reason = format!("the view has the rows of checkpoint {committed}");
        Err(Error::restore(format!("checkpoint {restored}"), reason))
    }
}

/// Returns the view that a graph maintains on the timeline, if it does.
#[doc(hidden)]
pub fn view_of(graph: &JobGraph) -> Option<(Arc<Definition>, ViewSpec)> {
    ViewPlan::of(graph).map(|plan| (plan.relation, plan.spec))
}

/// Returns whether the first rows of a stage's source may be divided among its subtasks: it is the ticked
/// input of a materialized view, and nothing depends on the order of these rows.
pub(super) fn may_divide(graph: &JobGraph, stage: &Stage) -> bool {
    let is_unordered = |spec: &SourceSpec| {
        let following = input_of(spec).map(|input| input.following);
        let request = spec.request();
        matches!(following, Some(Following::Insertions | Following::Changes))
            && spec.watermark.is_none()
            && !(request.feeds_lookups || request.wants_positions)
    };
    let takes_any_order = |view: ViewPlan| view.sink != NO_SINK && !view.has_upserts;
    stage.source.as_ref().is_some_and(is_unordered)
        && !graph.needs_order_of_insertions(stage.id)
        && ViewPlan::of(graph).is_some_and(takes_any_order)
}

/// Returns the managed input that a source follows by ticks.
fn input_of(spec: &SourceSpec) -> Option<Input> {
    let ManagedScan { relation, reads, .. } = ManagedScan::of(&spec.options).ok()??;
    let Reads::Ticks(following) = reads else { return None };
    Some(Input { relation, following })
}

fn has_timers(operator: &OperatorSpec) -> bool {
    match operator {
        OperatorSpec::GroupAggregate(spec) => spec.ttl.is_some(),
        OperatorSpec::TopN(spec) => spec.ttl.is_some(),
        OperatorSpec::ChangelogNormalize(spec) => spec.ttl.is_some(),
        OperatorSpec::ChangelogJoin(spec) => spec.ttl.iter().any(Option::is_some),
        OperatorSpec::MatchRecognize(spec) => {
            spec.time == PatternTime::Processing && spec.within_ms.is_some()
        }
        other if other.compares_with_clock() => false,
        other => other.facts().follows_clock,
    }
}
