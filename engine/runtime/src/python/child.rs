//! The process of a Python function.
//!
//! Its standard input is a socket for the frames, and its standard error goes to the log. Its standard
//! output is the read end of a pipe that nobody writes. The runner has the kernel kill its process group
//! when that pipe closes, which also happens if this process is killed.

use std::io::PipeWriter;
use std::os::fd::OwnedFd;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _};
use rainstorm_base::units::parse_size;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::Options;
use rainstorm_core::permissions::Permissions;
use rainstorm_core::python::{
    CONCURRENCY, HANDLER, MEMORY_LIMIT, PythonFunction, TIMEOUT, VECTORIZED,
};
use rainstorm_core::secret::{Resolved, resolve};
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, Result};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::process::{ChildStderr, Command};
use tokio::task::JoinHandle;
use tracing::Instrument as _;

const RUNNER: &str = include_str!("runner.py");
/// Takes the runner from the environment, so that the command line stays readable.
const LAUNCHER: &str = "import os; exec(os.environ.pop('RAINSTORM_RUNNER'))";
/// The variables that a child inherits. They say where programs and packages are.
const INHERITED: [&str; 6] = ["HOME", "LANG", "PATH", "PYENV_VERSION", "PYTHONPATH", "TMPDIR"];
/// How often the memory of a child is measured.
const MEMORY_INTERVAL: Duration = Duration::from_millis(100);
/// The least time that a child has to start and to load its code.
const START_TIMEOUT: Duration = Duration::from_mins(1);
/// What a call may take beyond its timeout. The child reports its progress twice in this time.
const PROGRESS_SLACK: Duration = Duration::from_secs(1);
/// How long the end of a child is awaited once it has closed its socket.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// A longer line of a child is logged in pieces.
const LINE_BYTES_MAX: u64 = 8 << 10;

#[derive(Clone, Copy)]
pub(super) enum Purpose {
    Check,
    Run { stops_at_error: bool },
}

/// A message of the child.
pub(super) enum Frame {
    /// It has loaded the function, which may have this many open calls.
    Ready(usize),
    Answer(Vec<u8>),
}

/// A running interpreter. Dropping it kills the process and those that it has started.
pub(super) struct Child {
    name: String,
    process: tokio::process::Child,
    frames: BufReader<OwnedReadHalf>,
    /// Logs its output, and returns the last line.
    output: JoinHandle<String>,
    timeout: Duration,
    is_ready: bool,
    /// The limit in bytes, and as it was written.
    memory_limit: (u64, String),
    secrets: Arc<[Resolved]>,
    clock: ClockRef,
    _lifeline: PipeWriter,
}

/// Sends frames to a child.
pub(super) struct Sender(OwnedWriteHalf);

impl Sender {
    /// If the child has ended, its next frame tells why.
    pub(super) async fn send(&mut self, body: &[u8]) {
        let frame = [&b"D"[..], &(body.len() as u32).to_le_bytes(), body].concat();
        let _ = self.0.write_all(&frame).await;
    }
}

