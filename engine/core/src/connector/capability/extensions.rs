//! The capabilities that are not part of the released interface. Each is a trait of its own.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use super::Values;
use super::documents::DocumentStore;
use super::verification::Verification;
use crate::Result;
use crate::connector::files::ExportSpec;
use crate::connector::inference::TableCatalog;
use crate::connector::upstream::Upstream;
use crate::connector::{Connector, ConnectorContext};
use crate::option::{OptionError, OptionResult, OptionSubject};

/// The traits that a connector implements beside [`Connector`].
#[derive(Clone, Copy)]
pub struct Extensions<'a> {
    pub option_roles: &'a dyn OptionRoles,
    pub read_effects: &'a dyn ReadEffects,
    pub delivery: &'a dyn Delivery,
    /// Set if CREATE SOURCE accepts the connector.
    pub mirroring: Option<&'a dyn Mirroring>,
    /// Set if CREATE CATALOG accepts the connector as a type.
    pub catalog: Option<&'a dyn TableCatalog>,
    /// Set if COPY can write with the connector.
    pub export: Option<&'a dyn FileExport>,
    /// Set if its tables hold a document for each row.
    pub document_store: Option<&'a dyn DocumentStore>,
    /// Set if VERIFY accepts its sinks.
    pub verification: Option<&'a dyn Verification>,
}

/// The extensions of a connector that implements only [`Connector`].
impl Default for Extensions<'_> {
    fn default() -> Self {
        Self {
            option_roles: &Defaults,
            read_effects: &Defaults,
            delivery: &Defaults,
            mirroring: None,
            catalog: None,
            export: None,
            document_store: None,
            verification: None,
        }
    }
}

struct Defaults;

impl OptionRoles for Defaults {}

impl ReadEffects for Defaults {}

impl Delivery for Defaults {}

/// What the options of a table are for.
pub trait OptionRoles: Sync {
    /// Returns the formats whose options a table accepts, whichever format it names.
    fn implied_formats(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the key of an option that is a path only together with these other options.
    fn directory_option(&self, _options: &Values) -> Option<&'static str> {
        None
    }

    /// Returns whether an option says only how rows are accepted, written or kept. No source uses
    /// it, so it can be changed while a materialized view reads the table.
    fn is_for_writers(&self, key: &str) -> bool {
        key.starts_with("sink.")
    }

    /// Returns whether an option says only where the other system is, or how to log in. It can be changed
    /// while a materialized view reads the table. The default knows the usual names.
    fn is_for_connection(&self, key: &str) -> bool {
        const NAMES: [&str; 5] = ["hostname", "port", "url", "username", "password"];
        const PREFIXES: [&str; 7] =
            ["ssl", "connect", "debezium.database.", "properties.", "s3.", "azure.", "gcs."];
        const OF_REGISTRY: [&str; 4] = [".url", ".basic-auth.", ".bearer-auth.", ".ssl."];
        // These properties of Kafka choose the rows.
        const READING: [&str; 3] = ["isolation.level", "auto.offset.reset", "group.id"];
        let is_named = NAMES.contains(&key)
            || PREFIXES.iter().any(|prefix| key.starts_with(prefix))
            || OF_REGISTRY.iter().any(|part| key.contains(part));
        is_named && key != "connector" && !READING.iter().any(|name| key.ends_with(name))
    }
}

/// What reading a table leaves behind.
pub trait ReadEffects: Sync {
    /// Says how reading a table changes another system, other than by a replication slot, if it does. A
    /// cluster that is restored from a backup does not resume such a reader by itself.
    fn effect_of_reading(&self, _options: &Values) -> Option<String> {
        None
    }

    /// Returns whether the other system retains data for the recorded positions of its readers.
    fn retains_for_readers(&self) -> bool {
        false
    }
}

/// How the rows of a sink reach the other system.
pub trait Delivery: Sync {
    /// Returns how often a table is committed, if that is too costly for every second. It is the
    /// default freshness of a sink.
    fn commit_interval(&self, _options: &Values) -> Option<Duration> {
        None
    }

    /// Returns whether the other system acts on each change, as the receiver of a webhook does. It then
    /// gets net changes by default and those of a key in order, and its refusal suspends a sink.
    fn notifies(&self) -> bool {
        false
    }

    /// Returns whether its sink stores and sends nothing. A cluster that is restored from a backup assumes
    /// that any other sink without a path in SDFS changes another system.
    fn discards_rows(&self) -> bool {
        false
    }
}

/// A connector that mirrors a database by reading its log.
pub trait Mirroring: Sync {
    /// Creates the database that CREATE SOURCE mirrors with these options, whose keys are known to be
    /// declared. `id` tells the source from all others. It has 32 hexadecimal digits.
    ///
    /// # Errors
    /// If an option is missing, invalid or only for a table.
    fn upstream(
        &self,
        options: &Values,
        id: &str,
        context: &ConnectorContext,
    ) -> OptionResult<Arc<dyn Upstream>>;

    /// Returns whether reading a log changes nothing in its database, which then has no replication
    /// slot for the reader. A cluster that is restored from a backup continues to read such a log.
    fn reads_without_slot(&self) -> bool {
        false
    }

    /// Returns how many bytes of log the other system keeps for a [`Lease`](crate::connector::Lease) with these
    /// options, if that is known.
    fn retained_bytes(
        &self,
        _options: Values,
        _context: ConnectorContext,
    ) -> BoxFuture<'static, Result<Option<u64>>> {
        Box::pin(std::future::ready(Ok(None)))
    }
}

/// A connector that writes the files of COPY.
pub trait FileExport: Sync {
    /// Checks that COPY can write a file.
    ///
    /// # Errors
    /// `Invalid` if an option is invalid, or a column is not supported.
    fn check_export(&self, file: &ExportSpec) -> Result<()>;
}

impl dyn Connector + '_ {
    #[doc(hidden)]
    pub fn option_roles(&self) -> &dyn OptionRoles {
        self.extensions().option_roles
    }

    #[doc(hidden)]
    pub fn read_effects(&self) -> &dyn ReadEffects {
        self.extensions().read_effects
    }

    #[doc(hidden)]
    pub fn delivery(&self) -> &dyn Delivery {
        self.extensions().delivery
    }

    #[doc(hidden)]
    pub fn mirroring(&self) -> Option<&dyn Mirroring> {
        self.extensions().mirroring
    }

    /// Calls [`Mirroring::upstream`], or fails if the connector mirrors no database.
    #[doc(hidden)]
    pub fn upstream(
        &self,
        options: &Values,
        id: &str,
        context: &ConnectorContext,
    ) -> OptionResult<Arc<dyn Upstream>> {
        let Some(mirroring) = self.mirroring() else {
            let message = format!("connector '{}' cannot mirror a database", self.name());
            return Err(OptionError::new(OptionSubject::Connector, message));
        };
        mirroring.upstream(options, id, context)
    }

    #[doc(hidden)]
    pub fn export(&self) -> Option<&dyn FileExport> {
        self.extensions().export
    }

    #[doc(hidden)]
    pub fn document_store(&self) -> Option<&dyn DocumentStore> {
        self.extensions().document_store
    }

    #[doc(hidden)]
    pub fn verification(&self) -> Option<&dyn Verification> {
        self.extensions().verification
    }

    #[doc(hidden)]
    pub fn catalog(&self) -> Option<&dyn TableCatalog> {
        self.extensions().catalog
    }
}
