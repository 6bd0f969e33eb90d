//! Inputs that can be read only once: the standard input of this process, and pipes.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::path::PathBuf;
use std::sync::Mutex;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::sync::lock;
use crate::{Error, Result};

/// The maximum size of one read, in bytes.
const BLOCK_BYTES: usize = 64 << 10;
/// The number of blocks that are read ahead.
const BLOCKS_AHEAD: usize = 4;

/// The inherited inputs that have been read. A second reader would find them empty.
static TAKEN: Mutex<BTreeSet<Input>> = Mutex::new(BTreeSet::new());

type Blocks = mpsc::Sender<io::Result<Bytes>>;

/// A byte stream that cannot be replayed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub enum Input {
    Standard,
    Pipe(PathBuf),
}

#[doc(hidden)]
impl Input {
    /// Returns the input at a local path, or `None` if the path is not a pipe or `/dev/stdin`.
    pub fn at(path: PathBuf) -> Option<Self> {
        if path.as_os_str() == "/dev/stdin" {
            return Some(Self::Standard);
        }
        pipe::is_at(&path).then_some(Self::Pipe(path))
    }

    /// Returns whether the input is specific to the process that opens it.
    pub fn is_inherited(&self) -> bool {
        match self {
            Self::Standard => true,
            Self::Pipe(path) => path.starts_with("/dev") || path.starts_with("/proc"),
        }
    }
}

impl fmt::Display for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Standard => f.write_str("standard input"),
            Self::Pipe(path) => write!(f, "pipe {}", path.display()),
        }
    }
}

/// The blocks of an input, up to its end.
#[derive(Debug)]
#[doc(hidden)]
pub struct InputBlocks {
    pub input: Input,
    blocks: mpsc::Receiver<io::Result<Bytes>>,
}

#[doc(hidden)]
impl InputBlocks {
    /// Starts reading.
    ///
    /// # Errors
    /// `Invalid` if the input already has a reader, and `Io` if it cannot be opened.
    pub fn take(input: &Input) -> Result<Self> {
        let taken = |how: &str| {
            Error::Invalid(format!(
                "the {input} {how} already: only one table of one query can read it"
            ))
        };
        if input.is_inherited() && !lock(&TAKEN).insert(input.clone()) {
            return Err(taken("has been read"));
        }
        let (sender, blocks) = mpsc::channel(BLOCKS_AHEAD);
        let begun = match input {
            Input::Standard => read_standard_input(sender),
            Input::Pipe(path) => pipe::read(path, sender),
        };
        match begun {
            Ok(()) => Ok(Self { input: input.clone(), blocks }),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Err(taken("is being read")),
            Err(error) => Err(Error::io(format!("read the {input}"), error)),
        }
    }

    /// Returns the next block, or `None` at the end. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let block = self.blocks.recv().await.transpose();
        block.map_err(|error| Error::io(format!("read the {}", self.input), error))
    }
}

/// Reads on a dedicated thread, because the read may block forever and must not delay exit.
fn read_standard_input(blocks: Blocks) -> io::Result<()> {
    let read = move || {
        let mut block = vec![0; BLOCK_BYTES];
        loop {
            let read = io::stdin().lock().read(&mut block);
            let read = match read {
                Ok(0) => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                read => read.map(|bytes| Bytes::copy_from_slice(&block[..bytes])),
            };
            let failed = read.is_err();
            if blocks.blocking_send(read).is_err() || failed {
                return;
            }
        }
    };
    std::thread::Builder::new().name("stdin".to_owned()).spawn(read).map(drop)
}

#[cfg(unix)]
mod pipe {
    use std::fs::File;
    use std::os::unix::fs::FileTypeExt as _;
    use std::path::Path;

    use futures::StreamExt as _;
    use tokio::net::unix::pipe::{OpenOptions, Receiver};
    use tokio_util::io::ReaderStream;

    use super::{BLOCK_BYTES, Blocks, io};

    pub(super) fn is_at(path: &Path) -> bool {
        path.metadata().is_ok_and(|metadata| metadata.file_type().is_fifo())
    }

    /// Reads until the last writer closes the pipe or the receiver is dropped.
    pub(super) fn read(path: &Path, blocks: Blocks) -> io::Result<()> {
        let file = File::from(OpenOptions::new().open_receiver(path)?.into_nonblocking_fd()?);
        // Two readers would each get only some of the rows.
        file.try_lock()?;
        let pipe = ReaderStream::with_capacity(Receiver::from_file(file)?, BLOCK_BYTES);
        rainstorm_base::spawn(async move {
            let send = |block| async { drop(blocks.send(block).await) };
            pipe.take_until(blocks.closed()).for_each(send).await;
        });
        Ok(())
    }
}

#[cfg(not(unix))]
mod pipe {
    use std::path::Path;

    use super::{Blocks, io};

    pub(super) fn is_at(_path: &Path) -> bool {
        false
    }

    pub(super) fn read(_path: &Path, _blocks: Blocks) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
