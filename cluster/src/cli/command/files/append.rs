//! `rainstorm fs append`.

use std::path::Path as LocalPath;

use bytes::{BufMut as _, BytesMut};
use object_store::path::Path;
use rainstorm_sdfs::APPEND_BYTES;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::Files;
use super::guard::check_writes;
use super::paths::check_places;
use crate::cli::error::{CliError, Result};

/// Appends a local file, or standard input as it arrives. Each append ends at a line break, unless
/// the line is longer than one append.
pub(super) async fn append(
    files: &Files,
    local: &LocalPath,
    path: &Path,
    force: bool,
) -> Result<()> {
    if !force {
        check_writes(&*files.store(), &[path]).await?;
    }
    check_places(&*files.store(), &[path]).await?;
    let failed = |error| CliError::io(format!("cannot read {}", local.display()), error);
    let mut input: Box<dyn AsyncRead + Unpin> = if local == LocalPath::new("-") {
        Box::new(tokio::io::stdin())
    } else {
        Box::new(tokio::fs::File::open(local).await.map_err(failed)?)
    };
    let mut buffer = BytesMut::new();
    loop {
        let room = APPEND_BYTES - buffer.len();
        buffer.reserve(room);
        if input.read_buf(&mut (&mut buffer).limit(room)).await.map_err(failed)? == 0 {
            return files.append(path, buffer.freeze()).await;
        }
        let end = match memchr::memrchr(b'\n', &buffer) {
            Some(newline) => newline + 1,
            None if buffer.len() == APPEND_BYTES => APPEND_BYTES,
            None => continue,
        };
        files.append(path, buffer.split_to(end).freeze()).await?;
    }
}
