//! `rainstorm local`: a cluster of processes on this machine.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::memory::default_process_limit;
use rainstorm_net::local::LocalAccess;
use rainstorm_node::Config;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Stdout};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::{Mutex, oneshot};
use tokio::task::JoinHandle;

use super::demo::create_example;
use super::serve::{access_of, check_listen, num_cores, start_master};
use crate::cli::args::{Local, StderrFormat};
use crate::cli::config::{BOOTSTRAP_VARIABLE, JOIN_VARIABLE};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::interrupt::Operation;
use crate::cli::output::write_results;
use crate::cli::stderr::write_stderr;

/// How long a process may take to exit before it is killed. Its tasks are already cancelled, and
/// all acknowledged writes are on disk.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long jobs may take to cancel. Without a limit, an unresponsive worker would block shutdown.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for jobs to fail after all workers have exited. This is longer than the failure
/// detector takes to declare a worker dead.
const WORKER_LOSS_TIMEOUT: Duration = Duration::from_secs(8);

/// Runs a cluster until it is interrupted. A single master runs in this process; several masters
/// run as child processes. A demo also has an example.
pub(crate) async fn local(local: Local, is_demo: bool, context: &Context) -> Result<()> {
    check_listen(local.listen, None, context)?;
    let access = access_of(&local.public, context)?;
    local.memory.apply(&local.data)?;
    let mut operation = context.interrupt.begin();
    let stdout = Arc::new(Mutex::new(tokio::io::stdout()));
    let mut masters = Vec::new();
    if local.masters > 1 {
        let started = start_masters(&local, context, &mut masters, &stdout);
        let served = match operation.or_interrupted(started).await {
            Ok(addresses) => {
                let mut workers = Vec::new();
                let served = serve(
                    (&local, is_demo),
                    context,
                    &addresses,
                    &mut workers,
                    &mut operation,
                    &stdout,
                )
                .await;
                futures::future::join_all(workers.into_iter().map(stop)).await;
                served
            }
            Err(error) => Err(error),
        };
        futures::future::join_all(masters.into_iter().map(stop)).await;
        return served;
    }
    let key = context.key.clone();
    let config = Config { key, ..Config::new(local.data.clone(), local.listen) };
    let node = start_master(config, access).await?;
    let mut workers = Vec::new();
    let addresses = [node.address().to_owned()];
    let result =
        serve((&local, is_demo), context, &addresses, &mut workers, &mut operation, &stdout).await;
    if let Some(master) = node.master().filter(|_| result.is_err() && workers.is_empty()) {
        // Let the jobs fail from the loss of their workers, which is more informative than
        // "cancelled".
        let failed = tokio::time::timeout(WORKER_LOSS_TIMEOUT, master.jobs_ended());
        let _ = operation.or_interrupted(async { Ok(failed.await) }).await;
    }
    if let Some(master) = node.master() {
        let _ = tokio::time::timeout(CANCEL_TIMEOUT, master.cancel_jobs()).await;
    }
    futures::future::join_all(workers.into_iter().map(stop)).await;
    let _ = tokio::time::timeout(CANCEL_TIMEOUT, node.stop()).await;
    result
}

