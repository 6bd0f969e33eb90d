//! Takes the rows that are posted to a table.

use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use rainstorm_proto::session::append_reply::Refusal;
use rainstorm_proto::session::{AppendReply, AppendRequest, BodyFormat};
use serde_json::json;

use super::request::{Name, RawBody, media_type};
use super::{Api, Json, TIMEOUT};
use crate::error::{ApiError, Code, Result};
use crate::login::Principal;

const KEY_BYTES_MAX: usize = 255;
const RETRY_HINT: &str =
    "the rows may or may not be stored; repeat the request with the same Idempotency-Key";

pub(super) async fn append(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Name(table): Name,
    headers: HeaderMap,
    RawBody(body): RawBody,
) -> Result<Json> {
    let format = match &*media_type(&headers) {
        "application/json" | "application/x-ndjson" | "application/jsonl" => BodyFormat::Json,
        "text/csv" => BodyFormat::Csv,
        _ => BodyFormat::Unspecified,
    };
    let (user, idempotency_key) = (principal.identity.map(|it| it.id), key_of(&headers)?);
    let request = AppendRequest { table, user, format: format.into(), body, idempotency_key };
    let reply = api.within(TIMEOUT, async { Ok(api.leaders.append(request).await??) }).await;
    let reply = reply.map_err(|error| error.with_hint(RETRY_HINT))?;
    let code = match reply.refusal() {
        Refusal::Unspecified => return Ok(confirmation(reply)),
        Refusal::Unavailable => {
            return Err(ApiError::new(Code::Unavailable, reply.message).with_hint(RETRY_HINT));
        }
        Refusal::UnknownTable => Code::NotFound,
        Refusal::WrongKind => Code::Conflict,
        Refusal::Denied => Code::PermissionDenied,
        Refusal::Malformed => Code::MalformedRow,
        Refusal::KeyReused => Code::KeyReused,
        Refusal::TooLarge => Code::TooLarge,
        Refusal::Full => Code::LogFull,
        Refusal::Failed => Code::Internal,
    };
    Err(ApiError::new(code, reply.message).at_line(reply.line))
}

/// Returns the reply to a request whose rows are stored. Empty lists are left out.
fn confirmation(reply: AppendReply) -> Json {
    let mut body = json!({ "rows": reply.rows, "repeated": reply.is_repeated });
    if reply.timestamp > 0 {
        body["timestamp"] = reply.timestamp.into();
    }
    for (name, list) in [("ignored_keys", reply.ignored_keys), ("warnings", reply.warnings)] {
        if !list.is_empty() {
            body[name] = list.into();
        }
    }
    Json(body)
}

fn key_of(headers: &HeaderMap) -> Result<Option<String>> {
    let Some(key) = headers.get("idempotency-key") else { return Ok(None) };
    let key = key.to_str().ok().filter(|key| (1..=KEY_BYTES_MAX).contains(&key.len()));
    let message = format!("the Idempotency-Key must have 1 to {KEY_BYTES_MAX} ASCII characters");
    key.map(|key| Some(key.to_owned())).ok_or_else(|| ApiError::invalid(message))
}
