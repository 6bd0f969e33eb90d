//! `rainstorm logs`: searches the logs of all nodes and merges the results.

mod follow;
mod import;
mod show;
mod time;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use object_store::ObjectStore;
use rainstorm_base::data_directory::FILES_DIRECTORY;
use rainstorm_base::time::SystemClock;
use rainstorm_logs as logs;
use rainstorm_logs::distributed::{Merge, Merged, Sources, StartedSearch, check, level_to_wire};
use rainstorm_logs::{Found, OfflineLog};
use rainstorm_net::dial::Caller;
use rainstorm_proto::logs::SearchRequest;
use rainstorm_proto::membership::{ListRequest, MemberStatus};
use rainstorm_proto::state::MemberRole;
use rainstorm_sdfs::RemoteStore;

use self::follow::Follower;
use self::show::LineFormatter;
use crate::cli::args::{Logs, LogsCommand, Target};
use crate::cli::command::files::{self, Files};
use crate::cli::connect::{connect_any, owner, route};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::{output_closed, write_results};
use crate::cli::stderr::write_stderr;

/// The number of existing lines that `--follow` prints first.
const LINES_BEFORE: u64 = 10;
/// The number of consecutive unanswered polls after which `--follow` gives up.
const MAX_UNANSWERED_POLLS: usize = 10;
/// The size of the output buffer.
const WRITTEN_BYTES: usize = 64 << 10;

/// Runs `rainstorm logs` or its subcommand.
pub(crate) async fn logs(arguments: &Logs, context: &Context) -> Result<()> {
    if let Some(LogsCommand::Import(import)) = &arguments.command {
        return import::import(import, context).await;
    }
    let now_us = SystemClock::now_us();
    let request = request(arguments, now_us)?;
    check(&request).map_err(|error| CliError::new(format!("invalid --grep: {error}")))?;
    if request.since_us.zip(request.until_us).is_some_and(|(since, until)| since > until) {
        return Err(CliError::new("--since is later than --until"));
    }
    let mut operation = context.interrupt.begin();
    let mut printer = LinePrinter::new(arguments, &request);
    let work = async {
        let Target { master, data } = &arguments.target;
        if master.is_none() && owner(data)?.is_none() && data.join(logs::DIRECTORY).is_dir() {
            return search_offline(arguments, request, &mut printer).await;
        }
        search_cluster(arguments, request, now_us, &mut printer, context).await
    };
    let shown = operation.or_interrupted(work).await;
    match shown {
        Err(CliError::Interrupted) if arguments.follow => Ok(()),
        Ok(()) if printer.is_incomplete => Err(CliError::Incomplete),
        Ok(()) if printer.is_first && !printer.counts => {
            write_stderr("note: no matching lines\n");
            Ok(())
        }
        shown => shown,
    }
}

fn request(arguments: &Logs, now_us: i64) -> Result<SearchRequest> {
    let time = |text: &Option<String>, flag: &str| match text {
        Some(text) => time::parse(text, now_us).map(Some).ok_or_else(|| {
            let expected = "expected a time such as '2001-02-03 04:05', or 10m for ten minutes ago";
            CliError::new(format!("invalid {flag} '{text}': {expected}"))
        }),
        None => Ok(None),
    };
    let around = |own: Option<u32>| own.or(arguments.context).unwrap_or(0);
    let begins_late = arguments.follow && arguments.since.is_none();
    let level = arguments.level.map_or_default(level_to_wire);
    Ok(SearchRequest {
        pattern: arguments.grep.clone(),
        ignore_case: arguments.ignore_case,
        invert: arguments.invert_match,
        level: level.into(),
        since_us: time(&arguments.since, "--since")?,
        until_us: time(&arguments.until, "--until")?,
        job_id: arguments.job.clone().unwrap_or_default(),
        operator: arguments.operator.clone().unwrap_or_default(),
        before: around(arguments.before_context),
        after: around(arguments.after_context),
        last: arguments.lines.or(begins_late.then_some(LINES_BEFORE)),
        from: None,
        count: arguments.count,
        follow: arguments.follow,
        by_time: !arguments.follow && !arguments.count,
    })
}

/// Searches a data directory that no process holds: its node's own log, and the archive.
async fn search_offline(
    arguments: &Logs,
    request: SearchRequest,
    printer: &mut LinePrinter,
) -> Result<()> {
    let data = &arguments.target.data;
    if arguments.follow {
        let data = data.display();
        return Err(CliError::new(format!("no cluster is running on {data}: nothing to follow")));
    }
    let has_files = data.join(FILES_DIRECTORY).is_dir();
    // Only a cluster's sole master can read the archived logs of other nodes offline.
    let files = if has_files { files::open_offline(data).await? } else { None };
    let uuid = match &files {
        Some(Files::Offline(_, directory)) => directory.identity().node_id,
        _ => uuid::Uuid::nil(),
    };
    let failed = |error| CliError::io(format!("cannot read the log in {}", data.display()), error);
    let log = OfflineLog::open(&data.join(logs::DIRECTORY)).map_err(failed)?;
    let (caller, nodes) = (Caller::default(), arguments.node.clone());
    let store = files.as_ref().map(Files::store);
    let sources = Sources { caller, files: store, request, nodes, from: BTreeMap::new() };
    let begun = sources.offline(uuid, log).await.map_err(CliError::new)?;
    printer.merge(&mut Merge::new(begun)).await
}

