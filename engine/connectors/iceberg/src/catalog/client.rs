//! Sends requests to a REST catalog, with a token, OAuth2 or SigV4.

use std::time::Duration;

use object_store::aws::AwsAuthorizer;
use object_store::client::HttpRequest;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, Options};
use rainstorm_core::secret::resolve;
use rainstorm_core::storage::s3::signing_keys;
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Method, RequestBuilder, StatusCode, Url, redirect};
use serde_json::Value;
use tokio::sync::{Mutex, OnceCell};

use super::table::Patience;
use crate::options::{
    self, AUDIENCE, AUTH_TYPE, CREDENTIAL, OAUTH_URI, SCOPE, SIGNING_KEYS, SIGNING_NAME,
    SIGNING_REGION, SIGV4, TOKEN, URI, Values,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_mins(1);
/// The pauses before a GET is repeated.
const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(500)];
/// How many characters of a server's message are quoted.
const QUOTED_MAX: usize = 500;

pub(super) struct Client {
    pub(super) options: Options,
    pub(super) context: ConnectorContext,
    signs: bool,
    http: OnceCell<reqwest::Client>,
    /// The OAuth2 token, and when it is replaced.
    token: Mutex<Option<(String, Instant)>>,
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    url: Url,
    /// Null if it is not JSON.
    body: Value,
}

impl Answer {
    fn is_transient(&self) -> bool {
        matches!(self.status.as_u16(), 408 | 429 | 500..)
    }

    /// Returns whether the table or its namespace does not exist. Java answers 404 for a missing
    /// metadata file too.
    pub(super) fn is_missing(&self) -> bool {
        let names_file =
            self.body["error"]["message"].as_str().is_some_and(|it| it.contains(".metadata.json"));
        self.status == StatusCode::NOT_FOUND && !names_file
    }

    /// Returns the body of a successful answer.
    pub(super) fn json(self) -> Result<Value> {
        let Self { status, url, body } = &self;
        if status.is_success() && body.is_object() {
            return Ok(self.body);
        }
        let texts = [&body["error"]["message"], &body["message"], &body["error"]];
        let text = texts.into_iter().find_map(Value::as_str).unwrap_or("no message in JSON");
        let text: String = text.chars().take(QUOTED_MAX).collect();
        let message = format!("{url} answered {status}: {text}");
        Err(Error::External { message, is_transient: self.is_transient() })
    }
}

/// Appends segments to the path of a URL, and escapes them.
pub(super) fn joined(url: &Url, segments: &[&str]) -> Url {
    use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    let mut path = url.path().trim_end_matches('/').to_owned();
    for segment in segments {
        path.push('/');
        path.extend(utf8_percent_encode(segment, ESCAPED));
    }
    let mut url = url.clone();
    url.set_path(&path);
    url
}

fn header_value(key: &str, value: &str) -> OptionResult<HeaderValue> {
    let header = HeaderValue::from_str(value.trim()).ok().filter(|_| value.is_ascii());
    header.ok_or_else(|| OptionError::about(key, "cannot be sent in an HTTP header"))
}

async fn send(url: &Url, request: RequestBuilder) -> Result<Answer> {
    let exchange = async {
        let response = request.send().await?;
        Ok((response.status(), response.bytes().await?))
    };
    let (status, body) = exchange.await.map_err(|error: reqwest::Error| {
        let causes =
            std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
        let cause = causes.last().map_or_default(ToString::to_string);
        Error::External { message: format!("no answer from {url}: {cause}"), is_transient: true }
    })?;
    Ok(Answer { status, url: url.clone(), body: serde_json::from_slice(&body).unwrap_or_default() })
}

impl Client {
    pub(super) fn new(options: Options, context: &ConnectorContext) -> OptionResult<Self> {
        let signs = options.boolean(&SIGV4)? || options.choice(&AUTH_TYPE)? == Some("sigv4");
        header_value(SIGNING_NAME.key, options.string(&SIGNING_NAME).unwrap_or_default())?;
        let context = context.clone();
        Ok(Self { options, context, signs, http: OnceCell::new(), token: Mutex::default() })
    }

    /// Returns an option with its references to secrets replaced.
    pub(super) async fn option(&self, option: &OptionSpec) -> Result<Option<String>> {
        let Some(text) = self.options.string(option) else { return Ok(None) };
        Ok(Some(resolve(option.key, text, &self.context.storage).await?.expose().to_owned()))
    }

    /// Returns the URL of version 1 of the API.
    pub(super) async fn root(&self) -> Result<Url> {
        let uri = self.option(&URI).await?.unwrap_or_default();
        Ok(joined(&options::parse_url(&URI, &uri)?, &["v1"]))
    }

    pub(super) async fn get(&self, url: &Url) -> Result<Answer> {
        for pause in PAUSES {
            match self.call(Method::GET, url, Vec::new()).await {
                Ok(answer) if answer.is_transient() => {}
                Err(Error::External { is_transient: true, .. }) => {}
                result => return result,
            }
            self.context.clock.sleep(pause).await;
        }
        self.call(Method::GET, url, Vec::new()).await
    }

    /// Like [`Self::get`], but asks again while the answer is 404.
    pub(super) async fn get_patiently(&self, url: &Url, patience: Patience) -> Result<Answer> {
        let mut pauses = patience.pauses();
        loop {
            let answer = self.get(url).await?;
            match pauses.next().filter(|_| answer.status == StatusCode::NOT_FOUND) {
                Some(pause) => self.context.clock.sleep(pause).await,
                None => return Ok(answer),
            }
        }
    }

