//! The requests that a session sends, with the variables that say who it is.

use rainstorm_base::sync::lock;
use rainstorm_planner::pg_catalog::POSTGRES_PORT;
use rainstorm_planner::prepared::literal_variables;
use rainstorm_planner::transaction::IMPLICIT_VARIABLE;
use rainstorm_proto::client::ExecuteRequest;

use super::session::Session;
use crate::replica::Replicas;
use crate::script::replicas::FLOOR_VARIABLE;
use crate::session::advisory::LOCKS_VARIABLE;
use crate::session::clients::Protocol;
use crate::session::floors::CLIENT_VARIABLE;
use crate::users::Identity;

impl Session {
    /// Every request must come from here, because one without its user has the rights of an admin.
    pub(super) fn request(&self, text: &str) -> ExecuteRequest {
        let user = self.leaders.user.iter().flat_map(Identity::variables);
        let user = user.chain([(CLIENT_VARIABLE.to_owned(), self.client.clone())]);
        let is_postgres = self.protocol == Protocol::Postgres;
        let user = user.chain(is_postgres.then(|| (POSTGRES_PORT.to_owned(), String::new())));
        let locks = lock(&self.reported)
            .advisory_locks
            .clone()
            .map(|token| (LOCKS_VARIABLE.to_owned(), token));
        let user = user.chain(self.variables.clone()).chain(locks);
        let directory = std::env::current_dir().unwrap_or_else(|_| "/".into());
        ExecuteRequest {
            text: text.to_owned(),
            session: self.name.clone(),
            base_directory: directory.display().to_string(),
            variables: literal_variables(text).into_iter().chain(user).collect(),
            ..ExecuteRequest::default()
        }
    }

    /// Returns a request that is only planned. It is part of the implicit transaction, if there is one.
    pub(super) fn request_to_plan(&self, text: &str) -> ExecuteRequest {
        let mut request = self.request(text);
        let implicit = self.implicit_id().map(|id| (IMPLICIT_VARIABLE.to_owned(), id.to_owned()));
        request.variables.extend(implicit);
        request
    }

    /// Like [`request_to_plan`](Self::request_to_plan), for a request that may read or write.
    pub(super) fn request_to_run(&self, text: &str) -> ExecuteRequest {
        let mut request = self.request_to_plan(text);
        let mut reported = lock(&self.reported);
        reported.begin_request();
        let floor = reported.floor.get();
        if floor.0 > 0 || self.leaders.replicas.as_ref().is_some_and(Replicas::is_following) {
            request.variables.insert(FLOOR_VARIABLE.to_owned(), floor.0.to_string());
        }
        request
    }
}
