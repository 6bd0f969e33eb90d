//! Builds operators from the nodes of a job graph.

use rainstorm_core::Result;
use rainstorm_core::graph::{ExtensionSpec, OperatorNode, OperatorSpec};

use super::aggregate::group_aggregate::GroupAggregate;
use super::aggregate::local_group_aggregate::LocalGroupAggregate;
use super::changelog::clock_row::ClockRow;
use super::changelog::collect_errors::CollectErrors;
use super::changelog::complete::ChangelogComplete;
use super::changelog::drop_update_before::DropUpdateBefore;
use super::changelog::net_changes::NetChanges;
use super::changelog::normalize::ChangelogNormalize;
use super::changelog::time_filter::TimeFilter;
use super::changelog::time_mark::TimeMark;
use super::join::changelog_join::ChangelogJoin;
use super::join::external_lookup::ExternalLookupJoin;
use super::join::extreme_filter::ExtremeFilter;
use super::join::interval_join::IntervalJoin;
use super::join::lookup_join::LookupJoin;
use super::join::temporal_join::TemporalJoin;
use super::join::window_join::WindowJoin;
use super::over::over_aggregate::OverAggregate;
use super::over::running_aggregate::RunningAggregate;
use super::pattern::MatchRecognize;
use super::rank::limit::Limit;
use super::rank::materialize::Materialize;
use super::rank::sort::Sort;
use super::rank::temporal_sort::TemporalSort;
use super::rank::top_n::TopN;
use super::recursion::Recursion;
use super::stateless::adapter::TransformOperator;
use super::stateless::changelog_encode::ChangelogEncode;
use super::stateless::convert_watermark::ConvertWatermark;
use super::stateless::filter::Filter;
use super::stateless::project::Project;
use super::stateless::python_call::PythonCall;
use super::stateless::replace_watermark::ReplaceWatermark;
use super::stateless::unnest::Unnest;
use super::window::changelog_session::ChangelogSession;
use super::window::local_window_aggregate::LocalWindowAggregate;
use super::window::session_assign::SessionAssign;
use super::window::updating_aggregate::UpdatingWindowAggregate;
use super::window::window_aggregate::WindowAggregate;
use super::window::window_assign::WindowAssign;
use super::{Operator, OperatorContext};

/// Returns whether the operator that a node describes can spill its state to disk.
#[must_use]
pub fn can_spill(node: &OperatorNode) -> bool {
    let context = OperatorContext {
        subtask: 0,
        parallelism: 1,
        key_groups: 0..1,
        key_group_count: 1,
        state_ttl: None,
    };
    build(node, &context).is_ok_and(|operator| operator.spill_layout().is_some())
}

