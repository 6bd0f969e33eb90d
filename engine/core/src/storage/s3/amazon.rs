//! Finds the endpoint and the credentials for S3, in options or else in the environment.

use std::sync::Arc;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential};
use rainstorm_macros::boxed;
use reqwest::Url;

use super::given::{Given, Origin};
use super::service::is_name;
use super::writes::{self, Writes};
use crate::option::OptionSpec;
use crate::option::OptionType::{Boolean, String as Text};

const ENDPOINT: &str = "s3.endpoint";
const REGION: &str = "s3.region";
const PATH_STYLE: &str = "s3.path.style.access";
const ACCESS_KEY: &str = "s3.access-key";
const SECRET_KEY: &str = "s3.secret-key";
const SESSION_TOKEN: &str = "s3.session-token";
const INSTANCE: &str = "s3.instance-credentials";
const ANONYMOUS: &str = "s3.anonymous";

/// The options with which a table reaches S3.
#[doc(hidden)]
pub const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        ENDPOINT,
        Text,
        "The URL of an S3 service. By default it is `AWS_ENDPOINT_URL`, or else Amazon's.",
    ),
    OptionSpec::new(
        REGION,
        Text,
        "The region of the bucket. By default it is `AWS_REGION`, or else `us-east-1`.",
    ),
    OptionSpec::new(
        PATH_STYLE,
        Boolean,
        "Put the bucket into the path and not into the host name. It is on if an endpoint is set.",
    ),
    OptionSpec::new(ACCESS_KEY, Text, "The access key. By default it is `AWS_ACCESS_KEY_ID`.")
        .secret(),
    OptionSpec::new(SECRET_KEY, Text, "The secret key. By default it is `AWS_SECRET_ACCESS_KEY`.")
        .secret(),
    OptionSpec::new(SESSION_TOKEN, Text, "The token of temporary keys.").secret(),
    OptionSpec::new(
        INSTANCE,
        Boolean,
        "Use the role of the node's EC2 instance, ECS task or Kubernetes service account.",
    )
    .or("false"),
    OptionSpec::new(ANONYMOUS, Boolean, "Send no credentials, as a public bucket allows.")
        .or("false"),
    writes::ENCRYPTION,
    writes::KMS_KEY,
    writes::CHECKSUM,
];

/// The variables by which ECS and Kubernetes give a process its role.
const ROLE_VARIABLES: [&str; 6] = [
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_ROLE_ARN",
    "AWS_ROLE_SESSION_NAME",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
];

/// How to reach S3. It contains the keys, so it has no `Debug`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Amazon {
    endpoint: Option<Url>,
    region: String,
    is_path_style: Option<bool>,
    credentials: Credentials,
    writes: Writes,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Credentials {
    Keys { access_key: String, secret_key: String, token: Option<String> },
    Instance,
    Anonymous,
}

impl Amazon {
    pub(super) fn new(given: &Given<'_>) -> Result<Self, String> {
        let variable = |name: &str| given.variable(&[name]);
        let region = given
            .option(REGION)
            .or_else(|| given.variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]))
            .unwrap_or_else(|| "us-east-1".to_owned());
        if !is_name(&region) {
            return Err(format!("invalid region '{region}'"));
        }
        let keys = [ACCESS_KEY, SECRET_KEY, SESSION_TOKEN];
        let credentials = match given.origin(&keys, INSTANCE, ANONYMOUS)? {
            Origin::Options => Credentials::keys(keys.map(|key| given.option(key)))?,
            Origin::Environment => Credentials::keys(
                ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"].map(variable),
            )?,
            Origin::Instance => Credentials::Instance,
            Origin::Anonymous => Credentials::Anonymous,
        };
        let endpoint = given
            .endpoint(ENDPOINT, &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"])?;
        let writes = Writes::new(|key| given.option(key), variable)?;
        Ok(Self { endpoint, region, is_path_style: given.flag(PATH_STYLE), credentials, writes })
    }

    /// Configures a client of a bucket.
    pub(super) fn builder(&self, bucket: &str) -> Result<AmazonS3Builder, String> {
        // Amazon's certificate does not cover a host name with more dots.
        let default = self.endpoint.is_some() || bucket.contains('.');
        let is_path_style = self.is_path_style.unwrap_or(default);
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(&self.region)
            .with_virtual_hosted_style_request(!is_path_style);
        if let Some(mut endpoint) = self.endpoint.clone() {
            if !is_path_style {
                let host = endpoint.domain().map(|domain| format!("{bucket}.{domain}"));
                host.and_then(|host| endpoint.set_host(Some(&host)).ok())
                    .ok_or_else(|| format!("the endpoint {endpoint} needs '{PATH_STYLE}'"))?;
            }
            builder = builder.with_endpoint(endpoint.as_str().trim_end_matches('/'));
        } else if !is_path_style {
            // The client panics on a URL that does not parse.
            Url::parse(&format!("https://{bucket}.s3.{}.amazonaws.com", self.region))
                .map_err(|_| format!("the bucket's name needs '{PATH_STYLE}'"))?;
        }
        Ok(self.writes.add_to(self.credentials.add_to(builder)))
    }

    pub(super) fn region(&self) -> &str {
        &self.region
    }

    /// Returns the keys, if options or variables give them.
    pub(super) fn keys(&self) -> Option<AwsCredential> {
        let Credentials::Keys { access_key, secret_key, token } = self.credentials.clone() else {
            return None;
        };
        Some(AwsCredential { key_id: access_key, secret_key, token })
    }

    /// Configures a client with the node's role, if that is used.
    pub(super) fn identity(&self) -> Option<AmazonS3Builder> {
        (self.credentials == Credentials::Instance).then(|| with_role(&self.region))
    }
}

