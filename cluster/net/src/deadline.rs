//! How long calls to other nodes may take.
//!
//! A call that is answered once has a deadline. Rows, files and logs that come piece by piece may take as long as they
//! do: while a stream is open both sides ask each other for signs of life, and one that has none to give loses it.

use std::time::Duration;

use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{GrpcMethod, Request, Status};

/// What a call takes at most of which nothing else is known.
const DEFAULT_TIMEOUT: Duration = Duration::from_mins(1);
/// What one takes that waits for a job: for a checkpoint, which may take ten minutes and be tried again, or for its
/// last commit.
const JOB_TIMEOUT: Duration = Duration::from_mins(30);

/// A connection on which every call has a deadline.
pub type Connection = InterceptedService<Channel, Deadline>;

/// Gives calls a deadline that have none.
#[derive(Debug, Clone, Copy)]
pub struct Deadline;

/// Returns a connection with deadlines.
pub fn with_deadlines(channel: Channel) -> Connection {
    InterceptedService::new(channel, Deadline)
}

/// Returns how long a method may take to answer; `None` where that comes behind a stream of the caller's.
fn timeout_for(service: &str, method: &str) -> Option<Duration> {
    match (service, method) {
        ("rainstorm.files.v1.Files", "Put") | ("rainstorm.masters.v1.Masters", "Follow") => None,
        ("rainstorm.client.v1.Client", "Savepoint" | "CancelJob" | "RemoveJobs") => {
            Some(JOB_TIMEOUT)
        }
        _ => Some(DEFAULT_TIMEOUT),
    }
}

impl Interceptor for Deadline {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let method = request.extensions().get::<GrpcMethod<'static>>();
        let timeout_for = method.and_then(|method| timeout_for(method.service(), method.method()));
        if let Some(timeout_for) =
            timeout_for.filter(|_| !request.metadata().contains_key("grpc-timeout"))
        {
            request.set_timeout(timeout_for);
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the deadline that a call gets.
    fn given(service: &'static str, method: &'static str, own: Option<Duration>) -> Option<String> {
        let mut request = Request::new(());
        request.extensions_mut().insert(GrpcMethod::new(service, method));
        if let Some(own) = own {
            request.set_timeout(own);
        }
        let request = Deadline.call(request).unwrap();
        request.metadata().get("grpc-timeout").map(|it| it.to_str().unwrap().to_owned())
    }

    #[test]
    fn calls_have_deadlines_but_for_those_that_last_as_long_as_their_callers_stream() {
        let minute = Some("60000000u".to_owned());
        assert_eq!(given("rainstorm.worker.v1.Worker", "Start", None), minute);
        assert_eq!(given("rainstorm.client.v1.Client", "ListJobs", None), minute);
        assert_eq!(given("rainstorm.files.v1.Files", "Put", None), None);
        assert_eq!(given("rainstorm.masters.v1.Masters", "Follow", None), None);
        let own = given("rainstorm.worker.v1.Worker", "Start", Some(Duration::from_secs(5)));
        assert_eq!(own, Some("5000000u".to_owned()));
    }
}

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
pub use with_deadlines as limited;
