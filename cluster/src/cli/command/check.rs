//! `rainstorm check`: plans a script in this process. It needs a cluster or a data directory only
//! if the script uses the catalog or SDFS.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use object_store::ObjectStore;
use rainstorm_base::data_directory::FILES_DIRECTORY;
use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_core::storage::{LocalStore, Storage};
use rainstorm_filesystem::infer::InferredTables;
use rainstorm_planner::catalog::Catalog;
use rainstorm_planner::error::{SqlError, SqlErrorCode};
use rainstorm_planner::finding::{Finding, FindingKind};
use rainstorm_planner::script::Script;
use rainstorm_planner::session::Session;
use rainstorm_planner::settings::TimelineUse;
use rainstorm_planner::{Planner, STACK_BYTES};
use rainstorm_proto::client::{self as proto, ExecuteRequest};
use rainstorm_sql_service::dialects::DIALECT;
use rainstorm_sql_service::{FileInference, read_catalog, submission_refusal};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::files::{self, Files};
use super::run::request;
use crate::cli::args::{Check, FsTarget, JobOptions, Target};
use crate::cli::connect::{connect_running, owner};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::{Format, format_batch, write_results, write_text};
use crate::cli::query::{first_column, request_of};
use crate::cli::sql_errors;
use crate::cli::stderr::write_stderr;

/// Reports the errors and warnings of a script. Only errors make the command fail.
pub(crate) async fn check(check: Check, context: &Context) -> Result<()> {
    let request = request(&check.file, &JobOptions::default(), &check.script)?;
    let request = ExecuteRequest { detached: check.submit, ..request };
    let (name, text) = (check.file.display().to_string(), request.text.clone());
    let work = Box::pin(findings_at(&check.target, request, context));
    let findings = context.interrupt.begin().or_interrupted(work).await?;
    match check.format {
        Format::Table => show(&findings, &name, &text)?,
        format => write_results(&format_batch(&rows(&findings, &name)?, format)?)?,
    }
    let errors = findings.iter().filter(|finding| finding.kind.is_error()).count();
    let counts = [(errors, "error"), (findings.len() - errors, "warning")];
    let counts: Vec<String> = counts
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, noun)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" }))
        .collect();
    let summary = if counts.is_empty() { "ok".to_owned() } else { counts.join(", ") };
    write_stderr(&format!("{name}: {summary}\n"));
    if errors > 0 { Err(CliError::Reported) } else { Ok(()) }
}

/// Returns the dialect in which a running cluster starts scripts.
async fn dialect_at(target: &Target, context: &Context) -> Result<Option<String>> {
    if target.master.is_none() && !matches!(owner(&target.data), Ok(Some(_))) {
        return Ok(None);
    }
    let sql = format!("SELECT `value` FROM rainstorm.settings WHERE `key` = '{DIALECT}'");
    let mut connection = connect_running(target, context).await?;
    Ok(first_column(&mut connection.statements, request_of(sql)).await?.pop())
}

/// Plans a script on its own, and if that fails, with the catalog and the files of a cluster. A
/// self-contained script thus needs no cluster, and locks no data directory.
async fn findings_at(
    target: &Target,
    mut request: ExecuteRequest,
    context: &Context,
) -> Result<Vec<Finding>> {
    if !request.settings.keys().any(|key| key.eq_ignore_ascii_case(DIALECT)) {
        match dialect_at(target, context).await {
            Ok(dialect) => request.settings.extend(dialect.map(|name| (DIALECT.to_owned(), name))),
            Err(CliError::Failed { message, .. }) => {
                write_stderr(&format!("note: checked in the default dialect: {message}\n"));
            }
            Err(other) => return Err(other),
        }
    }
    let alone = findings(request.clone(), Catalog::default(), None).await?;
    let has = |code| alone.iter().any(|finding| finding.kind == FindingKind::Error(code));
    let is_syntax = |finding: &Finding| finding.kind == FindingKind::Error(SqlErrorCode::Parse);
    if alone.iter().all(|finding| !finding.kind.is_error() || is_syntax(finding)) {
        return Ok(alone);
    }
    match open_cluster(target, context).await {
        Ok((catalog, files)) => findings(request, catalog, Some(files.store())).await,
        Err(CliError::Failed { message, causes }) => {
            if has(SqlErrorCode::UnknownTable) || has(SqlErrorCode::UnknownFunction) {
                let reason = [vec![message], causes].concat().join(": ");
                write_stderr(&format!("note: checked without the catalog: {reason}\n"));
            }
            Ok(alone)
        }
        Err(other) => Err(other),
    }
}

/// Returns the catalog and the files of a cluster. It creates no data directory.
async fn open_cluster(target: &Target, context: &Context) -> Result<(Catalog, Files)> {
    let Target { master, data } = target.clone();
    if master.is_none() && !data.join(FILES_DIRECTORY).is_dir() {
        return Err(CliError::new(format!(
            "{} is not a data directory; specify --data DIR or --master HOST:PORT",
            data.display()
        )));
    }
    let files = files::open(&FsTarget { master, data }, false, context).await?;
    let catalog = read_catalog(files.store(), planner()).await;
    Ok((catalog.map_err(|error| CliError::from_error(&error))?, files))
}

