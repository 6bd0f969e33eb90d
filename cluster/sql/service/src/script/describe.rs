//! Describes a statement without running it.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use rainstorm_core::Error;
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_planner::steps::Step;
use rainstorm_planner::syntax::SecretCommand;
use rainstorm_planner::transaction::IMPLICIT_VARIABLE;
use rainstorm_planner::users::{TokenAction, UserCommand};
use rainstorm_proto::client::{ExecuteRequest, RowsStarted};
use rainstorm_proto::session::Description;

use super::Scripts;
use super::step::takes_next_rows;
use super::tables::PARTITION_COLUMN;
use crate::events::{Stop, announcement};
use crate::planning::is_durable;
use crate::secrets::NAME_COLUMN;
use crate::show::analyze::PLAN_COLUMN;
use crate::show::jobs;
use crate::show::members::{table_of_members, with_pools};
use crate::users;
use crate::users::tokens::{TOKEN_COLUMN, token_rows};

impl Scripts {
    /// Plans a statement, and keeps nothing that it defines.
    pub(crate) async fn describe(&self, request: &ExecuteRequest) -> Result<Description, Stop> {
        let user = self.planner.users.sender_of(request).await?;
        let _permit = self.statements.plannings.admit(user.as_ref())?;
        // It sees the definitions of an implicit transaction, even if it would first commit that.
        let (transaction, mut request) = (self.planner.transaction_of(request), request.clone());
        request.variables.remove(IMPLICIT_VARIABLE);
        let planning = self.planner.plan_after(transaction.as_deref(), &request, None);
        let steps = Box::pin(planning).await?.steps;
        let is_unbounded =
            |it: &Step| matches!(it, Step::Job(job) if is_durable(job) && !job.bounded);
        let mut description = Description {
            writes_unbounded: steps.iter().any(is_unbounded),
            ..Description::default()
        };
        for step in &steps {
            description.rows = rows_of(step)?.or(description.rows);
            if takes_next_rows(step) {
                break;
            }
        }
        Ok(description)
    }
}

fn rows_of(step: &Step) -> Result<Option<RowsStarted>, Stop> {
    let strings = |name: &str| Arc::new(Schema::new(vec![Field::new(name, DataType::Utf8, false)]));
    let schema: SchemaRef = match step {
        Step::Job(job) if job.analyzed => strings(PLAN_COLUMN),
        Step::Job(job) => {
            let query = job.query.as_ref();
            return query.map(|it| announcement(&it.schema, Some(it), job.bounded)).transpose();
        }
        Step::Batch { analyzed: true, .. } | Step::AnalyzeJob { .. } => strings(PLAN_COLUMN),
        Step::Batch { query, .. } => Arc::clone(query.plan.schema().inner()),
        Step::Write(write) if let Some(query) = write.result() => {
            Arc::clone(query.plan.schema().inner())
        }
        Step::Subscribe(it) => return announcement(&it.schema, None, false).map(Some),
        Step::Rows(rows) => rows.schema(),
        Step::ShowJobs => jobs::rows(&[])?.schema(),
        Step::ShowMembers => {
            let rows = table_of_members(&[]).and_then(|rows| with_pools(&rows, &[], None));
            rows.map_err(|error| Error::compute("list members", error))?.schema()
        }
        Step::Secret(SecretCommand::Show) => strings(NAME_COLUMN),
        Step::User(UserCommand::Show) => users::rows_of([])?.schema(),
        Step::User(UserCommand::Token {
            action: TokenAction::Create { .. } | TokenAction::CreateRestricted { .. },
            ..
        }) => strings(TOKEN_COLUMN),
        Step::User(UserCommand::Token { action: TokenAction::Show, .. }) => {
            token_rows(&std::collections::BTreeMap::new(), 0)?.schema()
        }
        Step::Pipeline(step) if let Some(columns) = super::pipeline::columns_of(step) => columns,
        Step::Maintain(_, Maintenance::ShowPartitions(_)) => strings(PARTITION_COLUMN),
        Step::Done { .. }
        | Step::Warning { .. }
        | Step::AlterJob { .. }
        | Step::StopJob { .. }
        | Step::DropJob { .. }
        | Step::Secret(_)
        | Step::User(_)
        | Step::Maintain(..)
        | Step::Copy(_)
        | Step::Write(_)
        | Step::Purge(_)
        | Step::View(_)
        | Step::Pipeline(_)
        | Step::Reading(_)
        | Step::Flush
        | Step::Transaction(_)
        | Step::Created(_) => return Ok(None),
    };
    announcement(&schema, None, true).map(Some)
}
