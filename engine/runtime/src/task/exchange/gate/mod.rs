//! The input gate of a task, which selects the next channel, aligns barriers and merges watermarks.
//!
//! Barriers are aligned as in Flink (after Chandy and Lamport, 1985): a channel that has delivered
//! the barrier waits until all others have. A port that the operator reads completely before any
//! other never waits. Its barrier is noted and reading continues, since its later rows become
//! operator state anyway.
//!
//! Small batches that are already queued for a port are gathered into one, across its channels. The
//! gate never waits for more, and any other event ends the batch.

use std::collections::VecDeque;
use std::task::{Context, Poll};
use std::time::Duration;

use rainstorm_core::batch::Batch;
use rainstorm_core::time::{ClockRef, Instant, Watermark};
use rainstorm_core::{Epoch, Error, Result};

use super::channel::Received;
use super::gather::{Gathered, Slice, detach};
use crate::task::chain::Ports;
use crate::task::{InputChannel, Message};

/// An event from the input gate.
#[derive(Debug)]
pub(crate) enum Event {
    /// A batch arrived on a port.
    Batch(usize, Batch),
    /// The minimum watermark of all inputs has advanced.
    Watermark(Watermark),
    /// All inputs are idle.
    Idle,
    /// The barrier has arrived on all channels.
    Barrier(Epoch),
    /// All channels of a port have ended.
    PortEnded(usize),
    /// All channels have ended.
    Ended,
}

/// The input channels of a task.
#[derive(Debug)]
pub(crate) struct Gate {
    channels: Vec<Channel>,
    /// Events that are waiting to be returned; one message can cause several.
    ready: VecDeque<Event>,
    /// For each port, the rows that have been received but are not in `ready` yet.
    gathered: Vec<Gathered>,
    /// The channel that is polled first. It rotates, so that no channel starves.
    next: usize,
    aligning: Option<Epoch>,
    /// When the first barrier of the current alignment arrived.
    aligning_since: Instant,
    /// How long the last alignment took.
    alignment: Duration,
    clock: ClockRef,
    watermark: Watermark,
    idle: bool,
    /// The only port that is read, until all its channels have delivered the final watermark.
    catching_up: Option<usize>,
    /// The port that is read up to each barrier before the others are.
    leading: Option<usize>,
}

#[derive(Debug)]
struct Channel {
    input: InputChannel,
    watermark: Watermark,
    idle: bool,
    ended: bool,
    barrier_seen: bool,
}

impl Channel {
    /// Returns whether the channel will never hold the watermark back again.
    fn is_final(&self) -> bool {
        self.ended || self.watermark == Watermark::MAX
    }
}

impl Gate {
    pub(crate) fn new(inputs: Vec<InputChannel>, clock: ClockRef) -> Self {
        let ports = inputs.iter().map(|input| input.port + 1).max().unwrap_or(0);
        let channels = inputs
            .into_iter()
            .map(|input| Channel {
                input,
                watermark: Watermark::MIN,
                idle: false,
                ended: false,
                barrier_seen: false,
            })
            .collect();
        Self {
            channels,
            ready: VecDeque::new(),
            gathered: (0..ports).map(|_| Gathered::default()).collect(),
            next: 0,
            aligning: None,
            aligning_since: clock.instant(),
            alignment: Duration::ZERO,
            clock,
            watermark: Watermark::MIN,
            idle: false,
            catching_up: None,
            leading: None,
        }
    }

    /// Makes the other ports wait until this one has reached the final watermark.
    pub(crate) fn catching_up_on(self, port: Option<usize>) -> Self {
        Self { catching_up: port, ..self }
    }

    /// Makes the other ports wait until this one has delivered the next barrier. The rows of a tick
    /// then look up their table as it is at that tick.
    pub(crate) fn led_by(self, port: Option<usize>) -> Self {
        Self { leading: port, ..self }
    }

    /// Polls for the next event, reading only from `ports`.
    ///
    /// # Errors
    /// `Closed` if a sender is gone without having ended.
    pub(crate) fn poll_next(&mut self, context: &Context<'_>, ports: Ports) -> Poll<Result<Event>> {
        if self.ready.is_empty() {
            self.receive(context, ports)?;
        }
        self.ready.pop_front().map_or(Poll::Pending, |event| Poll::Ready(Ok(event)))
    }

    /// Handles the queued messages until they cause an event.
    fn receive(&mut self, context: &Context<'_>, ports: Ports) -> Result<()> {
        while self.ready.is_empty()
            && !self.gathered.iter().any(Gathered::is_large)
            && let Poll::Ready((index, received)) = self.poll_message(context, ports)?
        {
            let is_data = matches!(received, Received::Rows(_));
            match received {
                Received::Rows(slice) => self.gather(index, slice)?,
                Received::Control(message) => self.handle(index, message)?,
            }
            if is_data && !self.ready.is_empty() {
                // A batch is full, and these rows begin the next one.
                return Ok(());
            }
        }
        let later = std::mem::take(&mut self.ready);
        (0..self.gathered.len()).try_for_each(|port| self.release(port))?;
        self.ready.extend(later);
        Ok(())
    }

    fn release(&mut self, port: usize) -> Result<()> {
        if let Some(batch) = self.gathered[port].take()? {
            self.ready.push_back(Event::Batch(port, detach(batch)?));
        }
        Ok(())
    }

    /// Returns how long the last barrier alignment took.
    pub(crate) fn alignment(&self) -> Duration {
        self.alignment
    }

