//! The connectors of this process, and the functions that find one by its name and call it.

mod keys;

use std::collections::BTreeMap;
use std::sync::{LazyLock, PoisonError, RwLock};

use datafusion::logical_expr::Expr;

pub use self::keys::AcceptedOption;
use super::lookup::LookupSource;
use super::options::{OptionError, OptionResult, OptionSubject, check_generic, suggest};
use super::timeline::ManagedScan;
use super::{
    Capabilities, Connector, ConnectorContext, ErrorPolicy, SinkMode, SinkRef, SourceMode,
    SourceRef, TableOptions,
};
use crate::graph::{SinkSpec, SinkTarget, SourceSpec};
use crate::{Error, Result};

/// Connectors that a crate submits to [`inventory`]. A program that links the crate has them
/// without calling [`register`].
#[derive(Debug)]
pub struct BuiltInConnectors(pub &'static [&'static dyn Connector]);

inventory::collect!(BuiltInConnectors);

/// All connectors by name. Entries are only ever added.
static CONNECTORS: LazyLock<RwLock<BTreeMap<&str, &dyn Connector>>> = LazyLock::new(|| {
    let built_in = inventory::iter::<BuiltInConnectors>().flat_map(|connectors| connectors.0);
    RwLock::new(built_in.map(|&connector| (connector.name(), connector)).collect())
});

/// Adds a connector of another crate to this process. Every process that plans or runs a job with
/// it must do so first.
///
/// Returns false, and changes nothing, if a connector with its name exists.
pub fn register(connector: &'static dyn Connector) -> bool {
    let mut all = CONNECTORS.write().unwrap_or_else(PoisonError::into_inner);
    let is_new = !all.contains_key(connector.name());
    all.entry(connector.name()).or_insert(connector);
    is_new
}

/// Returns all connectors, in the order of their names.
#[must_use]
pub fn connectors() -> Vec<&'static dyn Connector> {
    CONNECTORS.read().unwrap_or_else(PoisonError::into_inner).values().copied().collect()
}

/// Returns the names of all connectors.
pub fn names() -> impl Iterator<Item = &'static str> {
    connectors().into_iter().map(Connector::name)
}

/// Returns the connector with this name, if there is one.
#[must_use]
pub fn named(connector: &str) -> Option<&'static dyn Connector> {
    CONNECTORS.read().unwrap_or_else(PoisonError::into_inner).get(connector).copied()
}

pub(super) fn find(connector: &str) -> OptionResult<&'static dyn Connector> {
    named(connector).ok_or_else(|| {
        let suggestion = suggest(connector, names());
        let known = format!(", only {}", names().collect::<Vec<_>>().join(", "));
        let detail = if suggestion.is_some() { "" } else { &known };
        let message = format!("there is no connector '{connector}'{detail}");
        OptionError::new(OptionSubject::Connector, message).with_suggestion(suggestion)
    })
}

/// Validates a table definition and returns what can be done with the table. Reads no data.
///
/// # Errors
/// The connector does not exist, or it rejects an option or a column.
pub fn capabilities(connector: &str, table: &TableOptions) -> OptionResult<Capabilities> {
    let connector = find(connector)?;
    keys::check_keys(connector, table)?;
    let capabilities = connector.declaration().describe(table)?;
    keys::check_direction(connector, &table.options, capabilities)?;
    check_generic(&table.options)?;
    Ok(with_timeline(capabilities, &table.options))
}

/// Adjusts the capabilities of a managed relation if its scan follows the timeline.
fn with_timeline(capabilities: Capabilities, options: &BTreeMap<String, String>) -> Capabilities {
    // The source reports a mark that it cannot read.
    match ManagedScan::of(options).ok().flatten().map(|mark| mark.reads) {
        Some(reads) if reads.has_weights() => {
            Capabilities { source: Some(SourceMode::Changelog), bounded: false, ..capabilities }
        }
        Some(reads) if reads.follows_timeline() => Capabilities { bounded: false, ..capabilities },
        _ => capabilities,
    }
}

/// Returns the options that a table accepts: those of its connector, those of the formats that
/// `options` names, and those of every source and sink.
#[must_use]
pub fn accepted_options(
    connector: &str,
    options: &BTreeMap<String, String>,
) -> Vec<AcceptedOption> {
    named(connector).map_or_else(Vec::new, |connector| keys::accepted(connector, options))
}