/// Starts the master processes and returns their addresses. The first creates or reopens the
/// cluster, and the others join it.
async fn start_masters(
    local: &Local,
    context: &Context,
    masters: &mut Vec<Process>,
    stdout: &Arc<Mutex<Stdout>>,
) -> Result<Vec<String>> {
    let mut addresses: Vec<String> = Vec::new();
    for number in 1..=local.masters {
        let name = format!("master-{number}");
        let mut arguments: Vec<OsString> = vec!["master".into(), "--name".into(), name.into()];
        let data = match number {
            1 => local.data.clone(),
            _ => local.data.join(format!("master-{number}")),
        };
        arguments.extend(["--data".into(), data.into()]);
        if let Some(bytes) = local.memory.memory_limit {
            arguments.extend(["--memory-limit".into(), bytes.to_string().into()]);
        }
        arguments.extend(shared_flags(local));
        if let Some(first) = addresses.first() {
            arguments.extend(["--join".into(), first.into()]);
        }
        // The first master gets the ports that were given, and the others get free ones.
        let own = |at: SocketAddr| if number == 1 { at } else { SocketAddr::new(at.ip(), 0) };
        arguments.extend(["--listen".into(), own(local.listen).to_string().into()]);
        let public =
            [("--pg-listen", local.public.pg_listen), ("--http-listen", local.public.http_listen)];
        for (flag, address) in public {
            arguments.extend(
                address.into_iter().flat_map(|at| [flag.into(), own(at).to_string().into()]),
            );
        }
        let passed = [
            ("--dialect", local.public.dialect.as_slice()),
            ("--pg-dialect", local.public.pg_dialect.as_slice()),
            ("--allowed-hosts", local.public.allowed_hosts.as_slice()),
            ("--http-allow-origin", local.public.http_allow_origin.as_slice()),
        ];
        for (flag, values) in passed {
            arguments.extend(values.iter().flat_map(|value| [flag.into(), value.into()]));
        }
        arguments.extend(local.public.limits.flags());
        if let (Some(chain), Some(key)) = (&local.public.tls_cert_file, &local.public.tls_key_file)
        {
            arguments.extend(["--tls-cert-file".into(), chain.into()]);
            arguments.extend(["--tls-key-file".into(), key.into()]);
        }
        let (master, address) = spawn(context, &arguments, stdout)?;
        masters.push(master);
        let ended = |_| CliError::new("a master process exited before it was ready");
        let line = address.await.map_err(ended)?;
        addresses.push(line.trim_start_matches("master ").trim_end().to_owned());
    }
    Ok(addresses)
}

async fn serve(
    (local, is_demo): (&Local, bool),
    context: &Context,
    masters: &[String],
    workers: &mut Vec<Process>,
    operation: &mut Operation,
    stdout: &Arc<Mutex<Stdout>>,
) -> Result<()> {
    let slots = local.slots.unwrap_or_else(|| (num_cores() as u32).div_ceil(local.workers));
    let shared_memory = || default_process_limit() / local.workers as usize;
    let memory_limit = local.memory.memory_limit.unwrap_or_else(shared_memory);
    // The masters' addresses are the first lines, whatever the workers write.
    let first_lines = Arc::clone(stdout).lock_owned().await;
    let mut ready = Vec::new();
    for number in 1..=local.workers {
        let name = format!("worker-{number}");
        let mut arguments: Vec<OsString> =
            vec!["worker".into(), "--name".into(), name.clone().into()];
        arguments.extend(["--master".into(), masters.join(",").into()]);
        arguments.extend(["--slots".into(), slots.to_string().into()]);
        arguments.extend(["--memory-limit".into(), memory_limit.to_string().into()]);
        arguments.extend(shared_flags(local));
        arguments.extend(["--data".into(), local.data.join(&name).into()]);
        let (worker, is_ready) = spawn(context, &arguments, stdout)?;
        workers.push(worker);
        ready.push(is_ready);
    }
    let all_ready = async {
        for is_ready in ready {
            let ended = |_| CliError::new("a worker process exited before it was ready");
            is_ready.await.map_err(ended)?;
        }
        Ok(())
    };
    operation.or_interrupted(all_ready).await?;
    for address in masters {
        write_results(format!("master {address}\n").as_bytes())?;
    }
    drop(first_lines);
    let (workers_text, slots_text) = (count(local.workers, "worker"), count(slots, "slot"));
    write_stderr(&format!("{workers_text} with {slots_text} each; press Ctrl-C to stop\n"));
    if is_demo {
        Box::pin(create_example(masters, context)).await?;
    }
    let mut numbers: Vec<_> = (1..=local.workers).collect();
    loop {
        let mut ends =
            workers.iter_mut().map(|worker| Box::pin(worker.child.wait())).collect::<Vec<_>>();
        if ends.is_empty() {
            return Err(CliError::new("all workers have exited"));
        }
        let (status, index) = tokio::select! {
            () = operation.interrupted() => break,
            (status, index, _) = futures::future::select_all(&mut ends) => (status, index),
        };
        drop(ends);
        let _ = tokio::time::timeout(STOP_TIMEOUT, workers.remove(index).output).await;
        let status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
        write_stderr(&format!("warning: worker-{} exited: {status}\n", numbers.remove(index)));
    }
    write_stderr("stopping\n");
    Ok(())
}

