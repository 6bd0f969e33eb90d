//! The HTTP routes `/metrics`, `/healthz` and `/readyz`.

use std::fmt;

use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::{CONNECTION, CONTENT_TYPE, HeaderName};
use axum::response::IntoResponse;
use axum::routing::get;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use rainstorm_net::listen::incoming;
use tokio::net::TcpListener;
use tonic::service::Routes;
use tonic::transport::Server;

use super::Monitor;
use super::families::MetricKind;
use super::samples::Sample;

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Returns the three routes. gRPC services can be added to them.
pub(crate) fn routes(monitor: Monitor) -> Routes {
    axum::Router::new()
        .route("/metrics", get(metrics))
        .route("/healthz", get(healthy))
        .route("/readyz", get(ready))
        .with_state(monitor)
        .into()
}

/// Serves only these routes, without asking for the cluster key.
pub(crate) async fn serve(monitor: Monitor, listener: TcpListener) {
    let server = Server::builder().accept_http1(true).add_routes(routes(monitor));
    if let Err(error) = server.serve_with_incoming(incoming(listener)).await {
        tracing::error!(%error, "the metrics server has stopped");
    }
}

/// Reports the node as healthy but not ready until the future is dropped. A node may search for its
/// cluster indefinitely.
pub(crate) async fn serve_joining(listener: &TcpListener) {
    // Close each connection, so that requests after the join reach the real server.
    const CLOSE: [(HeaderName, &str); 1] = [(CONNECTION, "close")];
    let routes =
        axum::Router::new().route("/healthz", get(async || (CLOSE, "ok\n"))).fallback(async || {
            (StatusCode::SERVICE_UNAVAILABLE, CLOSE, "the node is looking for its cluster\n")
        });
    let connections = futures::stream::poll_fn(|context| {
        listener.poll_accept(context).map_ok(|(socket, _)| socket).map(Some)
    });
    let server = Server::builder().accept_http1(true).add_routes(routes.into());
    if let Err(error) = server.serve_with_incoming(connections).await {
        tracing::warn!(%error, "cannot serve health checks until this node has joined");
    }
}

async fn healthy(State(monitor): State<Monitor>) -> (StatusCode, String) {
    to_response(monitor.check_health().await)
}

async fn ready(State(monitor): State<Monitor>) -> (StatusCode, String) {
    to_response(monitor.check_ready().await)
}

fn to_response(checked: Result<(), String>) -> (StatusCode, String) {
    match checked {
        Ok(()) => (StatusCode::OK, "ok\n".to_owned()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason + "\n"),
    }
}

async fn metrics(State(monitor): State<Monitor>) -> Result<impl IntoResponse, StatusCode> {
    let scrape = Scrape(monitor.samples().await);
    let (mut registry, mut body) = (Registry::default(), String::new());
    registry.register_collector(Box::new(scrape));
    text::encode(&mut body, &registry).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(([(CONTENT_TYPE, OPEN_METRICS)], body))
}

#[derive(Debug)]
struct Scrape(Vec<Sample>);

impl Collector for Scrape {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for samples in self.0.chunk_by(|one, other| one.family.name == other.family.name) {
            let first = samples[0].family;
            let (name, kind) = match first.kind {
                // The encoder appends the suffix to the samples.
                MetricKind::Counter => (first.name.trim_end_matches("_total"), MetricType::Counter),
                MetricKind::Gauge => (first.name, MetricType::Gauge),
            };
            let mut family = encoder.encode_descriptor(name, first.help, None, kind)?;
            for Sample { labels, value, .. } in samples {
                let mut sample = family.encode_family(labels)?;
                match first.kind {
                    MetricKind::Counter => {
                        sample.encode_counter::<NoLabelSet, _, f64>(value, None)?;
                    }
                    MetricKind::Gauge => sample.encode_gauge(value)?,
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn a_node_that_looks_for_its_cluster_lives_and_is_not_ready() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        rainstorm_base::spawn(async move { serve_joining(&listener).await });
        for (path, status) in [("healthz", " 200 "), ("readyz", " 503 ")] {
            let (mut socket, mut answer) =
                (TcpStream::connect(address).await.unwrap(), String::new());
            socket.write_all(format!("GET /{path} HTTP/1.1\r\n\r\n").as_bytes()).await.unwrap();
            socket.read_to_string(&mut answer).await.unwrap();
            assert!(answer.contains(status), "{answer}");
        }
    }
}
