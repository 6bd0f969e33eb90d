//! Runs one request in the way that suits it, and reports its outcome.

use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_base::sync::lock;
use rainstorm_planner::users::USER;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, Finished};
use rainstorm_timeline::Timestamp;

use super::plans::{SHORT_BYTES, only_statement};
use super::replicas::report_floor;
use super::transaction::implicit::ImplicitControl;
use super::{Resumed, Scripts, split};
use crate::events::{Events, Stop, send};
use crate::session::advisory::check_not_lost;
use crate::statistics::counting_rows;

impl Scripts {
    /// Like [`execute`](Self::execute), but its messages may name any object.
    pub(super) async fn execute_unmasked(
        self: Arc<Self>,
        mut request: ExecuteRequest,
        resumed: Option<Resumed>,
        events: Events,
    ) {
        let identity = request.variables.get(USER).cloned();
        let client = self.sessions.clients.of(&request);
        let floor = self.adopt_floor(&mut request);
        let mut definitions = self.planner.definition_changes();
        let ended = if let Err(lost) = check_not_lost(&request, client.as_deref()) {
            Err(lost)
        } else if let Some(control) = ImplicitControl::of(&request) {
            self.control_implicit(control, &request, &events).boxed().await
        } else {
            match self.answer_repeated(&request, &events).boxed().await.transpose() {
                None => self.run_counted(request, resumed, &events).boxed().await,
                Some(answered) => answered,
            }
        };
        // No other master may serve what this script has revoked or replaced.
        if definitions.take() {
            self.await_replicas().boxed().await;
        }
        if let Some(floor) = floor.filter(|_| ended.is_ok()) {
            drop(report_floor(&floor, &events).await);
        }
        let changes = client
            .as_ref()
            .map_or_default(|client| std::mem::take(&mut *lock(&client.setting_changes)));
        let advisory_locks = client.and_then(|client| client.token_of_locks());
        let last = match ended {
            Ok(Timestamp(timestamp)) => {
                Event::Finished(Finished { timestamp, changes, advisory_locks })
            }
            Err(stop) => {
                let Some(failed) = stop.into_failure() else { return };
                self.planner.users.log.statement_failed(identity.as_deref(), &failed);
                Event::Failed(failed)
            }
        };
        // The client may have disconnected.
        let _ = send(&events, last).await;
    }

    /// Runs a request that has no cached answer, and adds it to the statistics.
    async fn run_counted(
        self: &Arc<Self>,
        request: ExecuteRequest,
        resumed: Option<Resumed>,
        events: &Events,
    ) -> Result<Timestamp, Stop> {
        let began = self.node.clock.instant();
        let is_counted = !request.detached;
        let user = request.variables.get(USER).cloned();
        let statement =
            (request.text.len() <= SHORT_BYTES).then(|| only_statement(&request)).flatten();
        let run = async {
            match split::parts(&request).filter(|_| resumed.is_none()) {
                Some(parts) => self.run_parts(&request, parts, events).boxed().await,
                None => Arc::clone(self).run(request, resumed, events).await,
            }
        };
        let (ended, rows) = counting_rows(run.boxed()).await;
        let time = self.node.clock.instant().since(began);
        match &ended {
            Ok(_) if is_counted => {
                let counter =
                    statement.and_then(|text| self.statistics.counter(user.as_deref(), &text));
                self.statistics.count(counter.as_ref(), time, rows);
            }
            Err(Stop::Failed(_) | Stop::Cancelled(_)) if is_counted => {
                self.statistics.count_failure(time);
            }
            _ => {}
        }
        ended
    }
}
