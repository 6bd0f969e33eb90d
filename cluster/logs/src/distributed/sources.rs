//! Chooses the nodes and archived segments that a search reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use object_store::ObjectStore;
use rainstorm_macros::boxed;
use rainstorm_net::dial::Caller;
use rainstorm_proto::logs::SearchRequest;
use rainstorm_proto::membership::MemberStatus;
use uuid::Uuid;

use super::source::{Source, Unreachable};
use crate::storage::archive::{Archived, archived};
use crate::storage::journal::OfflineLog;

/// A search over the running nodes and the archive.
#[derive(Debug, Clone)]
pub struct Sources {
    /// The identity for calls to the nodes.
    pub caller: Caller,
    /// The store that has the archive. `None` if there is no leader.
    pub files: Option<Arc<dyn ObjectStore>>,
    /// The search.
    pub request: SearchRequest,
    /// The names of the nodes to search. Empty means all.
    pub nodes: Vec<String>,
    /// The first line number to return, for some nodes.
    pub from: BTreeMap<Uuid, u64>,
}

/// The sources of a search that has started.
#[derive(Debug, Default)]
pub struct StartedSearch {
    /// The streams of results.
    pub sources: Vec<Source>,
    /// The nodes whose lines may be missing, each with the reason.
    pub troubles: Vec<(String, String)>,
    /// The nodes that are gone, and whose lines come from the archive.
    pub gone: Vec<String>,
    /// The nodes that are gone and have no archived lines.
    pub lost: Vec<String>,
}

impl Sources {
    /// Returns whether the search includes a node.
    pub fn wants(&self, name: &str) -> bool {
        self.nodes.is_empty() || self.nodes.iter().any(|node| node == name)
    }

    fn request_to(&self, node: Uuid) -> SearchRequest {
        let from = self.from.get(&node).copied().or(self.request.from);
        SearchRequest { from, ..self.request.clone() }
    }

    /// Starts the search on all nodes in parallel, and reads the archive for lines that no node
    /// has.
    #[boxed]
    pub async fn begin(&self, members: &[MemberStatus]) -> StartedSearch {
        let wanted = members.iter().filter(|member| self.wants(&member.name));
        let (gone, there): (Vec<_>, Vec<_>) = wanted.partition(|member| member.is_gone());
        let mut gone: Vec<String> = gone.into_iter().map(|member| member.name.clone()).collect();
        let ask = async |member: &MemberStatus| {
            let MemberStatus { name, address, .. } = member;
            let request = self.request_to(member.uuid.parse().unwrap_or_default());
            (name.clone(), Source::ask(name, address, &self.caller, request).await)
        };
        let mut started = StartedSearch::default();
        // The number of the oldest line that each node still has.
        let mut answered = BTreeMap::new();
        for (name, asked) in join_all(there.into_iter().map(ask)).await {
            match asked {
                Ok((source, begin)) => {
                    answered.insert(source.uuid, begin);
                    started.sources.push(source);
                }
                Err(Unreachable::NotListening) => gone.push(name),
                Err(Unreachable::Other(reason)) => started.troubles.push((name, reason)),
            }
        }
        match self.archived(|segment| is_missing(segment, &answered)).await {
            Ok(kept) => {
                let has = |name: &str| kept.iter().any(|source| source.name == name);
                (started.gone, started.lost) = gone.into_iter().partition(|name| has(name));
                started.sources.extend(kept);
            }
            Err(reason) => started.troubles.push(("nodes that are gone".to_owned(), reason)),
        }
        started
    }

    /// Searches the log of a stopped node, and the archive for the lines of other nodes.
    ///
    /// # Errors
    /// If the archive cannot be read.
    #[boxed]
    pub async fn offline(&self, uuid: Uuid, log: OfflineLog) -> Result<Vec<Source>, String> {
        let answered = BTreeMap::from([(uuid, log.begin)]);
        let mut sources = match &self.files {
            Some(_) => self.archived(|segment| is_missing(segment, &answered)).await?,
            None => Vec::new(),
        };
        if self.wants(&log.node) {
            sources.push(Source::offline(uuid, log, self.request.clone()));
        }
        Ok(sources)
    }

    /// Resumes a node's lines at `from`: from the node, which may have restarted, or from the
    /// archive if it is gone.
    #[boxed]
    pub async fn resume(&self, member: &MemberStatus, from: u64) -> Option<Source> {
        let request = SearchRequest { last: None, from: Some(from), ..self.request.clone() };
        if !member.is_gone() {
            let asked = Source::ask(&member.name, &member.address, &self.caller, request).await;
            return asked.ok().map(|(source, _)| source);
        }
        let uuid = Uuid::try_parse(&member.uuid).ok()?;
        let rest = Self { request, ..self.clone() };
        rest.archived(|segment| segment.uuid == uuid).await.ok()?.pop()
    }

    /// Returns one source per node for the wanted segments of the archive.
    async fn archived(&self, is_wanted: impl Fn(&Archived) -> bool) -> Result<Vec<Source>, String> {
        let files = self.files.as_ref().ok_or("there is no leader")?;
        let since_us = self.request.since_us.unwrap_or(i64::MIN);
        let mut nodes: BTreeMap<Uuid, Vec<Archived>> = BTreeMap::new();
        for segment in archived(&**files).await.map_err(|error| error.to_string())? {
            let is_of_node =
                self.nodes.is_empty() || self.nodes.iter().any(|node| segment.is_of(node));
            if self.from.get(&segment.uuid).is_some_and(|from| segment.first <= *from) {
                // The earlier segments end before that line.
                nodes.remove(&segment.uuid);
            }
            if is_of_node && is_wanted(&segment) && segment.may_have(since_us) {
                nodes.entry(segment.uuid).or_default().push(segment);
            }
        }
        let read = |(node, segments): (Uuid, Vec<Archived>)| {
            let name = segments.last().map_or_default(|last| last.node().to_owned());
            let request = SearchRequest { follow: false, ..self.request_to(node) };
            Source::read(name, segments, Arc::clone(files), request)
        };
        Ok(nodes.into_iter().map(read).collect())
    }
}

/// Returns whether no responding node still has a segment.
fn is_missing(segment: &Archived, answered: &BTreeMap<Uuid, u64>) -> bool {
    answered.get(&segment.uuid).is_none_or(|begin| segment.first < *begin)
}
