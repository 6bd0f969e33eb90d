//! From an operator's node in the graph to the operator.

use super::changelog_encode::ChangelogEncode;
use super::changelog_join::ChangelogJoin;
use super::changelog_session::ChangelogSession;
use super::filter::Filter;
use super::group_aggregate::GroupAggregate;
use super::interval_join::IntervalJoin;
use super::limit::Limit;
use super::local_window_aggregate::LocalWindowAggregate;
use super::lookup_join::LookupJoin;
use super::materialize::Materialize;
use super::over_aggregate::OverAggregate;
use super::project::Project;
use super::running_aggregate::RunningAggregate;
use super::session_assign::SessionAssign;
use super::sort::Sort;
use super::top_n::TopN;
use super::transform::TransformOperator;
use super::unnest::Unnest;
use super::window_aggregate::WindowAggregate;
use super::window_assign::WindowAssign;
use super::window_join::WindowJoin;
use super::{Operator, OperatorContext};
use crate::Result;
use crate::graph::{OperatorNode, OperatorSpec};

/// Builds the operator that a node describes, for the subtask of `context`.
///
/// # Errors
/// `Invalid` where the node asks for what the operator cannot do; `Internal` where its columns
/// and expressions do not fit one another.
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
        OperatorSpec::Materialize(spec) => Box::new(Materialize::new(spec, node, context)?),
        OperatorSpec::TopN(spec) => Box::new(TopN::new(spec, node, context)?),
        OperatorSpec::Limit(spec) => Box::new(Limit::new(*spec)),
        OperatorSpec::Sort(spec) => Box::new(Sort::new(spec, &node.inputs[0])?),
    })
}
