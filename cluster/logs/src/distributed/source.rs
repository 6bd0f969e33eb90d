//! What a node says, or what the cluster's files have of it.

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

/// How long a node may take to say who it is.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Answers that may wait until it is their turn.
const ANSWERS_WAITING: usize = 4;
/// Segments that are fetched before their lines are put in order: about 1 GiB of text, a fifth of that in memory.
const ORDERED_SEGMENTS: usize = 128;

/// Something that a source says.
#[derive(Debug)]
pub enum Answer {
    /// Lines in their order, and the number of the one behind them.
    Lines(Vec<Found>, u64),
    /// Matches, to be added up.
    Count(u64),
    /// Why lines may be missing.
    Trouble(String),
    /// Why lines cannot be read, now or later, and how many at least.
    Damage(String, u64),
    /// All that follows is logged from now on, beginning with the line of this number.
    Live(u64),
    /// Its connection broke off.
    Lost,
}

/// Why a node could not be asked.
#[derive(Debug)]
pub(super) enum Unreachable {
    /// The connection was refused, so its process has ended, even if the membership does not know yet.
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

/// Whoever has lines of a node.
#[derive(Debug)]
pub struct Source {
    /// What people call the node.
    pub name: String,
    pub uuid: Uuid,
    pub answers: mpsc::Receiver<Answer>,
}

impl Source {
    /// Asks the node at an address. Returns with it the number of the first line that it still has.
    ///
    /// # Errors
    /// Why it does not answer.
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
                _ => Err(Unreachable::other("it does not say who it is")),
            }
        };
        let (Origin { node, begin }, replies) = tokio::select! {
            opened = opened => opened?,
            () = SystemClock.sleep(ANSWER_TIMEOUT) => return Err(Unreachable::other("it does not answer")),
        };
        let uuid = Uuid::from_slice(&node).map_err(Unreachable::other)?;
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING);
        tokio::spawn(forward(replies, sender));
        Ok((Self { name: name.to_owned(), uuid, answers }, begin))
    }

    /// Searches segments of a node in the cluster's files, which are in order.
    pub(super) fn read(
        name: String,
        segments: Vec<Archived>,
        files: Arc<dyn ObjectStore>,
        request: SearchRequest,
    ) -> Self {
        let uuid = segments.first().map_or(Uuid::nil(), |segment| segment.uuid);
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING);
        tokio::spawn(async move {
            if let Err(error) = search_archived(&segments, &*files, &request, &sender).await {
                let _ = sender.send(Answer::Trouble(format!("the cluster's files: {error}"))).await;
            }
        });
        Self { name, uuid, answers }
    }

    /// Searches the log of a node on this machine's disk that does not run.
    pub fn offline(uuid: Uuid, log: OfflineLog, request: SearchRequest) -> Self {
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING);
        tokio::task::spawn_blocking(move || search_parts(&log.parts, &request, &sender));
        Self { name: log.node.to_string(), uuid, answers }
    }
}

/// Hands on what a node says, until it has said all or nobody listens.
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

/// Fetches segments and searches them one by one. Where only the last matches are wanted, no more are fetched than
/// have these.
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
    // Requests are checked before anybody is asked.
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
