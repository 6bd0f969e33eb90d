//! Answers repeated statements without a call, if this process is the leader.

use std::sync::Arc;

use rainstorm_base::sync::lock;
use rainstorm_macros::boxed;
use rainstorm_planner::prepared::{BoundText, StatementText, Value};

use super::error::{Result, StatementError};
use super::rows::{Columns, Execution, Reading};
use super::session::Session;
use crate::events::Stop;
use crate::replica::Replicas;
use crate::script::plans::{Asked, Filling};
use crate::script::repeat::Answer;

impl Session {
    /// Like [`execute`](Self::execute), for a client that reads the result in the given way.
    #[boxed]
    pub async fn execute_for(
        &mut self,
        reading: Reading,
        statement: &StatementText,
        values: &[Value],
    ) -> Result<Execution> {
        if let Some(answered) = self.repeat(statement, values).await {
            return answered;
        }
        if self.leaders.replicas.as_ref().is_some_and(Replicas::is_following)
            && let Some(answered) = Box::pin(self.query_replica(statement, values)).await
        {
            return Ok(answered);
        }
        // A lookup does not pay for copying this large future.
        Box::pin(self.execute_other(reading, statement, values)).await
    }

    /// Runs a small statement without a call, if this process leads and has its plan.
    pub(super) async fn repeat(
        &self,
        statement: &StatementText,
        values: &[Value],
    ) -> Option<Result<Execution>> {
        let scripts = self.leaders.local().filter(|scripts| self.is_open_at(scripts))?;
        let user = self.leaders.user.as_ref().map(|user| user.id.as_str());
        let asked = Asked {
            statement,
            values,
            session: &self.name,
            user,
            implicit: self.implicit_id(),
            protocol: self.protocol,
        };
        let request = |statement: &StatementText| {
            Some(self.request_to_plan(&statement.bind(values).ok()?.text))
        };
        let filling = Filling { request: &request, counts: !values.is_empty() };
        // It may wait for a lock, so it is listed and can be terminated.
        let client = scripts.sessions.clients.named(&self.client, user, self.protocol);
        lock(&self.reported)
            .advisory_locks
            .as_ref()
            .is_none_or(|token| client.has_locks(token))
            .then_some(())?;
        let _running = client.begin_statement(statement.text());
        let floor = scripts.sessions.floors.named(&self.client);
        let answer = scripts.repeat(asked, floor, Some(Arc::clone(&client)), filling);
        let answer = client.interruption().run_until_cancelled_owned(answer).await;
        match answer.unwrap_or_else(|| Err(Stop::Failed(client.interrupted()))) {
            Ok(answer) => answer.map(|answer| match answer {
                Answer::Written(written) => Ok(Execution::of_write(written)),
                Answer::Rows { rows, zone, warnings } => {
                    let columns = Columns { schema: rows.schema(), zone, is_bounded: true };
                    Ok(Execution::of_rows(columns, rows).after_warnings(warnings))
                }
            }),
            Err(stop) => {
                let mut failed = stop.into_failure()?;
                Box::pin(scripts.mask_names(&self.request(statement.text()), &mut failed)).await;
                scripts.planner.users.log.statement_failed(user, &failed);
                Some(Err(StatementError::of_statement(failed, &BoundText::default())))
            }
        }
    }
}
