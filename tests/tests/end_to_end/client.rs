//! A client process that runs many command lines, one after the other.
//!
//! A new process spends more time on loading and on compiling regular expressions than a statement
//! takes. Each command line still goes through the program's entry point and has its own session.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};

use libtest_mimic::Failed;
use rainstorm_testing::{Cluster, Ran, TIMEOUT, interrupt};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout};

/// The first argument of the program that makes it [`serve`].
pub(crate) const AS_CLIENT: &str = "command-lines";
/// Begins the line that follows the output of a command. The exit status comes after it.
const END: &str = "the command has ended with status ";
const INTERRUPTED: i32 = 130;

/// Runs each line of standard input, which is a JSON array of arguments.
pub(crate) fn serve() -> ExitCode {
    let mut line = String::new();
    while std::io::stdin().read_line(&mut line).expect("standard input") > 0 {
        let words: Vec<String> = serde_json::from_str(&line).expect("arguments");
        let words = ["rainstorm"].into_iter().chain(words.iter().map(String::as_str));
        let status = rainstorm_cluster::cli::main(words.map(OsString::from));
        let code = (0..=u8::MAX).find(|code| ExitCode::from(*code) == status);
        println!("{END}{}", code.expect("an exit status"));
        line.clear();
    }
    ExitCode::SUCCESS
}

/// The test's side of a process that [serves](serve) command lines.
pub(crate) struct Client<'a> {
    cluster: &'a Cluster,
    child: Child,
    stdout: Lines<BufReader<ChildStdout>>,
    /// The file that holds the standard error of the current command.
    stderr: PathBuf,
    is_running: bool,
    /// The exit status of the last command, or `None` if the process crashed.
    code: Option<i32>,
}

impl<'a> Client<'a> {
    pub(crate) fn start(cluster: &'a Cluster) -> Result<Self, Failed> {
        let stderr = cluster.path("client.stderr");
        let file = File::options().create(true).append(true).open(&stderr)?;
        let mut child = cluster.command([AS_CLIENT]).stdin(Stdio::piped()).stderr(file).spawn()?;
        let stdout = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        Ok(Self { cluster, child, stdout, stderr, is_running: false, code: None })
    }

    /// Starts a command.
    pub(crate) async fn send(&mut self, arguments: &[&str]) -> Result<(), Failed> {
        fs::write(&self.stderr, "")?;
        (self.is_running, self.code) = (true, None);
        let line = serde_json::to_string(arguments)? + "\n";
        Ok(self.child.stdin.as_mut().expect("a pipe").write_all(line.as_bytes()).await?)
    }

    /// Returns the next line that the command prints, or `None` once it has ended.
    pub(crate) async fn next_line(&mut self) -> Result<Option<String>, Failed> {
        if !self.is_running {
            return Ok(None);
        }
        let line = self.stdout.next_line().await?;
        self.code = line.as_ref().and_then(|line| line.strip_prefix(END)?.parse().ok());
        self.is_running = line.is_some() && self.code.is_none();
        Ok(line.filter(|_| self.is_running))
    }

    /// Runs a command to its end.
    pub(crate) async fn run(&mut self, arguments: &[&str]) -> Result<Ran, Failed> {
        self.send(arguments).await?;
        self.finish().await
    }

    async fn finish(&mut self) -> Result<Ran, Failed> {
        let mut stdout = String::new();
        while let Some(line) = tokio::time::timeout(TIMEOUT, self.next_line()).await?? {
            stdout.extend([&line, "\n"]);
        }
        Ok(Ran { code: self.code, stdout, stderr: fs::read_to_string(&self.stderr)? })
    }

    /// Ends the command as Ctrl-C does, unless it has ended.
    pub(crate) async fn cancel(&mut self) -> Result<(), Failed> {
        if self.is_running {
            interrupt(&self.child).await;
            // A signal that came too late for this command would interrupt the next one.
            if self.finish().await?.code != Some(INTERRUPTED) {
                *self = Self::start(self.cluster)?;
            }
        }
        Ok(())
    }
}
