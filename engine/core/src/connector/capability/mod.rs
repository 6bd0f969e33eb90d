//! What a connector can do, divided by capability.
//!
//! The engine asks a [`Connector`](super::Connector) for one capability, as in
//! `connector.writing().can_overwrite()`. There are two kinds:
//!
//! - `released` adapts the methods of `Connector`, which connectors of other crates implement.
//! - `extensions` has the traits that only the connectors of this workspace implement. A new
//!   capability goes there, and adds no method to `Connector`.

mod documents;
mod extensions;
mod released;
mod verification;

use std::collections::BTreeMap;

pub use self::documents::{DocumentStore, Documents, document_schema};
pub use self::extensions::{Delivery, Extensions, FileExport, Mirroring, OptionRoles, ReadEffects};
pub use self::released::{Declaration, Files, Log, Lookups, Reading, Writing};
pub use self::verification::{TargetFacts, Verification};

type Values = BTreeMap<String, String>;
