//! Connections to other workers, one per address.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use rainstorm_base::sync::lock;
use rainstorm_net::dial::Caller;
use rainstorm_net::link::connect;

use super::link::Link;

/// The name and address of another worker.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    pub(crate) worker: Arc<str>,
    pub(crate) address: Arc<str>,
}

/// The connections to other workers. Each is established on first use, and again after it breaks.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    caller: Caller,
    links: Mutex<HashMap<Arc<str>, Weak<Link>>>,
}

impl Peers {
    /// Creates an empty pool whose connections identify themselves as `caller`.
    pub(crate) fn new(caller: Caller) -> Self {
        Self { caller, ..Self::default() }
    }

    /// Returns the link to a worker.
    pub(crate) fn link(&self, peer: &Peer) -> Arc<Link> {
        let mut links = lock(&self.links);
        let known = links.get(&peer.address).and_then(Weak::upgrade);
        known.filter(|link| !link.has_failed()).unwrap_or_else(|| {
            let (address, caller) = (Arc::clone(&peer.address), self.caller.clone());
            let link = Link::open(async move { connect(&address, &caller).await });
            links.retain(|_, link| link.strong_count() > 0);
            links.insert(Arc::clone(&peer.address), Arc::downgrade(&link));
            link
        })
    }
}