    /// Returns the size of the queued messages, in bytes.
    pub(crate) fn queued_bytes(&self) -> usize {
        self.channels.iter().map(|channel| channel.input.receiver.queued_bytes()).sum()
    }

    fn poll_message(
        &mut self,
        context: &Context<'_>,
        ports: Ports,
    ) -> Poll<Result<(usize, Received)>> {
        let count = self.channels.len();
        let ports = self.catching_up.map_or(ports, |port| Ports(1 << port));
        let held_back = self.channels.iter().any(|channel| !ports.contains(channel.input.port));
        let is_open = |channel: &Channel| !channel.barrier_seen && !channel.ended;
        let leading = self.leading.filter(|port| {
            self.channels.iter().any(|channel| channel.input.port == *port && is_open(channel))
        });
        let ports = leading.map_or(ports, |port| Ports(1 << port));
        for offset in 0..count {
            let index = (self.next + offset) % count;
            let channel = &mut self.channels[index];
            let waits = channel.barrier_seen && !held_back;
            if channel.ended || waits || !ports.contains(channel.input.port) {
                continue;
            }
            match channel.input.receiver.poll_received(context) {
                Poll::Ready(Some(received)) => {
                    self.next = (index + 1) % count;
                    return Poll::Ready(Ok((index, received)));
                }
                Poll::Ready(None) => return Poll::Ready(Err(Error::Closed)),
                Poll::Pending => {}
            }
        }
        Poll::Pending
    }

    fn gather(&mut self, index: usize, slice: Slice) -> Result<()> {
        let channel = &mut self.channels[index];
        // A channel that becomes active holds the watermark back again, from its current value.
        (channel.idle, self.idle) = (false, false);
        let port = channel.input.port;
        if !self.gathered[port].accepts(&slice) {
            self.release(port)?;
        }
        self.gathered[port].push(slice);
        Ok(())
    }

    fn handle(&mut self, index: usize, message: Message) -> Result<()> {
        let channel = &mut self.channels[index];
        match message {
            Message::Data(batch) => self.gather(index, Slice::whole(batch, 0))?,
            Message::Watermark(watermark) => {
                // It falls when one of the channel's senders stops being idle.
                channel.watermark = watermark;
                channel.idle = false;
                self.merge_watermarks();
            }
            Message::Idle => {
                channel.idle = true;
                self.merge_watermarks();
            }
            Message::Barrier(epoch) => {
                self.leading.map_or(Ok(()), |port| self.release(port))?;
                self.barrier(index, epoch);
            }
            Message::End => self.end(index),
        }
        if let Some(port) = self.catching_up
            && self.channels.iter().all(|it| it.input.port != port || it.is_final())
        {
            self.catching_up = None;
            self.release(port)?;
        }
        Ok(())
    }

    /// Records a barrier. A newer checkpoint supersedes one that was aborted.
    fn barrier(&mut self, index: usize, epoch: Epoch) {
        if self.aligning.is_some_and(|aligning| epoch < aligning) {
            return;
        }
        if self.aligning != Some(epoch) {
            self.channels.iter_mut().for_each(|channel| channel.barrier_seen = false);
            self.aligning = Some(epoch);
            self.aligning_since = self.clock.instant();
        }
        self.channels[index].barrier_seen = true;
        self.align();
    }

    fn end(&mut self, index: usize) {
        self.channels[index].ended = true;
        let port = self.channels[index].input.port;
        self.merge_watermarks();
        if self.channels.iter().all(|channel| channel.ended || channel.input.port != port) {
            self.ready.push_back(Event::PortEnded(port));
        }
        self.align();
        if self.channels.iter().all(|channel| channel.ended) {
            self.ready.push_back(Event::Ended);
        }
    }

    /// Completes the alignment once every channel has delivered the barrier or ended.
    fn align(&mut self) {
        let Some(epoch) = self.aligning else { return };
        if self.channels.iter().all(|channel| channel.barrier_seen || channel.ended) {
            for channel in &mut self.channels {
                channel.barrier_seen = false;
            }
            self.aligning = None;
            self.alignment = self.clock.instant().since(self.aligning_since);
            self.ready.push_back(Event::Barrier(epoch));
        }
    }

    fn merge_watermarks(&mut self) {
        let open = || self.channels.iter().filter(|channel| !channel.is_final());
        let all_idle = open().next().is_some() && open().all(|channel| channel.idle);
        let merged = self
            .channels
            .iter()
            .filter(|channel| !channel.idle || all_idle)
            .map(|channel| if all_idle { self.idle_watermark(channel) } else { channel.watermark })
            .min();
        if let Some(merged) = merged.filter(|merged| *merged > self.watermark) {
            self.watermark = merged;
            self.ready.push_back(Event::Watermark(merged));
        }
        if all_idle && !self.idle {
            self.ready.push_back(Event::Idle);
        }
        self.idle = all_idle;
    }

    /// Returns the watermark with which a channel counts when all are idle: the highest among the
    /// open channels of its edge. So the order in which the subtasks of a source became idle does not
    /// matter, and one that never had a row does not hold the watermark back.
    fn idle_watermark(&self, channel: &Channel) -> Watermark {
        let edge = channel.input.receiver.edge;
        let same =
            self.channels.iter().filter(|it| edge.is_some() && it.input.receiver.edge == edge);
        same.filter(|it| !it.is_final())
            .map(|it| it.watermark)
            .fold(channel.watermark, Watermark::max)
    }
}

#[cfg(test)]
mod tests;