impl Child {
    pub(super) async fn start(
        function: &PythonFunction,
        purpose: Purpose,
        context: &ConnectorContext,
    ) -> Result<(Self, Sender)> {
        let (interpreter, options) =
            (Permissions::current().interpreter()?, Options::new(&function.options));
        let mut command = Command::new(&interpreter);
        command.args(["-u", "-c", LAUNCHER, &function.name]).env_clear();
        command.env("RAINSTORM_RUNNER", RUNNER).env("PYTHONIOENCODING", "utf-8");
        command.envs(INHERITED.iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
        let mut secrets = Vec::new();
        for (name, value) in function.variables().filter(|_| !matches!(purpose, Purpose::Check)) {
            let value = resolve(&format!("env.{name}"), value, &context.storage).await?;
            command.env(name, value.expose());
            secrets.push(value);
        }
        let (mut process, socket, lifeline) = spawn(command).map_err(|error| {
            let interpreter = interpreter.display();
            Error::Invalid(format!(
                "cannot start the Python interpreter '{interpreter}': {error}; \
                 name another with --python"
            ))
        })?;
        let (secrets, (frames, requests)) = (Arc::<[_]>::from(secrets), socket.into_split());
        let output = log_output(function.name.clone(), process.stderr.take(), Arc::clone(&secrets));
        let timeout = options.duration(&TIMEOUT)?.unwrap_or_default();
        let description = json!({
            "name": function.name,
            "parameters": function.parameters,
            "columns": function.columns,
            "code": function.code,
            "handler": options.string(&HANDLER),
            "is_vectorized": options.boolean(&VECTORIZED)?,
            "concurrency": options.positive(&CONCURRENCY)?,
            "timeout": timeout.as_secs_f64(),
            "checks": matches!(purpose, Purpose::Check),
            "stops_at_error": matches!(purpose, Purpose::Run { stops_at_error: true }),
        });
        let limit = options.string(&MEMORY_LIMIT).or(MEMORY_LIMIT.default).unwrap_or_default();
        let child = Self {
            name: function.name.clone(),
            process,
            frames: BufReader::new(frames),
            output: rainstorm_base::spawn(output.in_current_span()),
            timeout,
            is_ready: false,
            memory_limit: (options.size(&MEMORY_LIMIT)?.unwrap_or(u64::MAX), limit.to_owned()),
            secrets,
            clock: ClockRef::clone(&context.clock),
            _lifeline: lifeline,
        };
        let mut sender = Sender(requests);
        sender.send(description.to_string().as_bytes()).await;
        Ok((child, sender))
    }

    /// Hides the secrets of its environment in a text.
    pub(super) fn redact(&self, text: &str) -> String {
        redacted(&self.secrets, text.as_bytes())
    }

    /// Awaits something else, and meanwhile watches the memory.
    pub(super) async fn while_idle<T>(&self, other: impl Future<Output = T>) -> Result<T> {
        tokio::select! {
            biased;
            result = other => Ok(result),
            () = self.excess_of_memory() => Err(self.out_of_memory()),
        }
    }

    /// Waits for the next frame that is not just a sign of progress. It is not cancel safe.
    pub(super) async fn next_frame(&mut self) -> Result<Frame> {
        let mut excess = self.excess_of_memory();
        loop {
            let timeout =
                if self.is_ready { self.timeout } else { self.timeout.max(START_TIMEOUT) };
            let frame = tokio::select! {
                biased;
                frame = read_frame(&mut self.frames) => frame,
                () = &mut excess => return Err(self.out_of_memory()),
                () = self.clock.sleep(timeout + PROGRESS_SLACK) => return Err(self.hung(timeout)),
            };
            let Ok((kind, body)) = frame else { return Err(self.ended().await) };
            let text = || redacted(&self.secrets, &body);
            match kind {
                b'A' => return Ok(Frame::Answer(body)),
                b'R' => {
                    self.is_ready = true;
                    return Ok(Frame::Ready(String::from_utf8_lossy(&body).parse().unwrap_or(0)));
                }
                b'P' => {}
                b'T' => return Err(self.hung(timeout)),
                b'M' => return Err(self.out_of_memory()),
                _ => {
                    return Err(Error::Invalid(format!(
                        "cannot load the Python function '{}': {}",
                        self.name,
                        text()
                    )));
                }
            }
        }
    }

    /// Returns a future that ends once the process is over its limit. That is known only on Linux.
    fn excess_of_memory(&self) -> BoxFuture<'static, ()> {
        let path = format!("/proc/{}/status", self.process.id().unwrap_or_default());
        let (clock, limit) = (ClockRef::clone(&self.clock), self.memory_limit.0);
        let resident = move || {
            let status = std::fs::read_to_string(&path).ok()?;
            parse_size(status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?.trim())
        };
        let watch = async move {
            clock.sleep(MEMORY_INTERVAL).await;
            while resident().is_none_or(|bytes| bytes <= limit) {
                clock.sleep(MEMORY_INTERVAL).await;
            }
        };
        watch.boxed()
    }

    fn failed(&self, what: &str) -> Error {
        Error::External {
            message: format!("the Python function '{}' {what}", self.name),
            is_transient: true,
        }
    }

    fn hung(&self, timeout: Duration) -> Error {
        self.failed(&format!("has not returned within {timeout:?}; raise its option 'timeout'"))
    }

    fn out_of_memory(&self) -> Error {
        self.failed(&format!(
            "needs more memory than its 'memory-limit' of {}",
            self.memory_limit.1
        ))
    }

    async fn ended(&mut self) -> Error {
        let ended =
            async { (self.process.wait().await, (&mut self.output).await.unwrap_or_default()) };
        let cause = tokio::select! {
            (Ok(status), last_line) = ended => format!(" ({status}) {last_line}"),
            () = self.clock.sleep(EXIT_TIMEOUT) => String::new(),
        };
        self.failed(format!("has crashed{cause}").trim_end())
    }
}

fn spawn(mut command: Command) -> std::io::Result<(tokio::process::Child, UnixStream, PipeWriter)> {
    let ((own, theirs), (watched, lifeline)) =
        (std::os::unix::net::UnixStream::pair()?, std::io::pipe()?);
    own.set_nonblocking(true)?;
    command.stdin(OwnedFd::from(theirs)).stdout(watched).stderr(Stdio::piped());
    Ok((command.process_group(0).kill_on_drop(true).spawn()?, UnixStream::from_std(own)?, lifeline))
}

async fn read_frame(frames: &mut BufReader<OwnedReadHalf>) -> std::io::Result<(u8, Vec<u8>)> {
    let (kind, length) = (frames.read_u8().await?, frames.read_u32_le().await?);
    let mut body = vec![0; length as usize];
    frames.read_exact(&mut body).await.map(|_| (kind, body))
}

fn redacted(secrets: &[Resolved], text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text).trim_end().to_owned();
    secrets.iter().fold(text, |text, secret| secret.redact(&text))
}

async fn log_output(
    function: String,
    output: Option<ChildStderr>,
    secrets: Arc<[Resolved]>,
) -> String {
    let (Some(mut output), mut last) = (output.map(BufReader::new), String::new()) else {
        return String::new();
    };
    let mut line = Vec::new();
    while let Ok(1..) = (&mut output).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
        last = redacted(&secrets, &std::mem::take(&mut line));
        tracing::info!(function, "{last}");
    }
    last
}
