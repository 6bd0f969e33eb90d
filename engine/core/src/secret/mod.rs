//! Secrets, and the references to them in table options.

mod reference;
mod storage;
mod store;

pub use self::reference::{MASK, Resolved, has_reference, resolve, without_references};
pub use self::store::SecretStore;
