//! The search results of one node, from the node itself or from the archive.

use std::error::Error as _;
use std::fmt::Display;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_net::deadline::with_deadlines;
use rainstorm_net::dial::{Caller, endpoint};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::logs::logs_client::LogsClient;
use rainstorm_proto::logs::search_reply::Part as Reply;
use rainstorm_proto::logs::{Origin, SearchReply, SearchRequest};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};
use uuid::Uuid;

use super::wire;
use crate::search::{Found, Outcome};
use crate::storage::archive::Archived;
use crate::storage::journal::OfflineLog;
use crate::storage::part::Part;

/// How long a node may take to send its first reply.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of answers buffered per source.
const ANSWERS_WAITING: usize = 4;
/// The segments fetched at once for sorting by time: about 1 GiB of text, or a fifth of that in
/// memory.
const ORDERED_SEGMENTS: usize = 128;

/// An item from a source.
#[derive(Debug)]
pub enum Answer {
    /// Lines in order, and the number of the next line.
    Lines(Vec<Found>, u64),
    /// A partial count of matches.
    Count(u64),
    /// The reason why lines may be missing.
    Trouble(String),
    /// The reason why lines are permanently unreadable, and a lower bound of their number.
    Damage(String, u64),
    /// The existing lines are complete. Live lines follow, starting at this number.
    Live(u64),
    /// The connection was lost.
    Lost,
}

/// Why a node could not be asked.
#[derive(Debug)]
pub(super) enum Unreachable {
    /// The connection was refused, so its process has ended, even if the membership does not know
    /// yet.
    NotListening,
    /// It may still be running.
    Other(String),
}

impl Unreachable {
    fn of_connecting(error: &tonic::transport::Error) -> Self {
        let causes = std::iter::successors(error.source(), |&cause| cause.source());
        let mut causes = causes.filter_map(|cause| cause.downcast_ref::<io::Error>());
        if causes.any(|cause| cause.kind() == io::ErrorKind::ConnectionRefused) {
            Self::NotListening
        } else {
            Self::other("it cannot be reached")
        }
    }

    fn other(reason: impl Display) -> Self {
        Self::Other(reason.to_string())
    }
}

/// A stream of search results for one node.
#[derive(Debug)]
pub struct Source {
    /// The node's name.
    pub name: String,
    /// The node id.
    pub uuid: Uuid,
    /// The results, in order.
    pub answers: mpsc::Receiver<Answer>,
}

impl Source {
    /// Starts a search on the node at `address`. Also returns the number of the oldest line that it
    /// has.
    ///
    /// # Errors
    /// If the node does not answer.
    pub(super) async fn ask(
        name: &str,
        address: &str,
        caller: &Caller,
        request: SearchRequest,
    ) -> Result<(Self, u64), Unreachable> {
        let opened = async {
            let endpoint = endpoint(address, caller).map_err(Unreachable::other)?;
            let channel =
                endpoint.connect().await.map_err(|error| Unreachable::of_connecting(&error))?;
            let mut client = LogsClient::new(with_deadlines(channel))
                .max_decoding_message_size(MAX_MESSAGE_BYTES);
            let told = |status: Status| Unreachable::other(status.message());
            let mut replies = client.search(request).await.map_err(told)?.into_inner();
            match replies.message().await.map_err(told)?.and_then(|reply| reply.part) {
                Some(Reply::Origin(origin)) => Ok((origin, replies)),
                _ => Err(Unreachable::other("its reply has no node id")),
            }
        };
        let (Origin { node, begin }, replies) = tokio::select! {
            opened = opened => opened?,
            () = SystemClock.sleep(ANSWER_TIMEOUT) => return Err(Unreachable::other("it does not answer")),
        };
        let uuid = Uuid::from_slice(&node).map_err(Unreachable::other)?;
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING);
        rainstorm_base::spawn(forward(replies, sender));
        Ok((Self { name: name.to_owned(), uuid, answers }, begin))
    }

    /// Searches a node's archived segments, which must be in order.
    pub(super) fn read(
        name: String,
        segments: Vec<Archived>,
        files: Arc<dyn ObjectStore>,
        request: SearchRequest,
    ) -> Self {
        let uuid = segments.first().map_or(Uuid::nil(), |segment| segment.uuid);
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING);
        rainstorm_base::spawn(async move {
            if let Err(error) = search_archived(&segments, &*files, &request, &sender).await {
                let _ = sender
                    .send(Answer::Trouble(format!("cannot read the log archive: {error}")))
                    .await;
            }
        });
        Self { name, uuid, answers }
    }

    /// Searches the local log of a node that is not running.
    pub fn offline(uuid: Uuid, log: OfflineLog, request: SearchRequest) -> Self {
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING);
        tokio::task::spawn_blocking(move || search_parts(&log.parts, &request, &sender));
        Self { name: log.node.to_string(), uuid, answers }
    }
}

