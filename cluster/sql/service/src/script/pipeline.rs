//! Dispatches the steps that change or describe running views, sinks and shared sources.

use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use futures::FutureExt as _;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::Error;
use rainstorm_planner::steps::{PipelineId, PipelineStep};
use rainstorm_proto::client::execute_event::Event;

use super::ScriptRun;
use super::differences::verify_columns;
use super::history::history_columns;
use super::pipelines::resigned;
use super::sources::status::source_columns;
use super::views::status::sink_columns;
use crate::events::{Events, Stop, send, show};
use crate::inference::catalog_of;

/// Returns the columns of a step's result, if it has one. Any other step changes the catalog.
pub(super) fn columns_of(step: &PipelineStep) -> Option<SchemaRef> {
    match step {
        PipelineStep::Draft { explains: true, .. } => {
            Some(Arc::new(Schema::new(vec![Field::new("plan", DataType::Utf8View, false)])))
        }
        PipelineStep::Diff { schema, .. } => Some(Arc::clone(schema)),
        PipelineStep::Status(_) => Some(super::status::columns()),
        PipelineStep::ShowSinks(_) => Some(sink_columns()),
        PipelineStep::ShowSources => Some(source_columns()),
        PipelineStep::Verify(_) => Some(verify_columns()),
        PipelineStep::ShowHistory(_) => Some(history_columns()),
        PipelineStep::Draft { .. }
        | PipelineStep::Apply(_)
        | PipelineStep::ResetWatermark(_)
        | PipelineStep::CheckPython(_)
        | PipelineStep::CreateExternal { .. }
        | PipelineStep::SetHistory(..)
        | PipelineStep::Dropped(_)
        | PipelineStep::Undrop(_)
        | PipelineStep::SetRetention(_)
        | PipelineStep::TerminateSession(_)
        | PipelineStep::FlushSource(_)
        | PipelineStep::WarnOfOtherRows(_)
        | PipelineStep::Source { .. } => None,
    }
}

/// Returns whether a step acts on an object of the shared catalog, which a script may not do.
pub(super) fn changes_catalog(step: &PipelineStep) -> bool {
    columns_of(step).is_none()
        && !matches!(
            step,
            PipelineStep::CheckPython(_)
                | PipelineStep::CreateExternal { .. }
                | PipelineStep::FlushSource(_)
                | PipelineStep::TerminateSession(_)
                | PipelineStep::ResetWatermark(PipelineId::Job(_))
        )
}

impl ScriptRun {
    async fn create_external(
        &self,
        table: &TableDefinition,
        if_not_exists: bool,
        events: &Events,
    ) -> Result<(), Stop> {
        let (name, context) = (&table.name, self.scripts.node.connectors.for_table(&table.options));
        if catalog_of(&table.connector)?.create(&table.connector_options(), &context).await? {
            return send(events, Event::Message(format!("table {name} created"))).await;
        }
        let message = format!("table '{name}' already exists");
        // An earlier run of the script may have created it.
        if if_not_exists || self.is_resumed || self.restore.is_some() || self.from.is_some() {
            return send(events, Event::Message(message)).await;
        }
        Err(Error::Invalid(message).into())
    }

    pub(super) async fn pipeline_step(
        &self,
        step: PipelineStep,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        let scripts = &self.scripts;
        scripts.pipelines.reconcile_views();
        let work = match &step {
            PipelineStep::Draft { draft, keeps_state, explains: true } => {
                self.explain_draft(draft, *keeps_state, events).boxed()
            }
            PipelineStep::Draft { draft, keeps_state, .. } => {
                self.build_draft(draft, *keeps_state, events).boxed()
            }
            PipelineStep::Apply(id) => self.apply_draft(id, events).boxed(),
            PipelineStep::CreateExternal { table, if_not_exists } => {
                self.create_external(table, *if_not_exists, events).boxed()
            }
            PipelineStep::Diff { views, schema } => {
                self.diff(views, Arc::clone(schema), events).boxed()
            }
            PipelineStep::Source { id, awaited, is_new } => {
                self.await_source(id, awaited, *is_new, events).boxed()
            }
            PipelineStep::Status(id) => self.explain_status(id, events).boxed(),
            PipelineStep::ResetWatermark(id) => self.reset_watermark(id, events).boxed(),
            PipelineStep::FlushSource(id) => self.flush_source(id, events).boxed(),
            PipelineStep::Verify(verify) => self.verify(verify, events).boxed(),
            PipelineStep::WarnOfOtherRows(check) => self.warn_of_other_rows(check, events).boxed(),
            PipelineStep::SetHistory(relation, length) => {
                return Ok(scripts.timeline().await?.set_history(relation, *length).await?);
            }
            PipelineStep::Undrop(table) => {
                return send(events, Event::Message(format!("table {} restored", table.table)))
                    .await;
            }
            PipelineStep::SetRetention(time) => scripts.set_retention(*time, events).boxed(),
            PipelineStep::TerminateSession(id) => self.terminate_session(*id, events).boxed(),
            PipelineStep::CheckPython(_) | PipelineStep::Dropped(_) => return Ok(()),
            PipelineStep::ShowHistory(relation) => {
                return show(
                    events,
                    history_columns(),
                    vec![scripts.relations.history_row(relation).await?],
                )
                .await;
            }
            PipelineStep::ShowSinks(ids) => {
                let rows = scripts.pipelines.sink_rows(ids, &self.audience().await).boxed().await?;
                return show(events, sink_columns(), vec![rows]).await;
            }
            PipelineStep::ShowSources => {
                return show(
                    events,
                    source_columns(),
                    vec![scripts.pipelines.source_rows().await?],
                )
                .await;
            }
        };
        let work = async {
            scripts.pipelines.stopped.run_until_cancelled(work).await.ok_or_else(resigned)?
        };
        self.waiting(timeout, events, work.boxed()).await
    }
}
