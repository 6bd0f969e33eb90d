//! S3, Azure Blob Storage and Google Cloud Storage. A path of their store is `bucket/key`. Azure's
//! containers count as buckets.
//!
//! - [`service`]: the three services, and their URLs
//! - [`given`]: the rules for options and the environment
//! - [`writes`]: the options for encryption and checksums
//! - [`amazon`], [`azure`], [`google`]: the endpoint and the keys of each service
//! - [`access`]: any of these, and its signatures
//! - [`resolver`]: their current values, as secrets change
//! - [`failure`]: the errors that name a bucket and an action
//! - [`keys`]: directory markers, and keys that are not paths
//! - [`http`]: one request, and its timeouts
//! - [`transport`]: which failures are retried
//! - [`blobs`]: copies and deletions on Azure
//! - [`usage`]: whether listings and conditional writes are needed
//! - [`bucket`]: the requests to one bucket, each of which is safe to repeat
//! - [`store`]: the object store over all buckets

mod access;
mod amazon;
mod azure;
mod blobs;
mod bucket;
mod failure;
mod given;
mod google;
mod http;
mod keys;
mod resolver;
mod service;
mod store;
mod transport;
mod usage;
mod writes;

use std::sync::Arc;

use object_store::aws::AwsCredential;
use rainstorm_macros::boxed;

#[doc(hidden)]
pub use self::access::CLOUD_OPTIONS;
#[doc(hidden)]
pub use self::amazon::{OPTIONS, role_credentials};
#[doc(hidden)]
pub use self::failure::is_denied;
pub use self::given::Options;
#[doc(hidden)]
pub use self::keys::{EMPTY_SEGMENT, UNREADABLE, unreadable_path};
#[doc(hidden)]
pub use self::resolver::References;
pub use self::service::{SCHEMES, path_of, shown};
#[doc(hidden)]
pub use self::service::{Service, qualified_path};
pub use self::store::{QUALIFIER, S3Store};

/// Returns the keys and the region that the `s3.*` options, the environment or the node's role give,
/// to sign requests to other services of Amazon.
///
/// # Errors
/// `Invalid` if there are no keys; `Storage` if they cannot be fetched.
#[doc(hidden)]
#[boxed]
pub async fn signing_keys(
    options: &Options,
    storage: &super::Storage,
) -> crate::Result<(Arc<AwsCredential>, String)> {
    bucket::signing_keys(storage.s3(options).resolver(Service::S3)).await
}
