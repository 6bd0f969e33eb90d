//! The ticks of a view, as its tasks learn of them.

use std::sync::Arc;

use rainstorm_core::Epoch;
use rainstorm_core::OperatorId;
use rainstorm_core::connector::SourceReader;
use rainstorm_core::connector::share::DividedTick;
use rainstorm_core::connector::timeline::Timestamp;
use tokio::sync::watch;

/// The newest checkpoint that has been triggered in this process. One checkpoint is in progress at a
/// time, so the earlier ones have been completed or given up.
#[derive(Debug, Clone, Default)]
pub(crate) struct Triggered {
    pub(crate) epoch: Epoch,
    pub(crate) tick: Option<Timestamp>,
    /// The time that time predicates see at that tick.
    pub(crate) time_ms: Option<i64>,
    pub(crate) divided: Option<Arc<DividedTick>>,
}

/// The progress of a ticked source.
pub(super) struct Ticks {
    source: OperatorId,
    triggered: watch::Receiver<Triggered>,
    /// The checkpoint whose barrier is next, or was the last.
    epoch: Epoch,
    has_ticked: bool,
    is_caught_up: bool,
}

impl Ticks {
    pub(super) fn new(source: OperatorId, triggered: watch::Receiver<Triggered>) -> Self {
        Self { source, triggered, epoch: Epoch::default(), has_ticked: false, is_caught_up: false }
    }

    /// Gives the reader the tick of the next barrier, once. `reader` is `None` if it has no split.
    /// Returns false if a later checkpoint has superseded the barrier, which must then be dropped.
    pub(super) fn begin(
        &mut self,
        epoch: Epoch,
        reader: Option<&mut Box<dyn SourceReader>>,
    ) -> bool {
        if std::mem::replace(&mut self.epoch, epoch) == epoch {
            return true;
        }
        let newest = self.triggered.borrow().clone();
        if let Some((reader, tick)) = reader.zip(newest.tick).filter(|_| newest.epoch == epoch) {
            let divided =
                newest.divided.as_ref().filter(|tick| tick.sources.contains(&self.source));
            match divided.and_then(|tick| tick.previous) {
                Some(previous) => reader.divided_tick(previous, tick),
                None => reader.tick(tick),
            }
            self.has_ticked = true;
        }
        newest.epoch <= epoch
    }

    /// Returns the lag by which the split is scheduled: unknown until the first tick has been read,
    /// and zero from then on. A tick without rows therefore does not restart the idle timeout.
    pub(super) fn lag(&mut self, reader: &dyn SourceReader) -> Option<u64> {
        self.is_caught_up |= self.has_ticked && reader.can_checkpoint();
        self.is_caught_up.then_some(0)
    }
}
