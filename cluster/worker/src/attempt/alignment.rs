//! Exchanges the watermarks of alignment groups with other workers, through the master.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::backoff::Backoff;
use rainstorm_proto::master::{AlignRequest, GroupWatermark};

use super::Attempt;

/// While local sources wait for other workers, the master is asked again after a delay in this
/// range. The delay doubles with each reply that brings no news.
const DELAY_MIN: Duration = Duration::from_millis(2);
const DELAY_MAX: Duration = Duration::from_millis(100);

/// Exchanges watermarks until the attempt is stopped, unless all aligned subtasks run here.
pub(super) async fn exchange_watermarks(attempt: Arc<Attempt>) {
    let alignment = attempt.sources.alignment();
    let Some(interval) = alignment.update_interval() else { return };
    let clock = &attempt.shared.config.connectors.clock;
    let exchange = async {
        let mut backoff = Backoff::new(DELAY_MIN, DELAY_MAX);
        loop {
            let due = clock.instant() + interval;
            let delay = if exchange_once(&attempt).await {
                backoff = Backoff::new(DELAY_MIN, DELAY_MAX);
                DELAY_MIN
            } else {
                backoff.next_delay()
            };
            clock.sleep(delay.min(interval)).await;
            tokio::select! {
                () = clock.sleep_until(due) => {}
                () = alignment.blocked() => {}
            }
        }
    };
    attempt.stop.run_until_cancelled(exchange).await;
}

/// Returns whether the watermark of another worker has changed. Without a reply the last known
/// watermarks stay in force.
async fn exchange_once(attempt: &Attempt) -> bool {
    let alignment = attempt.sources.alignment();
    let local = alignment.local_watermarks().into_iter();
    let request = AlignRequest {
        worker_id: attempt.shared.config.id.clone(),
        attempt: Some(attempt.to_wire()),
        groups: local.map(|(group, watermark_ms)| GroupWatermark { group, watermark_ms }).collect(),
    };
    let reply = attempt.shared.master.align(request).await.unwrap_or_default();
    let mut has_news = false;
    for GroupWatermark { group, watermark_ms } in reply.groups {
        has_news |= alignment.set_remote_watermark(&group, watermark_ms);
    }
    has_news
}
