//! The thread that drives Raft. It batches requests and messages, persists entries, and applies the
//! committed ones.

mod snapshots;
mod voters;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_raft as raft;
use rainstorm_raft::{Content, Entry, Group, HardState, Index, Message, Raft, Ready};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::{mpsc, watch};
use uuid::Uuid;

use super::image::Image;
use super::journal::Journal;
use super::proposals::{Proposals, Proposed, answer, size_of_request};
use super::replica::{Change, Config, Input, Lead, Peers, Progress, Reply};
use super::stored::{StoredLog, supersedes};
use super::wal::AppendError;
use crate::chunks::references::References;
use crate::error::{FsError, Result};
use crate::metadata::command::Command;
use crate::metadata::table::Table;

/// The maximum number of queued inputs that share one disk write.
const BATCH_MAX: usize = 256;
/// The maximum inline content per entry, unless a single request is larger.
const COMMAND_BYTES: usize = 1 << 20;
/// How long a request waits while there is no leader, or after this node has lost leadership.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A ReadIndex request is repeated after this time.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

/// Reads that wait for a read index.
struct PendingRead {
    since: Instant,
    /// The leader that was asked, and when.
    asked: (Option<Uuid>, Instant),
    replies: Vec<Reply>,
}

/// The state of the Raft thread.
pub(super) struct Driver {
    own: Uuid,
    raft: Raft,
    journal: Journal,
    table: Arc<Table>,
    peers: Arc<dyn Peers>,
    clock: ClockRef,
    timers: Runtime,
    /// Runs slow work, such as fetching a snapshot, off this thread.
    runtime: Handle,
    /// The sender through which background work returns its result.
    answers: mpsc::WeakSender<Input>,
    is_fetching: bool,
    /// Whether the last entries could not be written.
    is_refusing: bool,
    proposed: Proposals,
    /// The reads that wait for a read index, by number.
    reads: BTreeMap<u64, PendingRead>,
    read: u64,
    /// The reads that wait until their index is applied.
    indexed_reads: Vec<(Index, Vec<Reply>)>,
    /// The index of the last applied entry.
    applied: Index,
    lead: watch::Sender<Lead>,
    /// The error after which no more writes are accepted.
    failed: Arc<OnceLock<FsError>>,
}

impl Driver {
    /// Starts Raft from the stored log. A sole voter applies all its entries before this returns.
    pub(super) fn open(
        config: Config,
        references: Arc<References>,
        runtime: Handle,
        answers: mpsc::WeakSender<Input>,
    ) -> Result<Self> {
        let Config { stored, node, clock, peers, lead } = config;
        if stored.is_newly_forced() {
            tracing::warn!(
                "the masters were recovered or restored: this one is now the only voter"
            );
        }
        let StoredLog { journal, image: Image { state, saved } } = stored;
        let (seed, applied) = (rainstorm_base::ids::unique_id().as_u64_pair().0, saved.base.index);
        let timers = Builder::new_current_thread().enable_time().build();
        let mut driver = Self {
            own: node,
            raft: Raft::new(raft::Config::default(), node, saved, clock.instant(), seed),
            journal,
            table: Arc::new(Table::new(state, references)),
            peers,
            clock,
            timers: timers.map_err(FsError::io("start the log's timers"))?,
            runtime,
            answers,
            is_fetching: false,
            is_refusing: false,
            proposed: Proposals::default(),
            reads: BTreeMap::new(),
            // The leader's answer to an earlier process must not match a read of this one.
            read: seed >> 1,
            indexed_reads: Vec::new(),
            applied,
            lead,
            failed: Arc::default(),
        };
        driver.process_ready();
        match driver.failed.get() {
            Some(error) => Err(error.clone()),
            None => Ok(driver),
        }
    }

    pub(super) fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// Returns the cell that is set when the log stops taking writes.
    pub(super) fn failure(&self) -> Arc<OnceLock<FsError>> {
        Arc::clone(&self.failed)
    }

    pub(super) fn run(mut self, mut queue: mpsc::Receiver<Input>) {
        loop {
            let first = self.next(&mut queue);
            let (mut changes, mut reads) = (Vec::new(), Vec::new());
            let more = std::iter::from_fn(|| queue.try_recv().ok()).take(BATCH_MAX);
            let all: Vec<_> = first.into_iter().chain(more).collect();
            for input in all {
                match input {
                    Input::Changes(more) => changes.extend(more),
                    Input::Read { reply } => reads.push(reply),
                    // Drop before the queue closes, which tells `stop` that all writes have ended.
                    Input::Stop => return drop(self),
                    other => self.handle_input(other),
                }
            }
            self.raft.handle_timeout(self.clock.instant());
            self.propose(changes);
            self.read(reads);
            self.expire_requests();
            self.process_ready();
            self.compact();
        }
    }

