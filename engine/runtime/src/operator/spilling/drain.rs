//! Delivers the queued input, together with the spilled state that it needs.
//!
//! If that state does not fit in memory, the keys are divided into *chunks* by their positions. Each
//! chunk gets a new operator, which receives the rows of its keys and all other events, as another
//! subtask would. All but the last of these operators are evicted again.

use std::collections::VecDeque;

use arrow::array::UInt32Array;
use rainstorm_core::Result;
use rainstorm_core::batch::by_key::{TRUNCATION, first_truncation};
use rainstorm_core::batch::{Batch, views};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::{TimestampMs, Watermark};

use super::{Progress, Spilling};
use crate::operator::{AT_ONCE, Output};
use crate::state::StateTable;
use crate::state::spill::plan::{Demand, Fetch};
use crate::state::spill::{Positions, position};

const ALL: Positions = 0..=u64::MAX;
/// A chunk is planned over twice the range of the last one, but over at least this range.
const PLANNED_LENGTH_MIN: u64 = u64::MAX / 16;

/// A call of the operator.
#[derive(Debug, Clone)]
pub(super) enum Event {
    Rows { port: usize, batch: Batch, now: TimestampMs },
    Watermark(Watermark),
    Timer(TimestampMs),
    Flush,
    Barrier,
    End(usize),
}

/// A drain in progress.
pub(super) struct Drain {
    /// Each with the positions of its rows.
    events: Vec<(Event, Vec<u64>)>,
    demand: Demand,
    /// The progress before the events.
    start: Progress,
    actions: VecDeque<Action>,
    is_resident_paused: bool,
    /// The tables that stay in memory, of each evicted operator. The first are from the start.
    carried: Vec<Vec<StateTable>>,
}

enum Action {
    /// Deliver the event with this index, with those of its rows that lie in the range.
    Deliver(usize, Positions),
    /// Flush completely, as before a snapshot.
    Flush,
    /// Evict the resident operator, and begin the chunk at the start of this range.
    Replace(Positions),
}

impl Spilling {
    /// Calls the resident operator, and returns its output watermark.
    pub(super) fn deliver(&mut self, event: Event, out: &mut Output) -> Result<Option<Watermark>> {
        self.progress.watermark = self.progress.watermark.max(self.watermark_of(&event));
        match event {
            Event::Rows { port, batch, now } => {
                self.progress.now = now;
                self.resident.process(port, batch, now, out)?;
            }
            Event::Watermark(watermark) => {
                return self.resident.watermark(watermark, out).map(Some);
            }
            Event::Timer(now) => {
                self.progress.now = now;
                if self.resident.next_timer().is_some_and(|due| due <= now) {
                    return self.resident.processing_time(now, out);
                }
            }
            Event::Flush => self.resident.flush(out)?,
            Event::Barrier => self.resident.flush_for_barrier(out)?,
            Event::End(port) => {
                self.progress.ended_ports.insert(port);
                self.resident.end(port, out)?;
            }
        }
        Ok(None)
    }

    /// Returns the watermark up to which an event makes state due.
    fn watermark_of(&self, event: &Event) -> TimestampMs {
        let follows_clock = || self.resident.clock_watermark(0).is_some();
        match *event {
            Event::Watermark(it) if it == Watermark::MAX || !follows_clock() => it.0,
            Event::Timer(now) => self.resident.clock_watermark(now).unwrap_or(TimestampMs::MIN),
            _ => TimestampMs::MIN,
        }
    }

    /// Returns whether the resident operator has deferred work. The timer of a clock is no such work.
    pub(super) fn has_deferred_work(&self) -> bool {
        self.resident.next_timer() == Some(AT_ONCE) && self.resident.clock_watermark(0).is_none()
    }

    pub(super) fn begin_drain(&mut self, out: &mut Output) -> Result<()> {
        let queue = std::mem::take(&mut self.queue);
        let watermark = queue.iter().map(|event| self.watermark_of(event)).max();
        let is_total = queue.iter().any(
            |event| matches!(event, Event::Rows { batch, .. } if first_truncation(batch).is_some()),
        );
        let events = queue.into_iter().map(|event| {
            let positions = self.positions_of(&event)?;
            Ok((event, positions))
        });
        let events = events.collect::<Result<Vec<_>>>()?;
        let keys = (0..self.layout.input_keys.len()).map(|port| keys_of(&events, port)).collect();
        let watermark = self.progress.watermark.max(watermark.unwrap_or(TimestampMs::MIN));
        let mut drain = Drain {
            events,
            demand: Demand { keys, watermark, is_total },
            start: self.progress.clone(),
            actions: VecDeque::new(),
            is_resident_paused: false,
            carried: Vec::new(),
        };
        self.is_overdue = false;
        let room = self.free_bytes().map(|free| self.decoded_bytes(free));
        let plan = room.map(|room| self.spilled.plan(&drain.demand, ALL, room)).transpose()?;
        match plan.zip(room).filter(|(plan, room)| plan.covered == ALL && plan.bytes <= *room) {
            Some((plan, _)) => self.begin_chunk(&plan, &mut drain)?,
            None => drain.actions.extend([Action::Flush, Action::Replace(ALL)]),
        }
        self.continue_drain(drain, out)
    }

