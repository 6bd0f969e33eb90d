//! Tests the metadata on a simulated Raft group with faults. The responses must be linearizable
//! (Herlihy and Wing, 1990): each call appears to take effect at one instant between its start and
//! end.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::test_size;
use rainstorm_raft::simulation::{World, for_each_seed};
use rainstorm_raft::{Content, Entry};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use uuid::Uuid;

use super::command::{Command, Condition, Operation, Request, RequestId};
use super::record::{Record, etag_text};
use super::table::{State, Table};

const CLIENTS: usize = 3;
/// The number of steps in which faults occur and clients start calls.
const STEPS: usize = 150;

/// Etags and contents by path.
type Files = BTreeMap<Arc<str>, (Uuid, Vec<u8>)>;

#[derive(Debug, PartialEq, Eq)]
enum Answer {
    Done,
    Refused,
    Listed(Files),
}

#[derive(Debug)]
struct Call {
    /// The write to perform. With `None`, the call reads all files.
    request: Option<Request>,
    /// The step in which it began.
    began: usize,
    /// The node that was asked last, and the number of the read there.
    asked: Option<(usize, u64)>,
    /// The response, with the step before which it arrived.
    answer: Option<(usize, Answer)>,
}

/// The calls of each client, one after the other.
type History = [Vec<Call>; CLIENTS];

/// The sequential specification of a call.
fn specification(files: &mut Files, request: Option<&Request>) -> Answer {
    let Some(Request { id, operation }) = request else { return Answer::Listed(files.clone()) };
    let (path, content) = match operation {
        Operation::Put { path, record, condition } => match (condition, files.get(path)) {
            (Condition::Always, _) | (Condition::Absent, None) => (path, record.tail.to_vec()),
            (Condition::Etag(wanted), Some((etag, _))) if *wanted == etag_text(*etag) => {
                (path, record.tail.to_vec())
            }
            _ => return Answer::Refused,
        },
        Operation::Append { path, data } => {
            (path, [files.remove(path).unwrap_or_default().1, data.to_vec()].concat())
        }
        Operation::Copy { from, to, create, remove } => {
            if !files.contains_key(from) || (*create && files.contains_key(to)) {
                return Answer::Refused;
            }
            (to, if *remove { files.remove(from).unwrap().1 } else { files[from].1.clone() })
        }
        Operation::Delete { path } => {
            files.remove(path);
            return Answer::Done;
        }
        Operation::Spill { .. } | Operation::SetLayout(_) => unreachable!("no client asks for it"),
    };
    files.insert(Arc::clone(path), (id.uuid, content));
    Answer::Done
}

/// Searches for an order of all calls that explains their responses, after Wing and Gong (1993)
/// with Lowe's memoization.
fn is_linearizable(history: &History) -> bool {
    let (mut open, mut tried) = (vec![([0; CLIENTS], Files::new())], HashSet::new());
    while let Some((done, files)) = open.pop() {
        let next = || {
            (0..CLIENTS).filter_map(|client| {
                let call = history[client].get(done[client])?;
                Some((client, call, call.answer.as_ref().expect("all calls are answered")))
            })
        };
        let Some(first_end) = next().map(|(_, _, (ended, _))| *ended).min() else { return true };
        for (client, call, (_, answer)) in next().filter(|(_, call, _)| call.began < first_end) {
            let (mut done, mut files) = (done, files.clone());
            done[client] += 1;
            if specification(&mut files, call.request.as_ref()) == *answer
                && tried.insert((done, files.clone()))
            {
                open.push((done, files));
            }
        }
    }
    false
}

/// The records of one node, and its last response to each request.
struct Replica {
    table: Table,
    applied: usize,
    is_done: BTreeMap<Uuid, bool>,
}

impl Replica {
    fn new() -> Self {
        Self {
            table: Table::new(State::default(), Arc::default()),
            applied: 0,
            is_done: BTreeMap::new(),
        }
    }

    fn follow(&mut self, entries: &[Entry]) {
        if entries.len() < self.applied {
            // It has crashed.
            *self = Self::new();
        }
        for Entry { at, content } in &entries[self.applied..] {
            // The simulation also proposes its own commands.
            if let Content::Command(bytes) = content
                && let Ok(command) = Command::decode(bytes.clone())
            {
                let id = command.requests[0].id.uuid;
                self.is_done.insert(id, self.table.apply(at.index, command)[0].is_ok());
            }
        }
        self.applied = entries.len();
    }

