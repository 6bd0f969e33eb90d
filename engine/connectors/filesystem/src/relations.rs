//! The scans and sinks of managed relations, which `rainstorm-relation` adds to this connector.

use std::collections::BTreeMap;

use rainstorm_core::connector::timeline::{ManagedScan, ManagedSink};
use rainstorm_core::connector::{ConnectorContext, SinkRef, SourceRef, Split};
use rainstorm_core::graph::{SinkSpec, SourceSpec};
use rainstorm_core::{Error, Result};

/// Creates the sources and sinks whose specs are marked as those of a managed relation.
pub trait ManagedRelations: Sync {
    /// Returns the source of a scan, unless the files alone have its rows.
    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> Result<Option<SourceRef>>;

    /// Prepares the scan of a relation's files, and returns them if it reads a snapshot.
    fn pin_files(
        &self,
        spec: &mut SourceSpec,
        context: &ConnectorContext,
    ) -> Result<Option<Vec<Split>>>;

    /// Returns the sink of a view, unless it writes an ordinary table.
    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> Option<SinkRef>;
}

/// The implementation that a crate submits to [`inventory`].
pub struct Registration(pub &'static dyn ManagedRelations);

inventory::collect!(Registration);

/// Returns the implementation if the options of a scan or a sink have the mark of a managed relation,
/// even an invalid one.
///
/// # Errors
/// `Internal` if the program has none. The files alone would lack the relation's recent changes.
pub(crate) fn if_marked(
    options: &BTreeMap<String, String>,
) -> Result<Option<&'static dyn ManagedRelations>> {
    if matches!((ManagedScan::of(options), ManagedSink::of(options)), (Ok(None), Ok(None))) {
        return Ok(None);
    }
    let missing = || Error::Internal("the program does not link rainstorm-relation".to_owned());
    inventory::iter::<Registration>().next().map(|found| Some(found.0)).ok_or_else(missing)
}
