//! Lets the options of a storage refer to secrets.

use async_trait::async_trait;

use super::reference::resolve;
use crate::Result;
use crate::storage::Storage;
use crate::storage::s3::References;

#[async_trait]
impl References for Storage {
    async fn replace(&self, key: &str, value: &str) -> Result<String> {
        Ok(resolve(key, value, self).await?.expose().to_owned())
    }
}
