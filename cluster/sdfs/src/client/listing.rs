//! Listings over gRPC. Each one is a consistent snapshot of the metadata.

use async_trait::async_trait;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{Error, ListResult, ObjectMeta, Result};
use rainstorm_macros::boxed;
use rainstorm_proto::files as proto;

use super::remote::RemoteStore;
use super::store::meta;
use super::wire::{error, info_from_proto};
use crate::config::FileInfo;

/// The default number of files and directories per page.
const PAGE_KEYS: usize = 1000;

impl RemoteStore {
    /// Returns all files below a directory, and the log index of that snapshot. A
    /// [watch](Self::watch) from that index reports every later change.
    ///
    /// # Errors
    /// `Generic` if no master answers.
    #[boxed]
    pub async fn list_at_index(&self, directory: &Path) -> Result<(Vec<FileInfo>, u64)> {
        let (mut files, mut index) = (Vec::new(), 0);
        let mut pages = self.pages(directory.as_ref(), "", false);
        while let Some(page) = pages.try_next().await? {
            index = page.index;
            files.extend(page.files.into_iter().map(info_from_proto));
        }
        Ok((files, index))
    }

    /// Lists the files below `directory` whose paths sort after `after`.
    pub(super) fn files_after(
        &self,
        directory: &str,
        after: &str,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        let files = |page: proto::ListReply| {
            stream::iter(page.files).map(|file| meta(&info_from_proto(file)))
        };
        self.pages(directory, after, false).map_ok(files).try_flatten().boxed()
    }

    /// The files and subdirectories directly in a directory.
    pub(super) async fn directory(&self, directory: &str) -> Result<ListResult> {
        let mut result = ListResult { common_prefixes: Vec::new(), objects: Vec::new() };
        let mut pages = self.pages(directory, "", true);
        while let Some(page) = pages.try_next().await? {
            for file in page.files {
                result.objects.push(meta(&info_from_proto(file))?);
            }
            for path in page.common_prefixes {
                result.common_prefixes.push(Path::parse(path)?);
            }
        }
        Ok(result)
    }

    fn pages(
        &self,
        directory: &str,
        after: &str,
        delimiter: bool,
    ) -> BoxStream<'static, Result<proto::ListReply>> {
        let request = proto::ListRequest {
            prefix: directory.to_owned(),
            offset: after.to_owned(),
            delimiter,
        };
        let store = self.clone();
        let listing = async move {
            let path = Path::parse(&request.prefix)?;
            let replies = store.ask(|mut client| {
                let request = request.clone();
                async move { client.list(request).await }
            });
            let replies =
                replies.await.map_err(|(status, node)| error(&status, &node, &path, &path))?;
            let node = store.route.get().0;
            Ok::<_, Error>(replies.map_err(move |status| error(&status, &node, &path, &path)))
        };
        stream::once(listing).try_flatten().boxed()
    }
}

/// Listing by any path prefix. A page token is the last path covered. Each page may be from a
/// different snapshot.
#[async_trait]
impl PaginatedListStore for RemoteStore {
    async fn list_paginated(
        &self,
        prefix: Option<&str>,
        options: PaginatedListOptions,
    ) -> Result<PaginatedListResult> {
        let PaginatedListOptions { offset, delimiter, max_keys, page_token, .. } = options;
        let prefix = prefix.unwrap_or_default();
        let (directory, _) = prefix.rsplit_once('/').unwrap_or_default();
        let mut covered = page_token.or(offset).unwrap_or_default();
        let mut files = self.files_after(directory, &covered);
        let mut result = ListResult { common_prefixes: Vec::new(), objects: Vec::new() };
        while let Some(file) = files.try_next().await? {
            let path = file.location.to_string();
            let rest = match path.strip_prefix(prefix) {
                Some(rest) => rest,
                None if path.as_str() < prefix => continue,
                None => break,
            };
            let split = delimiter.as_deref().and_then(|delimiter| rest.split_once(delimiter));
            let common =
                split.map(|(name, _)| Path::parse(format!("{prefix}{name}"))).transpose()?;
            let keys = result.objects.len() + result.common_prefixes.len();
            match common {
                Some(common) if result.common_prefixes.last() == Some(&common) => {}
                _ if keys == max_keys.unwrap_or(PAGE_KEYS) => {
                    return Ok(PaginatedListResult { result, page_token: Some(covered) });
                }
                Some(common) => result.common_prefixes.push(common),
                None => result.objects.push(file),
            }
            covered = path;
        }
        Ok(PaginatedListResult { result, page_token: None })
    }
}
