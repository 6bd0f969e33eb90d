//! How to reach any of the services, and how to sign a request to it.

use std::sync::Arc;

use object_store::CredentialProvider;
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use object_store::azure::AzureCredentialProvider;
use object_store::client::{HttpError, HttpRequest, SpawnedReqwestConnector};
use object_store::gcp::GcpCredentialProvider;
use reqwest::header::{AUTHORIZATION, HeaderValue};

use super::amazon::{self, Amazon};
use super::azure::{self, Azure};
use super::failure::fatal;
use super::given::Given;
use super::google::{self, Google};
use super::http::RUNTIME;
use super::service::Service;
use crate::option::OptionSpec;

/// The options with which a table reaches S3, Azure or Google Cloud Storage.
#[doc(hidden)]
pub const CLOUD_OPTIONS: &[OptionSpec] = &{
    let mut all =
        [amazon::OPTIONS[0]; amazon::OPTIONS.len() + azure::OPTIONS.len() + google::OPTIONS.len()];
    let (first, rest) = all.split_at_mut(amazon::OPTIONS.len());
    let (second, third) = rest.split_at_mut(azure::OPTIONS.len());
    first.copy_from_slice(amazon::OPTIONS);
    second.copy_from_slice(azure::OPTIONS);
    third.copy_from_slice(google::OPTIONS);
    all
};

/// How to reach a service. It contains the keys, so it has no `Debug`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Access {
    S3(Amazon),
    Azure(Azure),
    Google(Google),
}

/// Fetches and caches temporary credentials, such as those of the node's role. At most one field is
/// set.
#[derive(Clone, Default)]
pub(super) struct Role {
    pub(super) amazon: Option<AwsCredentialProvider>,
    azure: Option<AzureCredentialProvider>,
    google: Option<GcpCredentialProvider>,
}

impl Access {
    pub(super) fn new(service: Service, given: &Given<'_>) -> Result<Self, String> {
        match service {
            Service::S3 => Amazon::new(given).map(Self::S3),
            Service::Azure => Azure::new(given).map(Self::Azure),
            Service::Google => Google::new(given).map(Self::Google),
        }
    }

    /// Returns the provider of temporary credentials, whose requests have `object_store`'s own
    /// timeouts.
    pub(super) fn role(&self) -> Result<Role, String> {
        let runtime = RUNTIME.as_ref().map_err(ToString::to_string)?;
        let http = SpawnedReqwestConnector::new(runtime.handle().clone());
        let mut role = Role::default();
        match self {
            Self::S3(amazon) => {
                let client =
                    amazon.identity().map(|client| client.with_http_connector(http).build());
                let client = client.transpose().map_err(|error| error.to_string())?;
                role.amazon = client.map(|client| Arc::clone(client.credentials()));
            }
            Self::Azure(azure) => {
                let client =
                    azure.identity().map(|client| client.with_http_connector(http).build());
                let client = client.transpose().map_err(|error| error.to_string())?;
                role.azure = client.map(|client| Arc::clone(client.credentials()));
            }
            Self::Google(google) => {
                let client =
                    google.identity().map(|client| client.with_http_connector(http).build());
                // The parser's error may quote the key.
                let invalid = "the service account's key cannot be read, or is not a JSON key";
                let client = client.transpose().map_err(|_| invalid)?;
                role.google = client.map(|client| Arc::clone(client.credentials()));
            }
        }
        Ok(role)
    }

    /// Signs one attempt of a request. `object_store` would sign only once for all attempts.
    pub(super) async fn sign(
        &self,
        request: &mut HttpRequest,
        bucket: &str,
        role: &Role,
    ) -> Result<(), HttpError> {
        match self {
            Self::S3(amazon) => {
                // The client's own signature stays if the keys cannot be fetched now.
                if let Ok(Some(keys)) = current(amazon.keys(), role.amazon.as_deref()).await {
                    sign_for_s3(request, &keys, amazon.region());
                }
            }
            Self::Azure(azure) => {
                if let Some(keys) = current(azure.keys(), role.azure.as_deref()).await? {
                    azure.container(bucket).map_err(fatal)?.sign(request, &keys);
                }
            }
            Self::Google(google) => {
                request.headers_mut().remove(AUTHORIZATION);
                if let Some(keys) = current(google.keys(), role.google.as_deref()).await? {
                    let value = HeaderValue::try_from(format!("Bearer {}", keys.bearer));
                    let value = value.map_err(|error| fatal(error.to_string()))?;
                    request.headers_mut().insert(AUTHORIZATION, value);
                }
            }
        }
        Ok(())
    }
}

/// Returns the given keys, or else those of the role. Anonymous access has neither.
pub(super) async fn current<T>(
    given: Option<T>,
    role: Option<&dyn CredentialProvider<Credential = T>>,
) -> Result<Option<Arc<T>>, HttpError> {
    let (None, Some(role)) = (&given, role) else { return Ok(given.map(Arc::new)) };
    role.get_credential().await.map(Some).map_err(|error| fatal(error.to_string()))
}

fn sign_for_s3(request: &mut HttpRequest, keys: &AwsCredential, region: &str) {
    let digest = request.headers().get("x-amz-content-sha256");
    let Some(digest) = digest.and_then(|digest| hex::decode(digest).ok()) else { return };
    request.headers_mut().remove(AUTHORIZATION);
    request.headers_mut().remove("x-amz-security-token");
    AwsAuthorizer::new(keys, "s3", region).authorize(request, Some(&digest));
}
