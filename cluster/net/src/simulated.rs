//! Channels that use the connections of a simulation, if the current thread belongs to one.

use std::future::{Ready, ready};
use std::io;
use std::task::{Context, Poll};

use hyper_util::rt::TokioIo;
use rainstorm_base::environment::{self, Environment, Protocol};
use tokio::io::DuplexStream;
use tonic::codegen::Service;
use tonic::transport::{Channel, Endpoint, Uri};

/// Returns a channel that connects on first use.
pub(crate) fn lazy_channel(endpoint: &Endpoint) -> Channel {
    match environment::current() {
        Some(simulation) => endpoint.connect_with_connector_lazy(Dialler(simulation)),
        None => endpoint.connect_lazy(),
    }
}

struct Dialler(&'static dyn Environment);

impl Service<Uri> for Dialler {
    type Response = TokioIo<DuplexStream>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let address = uri.authority().map_or("", |authority| authority.as_str());
        ready(self.0.connect(address, Protocol::Grpc).map(TokioIo::new))
    }
}
