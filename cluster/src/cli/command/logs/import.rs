//! `rainstorm logs import`.

use std::path::Path;

use prost::Message as _;
use rainstorm_base::time::SystemClock;
use rainstorm_logs::distributed::record_to_wire;
use rainstorm_logs::{LineBuffer, LineFormat};
use rainstorm_net::deadline::Connection;
use rainstorm_net::dial::{Caller, connection};
use rainstorm_proto::logs::Lines;
use rainstorm_proto::logs::logs_client::LogsClient;
use rainstorm_proto::membership::MemberStatus;
use tokio::io::AsyncReadExt as _;

use super::list;
use crate::cli::args::{Import, Target};
use crate::cli::connect::{connect_or_start, owner};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_results;

/// The size of one read.
const BLOCK_BYTES: usize = 64 << 10;
/// The size at which a batch of lines is sent.
const SENT_BYTES: usize = 2 << 20;
/// The magic numbers of gzip and zstd.
const COMPRESSED: [&[u8]; 2] = [b"\x1f\x8b", b"\x28\xb5\x2f\xfd"];

/// Imports files into a node's log. If no cluster is running, starts an embedded one meanwhile.
pub(super) async fn import(arguments: &Import, context: &Context) -> Result<()> {
    // Check all files first, because a retry would import the earlier files twice.
    for file in &arguments.files {
        let metadata = std::fs::metadata(file).map_err(|error| unread(file, error))?;
        if metadata.is_dir() {
            return Err(unread(file, std::io::ErrorKind::IsADirectory.into()));
        }
    }
    let Target { master, data } = &arguments.target;
    let runs = master.is_some() || owner(data)?.is_some();
    let own =
        if runs { None } else { Some(connect_or_start(&arguments.target, false, context).await?) };
    let imported = context.interrupt.begin().or_interrupted(import_all(arguments, context)).await;
    if let Some(cluster) = own {
        cluster.close().await;
    }
    imported
}

async fn import_all(arguments: &Import, context: &Context) -> Result<()> {
    let node = choose(arguments, list(&arguments.target, context).await?)?;
    let connection = connection(&node.address, &Caller::for_client(context.key.clone()));
    let connection = connection.map_err(|error| CliError::failed("cannot reach a node", &error))?;
    let mut client = LogsClient::new(connection);
    for file in &arguments.files {
        let lines = import_file(file, &arguments.format, &mut client).await?;
        let summary =
            format!("{}: {lines} lines imported into the log of {}\n", file.display(), node.name);
        write_results(summary.as_bytes())?;
    }
    Ok(())
}

/// Returns the node named by `--node`, or else the node at `--master`, or else the leader.
fn choose(arguments: &Import, mut members: Vec<MemberStatus>) -> Result<MemberStatus> {
    let Import { node, target, .. } = arguments;
    members.retain(|it| !it.is_gone() && node.as_ref().is_none_or(|name| *name == it.name));
    let rank = |it: &MemberStatus| (target.master.as_ref() == Some(&it.address), it.leading_term);
    let unknown =
        || CliError::new(format!("node {} does not exist", node.as_deref().unwrap_or("")));
    members.into_iter().max_by_key(rank).ok_or_else(unknown)
}

async fn import_file(
    path: &Path,
    format: &LineFormat,
    client: &mut LogsClient<Connection>,
) -> Result<usize> {
    let failed = |error| unread(path, error);
    let name = std::path::absolute(path).map_err(failed)?.display().to_string();
    let mut file = tokio::fs::File::open(path).await.map_err(failed)?;
    let (mut block, mut buffer) = (vec![0; BLOCK_BYTES], LineBuffer::default());
    let (mut waiting, mut waiting_bytes, mut count) = (Lines::default(), 0, 0);
    loop {
        let length = file.read(&mut block).await.map_err(failed)?;
        if count == 0 && COMPRESSED.iter().any(|mark| block.starts_with(mark)) {
            return Err(CliError::new(format!(
                "{name} is compressed: decompress it, or import <(zcat {name})"
            )));
        }
        let lacks_end = length == 0 && buffer.has_text();
        buffer.push(if lacks_end { b"\n" } else { &block[..length] }, |line| {
            let line = record_to_wire(&format.record(line, &name, SystemClock::now_us()));
            (waiting_bytes, count) = (waiting_bytes + line.encoded_len(), count + 1);
            waiting.lines.push(line);
        });
        if length == 0 || waiting_bytes >= SENT_BYTES {
            waiting_bytes = 0;
            let sent = client.import(std::mem::take(&mut waiting)).await;
            sent.map_err(|status| CliError::status(&status))?;
        }
        if length == 0 {
            return Ok(count);
        }
    }
}

fn unread(file: &Path, error: std::io::Error) -> CliError {
    CliError::io(format!("cannot read {}", file.display()), error)
}