    /// Waits for an input. Returns `None` if a Raft timeout is due first.
    fn next(&self, queue: &mut mpsc::Receiver<Input>) -> Option<Input> {
        let input = |input: Option<Input>| input.or(Some(Input::Stop));
        let due = self.raft.next_timeout();
        if due == Instant::MAX || self.failed.get().is_some() {
            return input(queue.blocking_recv());
        }
        self.timers.block_on(async {
            tokio::select! {
                found = queue.recv() => input(found),
                () = self.clock.sleep_until(due) => None,
            }
        })
    }

    /// Handles Raft messages and administrative requests.
    fn handle_input(&mut self, input: Input) {
        match input {
            Input::Changes(_) | Input::Read { .. } | Input::Stop => {}
            Input::Message(from, message) => self.handle_message(from, message),
            Input::Fetched(image) => {
                self.is_fetching = false;
                match image {
                    Ok(image) => self.restore(*image),
                    Err(error) => {
                        tracing::warn!(error = %error, "cannot fetch a Raft snapshot");
                    }
                }
            }
            Input::Image(reply) => {
                if let Some(image) = self.image() {
                    // The caller may have gone away.
                    let _ = reply.send(image);
                }
            }
            Input::Progress(reply) => {
                let (last, reached) = (self.raft.last().index, self.raft.match_indexes());
                let term = self.raft.hard_state().term;
                // The caller may have gone away.
                let _ = reply.send(Progress { term, last, reached });
            }
            Input::ReconcileVoters(present) => self.reconcile_voters(&present),
            Input::Add { node, present, reply } => answer(vec![reply], &self.add(node, present)),
            Input::Remove { node, reply } => answer(vec![reply], &self.remove(node)),
            Input::HandOver => self.raft.transfer_leadership(),
            Input::Fail(error) if self.failed.get().is_none() => self.fail(&error),
            Input::Fail(_) => {}
        }
    }

    fn handle_message(&mut self, from: Uuid, message: Message) {
        if self.failed.get().is_some() {
            return;
        }
        if supersedes(message.term, self.raft.hard_state().term) {
            let error = self.journal.mark_superseded();
            return self.fail(&error);
        }
        self.raft.handle_message(self.clock.instant(), from, message);
    }

    /// Batches requests into entries and proposes them.
    fn propose(&mut self, changes: Vec<Change>) {
        let mut changes = changes.into_iter().peekable();
        let now_ms = self.clock.now_ms().max(self.table.now_ms());
        while changes.peek().is_some() {
            let mut command = Command { now_ms, requests: Vec::new() };
            let (mut replies, mut all_pins, mut size) = (Vec::new(), Vec::new(), 0);
            while let Some(Change { request, pins, reply }) =
                changes.next_if(|_| size < COMMAND_BYTES)
            {
                size += size_of_request(&request);
                command.requests.push(request);
                all_pins.extend(pins);
                replies.push(reply);
            }
            let refused = match self.failed.get() {
                Some(error) => error.clone(),
                None => match self.raft.propose(vec![command.encode()]) {
                    Some(at) => {
                        let since = self.clock.instant();
                        let proposed = Proposed { at, since, command, replies, _pins: all_pins };
                        self.proposed.add(proposed);
                        continue;
                    }
                    None => FsError::NotLeading,
                },
            };
            answer(replies, &Err(refused));
        }
    }

    /// Requests a read index for reads that start now.
    fn read(&mut self, replies: Vec<Reply>) {
        if let Some(error) = self.failed.get() {
            answer(replies, &Err(error.clone()));
        } else if !replies.is_empty() {
            self.ask_leader(self.clock.instant(), replies);
        }
    }

    fn ask_leader(&mut self, since: Instant, replies: Vec<Reply>) {
        let asked = (self.raft.leader(), self.clock.instant());
        self.read += 1;
        self.reads.insert(self.read, PendingRead { since, asked, replies });
        self.raft.read(self.read);
    }

    /// Processes Raft's pending work until none is left.
    fn process_ready(&mut self) {
        while self.failed.get().is_none() {
            let ready = self.raft.take_ready();
            if ready.is_empty() {
                break;
            }
            if ready.contradicted {
                let reason = "the leader's log contradicts committed entries: a master has \
                              lost its disk and is still voting";
                self.fail(&FsError::Failed { reason: reason.to_owned() });
                break;
            }
            let Ready {
                messages,
                hard_state,
                entries,
                persisted_messages,
                mut committed,
                reads,
                fetch,
                ..
            } = ready;
            self.send(messages);
            if self.raft.is_leader() {
                // These are already persisted, so their clients need not wait for the next write.
                committed.drain(..).for_each(|entry| self.apply(entry));
            }
            match self.save(hard_state, &entries) {
                Ok(true) => self.send(persisted_messages),
                Ok(false) => {}
                Err(error) => {
                    self.fail(&error.into_error());
                    break;
                }
            }
            for entry in committed {
                self.apply(entry);
            }
            for (read, index) in reads {
                self.indexed_reads
                    .extend(self.reads.remove(&read).map(|read| (index, read.replies)));
            }
            self.answer_reads();
            if let Some(leader) = fetch {
                self.fetch(leader);
            }
        }
        self.publish_lead();
    }

