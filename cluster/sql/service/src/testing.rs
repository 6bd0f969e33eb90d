//! Test support: a master in a cluster without workers.

use std::sync::Arc;

use object_store::ObjectStore;
use rainstorm_base::time::SystemClock;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::storage::Storage;
use rainstorm_master::context::Context;
use rainstorm_membership::{Event, Health, Member, Membership};
use rainstorm_net::dial::Caller;
use rainstorm_proto::membership::MemberStatus;
use tokio::sync::mpsc;

use crate::Master;

/// A cluster without active members, which knows nodes of these versions.
#[derive(Debug)]
pub(crate) struct InactiveNodes(pub(crate) Vec<&'static str>);

impl Membership for InactiveNodes {
    fn members(&self) -> Vec<(Member, Health)> {
        Vec::new()
    }

    fn leader(&self) -> Option<Arc<str>> {
        None
    }

    fn list(&self) -> Vec<MemberStatus> {
        let node =
            |version: &str| MemberStatus { version: version.into(), ..MemberStatus::default() };
        self.0.iter().copied().map(node).collect()
    }

    fn subscribe(&self) -> (Vec<(Member, Health)>, mpsc::UnboundedReceiver<Event>) {
        (Vec::new(), mpsc::unbounded_channel().1)
    }
}

/// Opens a master whose files are in `files`.
pub(crate) async fn master(files: &Arc<dyn ObjectStore>) -> Master {
    let storage = Storage::new([("sdfs".to_owned(), Arc::clone(files))]);
    let context = Context {
        address: "127.0.0.1:1".into(),
        writer: "m".into(),
        caller: Caller::default(),
        members: Arc::new(InactiveNodes(Vec::new())),
        clock: Arc::new(SystemClock),
        files: Arc::clone(files),
        records: None,
        connectors: ConnectorContext { storage, clock: Arc::new(SystemClock) },
    };
    Master::open(context, 1).await.unwrap()
}
