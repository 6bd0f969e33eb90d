//! Adds the sources and the sink of managed relations to the connector `filesystem`.

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{DeltaInput, Following, ManagedScan, Reads};
use rainstorm_core::connector::{ConnectorContext, SinkRef, SourceRef, Split};
use rainstorm_core::graph::{SinkSpec, SourceSpec};
use rainstorm_filesystem::relations::{ManagedRelations, Registration};

use super::cursor::cursor_source;
use super::following::Scan;
use super::scan::source::{pin_files, rows_source};
use super::sink::view_sink;
use super::ticked::ticked_source;
use super::versions::versions_source;

struct Relations;

impl ManagedRelations for Relations {
    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> Result<Option<SourceRef>> {
        let Some(ManagedScan { relation, reads, .. }) = ManagedScan::of(&spec.options)? else {
            return Ok(None);
        };
        Ok(Some(match reads {
            Reads::Ticks(Following::Versions) => versions_source(spec, relation, context)?,
            Reads::Ticks(following) => {
                let is_silent = DeltaInput::of(&spec.options).is_some();
                ticked_source(Scan::new(spec, relation, following, context), is_silent)
            }
            Reads::Cursor => {
                cursor_source(spec, Scan::new(spec, relation, Following::Changes, context))?
            }
            _ => return rows_source(spec, context),
        }))
    }

    fn pin_files(
        &self,
        spec: &mut SourceSpec,
        context: &ConnectorContext,
    ) -> Result<Option<Vec<Split>>> {
        pin_files(spec, context)
    }

    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> Option<SinkRef> {
        view_sink(spec, context)
    }
}

inventory::submit!(Registration(&Relations));
