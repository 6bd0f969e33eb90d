//! Starts and signals processes of the program.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Output, Stdio};

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::wait::TIMEOUT;

/// Returns the command that starts the program, without the program's own arguments.
pub type Program = fn() -> Command;

/// The output and exit status of a process.
#[derive(Debug)]
pub struct Ran {
    /// The exit status, or `None` if a signal ended the process.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl From<Output> for Ran {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

impl Ran {
    /// Returns standard output.
    ///
    /// # Errors
    /// All output, if the process failed.
    pub fn success(self) -> Result<String, String> {
        if self.code == Some(0) { Ok(self.stdout) } else { Err(self.describe("failed")) }
    }

    /// Returns standard error.
    ///
    /// # Errors
    /// All output, unless the process exited with an error status.
    pub fn failure(self) -> Result<String, String> {
        let has_failed = self.code.is_some_and(|code| code != 0);
        if has_failed { Ok(self.stderr) } else { Err(self.describe("did not fail")) }
    }

    /// Returns the lines of standard output after the header, sorted.
    pub fn rows(&self) -> Vec<String> {
        let mut rows: Vec<_> = self.stdout.lines().skip(1).map(str::to_owned).collect();
        rows.sort();
        rows
    }

    fn describe(&self, outcome: &str) -> String {
        let Self { stdout, stderr, code } = self;
        format!("the program {outcome} ({code:?})\n-- stdout\n{stdout}\n-- stderr\n{stderr}")
    }
}

/// Prepares a process with piped output, which is killed when it is dropped. It inherits none of
/// the variables that configure the program.
pub fn command(
    program: Program,
    directory: &Path,
    arguments: impl IntoIterator<Item: AsRef<OsStr>>,
) -> Command {
    let mut command = program();
    for (name, _) in std::env::vars_os() {
        if name == "COLUMNS" || name.to_string_lossy().starts_with("RAINSTORM_") {
            command.env_remove(name);
        }
    }
    command.current_dir(directory).args(arguments).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Waits for a process to end.
pub async fn ended(child: Child) -> Ran {
    let output = tokio::time::timeout(TIMEOUT, child.wait_with_output()).await;
    output.expect("the process ends").unwrap().into()
}

/// Starts a node, and returns it with its address once it serves.
pub async fn serving(mut command: Command) -> (Child, String) {
    let mut child = command.spawn().unwrap();
    match address_of(&mut child).await {
        Some(address) => (child, address),
        None => panic!("a node did not start: {}", ended(child).await.stderr),
    }
}

/// Reads the first line of a node, such as `master ADDRESS`. Returns `None` if the node exits.
pub(crate) async fn address_of(node: &mut Child) -> Option<String> {
    let line = BufReader::new(node.stdout.as_mut()?).lines().next_line().await.unwrap()?;
    line.split(' ').nth(1).map(str::to_owned)
}

/// Sends SIGINT, as Ctrl-C does.
pub async fn interrupt(child: &Child) {
    signal(child, "-INT").await;
}

/// Sends a signal such as `-STOP`.
pub async fn signal(child: &Child, signal: &str) {
    let id = child.id().expect("the process has not ended").to_string();
    assert!(Command::new("kill").args([signal, &id]).status().await.unwrap().success());
}