    fn files(&self) -> Files {
        self.table
            .records()
            .0
            .files()
            .map(|(path, record)| (path, (record.etag, record.tail.to_vec())))
            .collect()
    }
}

struct Run {
    world: World,
    replicas: Vec<Replica>,
    random: StdRng,
    /// Whether nodes serve reads without a read index: an injected bug that the checker must find.
    reads_stale: bool,
}

impl Run {
    fn new_request(&mut self) -> Option<Request> {
        let [path, to]: [Arc<str>; 2] =
            self.random.random::<[bool; 2]>().map(|first| if first { "a" } else { "b" }.into());
        let (etag, data) = (Uuid::from_u128(self.random.random()), vec![self.random.random()]);
        let seen = self.replicas[0].files().remove(&path).unwrap_or_default().0;
        let record = Record { etag, ..Record::inline(data.clone()) };
        let operation = match self.random.random_range(0..12) {
            0 => Operation::Put { path, record, condition: Condition::Always },
            1 => Operation::Put { path, record, condition: Condition::Absent },
            2 => Operation::Put { path, record, condition: Condition::Etag(etag_text(seen)) },
            3 => Operation::Delete { path },
            4 | 5 => Operation::Copy {
                from: path,
                to,
                create: self.random.random(),
                remove: self.random.random(),
            },
            6 | 7 => Operation::Append { path, data: data.into() },
            _ => return None,
        };
        Some(Request { id: RequestId { uuid: etag, issued_after: Some(0) }, operation })
    }

    /// Sends a call to a random node, regardless of earlier attempts.
    fn ask(&mut self, call: &mut Call) {
        let node = self.world.some_node();
        let Some(request) = call.request.clone() else {
            call.asked = Some((node, self.world.begin_read(node)));
            return;
        };
        self.world.propose(node, Command { now_ms: 0, requests: vec![request] }.encode());
        // Some answers are lost.
        call.asked = self.random.random_bool(0.7).then_some((node, 0));
    }

    fn answer(&mut self, call: &Call) -> Option<Answer> {
        let (node, read) = call.asked?;
        let replica = &mut self.replicas[node];
        replica.follow(self.world.applied(node));
        if let Some(request) = &call.request {
            return Some(if *replica.is_done.get(&request.id.uuid)? {
                Answer::Done
            } else {
                Answer::Refused
            });
        }
        let is_ready = self.reads_stale || self.world.read_index(read)? <= replica.applied as u64;
        is_ready.then(|| Answer::Listed(replica.files()))
    }
}

/// Runs clients, with retries, until all calls are answered.
fn history(seed: u64, reads_stale: bool) -> History {
    let (nodes, voters) = [(3, 3), (4, 3), (5, 5)][seed as usize % 3];
    let (world, replicas) =
        (World::new(seed, nodes, voters), (0..nodes).map(|_| Replica::new()).collect());
    let mut run = Run { world, replicas, random: StdRng::seed_from_u64(!seed), reads_stale };
    let mut history = History::default();
    let is_idle = |calls: &Vec<Call>| calls.last().is_none_or(|call| call.answer.is_some());
    for step in 0..10 * STEPS {
        for calls in &mut history {
            if step < STEPS && is_idle(calls) {
                calls.push(Call {
                    request: run.new_request(),
                    began: step,
                    asked: None,
                    answer: None,
                });
            }
            if let Some(call @ Call { answer: None, .. }) = calls.last_mut() {
                run.ask(call);
            }
        }
        match step {
            ..STEPS => run.world.inject_fault(),
            STEPS => run.world.settle(),
            _ if history.iter().all(is_idle) => break,
            _ => {}
        }
        run.world.run(Duration::from_millis(run.random.random_range(0..200)));
        for call in history.iter_mut().filter_map(|calls| calls.last_mut()) {
            call.answer = call.answer.take().or_else(|| Some((step + 1, run.answer(call)?)));
        }
    }
    history
}

#[test]
fn histories_are_linearizable() {
    let seeds = if test_size::is_long() { 100 } else { 30 };
    for_each_seed(seeds, |seed| {
        let history = history(seed, false);
        assert!(is_linearizable(&history), "{history:#?}");
    });
}

#[test]
fn reads_without_a_read_index_are_detected() {
    let found = (0..20).filter(|seed| !is_linearizable(&history(*seed, true))).count();
    assert!(found >= 10, "in {found} of 20 histories");
}