/// Searches the logs of a running cluster.
async fn search_cluster(
    arguments: &Logs,
    request: SearchRequest,
    now_us: i64,
    printer: &mut LinePrinter,
    context: &Context,
) -> Result<()> {
    let mut members = list(&arguments.target, context).await?;
    let files = route(&addresses(&members, true), context).await.ok().map(RemoteStore::new);
    let files = files.map(|files| Arc::new(files) as Arc<dyn ObjectStore>);
    let caller = Caller::for_client(context.key.clone());
    let sources =
        Sources { caller, files, request, nodes: arguments.node.clone(), from: BTreeMap::new() };
    let StartedSearch { sources: begun, troubles, gone, lost } = sources.begin(&members).await;
    if begun.is_empty() && troubles.is_empty() && lost.is_empty() && !arguments.node.is_empty() {
        let names: Vec<_> = members.iter().map(|member| &*member.name).collect();
        let (wanted, names) = (arguments.node.join(", "), names.join(", "));
        return Err(CliError::new(format!("node {wanted} does not exist; the nodes are {names}")));
    }
    for (node, trouble) in &troubles {
        printer.trouble(node, trouble);
    }
    for node in lost {
        printer.trouble(&node, "the node is gone, and its log was not archived");
    }
    for node in gone {
        write_stderr(&format!("note: {node} is gone: its lines come from the archive\n"));
    }
    let mut merge = Merge::new(begun);
    printer.merge(&mut merge).await?;
    if !arguments.follow {
        return Ok(());
    }
    let mut following = Follower::new(sources, now_us);
    merge.into_sources().for_each(|(source, next)| following.add(source, next));
    following.leave(&members);
    let mut silent = 0;
    while silent < MAX_UNANSWERED_POLLS {
        tokio::select! {
            shown = following.show(printer) => shown?,
            () = output_closed() => return Err(CliError::OutputClosed),
        }
        // Ask any node for the member list, because the first contact may be gone.
        let target =
            Target { master: Some(addresses(&members, false)), ..arguments.target.clone() };
        silent += 1;
        if let Ok(listed) = list(&target, context).await {
            (members, silent) = (listed, 0);
            following.look(&members, printer).await;
        }
    }
    Err(CliError::new("no node of the cluster is responding"))
}

async fn list(target: &Target, context: &Context) -> Result<Vec<MemberStatus>> {
    let mut node = connect_any(target, context).await?;
    let listed = node.list(ListRequest {}).await.map_err(|status| CliError::status(&status))?;
    Ok(listed.into_inner().members)
}

/// Returns the addresses of the nodes that are not gone, or only of such masters.
fn addresses(members: &[MemberStatus], masters: bool) -> String {
    let is_asked = |member: &&MemberStatus| {
        !member.is_gone() && (!masters || member.has_role(MemberRole::Master))
    };
    let addresses = members.iter().filter(is_asked).map(|member| &*member.address);
    addresses.collect::<Vec<_>>().join(",")
}

/// Buffers and prints log lines, and tracks whether any may be missing.
struct LinePrinter {
    shown: LineFormatter,
    counts: bool,
    last: Option<usize>,
    is_first: bool,
    is_incomplete: bool,
    out: Vec<u8>,
}

impl LinePrinter {
    fn new(arguments: &Logs, request: &SearchRequest) -> Self {
        let has_gaps = request.before > 0 || request.after > 0;
        let shown =
            LineFormatter { format: arguments.format, fields: arguments.fields.clone(), has_gaps };
        let last = request.last.map(|last| last as usize);
        let (counts, out) = (request.count, Vec::new());
        Self { shown, counts, last, is_first: true, is_incomplete: false, out }
    }

    /// Warns that lines from a node may be missing.
    fn trouble(&mut self, node: &str, trouble: &str) {
        self.is_incomplete = true;
        write_stderr(&format!("warning: lines from {node} may be missing: {trouble}\n"));
    }

    fn line(&mut self, found: &Found) -> Result<()> {
        self.shown.write(found, self.is_first, &mut self.out);
        self.is_first = false;
        if self.out.len() < WRITTEN_BYTES { Ok(()) } else { self.flush() }
    }

    fn flush(&mut self) -> Result<()> {
        let written = if self.out.is_empty() { Ok(()) } else { write_results(&self.out) };
        self.out.clear();
        written
    }

    /// Prints the results of the initial search.
    async fn merge(&mut self, merge: &mut Merge) -> Result<()> {
        let (mut count, mut matches) = (0, 0);
        // Each node sends its last N lines; only the last N overall are printed.
        let mut waiting = VecDeque::new();
        while let Some(merged) = merge.next().await {
            match (merged, self.last) {
                (Merged::Count(some), _) => count += some,
                (Merged::Trouble(node, trouble) | Merged::Damage(node, trouble, _), _) => {
                    self.trouble(&node, &trouble);
                }
                (Merged::Line(found), None) => self.line(&found)?,
                (Merged::Line(found), Some(last)) => {
                    matches += usize::from(found.is_match);
                    waiting.push_back(found);
                    while matches > last {
                        let dropped = waiting.pop_front();
                        matches -= usize::from(dropped.is_some_and(|found| found.is_match));
                    }
                }
            }
        }
        waiting.iter().try_for_each(|found| self.line(found))?;
        if self.counts {
            self.out.extend(format!("{count}\n").into_bytes());
        }
        self.flush()
    }
}
