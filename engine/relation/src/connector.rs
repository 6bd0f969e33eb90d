//! Adds the sources and the sink of managed relations to the connector `filesystem`.

use rainstorm_core::Result;
use rainstorm_core::connector::{ConnectorContext, SinkRef, SourceRef, Split};
use rainstorm_core::graph::{SinkSpec, SourceSpec};
use rainstorm_filesystem::relations::{ManagedRelations, Registration};

use super::scan::source::{pin_files, rows_source};
use super::sink::view_sink;
use super::ticked::ticked_source;

struct Relations;

impl ManagedRelations for Relations {
    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> Result<Option<SourceRef>> {
        match ticked_source(spec, context) {
            Some(source) => Ok(Some(source)),
            None => rows_source(spec, context),
        }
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
