//! The account, the endpoint and the credentials for Azure Blob Storage.

use object_store::azure::{
    AzureAccessKey, AzureAuthorizer, AzureConfigKey, AzureCredential, MicrosoftAzureBuilder,
};
use object_store::client::HttpRequest;
use percent_encoding::percent_decode_str;
use reqwest::Url;
use reqwest::header::HeaderValue;

use super::given::{Given, Origin, parse_endpoint};
use super::service::is_name;
use crate::option::OptionSpec;
use crate::option::OptionType::{Boolean, String as Text};

const ACCOUNT: &str = "azure.account-name";
const KEY: &str = "azure.account-key";
const SAS: &str = "azure.sas-token";
const ENDPOINT: &str = "azure.endpoint";
const INSTANCE: &str = "azure.instance-credentials";
const ANONYMOUS: &str = "azure.anonymous";

pub(super) const OPTIONS: &[OptionSpec] = &[
    OptionSpec::new(
        ACCOUNT,
        Text,
        "The storage account, if the path names none. By default it is `AZURE_STORAGE_ACCOUNT`.",
    ),
    OptionSpec::new(KEY, Text, "The account's key. By default it is `AZURE_STORAGE_KEY`.").secret(),
    OptionSpec::new(
        SAS,
        Text,
        "A shared access signature. By default it is `AZURE_STORAGE_SAS_TOKEN`.",
    )
    .secret(),
    OptionSpec::new(
        ENDPOINT,
        Text,
        "The URL of the account's blob service. By default it is `AZURE_STORAGE_ENDPOINT`, or else \
         Microsoft's.",
    ),
    OptionSpec::new(
        INSTANCE,
        Boolean,
        "Use the node's managed identity, workload identity or service principal.",
    )
    .or("false"),
    OptionSpec::new(ANONYMOUS, Boolean, "Send no credentials, as a public container allows.")
        .or("false"),
];

/// The variables that give a process its identity.
const IDENTITY_VARIABLES: [(&str, AzureConfigKey); 6] = [
    ("AZURE_AUTHORITY_HOST", AzureConfigKey::AuthorityHost),
    ("AZURE_CLIENT_ID", AzureConfigKey::ClientId),
    ("AZURE_CLIENT_SECRET", AzureConfigKey::ClientSecret),
    ("AZURE_FEDERATED_TOKEN_FILE", AzureConfigKey::FederatedTokenFile),
    ("AZURE_TENANT_ID", AzureConfigKey::AuthorityId),
    ("IDENTITY_ENDPOINT", AzureConfigKey::MsiEndpoint),
];
/// The domains of Azure's clouds. A path alone cannot send the credentials to any other.
const DOMAINS: [&str; 3] = ["core.windows.net", "core.chinacloudapi.cn", "core.usgovcloudapi.net"];
/// The header with the URL of the blob to copy.
pub(super) const COPY_SOURCE: &str = "x-ms-copy-source";

/// How to reach Azure. It contains the keys, so it has no `Debug`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Azure {
    account: Option<String>,
    endpoint: Option<Url>,
    credentials: Credentials,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Credentials {
    Key(String),
    Sas(Vec<(String, String)>),
    Instance,
    Anonymous,
}

/// Where a container is.
pub(super) struct Container {
    pub(super) name: String,
    pub(super) account: String,
    /// The URL of the account, without a final slash.
    pub(super) endpoint: String,
}

impl Azure {
    pub(super) fn new(given: &Given<'_>) -> Result<Self, String> {
        let credentials = match given.origin(&[KEY, SAS], INSTANCE, ANONYMOUS)? {
            Origin::Options => Credentials::new(given.option(KEY), given.option(SAS))?,
            Origin::Environment => Credentials::new(
                given.variable(&["AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"]),
                given.variable(&["AZURE_STORAGE_SAS_TOKEN"]),
            )?,
            Origin::Instance => Credentials::Instance,
            Origin::Anonymous => Credentials::Anonymous,
        };
        let account = given
            .option(ACCOUNT)
            .or_else(|| given.variable(&["AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"]));
        let endpoint = given.endpoint(ENDPOINT, &["AZURE_STORAGE_ENDPOINT"])?;
        Ok(Self { account, endpoint, credentials })
    }

    /// Locates `container` or `container@account.dfs.core.windows.net`.
    pub(super) fn container(&self, authority: &str) -> Result<Container, String> {
        let own = self.account.as_deref();
        let (name, host) = authority.split_once('@').unwrap_or((authority, own.unwrap_or("")));
        let mut labels = host.splitn(3, '.');
        let account = labels.next().filter(|account| is_name(account)).ok_or_else(|| {
            format!("the account is missing or invalid: set '{ACCOUNT}' or AZURE_STORAGE_ACCOUNT")
        })?;
        let domain = labels.last().unwrap_or(DOMAINS[0]);
        let endpoint = match &self.endpoint {
            Some(_) if own.is_some_and(|own| own != account) => {
                return Err(format!("the endpoint is set for another account than '{account}'"));
            }
            Some(endpoint) => endpoint.clone(),
            None if DOMAINS.contains(&domain) => {
                parse_endpoint(&format!("{account}.blob.{domain}"))?
            }
            None => return Err(format!("the host '{host}' needs '{ENDPOINT}'")),
        };
        let endpoint = endpoint.as_str().trim_end_matches('/').to_owned();
        Ok(Container { name: name.to_owned(), account: account.to_owned(), endpoint })
    }

