//! Answers repeated statements without a call, if this process is the leader.

use std::sync::Arc;

use rainstorm_planner::prepared::insert::ValuesInsert;
use rainstorm_planner::prepared::lookup::Lookup;
use rainstorm_planner::prepared::{BoundText, StatementText, Value};

use super::error::{Result, StatementError};
use super::rows::{Columns, Execution};
use super::session::Session;
use crate::events::Stop;
use crate::session::clients::terminated;

/// The longest INSERT whose values are converted on the thread of its connection.
const INSERT_BYTES_MAX: usize = 1 << 20;

impl Session {
    /// Answers a lookup without a call, if this process leads and has planned one like it.
    pub(super) async fn repeat_lookup(
        &self,
        statement: &StatementText,
        values: &[Value],
    ) -> Option<Result<Execution>> {
        self.implicit.is_none().then_some(())?;
        let (lookup, scripts) = (Lookup::of(statement, values)?, self.leaders.local()?);
        let user = self.leaders.user.as_ref().map(|user| user.id.as_str());
        match scripts.repeat_lookup(&self.name, &self.client, user, lookup).await {
            Ok(found) => found.map(|found| {
                let (schema, zone) = (found.rows.schema(), found.zone);
                let columns = Columns { schema, zone, is_bounded: true };
                Ok(Execution::of_rows(columns, found.rows).after_warnings(found.warnings))
            }),
            Err(Stop::Failed(failed)) => {
                Some(Err(StatementError::of_statement(failed, &BoundText::default())))
            }
            Err(Stop::Cancelled(_) | Stop::Disconnected) => None,
        }
    }

    /// Runs an INSERT of literals and parameters without a call, if this process leads and has planned
    /// one like it.
    pub(super) async fn repeat_insert(
        &self,
        statement: &StatementText,
        values: &[Value],
    ) -> Option<Result<Execution>> {
        let is_short = statement.text().len() <= INSERT_BYTES_MAX;
        let insert = is_short.then(|| ValuesInsert::of(statement, values))??;
        let scripts = self.local_leader().and(self.leaders.local())?;
        let user = self.leaders.user.as_ref().map(|user| user.id.as_str());
        let floor = scripts.sessions.floors.named(&self.client);
        // It may wait for a lock, so it is listed and can be terminated.
        let client = scripts.sessions.clients.named(&self.client, user, self.protocol);
        let _running = client.begin_statement(statement.text());
        let (own, implicit) = (Some(Arc::clone(&client)), self.implicit_id());
        let inserting =
            scripts.writes.repeat_insert(&self.name, own, user, implicit, &floor, &insert);
        let inserted = client.terminated.run_until_cancelled(inserting).await;
        match inserted.unwrap_or_else(|| Err(Stop::Failed(terminated()))) {
            Ok(inserted) => inserted.map(Execution::of_insert).map(Ok),
            Err(Stop::Failed(failed)) => Some(Err(failed.into())),
            Err(Stop::Cancelled(_) | Stop::Disconnected) => None,
        }
    }

    /// Repeats the answer of a query of literals, if this process leads and would still run it.
    pub(super) async fn repeat_constant(&self, statement: &StatementText) -> Option<Execution> {
        let (_, columns, rows) = self.constant.as_ref().filter(|it| it.0 == statement.text())?;
        let scripts = self.local_leader().and(self.leaders.local())?;
        if let Some(user) = &self.leaders.user {
            scripts.planner.users.role_of(&user.id).await.ok()??;
        }
        Some(Execution::of_rows(columns.clone(), rows.clone()))
    }
}
