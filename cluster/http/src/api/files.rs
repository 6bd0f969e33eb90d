//! Lists and downloads the files of SDFS.

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderName;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{GetOptions, ListResult, ObjectStoreExt as _};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rainstorm_core::Error;
use rainstorm_core::storage::is_system_path;
use rainstorm_planner::users::Role;
use serde::Deserialize;
use serde_json::{Value, json};

use super::formulas::FileEscaper;
use super::request::Query;
use super::{Api, Json, TIMEOUT};
use crate::error::{ApiError, Code, Result};
use crate::login::Principal;

/// The most entries in one response.
const ENTRIES_MAX: usize = 1000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Listing {
    #[serde(default)]
    path: String,
    #[serde(default)]
    after: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Download {
    path: String,
    #[serde(default)]
    offset: u64,
    limit: Option<std::num::NonZeroU64>,
    #[serde(default)]
    escape_formulas: bool,
}

fn parse(path: &str) -> Result<Path> {
    Path::parse(path).map_err(|error| ApiError::invalid(format!("invalid path: {error}")))
}

/// Lists a directory in the order of its names.
pub(super) async fn list(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Query(Listing { path, after }): Query<Listing>,
) -> Result<Json> {
    principal.require(Role::Admin)?;
    let directory = parse(&path)?;
    let list = async {
        let listed = api.files.list_with_delimiter(Some(&directory)).await;
        listed.map_err(|error| failed(&directory, error))
    };
    let ListResult { common_prefixes, objects, .. } = api.within(TIMEOUT, list).await?;
    let directories = common_prefixes.iter().map(|path| (path, None));
    let all = directories.chain(objects.iter().map(|file| (&file.location, Some(file))));
    let mut all: Vec<_> = all.filter(|(path, _)| path.filename() > Some(&after)).collect();
    all.sort_by_key(|(path, _)| path.filename());
    let entries = all.iter().take(ENTRIES_MAX).map(|(path, file)| {
        json!({
            "name": path.filename(),
            "path": format!("/{path}"),
            "is_directory": file.is_none(),
            "is_system": is_system_path(path),
            "size": file.map(|it| it.size),
            "modified_ms": file.map(|it| it.last_modified.timestamp_millis()),
            "etag": file.and_then(|file| file.e_tag.as_ref()),
        })
    });
    let entries: Value = entries.collect();
    Ok(Json(json!({ "entries": entries, "has_more": all.len() > ENTRIES_MAX })))
}

/// Sends a file, or a part of it, as an attachment. A browser never shows it as a page.
pub(super) async fn content(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Query(Download { path, offset, limit, escape_formulas }): Query<Download>,
) -> Result<Response> {
    principal.require(Role::Admin)?;
    let path = parse(&path)?;
    if is_system_path(&path) {
        // It has secrets and the verifiers of passwords.
        let message = "permission denied: system data is read only with `rainstorm fs`";
        return Err(ApiError::new(Code::PermissionDenied, message));
    }
    let open = async {
        let size = api.files.head(&path).await.map_err(|error| failed(&path, error))?.size;
        if offset >= size.max(1) {
            return Err(ApiError::invalid(format!(
                "the offset is beyond the {size} bytes of /{path}"
            )));
        }
        let end = limit.map_or(size, |limit| offset.saturating_add(limit.get()).min(size));
        let range = Some(offset..end).filter(|range| *range != (0..size));
        let file = api.files.get_opts(&path, GetOptions::new().with_range(range)).await;
        file.map_err(|error| failed(&path, error))
    };
    let file = api.within(TIMEOUT, open).await?;
    let name = utf8_percent_encode(path.filename().unwrap_or_default(), NON_ALPHANUMERIC);
    let headers = [
        (CONTENT_TYPE, "application/octet-stream".to_owned()),
        (CONTENT_DISPOSITION, format!("attachment; filename*=UTF-8''{name}")),
        (HeaderName::from_static("rainstorm-size"), file.meta.size.to_string()),
        (
            HeaderName::from_static("rainstorm-modified-ms"),
            file.meta.last_modified.timestamp_millis().to_string(),
        ),
        (HeaderName::from_static("rainstorm-etag"), file.meta.e_tag.clone().unwrap_or_default()),
    ];
    let length = [(CONTENT_LENGTH, (file.range.end - file.range.start).to_string())];
    let mut chunks = file.into_stream();
    if !escape_formulas {
        return Ok((headers, length, Body::from_stream(chunks)).into_response());
    }
    let first = async { chunks.try_next().await.map_err(|it| failed(&path, it)) };
    let first = api.within(TIMEOUT, first).await?.unwrap_or_default();
    let binary =
        || ApiError::invalid(format!("/{path} is binary or UTF-16, so it cannot be escaped"));
    let escaper = FileEscaper::of_file(&first).ok_or_else(binary)?;
    let chunks = escaper.escape(stream::iter([Ok(first)]).chain(chunks));
    Ok((headers, Body::from_stream(chunks)).into_response())
}

fn failed(path: &Path, error: object_store::Error) -> ApiError {
    match error {
        object_store::Error::NotFound { .. } => {
            ApiError::new(Code::NotFound, format!("there is no file /{path}"))
        }
        error => Error::storage(format!("read /{path}"), error).into(),
    }
}
