//! Shows what is logged while it is logged.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_logs::Found;
use rainstorm_logs::distributed::{Answer, Source, Sources, is_gone};
use rainstorm_proto::membership::MemberStatus;
use tokio::sync::mpsc;
use uuid::Uuid;

use super::Screen;
use crate::cli::error::Result;

/// Time between two looks at which nodes there are.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// How long lines of a node wait for those of others that were logged before them.
const GATHERING_TIME: Duration = Duration::from_millis(40);
/// Answers that may wait to be shown.
const ANSWERS_WAITING: usize = 16;

/// Nodes that are followed.
pub(super) struct Following {
    sources: Sources,
    /// When it began, in µs since 1970. Of nodes that come later, nothing older is shown.
    since_us: i64,
    nodes: BTreeMap<Uuid, Followed>,
    answers: mpsc::Receiver<Said>,
    sender: mpsc::Sender<Said>,
}

/// What a node has said; none that nothing follows.
type Said = (Uuid, Option<Answer>);

struct Followed {
    name: String,
    /// The number of the line behind those that came.
    next: u64,
    is_there: bool,
    /// Whether the cluster's files have been asked for the last lines of it.
    is_over: bool,
}

impl Following {
    pub(super) fn new(sources: Sources, since_us: i64) -> Self {
        let (sender, answers) = mpsc::channel(ANSWERS_WAITING);
        Self { sources, since_us, nodes: BTreeMap::new(), answers, sender }
    }

    /// Takes what a source says from now on.
    pub(super) fn add(&mut self, mut source: Source, next: u64) {
        let (uuid, sender) = (source.uuid, self.sender.clone());
        let name = source.name.clone();
        // Of one that was lost before it said anything, nothing older is shown either.
        let next = if next == 0 { u64::try_from(self.since_us).unwrap_or(0) } else { next };
        let known = self.nodes.entry(uuid);
        let known = known.or_insert(Followed { name, next, is_there: true, is_over: false });
        (known.is_there, known.next) = (true, known.next.max(next));
        tokio::spawn(async move {
            while let Some(answer) = source.answers.recv().await {
                if sender.send((uuid, Some(answer))).await.is_err() {
                    return;
                }
            }
            let _ = sender.send((uuid, None)).await;
        });
    }

    /// Leaves nodes alone that are gone already: what they had said has been shown.
    pub(super) fn leave(&mut self, members: &[MemberStatus]) {
        for member in members.iter().filter(|member| is_gone(member)) {
            let uuid = Uuid::try_parse(&member.uuid).unwrap_or_default();
            if let Some(node) = self.nodes.get_mut(&uuid) {
                node.is_over = true;
            }
        }
    }

    /// Shows lines as they come, for a while.
    pub(super) async fn show(&mut self, screen: &mut Screen) -> Result<()> {
        let look = SystemClock.instant() + LOOK_INTERVAL;
        while SystemClock.instant() < look {
            let first = tokio::select! {
                Some(answer) = self.answers.recv() => answer,
                () = SystemClock.sleep_until(look) => return Ok(()),
            };
            let mut lines = Vec::new();
            self.take(first, &mut lines, screen);
            let shown = SystemClock.instant() + GATHERING_TIME;
            loop {
                tokio::select! {
                    Some(answer) = self.answers.recv() => self.take(answer, &mut lines, screen),
                    () = SystemClock.sleep_until(shown) => break,
                }
            }
            if !screen.shown.has_gaps {
                lines.sort_by_key(|found: &Found| found.record.time_us);
            }
            lines.iter().try_for_each(|found| screen.line(found))?;
            screen.flush()?;
        }
        Ok(())
    }

    fn take(&mut self, (uuid, answer): Said, lines: &mut Vec<Found>, screen: &mut Screen) {
        let Some(node) = self.nodes.get_mut(&uuid) else { return };
        match answer {
            Some(Answer::Lines(some, next)) => {
                lines.extend(some);
                node.next = node.next.max(next);
            }
            Some(Answer::Trouble(trouble) | Answer::Damage(trouble, _)) => {
                screen.trouble(&node.name, &trouble);
            }
            Some(Answer::Live(next)) => node.next = node.next.max(next),
            Some(Answer::Count(_)) => {}
            // It may come back, and the cluster's files may have the rest.
            Some(Answer::Lost) | None => node.is_there = false,
        }
    }

    /// Follows nodes that have come or come back, and looks for the last lines of those that are gone.
    pub(super) async fn look(&mut self, members: &[MemberStatus], screen: &mut Screen) {
        let wanted = |member: &&MemberStatus| self.sources.wants(&member.name);
        for member in members.iter().filter(wanted).cloned().collect::<Vec<_>>() {
            let Ok(uuid) = Uuid::try_parse(&member.uuid) else { continue };
            let known = self.nodes.get(&uuid).map(|node| (node.is_there, node.is_over, node.next));
            let next = match known {
                Some((true, ..)) => continue,
                Some((_, is_over, _)) if is_over && is_gone(&member) => continue,
                Some((.., next)) => next,
                None if is_gone(&member) => continue,
                None => u64::try_from(self.since_us).unwrap_or(0),
            };
            match self.sources.go_on(&member, next).await {
                Some(source) => self.add(source, next),
                None if is_gone(&member) => screen.trouble(&member.name, "it is gone"),
                None => {}
            }
            if let Some(node) = self.nodes.get_mut(&uuid) {
                node.is_over = is_gone(&member);
            }
        }
    }
}