/// Forwards a node's replies until they end or the receiver is dropped.
async fn forward(mut replies: Streaming<SearchReply>, answers: mpsc::Sender<Answer>) {
    loop {
        let answer = match replies.message().await {
            Ok(None) => return,
            Ok(Some(SearchReply { part: Some(part) })) => match part {
                Reply::Lines(found) => {
                    let lines = found.lines.into_iter().map(wire::line_from_wire).collect();
                    Answer::Lines(lines, found.next)
                }
                Reply::Count(count) => Answer::Count(count),
                Reply::Damage(damage) => Answer::Damage(damage.text, damage.lines),
                Reply::Live(live) => Answer::Live(live.next),
                Reply::Origin(_) => continue,
            },
            Ok(Some(_)) => continue,
            Err(_) => {
                let _ = answers.send(Answer::Lost).await;
                return;
            }
        };
        if answers.send(answer).await.is_err() {
            return;
        }
    }
}

/// Fetches and searches segments. For the last N matches, it fetches only as many as needed.
async fn search_archived(
    segments: &[Archived],
    files: &dyn ObjectStore,
    request: &SearchRequest,
    answers: &mpsc::Sender<Answer>,
) -> object_store::Result<()> {
    let fetch = async |segment: &Archived| {
        let bytes = files.get(&segment.path).await?.bytes().await?;
        Ok::<_, object_store::Error>(Part::Fetched(format!("/{}", segment.path).into(), bytes))
    };
    let Some(last) = request.last else {
        for some in segments.chunks(if request.by_time { ORDERED_SEGMENTS } else { 1 }) {
            let mut parts = Vec::new();
            for segment in some {
                parts.push(fetch(segment).await?);
            }
            let (request, answers) = (request.clone(), answers.clone());
            let search = move || search_parts(&parts, &request, &answers);
            if tokio::task::spawn_blocking(search).await?.is_break() {
                break;
            }
        }
        return Ok(());
    };
    let (mut parts, mut matches) = (Vec::new(), 0);
    for segment in segments.iter().rev() {
        if matches >= last {
            break;
        }
        let part = fetch(segment).await?;
        matches += count(part.clone(), request.clone()).await?;
        parts.insert(0, part);
    }
    let (request, answers) = (request.clone(), answers.clone());
    let _ = tokio::task::spawn_blocking(move || search_parts(&parts, &request, &answers)).await?;
    Ok(())
}

async fn count(part: Part, request: SearchRequest) -> object_store::Result<u64> {
    let counting = move || {
        let mut matches = 0;
        if let Ok(mut search) = wire::search(&SearchRequest { count: true, ..request }) {
            let _ = search.run(&[part], |outcome| {
                matches += outcome.count;
                ControlFlow::Continue(())
            });
        }
        matches
    };
    Ok(tokio::task::spawn_blocking(counting).await?)
}

fn search_parts(
    parts: &[Part],
    request: &SearchRequest,
    answers: &mpsc::Sender<Answer>,
) -> ControlFlow<()> {
    // The request has been validated before.
    let Ok(mut search) = wire::search(request) else { return ControlFlow::Break(()) };
    if let Some(last) = request.last {
        search = search.of_last(last as usize, parts);
    }
    search.run(parts, |Outcome { found, count, damages }| {
        let next = found.last().map_or(0, |found| found.number + 1);
        let damages = damages.into_iter().map(|(text, lines)| Answer::Damage(text, lines));
        let all = damages.chain([Answer::Count(count), Answer::Lines(found, next)]);
        let sent = all.into_iter().try_for_each(|answer| answers.blocking_send(answer));
        if sent.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
}
