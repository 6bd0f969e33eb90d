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
use crate::options::{APPEND_ONLY, MONITOR_INTERVAL, STREAMING, Version};

pub(crate) fn create(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
    let options = Options::new(&spec.options);
    let handle = TableHandle::new(&spec.table, &spec.options, context)?;
    let version = Version::of(&options)?;
    if !options.boolean(&STREAMING)? {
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
        is_append_only: options.boolean(&APPEND_ONLY)?,
        clock: Arc::clone(&context.clock),
    })))
}
