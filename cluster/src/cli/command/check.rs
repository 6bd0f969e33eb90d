//! `rainstorm check`: plans a script in this process, without a cluster or a data directory.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_engine::connector::filesystem::infer::InferredTables;
use rainstorm_engine::storage::Storage;
use rainstorm_planner::error::SqlError;
use rainstorm_planner::finding::Finding;
use rainstorm_planner::script::Script;
use rainstorm_planner::session::Session;
use rainstorm_planner::{Planner, STACK_BYTES};
use rainstorm_proto::client::{self as proto, ExecuteRequest};
use rainstorm_sql::FileInference;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::run::request;
use crate::cli::args::{Check, JobOptions};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::{Format, format_batch, write_results, write_text};
use crate::cli::sql_errors;
use crate::cli::stderr::write_stderr;

/// Reports the errors and warnings of a script. Only errors make the command fail.
pub(crate) async fn check(check: Check, context: &Context) -> Result<()> {
    let request = request(&check.file, &JobOptions::default(), &check.script)?;
    let (name, text) = (check.file.display().to_string(), request.text.clone());
    let findings = context.interrupt.begin().or_interrupted(findings(request)).await?;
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

/// Plans on a thread with a stack for deep plans.
async fn findings(request: ExecuteRequest) -> Result<Vec<Finding>> {
    let (sender, result) = oneshot::channel();
    let storage = Storage::local(Path::new("/")).map_err(|it| CliError::new(it.to_string()))?;
    let inference = FileInference::new(storage, InferredTables::default());
    let runtime = Handle::current();
    let thread = std::thread::Builder::new().name("planning".to_owned()).stack_size(STACK_BYTES);
    // Sending fails only if the command was interrupted.
    let started = thread.spawn(move || {
        let _scope = inference.enter(runtime, CancellationToken::new());
        drop(sender.send(plan(request)));
    });
    started.map_err(|error| CliError::io("cannot start a planning thread", error))?;
    result.await.map_err(|_| CliError::new("the planner failed; this is a bug"))
}

/// Plans in an empty session, because there is no cluster whose catalog could be read.
fn plan(request: ExecuteRequest) -> Vec<Finding> {
    let mut session = Session::default();
    let mut settings: Vec<_> = request.settings.into_iter().collect();
    settings.sort();
    let invalid = settings.iter().filter_map(|(key, value)| session.settings.set(key, value).err());
    let mut findings: Vec<Finding> = invalid.map(|error| SqlError::from(error).into()).collect();
    let script = Script {
        text: request.text,
        base_directory: request.base_directory,
        variables: request.variables.into_iter().collect(),
    };
    let clock: ClockRef = Arc::new(SystemClock);
    findings.extend(Planner::new(&clock).check(&session, &script));
    findings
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
