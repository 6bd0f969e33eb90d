//! Secrets, and the references to them in table options.

mod keys;
mod reference;
mod storage;
mod store;

#[doc(hidden)]
pub use self::keys::SecretKeys;
pub use self::reference::{MASK, Resolved, has_reference, resolve, without_references};
pub use self::store::SecretStore;