    pub(super) async fn post(&self, url: &Url, body: Value) -> Result<Answer> {
        self.call(Method::POST, url, body.to_string().into()).await
    }

    /// Sends a request, and once more with a new token if the server refuses the old one.
    async fn call(&self, method: Method, url: &Url, body: Vec<u8>) -> Result<Answer> {
        let answer = send(url, self.request(&method, url, &body).await?).await?;
        if matches!(answer.status.as_u16(), 401 | 419) && self.token.lock().await.take().is_some() {
            return send(url, self.request(&method, url, &body).await?).await;
        }
        Ok(answer)
    }

    async fn http(&self) -> Result<&reqwest::Client> {
        let build = || async {
            // Loading the certificates takes longer than a request to a local server.
            let mut urls = [URI, OAUTH_URI].into_iter().filter_map(|it| self.options.string(&it));
            let has_tls = urls.any(|url| !url.starts_with("http://"));
            let client = reqwest::Client::builder().tls_built_in_root_certs(has_tls);
            let client = client.redirect(redirect::Policy::none()).user_agent("rainstorm");
            client.connect_timeout(CONNECT_TIMEOUT).timeout(TIMEOUT).build()
        };
        let client = self.http.get_or_try_init(build).await;
        client.map_err(|error| Error::Invalid(format!("cannot set up an HTTP client: {error}")))
    }

    /// Returns the headers that the options name.
    async fn headers(&self) -> Result<HeaderMap> {
        let mut headers = HeaderMap::new();
        for (key, value) in self.options.of_table() {
            let Some(name) = key.strip_prefix("header.") else { continue };
            let name = HeaderName::try_from(name)
                .map_err(|_| OptionError::about(key, "names no header"))?;
            let value = resolve(key, value, &self.context.storage).await?;
            headers.insert(name, header_value(key, value.expose())?);
        }
        Ok(headers)
    }

    async fn request(&self, method: &Method, url: &Url, body: &[u8]) -> Result<RequestBuilder> {
        let mut headers = self.headers().await?;
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        // A catalog that cannot vend credentials may refuse a request for them.
        if !options::has_storage_credentials(self.options.of_table()) {
            let vended = HeaderValue::from_static("vended-credentials");
            headers.entry("x-iceberg-access-delegation").or_insert(vended);
        }
        if let Some(token) = self.token().await? {
            let name = if self.signs {
                HeaderName::from_static("original-authorization")
            } else {
                AUTHORIZATION
            };
            headers.insert(name, header_value(TOKEN.key, &format!("Bearer {token}"))?);
        }
        if self.signs {
            let mut request = HttpRequest::new(body.to_vec().into());
            *request.method_mut() = method.clone();
            *request.uri_mut() =
                url.as_str().parse().map_err(|_| self.options.invalid(&URI, "a URL"))?;
            *request.headers_mut() = headers;
            self.sign(&mut request).await?;
            headers = request.into_parts().0.headers;
        }
        Ok(self
            .http()
            .await?
            .request(method.clone(), url.clone())
            .headers(headers)
            .body(body.to_vec()))
    }

    async fn sign(&self, request: &mut HttpRequest) -> Result<()> {
        let as_s3 = |(option, key): (OptionSpec, &str)| {
            Some((key.to_owned(), self.options.string(&option)?.to_owned()))
        };
        let mut s3 = options::for_storage(self.options.of_table());
        let own: Values = SIGNING_KEYS.into_iter().filter_map(as_s3).collect();
        s3.retain(|key, _| own.is_empty() || key == "s3.region");
        s3.extend(own.into_iter().chain(as_s3((SIGNING_REGION, "s3.region"))));
        let (keys, region) = signing_keys(&s3, &self.context.storage).await?;
        let service = self.options.string(&SIGNING_NAME).unwrap_or_default().trim();
        AwsAuthorizer::new(&keys, service, &region).authorize(request, None);
        Ok(())
    }

    async fn token(&self) -> Result<Option<String>> {
        let Some(credential) = self.option(&CREDENTIAL).await? else {
            return self.option(&TOKEN).await;
        };
        let mut current = self.token.lock().await;
        let now = self.context.clock.instant();
        if current.as_ref().is_none_or(|(_, until)| *until <= now) {
            let (token, lifetime) = self.log_in(&credential).await?;
            *current = Some((token, now + lifetime / 2));
        }
        Ok(current.as_ref().map(|(token, _)| token.clone()))
    }

    /// Returns a new token and its lifetime.
    async fn log_in(&self, credential: &str) -> Result<(String, Duration)> {
        let url = match self.option(&OAUTH_URI).await? {
            Some(url) => options::parse_url(&OAUTH_URI, &url)?,
            None => joined(&self.root().await?, &["oauth", "tokens"]),
        };
        let (id, secret) = credential.split_once(':').unzip();
        let form = [
            ("grant_type", Some("client_credentials")),
            ("client_id", id),
            ("client_secret", secret.or(Some(credential))),
            ("scope", self.options.string(&SCOPE)),
            ("audience", self.options.string(&AUDIENCE)),
        ];
        let request = self.http().await?.post(url.clone()).headers(self.headers().await?);
        let answer = send(&url, request.form(&form)).await?.json()?;
        let token = answer["access_token"].as_str();
        let token =
            token.ok_or_else(|| Error::Invalid(format!("{url} answered without a token")))?;
        let seconds = answer["expires_in"].as_u64().unwrap_or(3600).min(86_400);
        Ok((token.to_owned(), Duration::from_secs(seconds)))
    }
}
