//! Reads from the replica of this process, while another master leads.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::sync::lock;
use rainstorm_planner::prepared::{StatementText, Value};
use rainstorm_proto::client::ExecuteRequest;
use sqlparser::tokenizer::Token;

use super::rows::{Columns, Execution};
use super::session::Session;
use crate::replica::{Offer, Replica};
use crate::script::plans::{Asked, Filling};
use crate::session::state::SessionState;

impl Session {
    /// Answers a small query without the leader, if that is possible.
    pub(super) async fn query_replica(
        &self,
        statement: &StatementText,
        values: &[Value],
    ) -> Option<Execution> {
        (statement.is_query() && !is_subscription(statement)).then_some(())?;
        let (replica, state) = self.replica_for(statement, false).await?;
        let floor = lock(&self.reported).known_floor()?;
        let asked = Asked {
            statement,
            values,
            session: &self.name,
            user: self.leaders.user.as_ref().map(|user| user.id.as_str()),
            implicit: None,
            protocol: self.protocol,
        };
        let request = |statement: &StatementText| {
            Some(self.request_to_plan(&statement.bind(values).ok()?.text))
        };
        let filling = Filling { request: &request, counts: true };
        let (rows, zone) = replica.query(asked, &state, &floor, filling).await?;
        Some(Execution::of_rows(Columns { schema: rows.schema(), zone, is_bounded: true }, rows))
    }

    /// Asks the leader to leave a subscription to the replica, if that can serve it.
    pub(super) async fn offer_subscription(
        &self,
        statement: &StatementText,
        request: &mut ExecuteRequest,
    ) -> Option<Offer> {
        is_subscription(statement).then_some(())?;
        let (replica, state) = self.replica_for(statement, true).await?;
        replica.offer(request, &state).await
    }

    /// Returns the replica and the session's state for it, unless the session has state that only the leader knows.
    async fn replica_for(
        &self,
        statement: &StatementText,
        is_patient: bool,
    ) -> Option<(Arc<Replica>, Arc<SessionState>)> {
        let has_locks = lock(&self.reported).advisory_locks.is_some();
        (!self.is_unsaved && self.implicit.is_none() && !has_locks).then_some(())?;
        let own = self.replicated.get_or_init(|| self.state_without_leader()).as_ref()?;
        let replica = self.leaders.replicas.as_ref()?.get(is_patient).await?;
        let state = replica.state_for(own, self.protocol, statement)?;
        Some((replica, state))
    }

    fn state_without_leader(&self) -> Option<Arc<SessionState>> {
        (self.saved.temporary_objects.is_empty() && self.transaction().is_none()).then_some(())?;
        let mut state = SessionState::default();
        for (key, value) in self.saved.settings.iter().collect::<BTreeMap<_, _>>() {
            state.settings.set(key, value).ok()?;
        }
        Some(Arc::new(state))
    }
}

fn is_subscription(statement: &StatementText) -> bool {
    let is_word = |token: &Token| matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case("SUBSCRIBE"));
    statement.tokens().next().is_some_and(is_word)
}
