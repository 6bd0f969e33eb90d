//! Searches the logs of all nodes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use rainstorm_logs::distributed::{Merge, Merged, Sources, StartedSearch, check, level_to_wire};
use rainstorm_logs::{Found, Level};
use rainstorm_planner::users::Role;
use rainstorm_proto::logs::SearchRequest;
use serde::Deserialize;
use serde_json::{Value, json};

use super::request::Query;
use super::{Api, Json, TIMEOUT};
use crate::error::{ApiError, Result};
use crate::login::Principal;

const LINES_DEFAULT: usize = 100;
const LINES_MAX: usize = 1000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Search {
    pattern: Option<String>,
    #[serde(default)]
    ignore_case: bool,
    level: Option<String>,
    node: Option<String>,
    job: Option<String>,
    since_ms: Option<i64>,
    until_ms: Option<i64>,
    limit: Option<usize>,
}

/// Returns the last matching lines, oldest first.
pub(super) async fn search(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Query(search): Query<Search>,
) -> Result<Json> {
    principal.require(Role::Admin)?;
    let (limit, nodes) =
        (search.limit.unwrap_or(LINES_DEFAULT), Vec::from_iter(search.node.clone()));
    let (caller, files) = (api.caller.clone(), Some(Arc::clone(&api.files)));
    let request = request_of(search, limit)?;
    let sources = Sources { caller, files, request, nodes, from: BTreeMap::new() };
    let read = async {
        let StartedSearch { sources, mut troubles, lost, .. } =
            sources.begin(&api.members.list()).await;
        troubles.extend(lost.into_iter().map(|node| (node, "it is gone".to_owned())));
        let (mut merge, mut lines) = (Merge::new(sources), VecDeque::new());
        while let Some(merged) = merge.next().await {
            match merged {
                Merged::Line(found) => lines.push_back(found),
                Merged::Trouble(node, cause) | Merged::Damage(node, cause, _) => {
                    troubles.push((node, cause));
                }
                Merged::Count(_) => {}
            }
            lines.drain(..lines.len().saturating_sub(limit));
        }
        let warning = |(node, cause)| format!("lines of {node} may be missing: {cause}");
        let warnings: Vec<_> = troubles.into_iter().map(warning).collect();
        Ok(Json(
            json!({ "lines": lines.iter().map(line).collect::<Vec<_>>(), "warnings": warnings }),
        ))
    };
    api.within(TIMEOUT, read).await
}

fn request_of(search: Search, limit: usize) -> Result<SearchRequest> {
    if !(1..=LINES_MAX).contains(&limit) {
        return Err(ApiError::invalid(format!("limit must be 1 to {LINES_MAX}")));
    }
    let mut request = SearchRequest {
        pattern: search.pattern,
        ignore_case: search.ignore_case,
        job_id: search.job.unwrap_or_default(),
        since_us: search.since_ms.map(|ms| ms.saturating_mul(1000)),
        until_us: search.until_ms.map(|ms| ms.saturating_mul(1000)),
        last: Some(limit as u64),
        ..SearchRequest::default()
    };
    if let Some(name) = search.level {
        let level = Level::ALL.into_iter().find(|it| it.name().to_ascii_lowercase() == name);
        let invalid = || ApiError::invalid("level must be error, warn, info, debug or trace");
        request.set_level(level_to_wire(level.ok_or_else(invalid)?));
    }
    check(&request).map_err(|error| ApiError::invalid(error.to_string()))?;
    Ok(request)
}

fn line(Found { node, number, record, .. }: &Found) -> Value {
    json!({
        "time_ms": record.time_us.div_euclid(1000),
        "node": &**node,
        "number": number,
        "level": record.level.name().to_ascii_lowercase(),
        "target": &*record.target,
        "message": record.text.message(),
        "fields": record.text.fields().collect::<BTreeMap<_, _>>(),
    })
}
