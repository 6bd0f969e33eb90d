//! Plans EXPLAIN STATUS and RESET WATERMARK, which name a view or a job.

use rainstorm_optimizer::steps::{PipelineId, PipelineStep, Step};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::syntax::PipelineName;
use sqlparser::ast::Ident;

use super::ScriptPlanner;
use rainstorm_catalog::{Relation, RelationKind};

impl ScriptPlanner<'_> {
    pub(super) fn explain_status(&mut self, name: &PipelineName) -> Result<(), SqlErrors> {
        let id = self.pipeline_id(name)?;
        self.flush()?;
        self.push(Step::Pipeline(PipelineStep::Status(id)));
        Ok(())
    }

    pub(super) fn reset_watermark(&mut self, name: &PipelineName) -> Result<(), SqlErrors> {
        let id = match name {
            PipelineName::Any(view) => {
                PipelineId::View(self.view_of_kind(view, "materialized view", true)?.record.id)
            }
            other => self.pipeline_id(other)?,
        };
        self.flush()?;
        self.push(Step::Pipeline(PipelineStep::ResetWatermark(id)));
        Ok(())
    }

    fn pipeline_id(&self, name: &PipelineName) -> Result<PipelineId, SqlError> {
        let source = |name: &Ident| {
            Some(PipelineId::Source(
                self.session.catalog.source_named(&name.value)?.record.id.clone(),
            ))
        };
        match name {
            PipelineName::Job(job) => Ok(PipelineId::Job(job.clone())),
            PipelineName::Source(name) => source(name).ok_or_else(|| {
                SqlError::at(
                    SqlErrorCode::UnknownTable,
                    name.span,
                    format!("there is no source '{}'", name.value),
                )
            }),
            PipelineName::Any(name) => match self.session.relation(&name.value).map(Relation::kind)
            {
                Some(RelationKind::MaterializedView(view)) => Ok(PipelineId::View(view.record.id)),
                Some(RelationKind::Sink(sink)) => Ok(PipelineId::View(sink.view.record.id.clone())),
                Some(other) => {
                    let message =
                        format!("'{}' is a {}, which has no job", name.value, other.name());
                    let help = "name a materialized view or a sink that reads it, or write EXPLAIN STATUS JOB name";
                    Err(SqlError::at(SqlErrorCode::WrongKind, name.span, message).with_help(help))
                }
                None => Ok(source(name).unwrap_or_else(|| PipelineId::Job(name.value.clone()))),
            },
        }
    }
}