/// Builds the operator that a node describes, for the subtask of `context`.
///
/// # Errors
/// `Invalid` if the operator does not support the spec; `Internal` if its schemas and expressions
/// are inconsistent.
pub fn build(node: &OperatorNode, context: &OperatorContext) -> Result<Box<dyn Operator>> {
    Ok(match &node.spec {
        OperatorSpec::Project(exprs) => {
            Box::new(TransformOperator(Project::new(exprs, &node.output)?))
        }
        OperatorSpec::Filter(predicate) => Box::new(TransformOperator(Filter::new(predicate))),
        OperatorSpec::Unnest(spec) => Box::new(TransformOperator(Unnest::new(spec, &node.output))),
        OperatorSpec::ChangelogEncode(key) => {
            Box::new(TransformOperator(ChangelogEncode::new(key, &node.output)))
        }
        OperatorSpec::ChangelogNormalize(spec) => {
            Box::new(ChangelogNormalize::new(spec, node, context)?)
        }
        OperatorSpec::DropUpdateBefore(spec) => Box::new(DropUpdateBefore::new(spec)),
        OperatorSpec::ExtremeFilter(spec) => match spec {
            ExtensionSpec::ExtremeFilter(spec) => Box::new(ExtremeFilter::new(spec, node)?),
            ExtensionSpec::LocalGroupAggregate(spec) => {
                Box::new(LocalGroupAggregate::new(&spec.whole, node)?)
            }
            ExtensionSpec::ClockRow(spec) => Box::new(ClockRow::new(spec, node)),
            ExtensionSpec::TimeMark(spec) => Box::new(TimeMark::new(spec, node, context)?),
            ExtensionSpec::UpdatingWindowAggregate(spec) => {
                Box::new(UpdatingWindowAggregate::new(spec, node, context)?)
            }
            ExtensionSpec::UpdatingSessionAssign(spec) => {
                Box::new(SessionAssign::new(&spec.sessions, node, context)?.updating(spec.updates))
            }
        },
        OperatorSpec::ConvertWatermark(spec) => Box::new(ConvertWatermark(*spec)),
        OperatorSpec::WindowAssign(window) => Box::new(WindowAssign::new(window, &node.output)?),
        OperatorSpec::ChangelogSession(spec) => {
            Box::new(ChangelogSession::new(spec, node, context)?)
        }
        OperatorSpec::SessionAssign(spec) => Box::new(SessionAssign::new(spec, node, context)?),
        OperatorSpec::LocalWindowAggregate(spec) => {
            Box::new(LocalWindowAggregate::new(&spec.whole, node)?)
        }
        OperatorSpec::FinalWindowAggregate(spec) => {
            Box::new(WindowAggregate::of_partial(spec, node, context)?)
        }
        OperatorSpec::WindowAggregate(spec) => Box::new(WindowAggregate::new(spec, node, context)?),
        OperatorSpec::GroupAggregate(spec) => Box::new(GroupAggregate::new(spec, node, context)?),
        OperatorSpec::WindowJoin(spec) => Box::new(WindowJoin::new(spec, node, context)?),
        OperatorSpec::IntervalJoin(spec) => Box::new(IntervalJoin::new(spec, node, context)?),
        OperatorSpec::ChangelogJoin(spec) => Box::new(ChangelogJoin::new(spec, node, context)?),
        OperatorSpec::LookupJoin(spec) => Box::new(LookupJoin::new(spec, node, context)?),
        OperatorSpec::OverAggregate(spec) => Box::new(OverAggregate::new(spec, node, context)?),
        OperatorSpec::RunningAggregate(spec) => {
            Box::new(RunningAggregate::new(spec, node, context)?)
        }
        OperatorSpec::TimeFilter(spec) => Box::new(TimeFilter::new(spec, node, context)?),
        OperatorSpec::Materialize(spec) => Box::new(Materialize::new(spec, node, context)?),
        OperatorSpec::TopN(spec) => Box::new(TopN::new(spec, node, context)?),
        OperatorSpec::Limit(spec) => Box::new(Limit::new(*spec)),
        OperatorSpec::Sort(spec) => Box::new(Sort::new(spec, &node.inputs[0])?),
        OperatorSpec::TemporalJoin(spec) => Box::new(TemporalJoin::new(spec, node, context)?),
        OperatorSpec::ExternalLookupJoin(spec) => {
            Box::new(ExternalLookupJoin::new(spec, node, context)?)
        }
        OperatorSpec::MatchRecognize(spec) => Box::new(MatchRecognize::new(spec, node, context)?),
        OperatorSpec::TemporalSort(spec) => Box::new(TemporalSort::new(spec, node, context)?),
        OperatorSpec::ChangelogComplete(spec) => Box::new(ChangelogComplete::new(*spec, node)?),
        OperatorSpec::ReplaceWatermark(spec) => Box::new(ReplaceWatermark::new(spec)),
        OperatorSpec::PythonCall(spec) => Box::new(PythonCall::new(spec, node)),
        OperatorSpec::CollectErrors(spec) => Box::new(CollectErrors::new(*spec)?),
        OperatorSpec::Recursion(spec) => Box::new(Recursion::new(spec, node, context, build)?),
        OperatorSpec::NetChanges(spec) => Box::new(NetChanges::new(spec, node)?),
    })
}