    fn positions_of(&self, event: &Event) -> Result<Vec<u64>> {
        let Event::Rows { port, batch, .. } = event else { return Ok(Vec::new()) };
        let keys = &self.layout.input_keys[*port];
        Ok(match batch.hashes_of(keys) {
            Some(hashes) => hashes.values().iter().copied().map(position).collect(),
            None => hash_keys(batch.rows(), keys)?.into_iter().map(position).collect(),
        })
    }

    /// Fetches the state of a chunk, and schedules its input.
    fn begin_chunk(&mut self, plan: &Fetch, drain: &mut Drain) -> Result<()> {
        self.load(plan, drain.start.now)?;
        let deliveries =
            (0..drain.events.len()).map(|it| Action::Deliver(it, plan.covered.clone()));
        drain.actions.extend(deliveries);
        if let Some(next) = plan.covered.end().checked_add(1) {
            let length = (next - plan.covered.start()).saturating_mul(2).max(PLANNED_LENGTH_MIN);
            let span = next..=next.saturating_add(length);
            drain.actions.extend([Action::Flush, Action::Replace(span)]);
        }
        Ok(())
    }

    /// Continues until there is output or the drain is complete.
    pub(super) fn continue_drain(&mut self, mut drain: Drain, out: &mut Output) -> Result<()> {
        loop {
            let mut watermark = None;
            let mut should_yield = false;
            if drain.is_resident_paused {
                self.resident.resume(out)?;
            } else if self.has_deferred_work() {
                watermark = self.resident.processing_time(self.progress.now, out)?;
            } else {
                match drain.actions.pop_front() {
                    None => return self.end_drain(drain),
                    Some(Action::Flush) => self.resident.flush_for_barrier(out)?,
                    Some(Action::Deliver(index, positions)) => {
                        if let Some(event) = drain.part_of(index, &positions)? {
                            watermark = self.deliver(event, out)?;
                        }
                    }
                    Some(Action::Replace(span)) => {
                        self.replace(span, &mut drain)?;
                        should_yield = true;
                    }
                }
            }
            let has_risen = |it: &Watermark| *it > Watermark::MIN;
            self.unsent_watermark = self.unsent_watermark.max(watermark.filter(has_risen));
            drain.is_resident_paused = out.take_pause();
            if should_yield || drain.is_resident_paused || !out.is_empty() {
                self.drain = Some(drain);
                out.pause();
                return Ok(());
            }
        }
    }

    fn replace(&mut self, span: Positions, drain: &mut Drain) -> Result<()> {
        drain.carried.push(self.evict(self.progress.watermark)?);
        self.progress = drain.start.clone();
        self.rebuild(drain.carried[0].clone())?;
        // The other half is for the state that the input adds.
        let room = self.decoded_bytes(self.allowance().max(self.account.share()) / 2);
        let plan = self.spilled.plan(&drain.demand, span, room)?;
        let is_one_key = plan.bytes > room;
        if is_one_key {
            self.account.note_group((plan.bytes as f64 * self.expansion) as usize);
        }
        self.begin_chunk(&plan, drain)?;
        if is_one_key {
            self.keep_large_key()?;
        }
        Ok(())
    }

    fn end_drain(&mut self, drain: Drain) -> Result<()> {
        for tables in drain.carried.into_iter().skip(1) {
            self.restore_resident(tables)?;
        }
        self.queued_bytes = 0;
        self.spilled.tidy(drain.demand.watermark, self.decoded_bytes(self.account.share() / 4));
        let has_ended = self.progress.ended_ports.len() == self.layout.input_keys.len();
        if has_ended && !self.layout.outlives_input {
            self.spilled.clear();
        }
        self.account().map(drop)
    }
}

/// Returns the distinct positions of the rows on a port, ascending.
fn keys_of(events: &[(Event, Vec<u64>)], wanted: usize) -> Vec<u64> {
    let is_wanted = |event: &Event| matches!(event, Event::Rows { port, .. } if *port == wanted);
    let positions = events.iter().filter(|(event, _)| is_wanted(event)).flat_map(|(_, all)| all);
    let mut keys: Vec<u64> = positions.copied().collect();
    keys.dedup();
    keys.sort_unstable();
    keys.dedup();
    keys
}

impl Drain {
    /// Returns an event with only the rows in a range of positions; `None` if it has none there.
    fn part_of(&self, index: usize, range: &Positions) -> Result<Option<Event>> {
        let (event, positions) = &self.events[index];
        let Event::Rows { port, batch, now } = event else { return Ok(Some(event.clone())) };
        if *range == ALL {
            return Ok(Some(event.clone()));
        }
        let truncates = |row: u32| {
            batch.weights().is_some_and(|weights| weights.value(row as usize) == TRUNCATION)
        };
        let rows = (0..).zip(positions);
        let rows = rows.filter(|(row, position)| range.contains(position) || truncates(*row));
        let part = batch.take(&UInt32Array::from_iter_values(rows.map(|(row, _)| row)))?;
        let batch = part.with_rows(views::compact(part.rows()))?;
        Ok((!batch.is_empty()).then_some(Event::Rows { port: *port, batch, now: *now }))
    }
}
