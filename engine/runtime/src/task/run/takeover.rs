//! Completes the takeover of another job's state, before a task reads any input.

use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::{LocalGroupAggregateSpec, Stage};

use super::Running;
use crate::operator::OperatorContext;
use crate::operator::takeover::{Repeater, rows_in};
use crate::task::chain::Heir;

impl Running {
    /// Passes stored rows to the operators that rebuild their state from them, and the results of
    /// restored aggregations to the new operators behind those.
    pub(super) async fn take_over(
        &mut self,
        stage: &Stage,
        context: &OperatorContext,
    ) -> Result<()> {
        for Heir { index, takeover, state } in self.chain.take_heirs() {
            if takeover.inputs.is_empty() && !takeover.emits {
                continue;
            }
            let node = &stage.chain[index];
            self.chain.mute((!takeover.emits).then_some(index));
            let repeater = takeover.inputs.is_empty().then(|| Repeater::new(&state, node, context));
            let mut repeater = repeater.transpose()?;
            for piece in state.pieces()? {
                let piece = piece?;
                if let Some(repeater) = &mut repeater {
                    self.inject(index + 1, 0, repeater.results_in(&piece)?).await?;
                }
                for input in &takeover.inputs {
                    let schema = &node.inputs[input.port];
                    let plain = LocalGroupAggregateSpec::input_of(schema);
                    let rows = rows_in(&piece, input, plain.as_ref().unwrap_or(schema))?;
                    self.inject(index, input.port, rows).await?;
                }
            }
            self.finish_deferred(self.now()).await?;
            self.chain.mute(None);
        }
        Ok(())
    }

    /// Passes rows to a port of the operator with this index.
    pub(super) async fn inject(
        &mut self,
        index: usize,
        port: usize,
        batches: Vec<Batch>,
    ) -> Result<()> {
        for batch in batches {
            let now = self.now();
            self.unaccounted_bytes += batch.memory_bytes();
            self.chain.begin_at(index, (port, batch), now.wall_ms);
            self.finish_step(now).await?;
            self.finish_backlog(now).await?;
            self.yield_periodically().await?;
        }
        Ok(())
    }
}
