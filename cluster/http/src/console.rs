//! Serves the web console. Its source is in `console/`, and `console/dist` is built from it.

use std::io::Write as _;
use std::sync::OnceLock;

use axum::Router;
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH, VARY,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use flate2::Compression;
use flate2::write::GzEncoder;
use ring::digest::{SHA256, digest};

struct Asset {
    route: &'static str,
    media_type: &'static str,
    content: &'static [u8],
    /// The entity tag and the compressed content, from the first request on.
    prepared: OnceLock<(String, Option<Vec<u8>>)>,
}

const fn asset(route: &'static str, media_type: &'static str, content: &'static [u8]) -> Asset {
    Asset { route, media_type, content, prepared: OnceLock::new() }
}

static ASSETS: [Asset; 5] = [
    asset("/", "text/html; charset=utf-8", include_bytes!("../console/dist/index.html")),
    asset(
        "/console.js",
        "text/javascript; charset=utf-8",
        include_bytes!("../console/dist/console.js"),
    ),
    asset("/console.css", "text/css; charset=utf-8", include_bytes!("../console/dist/console.css")),
    asset("/icon.svg", "image/svg+xml", include_bytes!("../console/dist/icon.svg")),
    asset(
        "/licenses.txt",
        "text/plain; charset=utf-8",
        include_bytes!("../console/dist/licenses.txt"),
    ),
];

/// Returns the routes of the files. They have no data, so they need no login.
pub(super) fn routes() -> Router {
    ASSETS.iter().fold(Router::new(), |routes, asset| {
        routes.route(asset.route, get(async |headers: HeaderMap| asset.respond(&headers)))
    })
}

impl Asset {
    fn respond(&'static self, request: &HeaderMap) -> Response {
        let (tag, compressed) = self.prepared.get_or_init(|| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            let compressed = encoder.write_all(self.content).and_then(|()| encoder.finish());
            (format!("W/\"{}\"", hex::encode(digest(&SHA256, self.content))), compressed.ok())
        });
        let mentions = |name, value: &str| {
            request.get(name).and_then(|it| it.to_str().ok()).is_some_and(|it| it.contains(value))
        };
        let headers = [
            (CONTENT_TYPE, self.media_type),
            (ETAG, tag),
            (CACHE_CONTROL, "no-cache"),
            (VARY, "Accept-Encoding"),
        ];
        if mentions(IF_NONE_MATCH, tag) {
            return (StatusCode::NOT_MODIFIED, headers).into_response();
        }
        match compressed.as_deref().filter(|_| mentions(ACCEPT_ENCODING, "gzip")) {
            Some(bytes) => (headers, [(CONTENT_ENCODING, "gzip")], bytes).into_response(),
            None => (headers, self.content).into_response(),
        }
    }
}
