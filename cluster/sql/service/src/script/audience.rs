//! Keeps hidden rows and names out of the errors and warnings that a user without a role gets.

use std::sync::Arc;

use rainstorm_catalog::Catalog;
use rainstorm_planner::users::{Role, USER};
use rainstorm_planner::{Accounts, Audience};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, Failed};
use tokio::sync::mpsc;

use super::{Resumed, ScriptRun, Scripts};
use crate::events::Events;
use crate::planning::ScriptPlanner;

impl ScriptPlanner {
    /// Returns what the user with this identity may be told now. If its privileges cannot be read, it has none.
    pub(super) async fn audience(&self, identity: Option<&str>) -> Audience {
        let Some(identity) = identity else { return Audience::default() };
        match (self.catalog.snapshot().await, self.users.for_planner().await) {
            (Ok(snapshot), Ok(accounts)) => Audience::of(identity, &snapshot.catalog, &accounts),
            _ => Audience::of(identity, &Catalog::default(), &Accounts::default()),
        }
    }
}

impl Scripts {
    /// Plans and runs a request's script, sending its events to `events`. `resumed` is set if the script
    /// comes from an earlier leader.
    pub(crate) async fn execute(
        self: Arc<Self>,
        request: ExecuteRequest,
        resumed: Option<Resumed>,
        events: Events,
    ) {
        let is_restricted = match request.variables.get(USER).filter(|_| resumed.is_none()) {
            Some(user) => matches!(self.planner.users.role_of(user).await, Ok(Some(Role::None))),
            None => false,
        };
        let (events, unmasked) = if is_restricted {
            let (sender, receiver) = mpsc::channel(1);
            (sender, Some((request.clone(), receiver, events)))
        } else {
            (events, None)
        };
        let forward = async {
            let Some((request, mut receiver, client)) = unmasked else { return };
            while let Some(mut next) = tokio::select! {
                next = receiver.recv() => next,
                () = client.closed() => None,
            } {
                match next.as_mut().ok().and_then(|next| next.event.as_mut()) {
                    Some(Event::Warning(text) | Event::Message(text)) => {
                        *text = self.audience_of(&request).await.masked(text, &request.text);
                    }
                    Some(Event::Failed(failed)) => self.mask_names(&request, failed).await,
                    _ => {}
                }
                if client.send(next).await.is_err() {
                    return;
                }
            }
        };
        tokio::join!(Arc::clone(&self).execute_unmasked(request, resumed, events), forward);
    }

    /// Masks the names of the objects that are hidden from the user of a failed request.
    pub(crate) async fn mask_names(&self, request: &ExecuteRequest, failed: &mut Failed) {
        let audience = self.audience_of(request).await;
        let Failed { message, causes, sql_errors, .. } = failed;
        let of_errors =
            sql_errors.iter_mut().flat_map(|error| [&mut error.message, &mut error.help]);
        for text in causes.iter_mut().chain(of_errors).chain([message]) {
            *text = audience.masked(text, &request.text);
        }
    }

    async fn audience_of(&self, request: &ExecuteRequest) -> Audience {
        self.planner.audience(request.variables.get(USER).map(String::as_str)).await
    }
}

impl ScriptRun {
    /// Returns what its user may be told now.
    pub(super) async fn audience(&self) -> Audience {
        self.scripts
            .planner
            .audience(self.session.user.as_ref().map(|user| user.identity.as_str()))
            .await
    }
}
