//! Completes the plan of a submitted script that is the job of a view or a sink.

use rainstorm_core::Error;
use rainstorm_core::connector::timeline::ManagedSink;
use rainstorm_core::graph::SinkTarget;
use rainstorm_planner::context::Session;
use rainstorm_planner::steps::{Step, TimedStep};
use rainstorm_proto::client::ExecuteRequest;

use crate::events::Stop;
use crate::upgrade::view_graph::{MOVED_VARIABLE, put_on_timeline};

/// The variable that marks a submitted script as the job of a view. Its value is the view's name.
pub(crate) const VIEW_VARIABLE: &str = "materialized view";
/// The variable that marks the job of a view as planned for the timeline.
pub(crate) const TICKED_VARIABLE: &str = "view on the timeline";
/// The variable that marks the job of a view as that of a sink. Its value is the sink's relation, as JSON.
pub(crate) const SINK_VARIABLE: &str = "relation of the sink";

/// The variable that marks the job of a sink whose target may have rows from after the backup that it was
/// restored from.
pub(crate) const RESTORED_VARIABLE: &str = "restored from a backup";

/// Changes the job of a view that release 0.2 has built, if that has moved to the timeline.
pub(super) fn connect_moved_view(
    request: &ExecuteRequest,
    session: &Session,
    steps: &mut [TimedStep],
) -> Result<(), Stop> {
    let view = request.variables.get(VIEW_VARIABLE);
    let Some(view) = view.filter(|_| request.variables.contains_key(MOVED_VARIABLE)) else {
        return Ok(());
    };
    for timed in steps {
        if let Step::Job(job) = &mut timed.step {
            let definitions = session.catalog.inherited_in_use();
            put_on_timeline(&mut job.graph, &definitions, view, &request.job_name)?;
        }
    }
    Ok(())
}

/// Makes the job of a sink commit its checkpoints to the timeline, as that of a view does.
pub(super) fn connect_sink(
    request: &ExecuteRequest,
    session: &Session,
    steps: &mut [TimedStep],
) -> Result<(), Error> {
    let relation = request.variables.get(SINK_VARIABLE);
    let Some(relation) = relation.filter(|_| request.variables.contains_key(VIEW_VARIABLE)) else {
        return Ok(());
    };
    let relation =
        serde_json::from_str(relation).map_err(|it| Error::unreadable("the job of a sink", it))?;
    let mark = ManagedSink { relation, has_upserts: false, is_external: true };
    for timed in steps {
        let Step::Job(job) = &mut timed.step else { continue };
        for sink in job.graph.stages.iter_mut().filter_map(|stage| stage.sink.as_mut()) {
            if let SinkTarget::Connector { options, .. } = &mut sink.target
                && session.table(&sink.table).is_some_and(|table| table.is_sink_output())
            {
                mark.add_to(options);
            }
        }
    }
    Ok(())
}
