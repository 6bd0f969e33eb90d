//! A job's settings. Workers ignore some of them, but the next leader reads all from the stored
//! graph.

use std::time::Duration;

use rainstorm_core::graph::{JobSettings, RestartStrategy};
use rainstorm_core::{Error, Result};
use rainstorm_proto::graph as proto;

pub(super) fn encode_settings(settings: &JobSettings) -> proto::Settings {
    // Destructured, so that a new field cannot be forgotten.
    let &JobSettings {
        checkpoint_interval,
        idle_timeout,
        stays_open,
        buffer_timeout,
        memory_budget_bytes,
        state_ttl,
        key_groups,
        restarts: RestartStrategy { attempts, interval, pause, factor, pause_max, calm },
        failed_checkpoints_max,
    } = settings;
    let millis = |duration: Duration| duration.as_millis() as u64;
    proto::Settings {
        checkpoint_interval_ms: checkpoint_interval.map(millis),
        idle_timeout_ms: idle_timeout.map(millis),
        stays_open_ms: stays_open.map(millis),
        buffer_timeout_us: to_micros(buffer_timeout),
        memory_budget_bytes: memory_budget_bytes as u64,
        state_ttl_ms: state_ttl.map(millis),
        key_groups: key_groups.into(),
        restarts: Some(proto::RestartStrategy {
            attempts,
            interval_us: to_micros(interval),
            pause_us: to_micros(pause),
            factor,
            pause_max_us: to_micros(pause_max),
            calm_us: to_micros(calm),
        }),
        failed_checkpoints_max,
        // The master sets it when it deploys a view.
        is_view: false,
    }
}

pub(super) fn decode_settings(settings: &proto::Settings) -> Result<JobSettings> {
    let restarts = settings.restarts.map(|restarts| RestartStrategy {
        attempts: restarts.attempts,
        interval: from_micros(restarts.interval_us),
        pause: from_micros(restarts.pause_us),
        factor: restarts.factor,
        pause_max: from_micros(restarts.pause_max_us),
        calm: from_micros(restarts.calm_us),
    });
    Ok(JobSettings {
        checkpoint_interval: settings.checkpoint_interval_ms.map(Duration::from_millis),
        idle_timeout: settings.idle_timeout_ms.map(Duration::from_millis),
        stays_open: settings.stays_open_ms.map(Duration::from_millis),
        buffer_timeout: from_micros(settings.buffer_timeout_us),
        memory_budget_bytes: settings.memory_budget_bytes as usize,
        state_ttl: settings.state_ttl_ms.map(Duration::from_millis),
        key_groups: u16::try_from(settings.key_groups)
            .map_err(|_| Error::Invalid(format!("{} key groups", settings.key_groups)))?,
        restarts: restarts.unwrap_or_default(),
        failed_checkpoints_max: settings.failed_checkpoints_max,
    })
}

fn to_micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

fn from_micros(micros: u64) -> Duration {
    if micros == u64::MAX { Duration::MAX } else { Duration::from_micros(micros) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_with_no_field_at_its_default_survive_the_round_trip() {
        let seconds = Duration::from_secs;
        let settings = JobSettings {
            checkpoint_interval: Some(seconds(1)),
            idle_timeout: Some(seconds(2)),
            stays_open: Some(seconds(3)),
            buffer_timeout: seconds(4),
            memory_budget_bytes: 5,
            state_ttl: Some(seconds(6)),
            key_groups: 7,
            restarts: RestartStrategy {
                attempts: Some(8),
                interval: seconds(9),
                pause: seconds(10),
                factor: 11,
                pause_max: seconds(12),
                calm: Duration::MAX,
            },
            failed_checkpoints_max: Some(13),
        };
        assert_eq!(decode_settings(&encode_settings(&settings)).unwrap(), settings);
    }
}
