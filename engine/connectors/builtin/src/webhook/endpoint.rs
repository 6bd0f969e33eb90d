//! Signs and posts one message, and judges the answer.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::secret::{Resolved, resolve};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER, USER_AGENT};
use reqwest::{Client, Response, Url, redirect};
use ring::hmac;

use super::options::{SECRET, Settings, URL, parse_header, parse_keys, parse_url};

/// How much of an answer's body is quoted.
const QUOTED_BYTES: usize = 200;
/// How much of an answer's body is read, so that its connection can be used again.
const READ_BYTES_MAX: usize = 64 << 10;

/// A shorter path or query of a URL is too short for a token.
const TOKEN_LENGTH_MIN: usize = 6;

/// What has become of a message. Each text says why.
#[derive(Debug)]
pub(super) enum Outcome {
    Delivered,
    /// It must be sent again, perhaps after a time that the receiver has named.
    Retry(String, Option<Duration>),
    /// The receiver accepts no messages.
    Closed(String),
    /// The receiver will never accept this message.
    Refused(String),
}

/// A receiver, with the references of its options resolved.
pub(super) struct Endpoint {
    client: Client,
    url: Url,
    headers: HeaderMap,
    keys: Vec<hmac::Key>,
    timeout: Duration,
    resolved: Vec<Resolved>,
}

impl Endpoint {
    pub(super) async fn new(settings: &Settings, context: &ConnectorContext) -> Result<Self> {
        let storage = &context.storage;
        let mut resolved = vec![resolve(URL.key, &settings.url, storage).await?];
        let (url, mut keys) = (parse_url(resolved[0].expose())?, Vec::new());
        if let Some(secret) = &settings.secret {
            let parsed = parse_keys(resolve(SECRET.key, secret, storage).await?.expose())?;
            keys.extend(parsed.iter().map(|key| hmac::Key::new(hmac::HMAC_SHA256, key)));
        }
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(USER_AGENT, HeaderValue::from_static("rainstorm"));
        for (key, name, value) in &settings.headers {
            let value = resolve(key, value, storage).await?;
            headers.insert(name, parse_header(key, value.expose())?);
            resolved.push(value);
        }
        // Loading the certificates takes time, and a session is opened for each retry.
        let client = Client::builder().tls_built_in_root_certs(url.scheme() == "https");
        let client = client.redirect(redirect::Policy::none()).build();
        let client =
            client.map_err(|it| Error::Invalid(format!("cannot set up an HTTP client: {it}")))?;
        Ok(Self { client, url, headers, keys, timeout: settings.timeout, resolved })
    }

    pub(super) async fn post(&self, id: &str, body: &str, now_ms: TimestampMs) -> Outcome {
        let seconds = now_ms.div_euclid(1000);
        let request =
            self.client.post(self.url.clone()).timeout(self.timeout).headers(self.headers.clone());
        let mut request = request.header("webhook-id", id).header("webhook-timestamp", seconds);
        if !self.keys.is_empty() {
            request =
                request.header("webhook-signature", signatures(&self.keys, id, seconds, body));
        }
        // The path and the query of a URL are often a secret.
        let host = self.url.origin().ascii_serialization();
        let response = match request.body(body.to_owned()).send().await {
            Ok(response) => response,
            Err(error) => {
                let error = error.without_url();
                let causes =
                    std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
                let cause = causes.last().map_or_default(ToString::to_string);
                return Outcome::Retry(format!("cannot post to {host}: {cause}"), None);
            }
        };
        let (status, pause) = (response.status(), retry_after(response.headers(), now_ms));
        let quoted = self.quoted_body(response).await;
        let why = format!("{host} answered {status}{quoted}");
        match status.as_u16() {
            200..=299 => Outcome::Delivered,
            408 | 429 | 500.. => Outcome::Retry(why, pause),
            401 | 403 | 404 | 410 => Outcome::Closed(why),
            _ if status.is_redirection() => {
                Outcome::Refused(format!("{why}, and redirects are not followed"))
            }
            _ => Outcome::Refused(why),
        }
    }

    async fn quoted_body(&self, mut response: Response) -> String {
        let mut body = Vec::new();
        while body.len() < READ_BYTES_MAX
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend_from_slice(&chunk);
        }
        let text = String::from_utf8_lossy(&body).into_owned();
        let text = self.resolved.iter().fold(text, |text, value| value.redact(&text));
        // A receiver may quote the request, whose path or query is often a secret.
        let parts = [self.url.query().unwrap_or_default(), self.url.path().trim_matches('/')];
        let parts = parts.into_iter().filter(|part| part.len() >= TOKEN_LENGTH_MIN);
        let text = parts.fold(text, |text, part| text.replace(part, rainstorm_core::secret::MASK));
        let text = text[..text.floor_char_boundary(QUOTED_BYTES)].replace(char::is_control, " ");
        if text.trim().is_empty() { String::new() } else { format!(": {}", text.trim()) }
    }
}

fn signatures(keys: &[hmac::Key], id: &str, seconds: i64, body: &str) -> String {
    let signed = format!("{id}.{seconds}.{body}");
    let sign = |key| format!("v1,{}", BASE64_STANDARD.encode(hmac::sign(key, signed.as_bytes())));
    keys.iter().map(sign).collect::<Vec<_>>().join(" ")
}

/// Reads `Retry-After`, which is a number of seconds or a date.
fn retry_after(headers: &HeaderMap, now_ms: TimestampMs) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    text.parse().ok().map(Duration::from_secs).or_else(|| {
        let date_ms = chrono::DateTime::parse_from_rfc2822(text).ok()?.timestamp_millis();
        Some(Duration::from_millis((date_ms - now_ms).try_into().ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the Standard Webhooks libraries.
    #[test]
    fn a_message_is_signed_as_the_specification_says() {
        let keys = parse_keys("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let keys = [hmac::Key::new(hmac::HMAC_SHA256, &keys[0])];
        assert_eq!(
            signatures(
                &keys,
                "msg_p5jXN8AQM9LWM0D4loKWxJek",
                1_614_265_330,
                r#"{"test": 2432232314}"#
            ),
            "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
        );
    }

    #[test]
    fn a_pause_is_seconds_or_a_date() {
        let pause = |text| {
            retry_after(
                &[(RETRY_AFTER, HeaderValue::from_static(text))].into_iter().collect(),
                1000,
            )
        };
        assert_eq!(pause("7"), Some(Duration::from_secs(7)));
        assert_eq!(pause("Thu, 01 Jan 1970 00:00:05 GMT"), Some(Duration::from_secs(4)));
        assert_eq!([pause("Thu, 01 Jan 1970 00:00:00 GMT"), pause("soon")], [None, None]);
    }
}
