//! The routes of a schema registry, with retries.

use std::collections::HashSet;
use std::time::Duration;

use rainstorm_base::backoff::Backoff;
use rainstorm_core::format::message::CodecSpec;
use rainstorm_core::option::OptionResult;
use rainstorm_core::storage::Storage;
use rainstorm_core::time::ClockRef;
use rainstorm_core::wording::shortened;
use rainstorm_core::{Error, Result};
use reqwest::StatusCode;
use serde_json::Value;

use super::connection::{Connection, Request};
use super::options::{PAUSE, PAUSE_MAX, Policy, Properties, RETRIES};
use super::{Checked, Registered, SchemaType};

/// By default the pauses double from 200 ms to 5 s, and add up to about 16 s.
const DEFAULT_RETRIES: u32 = 7;
const DEFAULT_PAUSE_MS: u32 = 200;
const DEFAULT_PAUSE_MAX_MS: u32 = 5000;

/// The most schemas that one schema may refer to, directly or not.
const REFERENCES_MAX: usize = 1000;

/// The registry's codes for an unknown subject, version and schema. A wrong URL gives the status 404
/// too, but none of these.
const NOT_FOUND: [u64; 3] = [40401, 40402, 40403];

/// The client of a registry. It connects when it is first used.
pub(crate) struct Registry {
    schema_type: SchemaType,
    properties: Properties,
    storage: Storage,
    clock: ClockRef,
    connection: Option<Connection>,
    /// The index of the URL to try first.
    server: usize,
}

impl Registry {
    pub(crate) fn new(spec: &CodecSpec, schema_type: SchemaType) -> OptionResult<Self> {
        let (storage, clock) = (spec.storage.clone(), spec.clock.clone());
        let properties = Properties::new(&spec.options, schema_type)?;
        Ok(Self { schema_type, properties, storage, clock, connection: None, server: 0 })
    }

    pub(crate) fn policy(&self) -> Option<Policy> {
        self.properties.policy
    }

    /// Fetches a schema, if the registry knows its id. The inner error says why it cannot be used.
    pub(crate) async fn schema(&mut self, id: u32) -> Result<Option<Checked<Registered>>> {
        let (action, number) = (format!("fetch the schema with id {id}"), id.to_string());
        let path = ["schemas", "ids", number.as_str()];
        let request = Request { path: &path, body: None, finds_deleted: false };
        let Some(answer) = self.request(&action, request).await? else { return Ok(None) };
        self.with_references(&action, id, answer).await.map(Some)
    }

    /// Fetches the latest version of a subject, as [`schema`](Self::schema) does.
    pub(crate) async fn latest(
        &mut self,
        subject: &str,
        finds_deleted: bool,
    ) -> Result<Option<Checked<Registered>>> {
        let action = format!("fetch the latest schema of the subject '{subject}'");
        let path = ["subjects", subject, "versions", "latest"];
        let request = Request { path: &path, body: None, finds_deleted };
        let Some(answer) = self.request(&action, request).await? else { return Ok(None) };
        let id = self.number(&action, &answer, "id")?;
        self.with_references(&action, id, answer).await.map(Some)
    }

    /// Checks the type of a schema, and fetches all that it refers to.
    async fn with_references(
        &mut self,
        action: &str,
        id: u32,
        schema: Value,
    ) -> Result<Checked<Registered>> {
        let code = schema["schemaType"].as_str().unwrap_or(SchemaType::Avro.code());
        if code != self.schema_type.code() {
            let other = SchemaType::ALL.into_iter().find(|it| it.code() == code);
            let hint = other.map(|it| format!(": use the format '{}'", it.format()));
            let (expected, hint) = (self.schema_type.code(), hint.unwrap_or_default());
            return Ok(Err(format!("the schema with id {id} is {code}, not {expected}{hint}")));
        }
        let (mut references, mut seen) = (Vec::new(), HashSet::new());
        let mut open = vec![(String::new(), schema, 0)];
        while let Some((name, schema, next)) = open.pop() {
            let reference = &schema["references"][next];
            let Some(subject) = reference["subject"].as_str().map(str::to_owned) else {
                references.push((name, schema["schema"].as_str().unwrap_or_default().to_owned()));
                continue;
            };
            let version = reference["version"].to_string();
            let imported = reference["name"].as_str().unwrap_or_default().to_owned();
            open.push((name, schema, next + 1));
            if !seen.insert((imported.clone(), subject.clone(), version.clone())) {
                continue;
            }
            let action = format!("{action}, which refers to version {version} of '{subject}',");
            if seen.len() > REFERENCES_MAX {
                let cause = format!("it has more than {REFERENCES_MAX} references");
                return Err(self.failure(&action, &cause, false));
            }
            // Old messages outlive the subjects of their schemas.
            let path = ["subjects", &subject, "versions", &version];
            let request = Request { path: &path, body: None, finds_deleted: true };
            let answer = self.request(&action, request).await?;
            let answer = answer.ok_or_else(|| self.failure(&action, "not found", false))?;
            open.push((imported, answer, 0));
        }
        let (_, text) = references.pop().unwrap_or_default();
        Ok(Ok(Registered { id, text, references }))
    }

