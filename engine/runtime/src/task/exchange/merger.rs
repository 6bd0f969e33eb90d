//! Makes the senders of a channel look like one: it has their lowest watermark, and a barrier once all
//! have sent it. The rules are those of the [gate](super::gate), which merges channels in turn.

use rainstorm_core::Epoch;
use rainstorm_core::time::Watermark;

use crate::task::Message;

#[derive(Debug)]
pub(super) struct Merger {
    senders: Vec<Progress>,
    aligning: Option<Epoch>,
    /// What the receivers have last been told.
    watermark: Watermark,
    is_idle: bool,
}

/// What one sender has sent.
#[derive(Debug, Clone)]
struct Progress {
    watermark: Watermark,
    is_idle: bool,
    is_at_barrier: bool,
    has_ended: bool,
}

impl Progress {
    fn is_final(&self) -> bool {
        self.has_ended || self.watermark == Watermark::MAX
    }
}

impl Merger {
    pub(super) fn new(senders: usize) -> Self {
        let watermark = Watermark::MIN;
        let start = Progress { watermark, is_idle: false, is_at_barrier: false, has_ended: false };
        Self { senders: vec![start; senders], aligning: None, watermark, is_idle: false }
    }

    /// Returns whether a sender must send nothing until the others have reached its barrier.
    pub(super) fn holds(&self, sender: usize) -> bool {
        self.senders[sender].is_at_barrier
    }

    pub(super) fn has_ended(&self, sender: usize) -> bool {
        self.senders[sender].has_ended
    }

    /// Notes that a sender has rows, and adds the messages that must precede them.
    pub(super) fn rows(&mut self, sender: usize, merged: &mut Vec<Message>) {
        if std::mem::take(&mut self.senders[sender].is_idle) {
            self.merge_watermarks(merged);
        }
    }

    /// Takes a message without rows, and adds what the receivers get for it.
    pub(super) fn control(&mut self, sender: usize, message: Message, merged: &mut Vec<Message>) {
        let is_alone = self.senders.len() == 1;
        let own = &mut self.senders[sender];
        own.has_ended |= matches!(message, Message::End);
        match message {
            message if is_alone => merged.push(message),
            Message::Data(_) => merged.push(message),
            Message::Watermark(watermark) => {
                (own.watermark, own.is_idle) = (own.watermark.max(watermark), false);
                self.merge_watermarks(merged);
            }
            Message::Idle => {
                own.is_idle = true;
                self.merge_watermarks(merged);
            }
            Message::Barrier(epoch) => self.barrier(sender, epoch, merged),
            Message::End => {
                self.merge_watermarks(merged);
                self.align(merged);
                merged.extend(self.senders.iter().all(|it| it.has_ended).then_some(Message::End));
            }
        }
    }

    /// A newer checkpoint supersedes one that was aborted.
    fn barrier(&mut self, sender: usize, epoch: Epoch, merged: &mut Vec<Message>) {
        if self.aligning.is_some_and(|aligning| epoch < aligning) {
            return;
        }
        if self.aligning.replace(epoch) != Some(epoch) {
            self.release();
        }
        self.senders[sender].is_at_barrier = true;
        self.align(merged);
    }

    fn align(&mut self, merged: &mut Vec<Message>) {
        let is_aligned = self.senders.iter().all(|it| it.is_at_barrier || it.has_ended);
        if let Some(epoch) = self.aligning.take_if(|_| is_aligned) {
            self.release();
            merged.push(Message::Barrier(epoch));
        }
    }

    fn release(&mut self) {
        self.senders.iter_mut().for_each(|sender| sender.is_at_barrier = false);
    }

    /// The result falls when an idle sender resumes, so that this sender holds the gate's watermark back
    /// as it would on a channel of its own.
    fn merge_watermarks(&mut self, merged: &mut Vec<Message>) {
        let open = || self.senders.iter().filter(|sender| !sender.is_final());
        let active = self.senders.iter().filter(|sender| !sender.is_idle);
        let lowest = active.map(|sender| sender.watermark).min();
        let highest = open().map(|sender| sender.watermark).max();
        let highest_idle = highest.filter(|_| open().all(|sender| sender.is_idle));
        // A sender that has stopped early still holds the watermark back.
        let is_idle = highest_idle.is_some() && lowest.is_none_or(|it| it == Watermark::MAX);
        let Some(watermark) = lowest.into_iter().chain(highest_idle).min() else { return };
        let is_news = watermark != self.watermark || self.is_idle && !is_idle;
        merged.extend(is_news.then_some(Message::Watermark(watermark)));
        merged.extend((is_idle && (is_news || !self.is_idle)).then_some(Message::Idle));
        (self.watermark, self.is_idle) = (watermark, is_idle);
    }
}