    /// Persists hard state and entries, and returns whether it did. Entries that do not fit on the
    /// disk are discarded, and the leader sends them again.
    fn save(
        &mut self,
        hard_state: Option<HardState>,
        entries: &[Entry],
    ) -> Result<bool, AppendError> {
        if hard_state.is_none() && entries.is_empty() {
            return Ok(true);
        }
        let error = match self.journal.save(hard_state, entries) {
            Ok(()) => {
                self.raft.on_persisted(self.clock.instant());
                self.is_refusing = false;
                return Ok(true);
            }
            Err(AppendError::Refused(error)) if hard_state.is_none() => error,
            Err(error) => return Err(error),
        };
        if self.raft.is_alone() {
            // No other node has them, so they can be rejected for certain.
            self.proposed.refuse_from(entries[0].at.index, &error);
        } else if !std::mem::replace(&mut self.is_refusing, true) {
            tracing::warn!(
                %error,
                "this master falls behind the others until it can write its log"
            );
        }
        self.raft.discard_unpersisted(self.clock.instant());
        Ok(false)
    }

    fn send(&self, messages: Vec<(Uuid, Message)>) {
        for (to, message) in messages {
            self.peers.send(to, message);
        }
    }

    /// Applies a committed entry.
    fn apply(&mut self, entry: Entry) {
        // Applying the entries after an unknown command would skip that command.
        if self.failed.get().is_some() {
            return;
        }
        let Entry { at, content } = entry;
        let proposed = self.proposed.take(at);
        if let Content::Command(bytes) = content {
            let (command, replies) = match proposed {
                Some(Proposed { command, replies, .. }) => (command, replies),
                None => match Command::decode(bytes) {
                    Ok(command) => (command, Vec::new()),
                    Err(error) => return self.fail(&error),
                },
            };
            let outcomes = self.table.apply(at.index, command);
            for (reply, outcome) in replies.into_iter().zip(outcomes) {
                // The caller may have gone away.
                let _ = reply.send(outcome);
            }
        }
        self.applied = at.index;
    }

    fn answer_reads(&mut self) {
        let applied = self.applied;
        for (_, replies) in self.indexed_reads.extract_if(.., |(index, _)| *index <= applied) {
            answer(replies, &Ok(()));
        }
    }

    /// Retries or fails the requests that have waited too long for a leader.
    fn expire_requests(&mut self) {
        let now = self.clock.instant();
        let is_old = |since: Instant| now.since(since) >= REQUEST_TIMEOUT;
        if !self.raft.is_leader() {
            self.proposed.expire(is_old);
        }
        let leader = self.raft.leader();
        let is_lost = |read: &mut PendingRead| {
            let (of, at) = read.asked;
            (of != leader && leader.is_some()) || now.since(at) >= READ_TIMEOUT
        };
        let lost: Vec<_> = self.reads.extract_if(.., |_, read| is_lost(read)).collect();
        for (_, PendingRead { since, replies, .. }) in lost {
            if is_old(since) {
                answer(replies, &Err(FsError::NotLeading));
            } else {
                self.ask_leader(since, replies);
            }
        }
    }

    /// Publishes the leader and the configuration if they have changed.
    fn publish_lead(&self) {
        let (leads, term) = (self.raft.is_leader(), self.raft.hard_state().term);
        let Group { voters, learners } = self.raft.group();
        self.lead.send_if_modified(|lead| {
            let own_term = (leads && self.failed.get().is_none()).then_some(term);
            let leader = self.raft.leader();
            let is_same = (lead.leader, lead.own_term) == (leader, own_term)
                && (&lead.voters, &lead.learners) == (voters, learners);
            if !is_same {
                let (voters, learners) = (voters.clone(), learners.clone());
                *lead = Lead { leader, own_term, voters, learners };
            }
            !is_same
        });
    }

    /// Stops writing and taking part in Raft, because the disk's state is unknown.
    fn fail(&mut self, error: &FsError) {
        tracing::error!(error = %error, "SDFS no longer accepts writes");
        let error = FsError::Failed { reason: error.with_cause() };
        self.proposed.refuse_from(0, &error);
        let waiting = std::mem::take(&mut self.reads).into_values().flat_map(|read| read.replies);
        let indexed = self.indexed_reads.drain(..).flat_map(|(_, replies)| replies);
        answer(waiting.chain(indexed).collect(), &Err(error.clone()));
        self.failed.get_or_init(|| error);
    }
}