    /// Configures a client with the node's identity, if that is used.
    pub(super) fn identity(&self) -> Option<MicrosoftAzureBuilder> {
        let builder =
            MicrosoftAzureBuilder::new().with_account("unused").with_container_name("unused");
        let add = |builder: MicrosoftAzureBuilder, (name, key)| match std::env::var(name) {
            Ok(value) => builder.with_config(key, value),
            Err(_) => builder,
        };
        (self.credentials == Credentials::Instance)
            .then(|| IDENTITY_VARIABLES.into_iter().fold(builder, add))
    }

    /// Returns the key or the signature, if options or variables give one.
    pub(super) fn keys(&self) -> Option<AzureCredential> {
        match &self.credentials {
            Credentials::Key(key) => {
                AzureAccessKey::try_new(key).ok().map(AzureCredential::AccessKey)
            }
            Credentials::Sas(pairs) => Some(AzureCredential::SASToken(pairs.clone())),
            Credentials::Instance | Credentials::Anonymous => None,
        }
    }
}

impl Container {
    /// Configures a client that leaves signing to the transport. The empty token keeps it from
    /// looking for credentials.
    pub(super) fn builder(&self) -> MicrosoftAzureBuilder {
        MicrosoftAzureBuilder::new()
            .with_account(&self.account)
            .with_container_name(&self.name)
            .with_endpoint(self.endpoint.clone())
            .with_bearer_token_authorization("")
            .with_skip_signature(true)
    }

    pub(super) fn sign(&self, request: &mut HttpRequest, keys: &AzureCredential) {
        // The source of a copy needs a shared access signature of its own.
        if let AzureCredential::SASToken(pairs) = keys
            && let Some(source) = request.headers_mut().get_mut(COPY_SOURCE)
            && let Ok(url) = Url::parse_with_params(source.to_str().unwrap_or(""), pairs)
            && let Ok(signed) = HeaderValue::from_str(url.as_str())
        {
            *source = signed;
        }
        AzureAuthorizer::new(keys, &self.account).authorize(request);
    }
}

impl Credentials {
    fn new(key: Option<String>, sas: Option<String>) -> Result<Self, String> {
        match (key, sas) {
            (Some(key), None) if AzureAccessKey::try_new(&key).is_ok() => Ok(Self::Key(key)),
            (Some(_), None) => Err("the account key is not in Base64".to_owned()),
            (None, Some(sas)) => parse_sas(&sas).map(Self::Sas).ok_or_else(|| {
                "the SAS token is invalid: expected a query such as sv=…&sig=…".to_owned()
            }),
            (Some(_), Some(_)) => Err("give either an account key or a SAS token".to_owned()),
            (None, None) => Err(format!(
                "there are no credentials: set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN, or \
                 '{KEY}' or '{SAS}', or '{INSTANCE}' to use the node's identity, or '{ANONYMOUS}' \
                 for a public container"
            )),
        }
    }
}

fn parse_sas(token: &str) -> Option<Vec<(String, String)>> {
    let parse = |pair: &str| {
        let (name, value) = pair.split_once('=').filter(|(name, _)| is_name(name))?;
        Some((name.to_owned(), percent_decode_str(value).decode_utf8().ok()?.into_owned()))
    };
    token.trim_matches(['?', '&']).split('&').map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::super::given::with;
    use super::*;

    #[test]
    fn only_the_option_selects_the_identity_of_the_node() {
        let azure = |options| with(options, &[("AZURE_CLIENT_ID", "id")], Azure::new);
        assert!(azure(&[(KEY, "")]).err().unwrap().starts_with("there are no credentials"));
        assert!(azure(&[(ANONYMOUS, "true")]).unwrap().identity().is_none());
        assert!(azure(&[(INSTANCE, "true")]).unwrap().identity().is_some());
    }

    #[test]
    fn a_path_can_name_only_hosts_of_azure() {
        let azure = with(&[(KEY, "a2V5"), (ACCOUNT, "own")], &[], Azure::new).unwrap();
        let endpoint = |name| azure.container(name).map(|container| container.endpoint);
        assert_eq!(endpoint("c").unwrap(), "https://own.blob.core.windows.net");
        assert_eq!(
            endpoint("c@a.dfs.core.windows.net").unwrap(),
            "https://a.blob.core.windows.net"
        );
        assert!(endpoint("c@a.dfs.example.com").unwrap_err().contains(ENDPOINT));
    }
}
