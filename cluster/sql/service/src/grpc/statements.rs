//! The service that describes statements, and runs them to their final rows.

use std::sync::Arc;

use arrow::datatypes::Schema;
use rainstorm_macros::boxed;
use rainstorm_planner::users::USER;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::client_server::Client as _;
use rainstorm_proto::session::statements_server::Statements;
use rainstorm_proto::session::{Description, ParameterTypes, RunRequest};
use tonic::{Request, Response, Status};

use super::client::ClientApi;
use super::final_rows::{RunEvents, with_final_rows};
use super::{Current, dialect, leader};
use crate::events::{Stop, encode_schema};

/// Describes and runs statements on the leader.
pub struct StatementApi(pub(crate) Current);

#[boxed]
#[tonic::async_trait]
impl Statements for StatementApi {
    type RunStream = RunEvents;

    async fn run(&self, request: Request<RunRequest>) -> Result<Response<RunEvents>, Status> {
        let mut request = request.into_inner();
        let script = Request::new(request.script.take().unwrap_or_default());
        let events = ClientApi(self.0.clone()).execute(script).await?.into_inner();
        Ok(Response::new(with_final_rows(events, request)))
    }

    async fn describe(
        &self,
        request: Request<ExecuteRequest>,
    ) -> Result<Response<Description>, Status> {
        let scripts = Arc::clone(&leader(&self.0)?.scripts);
        let mut request = request.into_inner();
        dialect::apply(&*leader(&self.0)?, &mut request);
        match scripts.describe(&request).await {
            Ok(description) => Ok(Response::new(description)),
            Err(Stop::Failed(mut failed)) => {
                let identity = request.variables.get(USER).map(String::as_str);
                scripts.planner.users.log.statement_failed(identity, &failed);
                scripts.mask_names(&request, &mut failed).await;
                Ok(Response::new(Description { failed: Some(failed), ..Description::default() }))
            }
            Err(Stop::Cancelled(_) | Stop::Disconnected) => Err(Status::cancelled("cancelled")),
        }
    }

    async fn infer_parameters(
        &self,
        request: Request<ExecuteRequest>,
    ) -> Result<Response<ParameterTypes>, Status> {
        let planner = Arc::clone(&leader(&self.0)?.scripts.planner);
        // The statement reports an unreadable catalog when it is planned.
        let types = planner.parameter_types(&request.into_inner()).await.unwrap_or_default();
        let fields = types.into_iter().map(|(number, it)| it.with_name(number.to_string()));
        let schema = encode_schema(&Schema::new(fields.collect::<Vec<_>>()));
        let schema = schema.map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(ParameterTypes { schema }))
    }
}
