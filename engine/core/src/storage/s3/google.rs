//! The endpoint and the credentials for Google Cloud Storage.

use std::sync::Arc;

use object_store::StaticCredentialProvider;
use object_store::gcp::{GcpCredential, GoogleCloudStorageBuilder};
use reqwest::Url;

use super::given::{Given, Origin};
use crate::option::OptionSpec;
use crate::option::OptionType::{Boolean, String as Text};

const KEY: &str = "gcs.service-account-key";
const TOKEN: &str = "gcs.token";
const ENDPOINT: &str = "gcs.endpoint";
const INSTANCE: &str = "gcs.instance-credentials";
const ANONYMOUS: &str = "gcs.anonymous";

pub(super) const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        KEY,
        Text,
        "The JSON key of a service account. By default it is in the file \
         `GOOGLE_APPLICATION_CREDENTIALS`.",
    )
    .secret(),
    OptionSpec::new(TOKEN, Text, "A bearer token. By default it is `GOOGLE_OAUTH_ACCESS_TOKEN`.")
        .secret(),
    OptionSpec::new(
        ENDPOINT,
        Text,
        "The URL of the service. By default it is `STORAGE_EMULATOR_HOST`, or else Google's.",
    ),
    OptionSpec::new(INSTANCE, Boolean, "Use the service account of the node's instance or pod.")
        .or("false"),
    OptionSpec::new(ANONYMOUS, Boolean, "Send no credentials, as a public bucket allows.")
        .or("false"),
];

/// How to reach Google Cloud Storage. It contains the keys, so it has no `Debug`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Google {
    endpoint: Option<Url>,
    credentials: Credentials,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Credentials {
    Key(String),
    File(String),
    Token(String),
    Instance,
    Anonymous,
}

impl Google {
    pub(super) fn new(given: &Given<'_>) -> Result<Self, String> {
        let credentials = match given.origin(&[KEY, TOKEN], INSTANCE, ANONYMOUS)? {
            Origin::Options => {
                Credentials::new(given.option(KEY).map(Credentials::Key), given.option(TOKEN))?
            }
            Origin::Environment => Credentials::new(
                given.variable(&["GOOGLE_APPLICATION_CREDENTIALS"]).map(Credentials::File),
                given.variable(&["GOOGLE_OAUTH_ACCESS_TOKEN"]),
            )?,
            Origin::Instance => Credentials::Instance,
            Origin::Anonymous => Credentials::Anonymous,
        };
        Ok(Self { endpoint: given.endpoint(ENDPOINT, &["STORAGE_EMULATOR_HOST"])?, credentials })
    }

    /// Configures a client that leaves signing to the transport. The empty token keeps it from
    /// looking for credentials.
    pub(super) fn builder(&self, bucket: &str) -> GoogleCloudStorageBuilder {
        let empty = StaticCredentialProvider::new(GcpCredential { bearer: String::new() });
        let builder = GoogleCloudStorageBuilder::new()
            .with_bucket_name(bucket)
            .with_credentials(Arc::new(empty));
        match &self.endpoint {
            Some(endpoint) => builder.with_base_url(endpoint.as_str().trim_end_matches('/')),
            None => builder,
        }
    }

    /// Configures a client with the account whose tokens are used, if there is one.
    pub(super) fn identity(&self) -> Option<GoogleCloudStorageBuilder> {
        let builder = GoogleCloudStorageBuilder::new().with_bucket_name("unused");
        match &self.credentials {
            Credentials::Key(key) => Some(builder.with_service_account_key(key)),
            Credentials::File(path) => Some(builder.with_application_credentials(path)),
            Credentials::Instance => Some(builder),
            Credentials::Token(_) | Credentials::Anonymous => None,
        }
    }

    /// Returns the token, if an option or a variable gives one.
    pub(super) fn keys(&self) -> Option<GcpCredential> {
        let Credentials::Token(token) = &self.credentials else { return None };
        Some(GcpCredential { bearer: token.clone() })
    }
}

impl Credentials {
    fn new(key: Option<Self>, token: Option<String>) -> Result<Self, String> {
        match (key, token) {
            (Some(key), None) => Ok(key),
            (None, Some(token)) if token.bytes().all(|byte| byte.is_ascii_graphic()) => {
                Ok(Self::Token(token))
            }
            (None, Some(_)) => {
                Err("the token contains a space or a character that is not ASCII".to_owned())
            }
            (Some(_), Some(_)) => Err("give either a service account's key or a token".to_owned()),
            (None, None) => Err(format!(
                "there are no credentials: set GOOGLE_APPLICATION_CREDENTIALS, or '{KEY}' or \
                 '{TOKEN}', or '{INSTANCE}' to use the node's service account, or '{ANONYMOUS}' for \
                 a public bucket"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::given::with;
    use super::*;

    #[test]
    fn only_the_option_selects_the_account_of_the_node() {
        let google = |options| with(options, &[], Google::new);
        assert!(google(&[(KEY, "")]).err().unwrap().starts_with("there are no credentials"));
        assert!(google(&[(ANONYMOUS, "true")]).unwrap().identity().is_none());
        assert!(google(&[(INSTANCE, "true")]).unwrap().identity().is_some());
    }
}