    /// Registers a schema, unless the subject has it already, and returns its id.
    pub(crate) async fn register(&mut self, subject: &str, schema: &Value) -> Result<u32> {
        let action = format!("register a schema under the subject '{subject}'");
        let path = ["subjects", subject, "versions"];
        let request = Request { path: &path, body: Some(schema), finds_deleted: false };
        let answer = self.request(&action, request).await?.unwrap_or_default();
        self.number(&action, &answer, "id")
    }

    /// Returns the `id` or the `version` of a schema, if the subject has it.
    pub(crate) async fn look_up(
        &mut self,
        subject: &str,
        schema: &Value,
        field: &str,
    ) -> Result<Option<u32>> {
        let action = format!("look up a schema under the subject '{subject}'");
        let path = ["subjects", subject];
        let request = Request { path: &path, body: Some(schema), finds_deleted: false };
        let answer = self.request(&action, request).await?;
        answer.map(|answer| self.number(&action, &answer, field)).transpose()
    }

    fn number(&self, action: &str, answer: &Value, field: &str) -> Result<u32> {
        let number = answer[field].as_u64().and_then(|number| u32::try_from(number).ok());
        number.ok_or_else(|| self.failure(action, &format!("the response has no {field}"), false))
    }

    /// Sends a request until it succeeds or is refused. Returns `None` for an unknown schema.
    async fn request(&mut self, action: &str, request: Request<'_>) -> Result<Option<Value>> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let connection = &*self.connection.insert(connection);
        let retries = connection.number(RETRIES).unwrap_or(DEFAULT_RETRIES);
        let mut retries = (retries as usize).max(connection.servers() - 1);
        let millis = |key: &str, default: u32| {
            Duration::from_millis(connection.number(key).unwrap_or(default).into())
        };
        let mut backoff =
            Backoff::new(millis(PAUSE, DEFAULT_PAUSE_MS), millis(PAUSE_MAX, DEFAULT_PAUSE_MAX_MS));
        let (cause, is_transient) = loop {
            let cause = match connection.send(self.server, request).await {
                Err(cause) => cause,
                Ok((status, answer)) => match outcome(status, answer, request.body.is_some()) {
                    Outcome::Done(answer) => return Ok(answer),
                    Outcome::Refused(cause) => break (cause, false),
                    Outcome::Failed(cause) => cause,
                },
            };
            if retries == 0 {
                break (cause, true);
            }
            let (registry, cause) = (&connection.name, shortened(&connection.redact(&cause)));
            tracing::warn!(registry, cause, "cannot {action} in the schema registry; retrying");
            self.clock.sleep(backoff.next_delay()).await;
            retries -= 1;
            self.server = (self.server + 1) % connection.servers();
        };
        Err(self.failure(action, &cause, is_transient))
    }

    async fn connect(&self) -> Result<Connection> {
        for option in &self.properties.ignored {
            tracing::warn!(option, "ignored an option of the Java client for schema registries");
        }
        Connection::open(&self.properties, &self.storage).await
    }

    fn failure(&self, action: &str, cause: &str, is_transient: bool) -> Error {
        let Some(connection) = &self.connection else {
            return Error::External { message: format!("cannot {action}"), is_transient };
        };
        let (name, cause) = (&connection.name, shortened(&connection.redact(cause)));
        let message = format!("cannot {action} in the schema registry at {name}: {cause}");
        Error::External { message, is_transient }
    }
}

/// What a response means.
enum Outcome {
    /// The answer, or `None` for an unknown schema.
    Done(Option<Value>),
    /// The same request would fail again.
    Refused(String),
    /// The same request may succeed later.
    Failed(String),
}

fn outcome(status: StatusCode, answer: Value, is_post: bool) -> Outcome {
    let said = answer["message"].as_str().map_or_default(|it| format!(": {it}"));
    let cause = format!("HTTP {status}{said}");
    match status.as_u16() {
        200..300 if is_post || answer["schema"].is_string() => Outcome::Done(Some(answer)),
        200..300 => Outcome::Failed("the response has no schema".to_owned()),
        404 if NOT_FOUND.iter().any(|code| answer["error_code"] == *code) => Outcome::Done(None),
        401 | 403 => Outcome::Refused(format!("{cause}; check the credentials")),
        408 | 429 | 500.. => Outcome::Failed(cause),
        _ => Outcome::Refused(cause),
    }
}
