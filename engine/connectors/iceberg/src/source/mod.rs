//! The sources: [`bounded`] scans one snapshot, and [`follower`] emits the changes of each.

mod bounded;
mod follower;

use std::sync::Arc;

use rainstorm_core::connector::{ConnectorContext, SourceRef, enumerated};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{OptionResult, Options};

use self::bounded::Scan;
use self::follower::Follower;
pub(crate) use self::follower::log_name;
use crate::catalog::TableHandle;
use crate::options::{MONITOR_INTERVAL, START_SNAPSHOT, STREAMING, Version, is_append_only};

pub(crate) fn create(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
    let options = Options::new(&spec.options);
    let handle = TableHandle::new(&spec.table, &spec.options, context)?;
    let version = Version::of(&options)?;
    let start = options.integer(&START_SNAPSHOT)?;
    if !options.boolean(&STREAMING)? {
        if start.is_some() {
            return Err(options.error(&START_SNAPSHOT, "needs 'streaming' = 'true'"));
        }
        return Ok(Arc::new(Scan::new(handle, spec, version)));
    }
    let Version::Branch(branch) = version else {
        return Err(
            options.error(&STREAMING, "cannot be combined with a snapshot, a time or a tag")
        );
    };
    let interval = options.duration(&MONITOR_INTERVAL)?.filter(|interval| !interval.is_zero());
    Ok(enumerated(Arc::new(Follower {
        handle,
        spec: spec.clone(),
        branch,
        interval: interval
            .ok_or_else(|| options.invalid(&MONITOR_INTERVAL, "a positive duration"))?,
        is_append_only: is_append_only(&options)?,
        start,
        clock: Arc::clone(&context.clock),
    })))
}