/// Returns the flags that all child processes have.
fn shared_flags(local: &Local) -> impl Iterator<Item = OsString> {
    let json = (local.stderr_format == StderrFormat::Json).then(|| "--stderr-format=json".into());
    local.memory.spill_flags().chain(json)
}

/// Formats a count with its singular or plural noun.
fn count(number: u32, thing: &str) -> String {
    format!("{number} {thing}{}", if number == 1 { "" } else { "s" })
}

/// A child process that runs a node.
struct Process {
    child: Child,
    /// The process exits when this closes. It is stored separately because `Child::wait` would
    /// close it.
    stdin: ChildStdin,
    /// The task that forwards the process's standard output.
    output: JoinHandle<()>,
}

/// Starts a node. The receiver gets the line that it prints when it is ready, and is closed if it
/// exits before that.
fn spawn(
    context: &Context,
    arguments: &[OsString],
    stdout: &Arc<Mutex<Stdout>>,
) -> Result<(Process, oneshot::Receiver<String>)> {
    let failed = |error| CliError::io("cannot start a process", error);
    let mut command = this_program(context).map_err(failed)?;
    command.args(arguments).arg("--end-with-stdin");
    // This process says how its masters find each other.
    command.env_remove(JOIN_VARIABLE).env_remove(BOOTSTRAP_VARIABLE);
    if let Some(key) = &context.key {
        command.arg("--cluster-key-file").arg(key.file());
    }
    if let Some(file) = &context.secrets_key_file {
        command.arg("--secrets-key-file").arg(file);
    }
    let permissions = rainstorm_core::permissions::Permissions::current();
    command.args(permissions.python_functions.then_some("--python-functions"));
    command.args(permissions.python.into_iter().flat_map(|python| ["--python".into(), python]));
    command.args(permissions.webhook_hosts.iter().map(|host| format!("--webhook-hosts={host}")));
    if context.access.local == LocalAccess::Everyone {
        command.arg("--trust-local");
    }
    // Ctrl-C signals the whole process group. Only the parent should get it, so that it can stop
    // the children in order.
    command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().map_err(failed)?;
    let stdin = child.stdin.take().expect("its input is piped");
    let (ready, is_ready) = oneshot::channel();
    let lines = BufReader::new(child.stdout.take().expect("its output is piped"));
    let output = rainstorm_base::spawn(forward_output(lines, ready, Arc::clone(stdout)));
    Ok((Process { child, stdin, output }, is_ready))
}

/// Returns a command that starts another process of this program.
pub(crate) fn this_program(context: &Context) -> std::io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(&context.child_prefix as &[OsString]);
    Ok(command)
}

/// Sends a node's first line to `ready`, and forwards each later line whole, such as the rows of a
/// print sink. Reading continues if standard output is closed, because a worker whose output is
/// closed would fail its tasks.
async fn forward_output(
    mut lines: BufReader<ChildStdout>,
    ready: oneshot::Sender<String>,
    stdout: Arc<Mutex<Stdout>>,
) {
    let mut line = Vec::new();
    if !matches!(lines.read_until(b'\n', &mut line).await, Ok(length) if length > 0) {
        return;
    }
    let _ = ready.send(String::from_utf8_lossy(&line).into_owned());
    loop {
        line.clear();
        if !matches!(lines.read_until(b'\n', &mut line).await, Ok(length) if length > 0) {
            return;
        }
        let mut stdout = stdout.lock().await;
        if stdout.write_all(&line).await.is_ok() {
            let _ = stdout.flush().await;
        }
    }
}

/// Stops a process, and kills it if it does not exit in time.
async fn stop(process: Process) {
    let Process { mut child, stdin, output } = process;
    drop(stdin);
    if tokio::time::timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
        // Killing fails only if it has already exited.
        let _ = child.kill().await;
    }
    let _ = tokio::time::timeout(STOP_TIMEOUT, output).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_of_one_is_singular() {
        assert_eq!((&*count(1, "slot"), &*count(2, "worker")), ("1 slot", "2 workers"));
    }
}