fn planner() -> Planner {
    let clock: ClockRef = Arc::new(SystemClock);
    Planner::new(&clock)
}

/// Plans on a thread with a stack for deep plans.
async fn findings(
    request: ExecuteRequest,
    catalog: Catalog,
    sdfs: Option<Arc<dyn ObjectStore>>,
) -> Result<Vec<Finding>> {
    let (sender, result) = oneshot::channel();
    let local = LocalStore::open(Path::new("/")).map_err(|error| CliError::from_error(&error))?;
    let local: Arc<dyn ObjectStore> = Arc::new(local);
    let stores = [("file".to_owned(), local)].into_iter();
    let storage = Storage::new(stores.chain(sdfs.map(|store| ("sdfs".to_owned(), store))));
    let inference = FileInference::new(storage, InferredTables::default());
    let runtime = Handle::current();
    let thread = std::thread::Builder::new().name("planning".to_owned()).stack_size(STACK_BYTES);
    // Sending fails only if the command was interrupted.
    let started = thread.spawn(move || {
        let _scope = inference.enter(runtime, CancellationToken::new());
        drop(sender.send(plan(request, &catalog)));
    });
    started.map_err(|error| CliError::io("cannot start a planning thread", error))?;
    result.await.map_err(|_| CliError::new("the planner failed; this is a bug"))
}

/// Plans as `run` does: the script's own definitions hide those of the catalog.
fn plan(request: ExecuteRequest, catalog: &Catalog) -> Vec<Finding> {
    let mut session = Session::default();
    session.catalog.inherit(catalog);
    let mut settings: Vec<_> = request.settings.into_iter().collect();
    settings.sort();
    let invalid = settings.iter().filter_map(|(key, value)| session.settings.set(key, value).err());
    let mut findings: Vec<Finding> = invalid.map(|error| SqlError::from(error).into()).collect();
    let script = Script {
        text: request.text,
        base_directory: request.base_directory,
        variables: request.variables.into_iter().collect(),
    };
    findings.extend(planner().check(&session, &script));
    if request.detached && !findings.iter().any(|finding| finding.kind.is_error()) {
        findings.extend(refusals_of_submit(&session, &script).into_iter().map(Finding::from));
    }
    findings
}

fn refusals_of_submit(session: &Session, script: &Script) -> Vec<SqlError> {
    let mut session = rainstorm_planner::context::Session::from(session);
    session.settings.use_timeline(TimelineUse::Reads);
    match planner().plan_script(&mut session, script, &Arc::default(), &|_| {}) {
        Ok(steps) => {
            let steps: Vec<_> = steps.into_iter().map(|timed| timed.step).collect();
            let code = SqlErrorCode::InvalidStatement;
            let error =
                |message| SqlError { code, message, line: 0, column: 0, length: 0, help: None };
            submission_refusal(&steps).map(error).into_iter().collect()
        }
        Err(errors) => errors.0,
    }
}

/// Prints each warning as a line of standard output, and the errors as `run` does.
fn show(findings: &[Finding], name: &str, text: &str) -> Result<()> {
    let (mut warnings, mut errors) = (String::new(), String::new());
    let width = terminal_size::terminal_size_of(std::io::stderr()).map(|(width, _)| width.0.into());
    for Finding { kind, message, line, column, length, help, .. } in findings {
        if kind.is_error() {
            let error = proto::SqlError {
                code: kind.code().to_owned(),
                message: message.clone(),
                line: *line as u32,
                column: *column as u32,
                length: *length as u32,
                help: help.clone().unwrap_or_default(),
            };
            errors.push_str(&sql_errors::draw(&error, name, text, width));
        } else {
            // Writing into a string does not fail.
            let _ =
                writeln!(warnings, "{name}:{line}:{column}: warning[{}]: {message}", kind.code());
        }
    }
    write_text(&warnings)?;
    write_stderr(&errors);
    Ok(())
}

fn rows(findings: &[Finding], name: &str) -> Result<RecordBatch> {
    let strings = |value: &dyn Fn(&Finding) -> Option<String>| {
        Arc::new(findings.iter().map(value).collect::<StringViewArray>()) as ArrayRef
    };
    let positions = |value: fn(&Finding) -> usize| {
        let known = |finding| i64::try_from(value(finding)).ok().filter(|value| *value > 0);
        Arc::new(findings.iter().map(known).collect::<Int64Array>()) as ArrayRef
    };
    let severity = |finding: &Finding| if finding.kind.is_error() { "error" } else { "warning" };
    let columns = [
        ("file", strings(&|_| Some(name.to_owned()))),
        ("line", positions(|finding| finding.line)),
        ("column", positions(|finding| finding.column)),
        ("severity", strings(&|finding| Some(severity(finding).to_owned()))),
        ("code", strings(&|finding| Some(finding.kind.code().to_owned()))),
        ("message", strings(&|finding| Some(finding.message.clone()))),
        ("help", strings(&|finding| finding.help.clone())),
    ];
    RecordBatch::try_from_iter(columns)
        .map_err(|error| CliError::failed("cannot show rows", &error))
}