impl Credentials {
    fn keys(values: [Option<String>; 3]) -> Result<Self, String> {
        // The client panics on a value that cannot be sent in a header.
        if !values.iter().flatten().all(|value| value.bytes().all(|it| it.is_ascii_graphic())) {
            return Err("a key contains a space or a character that is not ASCII".to_owned());
        }
        match values {
            [Some(access_key), Some(secret_key), token] => {
                Ok(Self::Keys { access_key, secret_key, token })
            }
            [None, None, None] => Err(format!(
                "there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
                 '{ACCESS_KEY}' and '{SECRET_KEY}', or '{INSTANCE}' to use the node's role, or \
                 '{ANONYMOUS}' for a public bucket"
            )),
            _ => Err(format!(
                "the credentials are incomplete: set both '{ACCESS_KEY}' and '{SECRET_KEY}', or \
                 both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            )),
        }
    }

    /// A builder without keys asks the instance metadata service, so only `Instance` leaves them
    /// out.
    fn add_to(&self, builder: AmazonS3Builder) -> AmazonS3Builder {
        match self {
            Self::Keys { access_key, secret_key, token } => {
                let builder =
                    builder.with_access_key_id(access_key).with_secret_access_key(secret_key);
                token.iter().fold(builder, AmazonS3Builder::with_token)
            }
            Self::Anonymous => {
                builder.with_access_key_id("").with_secret_access_key("").with_skip_signature(true)
            }
            Self::Instance => ROLE_VARIABLES.into_iter().fold(builder, |builder, name| {
                let key = name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>();
                match (key, std::env::var(name)) {
                    (Ok(key), Ok(value)) => builder.with_config(key, value),
                    _ => builder,
                }
            }),
        }
    }
}

/// Returns the temporary keys of the node's role, for other services of Amazon.
///
/// # Errors
/// If the node has no role, or the service that hands out its keys fails.
#[doc(hidden)]
#[boxed]
pub async fn role_credentials(region: &str) -> object_store::Result<Arc<AwsCredential>> {
    with_role(region).build()?.credentials().get_credential().await
}

fn with_role(region: &str) -> AmazonS3Builder {
    // The builder needs a bucket, which is never contacted.
    Credentials::Instance
        .add_to(AmazonS3Builder::new().with_bucket_name("unused").with_region(region))
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [(&str, &str); 2] = [(ACCESS_KEY, "id"), (SECRET_KEY, "key")];

    fn access(options: &[(&str, &str)], variables: &[(&str, &str)]) -> Result<Amazon, String> {
        super::super::given::with(options, variables, Amazon::new)
    }

    #[test]
    fn missing_keys_never_select_the_role_of_the_node() {
        let error = |options, variables| access(options, variables).err().unwrap();
        assert!(error(&[], &[]).starts_with("there are no credentials"));
        assert!(error(&[(ACCESS_KEY, ""), (INSTANCE, "false")], &[]).contains("no credentials"));
        assert!(error(&[(ACCESS_KEY, "id")], &[("AWS_SECRET_ACCESS_KEY", "k")]).contains("both"));
        assert!(access(&[(INSTANCE, "TRUE")], &[]).unwrap().identity().is_some());
    }

    #[test]
    fn anonymous_access_ignores_the_environment_and_excludes_other_credentials() {
        let variables = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "key")];
        let anonymous = (ANONYMOUS, "true");
        assert!(access(&[anonymous], &variables).unwrap().credentials == Credentials::Anonymous);
        for other in [KEYS[0], (INSTANCE, "true")] {
            assert!(access(&[anonymous, other], &[]).err().unwrap().contains("combined"));
        }
    }

    #[test]
    fn keys_in_options_do_not_get_the_token_of_the_environment() {
        let found = access(&KEYS, &[("AWS_SESSION_TOKEN", "other")]).unwrap();
        assert!(matches!(found.credentials, Credentials::Keys { token: None, .. }));
    }

    #[test]
    fn the_bucket_is_in_the_host_name_only_without_path_style() {
        let endpoint = |text, style| {
            let found = access(&[KEYS[0], KEYS[1], (ENDPOINT, text), (PATH_STYLE, style)], &[]);
            let builder = found?.builder("b")?;
            Ok::<_, String>(builder.get_config_value(&AmazonS3ConfigKey::Endpoint).unwrap())
        };
        assert_eq!(endpoint("localhost:9000", "").unwrap(), "https://localhost:9000");
        assert_eq!(endpoint("http://localhost/", "false").unwrap(), "http://b.localhost");
        assert!(endpoint("http://127.0.0.1", "false").unwrap_err().contains(PATH_STYLE));
        assert!(!endpoint("http://me:word@localhost", "").unwrap_err().contains("word"));
    }
}