/// Returns the options that [identify a table's data](Connector::identifies_data), or `None` if it
/// has none. Secret options are never among them. Operator ids depend on this text.
#[must_use]
pub fn data_identity(connector: &str, options: &BTreeMap<String, String>) -> Option<String> {
    let connector = named(connector)?;
    let declared = keys::declared(connector, options);
    let is_public = |key: &str| {
        let mut matching = declared.iter().filter(|option| option.matches(key)).peekable();
        matching.peek().is_some() && matching.all(|option| !option.spec.is_secret)
    };
    let chosen = options
        .iter()
        .filter(|(key, _)| connector.declaration().identifies_data(key) && is_public(key));
    let pairs: Vec<_> = chosen.map(|(key, value)| format!("'{key}' = '{value}'")).collect();
    (!pairs.is_empty()).then(|| pairs.join(", "))
}

/// Returns whether two scans of one table, with these options, read and reject the same rows.
#[must_use]
pub fn reads_same_rows(
    connector: &str,
    one: &BTreeMap<String, String>,
    other: &BTreeMap<String, String>,
) -> bool {
    let Some(connector) = named(connector) else { return one == other };
    ErrorPolicy::of(one).ok() == ErrorPolicy::of(other).ok()
        && keys::affecting_rows(connector, one).eq(keys::affecting_rows(connector, other))
}

/// A summary of a table's [`Capabilities`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectorInfo {
    /// Whether the table can be read.
    pub source: bool,
    /// The changes that the table accepts, or `None` if it cannot be written.
    pub sink: Option<SinkMode>,
    /// Whether the table is bounded.
    pub bounded: bool,
    /// Whether a lookup join may load the whole table into memory.
    pub lookup: bool,
}

/// Validates a table definition and returns its connector's capabilities. Reads no data.
///
/// # Errors
/// `Invalid` if the connector does not exist, or an option is unknown, missing or invalid.
pub fn describe(connector: &str, table: &TableOptions) -> Result<ConnectorInfo> {
    Ok(validate(connector, table)?)
}

/// Does the same as [`describe`], with an error that says which option or column is invalid.
///
/// # Errors
/// The connector does not exist, or it rejects an option or a column.
pub fn validate(connector: &str, table: &TableOptions) -> Result<ConnectorInfo, OptionError> {
    let Capabilities { source, sink, bounded } = capabilities(connector, table)?;
    let lookup = bounded && source == Some(SourceMode::Insert);
    Ok(ConnectorInfo { source: source.is_some(), sink, bounded, lookup })
}

/// Returns whether `filter` can be pushed down: the source applies it exactly if it is in
/// [`SourceSpec::filters`].
#[must_use]
pub fn enforces(connector: &str, table: &TableOptions, filter: &Expr) -> bool {
    named(connector).is_some_and(|connector| connector.reading().enforces(table, filter))
}

/// Returns whether a connector accepts a [request](crate::graph::ScanRequest) for positions.
#[must_use]
pub fn supplies_positions(connector: &str) -> bool {
    named(connector).is_some_and(|connector| connector.reading().supplies_positions())
}

/// Returns whether a table's sink needs the watermark of its input.
#[must_use]
pub fn awaits_watermark(connector: &str, options: &BTreeMap<String, String>) -> bool {
    named(connector).is_some_and(|connector| connector.writing().awaits_watermark(options))
}

/// Returns whether a table cannot be replayed, so that a job that reads it cannot be restored.
#[must_use]
pub fn is_read_once(connector: &str, options: &BTreeMap<String, String>) -> bool {
    named(connector).is_some_and(|connector| connector.reading().is_read_once(options))
}

/// Returns whether rows written to one table may be read from the other, judging by their options.
#[must_use]
pub fn overlap(
    connector: &str,
    one: &BTreeMap<String, String>,
    other: &BTreeMap<String, String>,
) -> bool {
    named(connector).is_some_and(|connector| connector.writing().overlap(one, other))
}

/// Creates the source of a table.
///
/// # Errors
/// `Invalid` if the connector does not exist, has no source, or rejects the options.
pub fn source(spec: &SourceSpec, context: &ConnectorContext) -> Result<SourceRef> {
    Ok(find(&spec.connector)?.reading().source(spec, context)?)
}

/// Creates the source that answers lookups by these columns of `spec.schema`.
///
/// # Errors
/// `Invalid` if the connector does not exist, or cannot look these columns up.
pub fn lookup_source(
    spec: &SourceSpec,
    keys: &[usize],
    context: &ConnectorContext,
) -> Result<Box<dyn LookupSource>> {
    Ok(find(&spec.connector)?.lookups().lookup(spec, keys, context)?)
}

/// Creates the sink of a table.
///
/// # Errors
/// `Invalid` if the connector does not exist, has no sink, or rejects the options.
pub fn sink(spec: &SinkSpec, context: &ConnectorContext) -> Result<SinkRef> {
    let SinkTarget::Connector { connector, .. } = &spec.target else {
        return Err(Error::Internal("the client's sink is not a connector".to_owned()));
    };
    Ok(find(connector)?.writing().sink(spec, context)?)
}
