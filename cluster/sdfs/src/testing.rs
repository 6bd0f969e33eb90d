//! An in-memory disk for tests. It injects faults, and loses unsynced data in a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use rainstorm_base::disk::{Disk, DiskFile, DiskRef, Space, directory_of};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// The kinds of disk calls, which can be counted and stalled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Call {
    Read,
    Write,
    Remove,
    Sync,
}

/// An injected fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// This call fails, and no other.
    Error,
    /// This call and all later ones fail, as if the process were gone.
    Halt,
}

/// A file system with the root `/`. Clones are the same disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct SimulatedDisk(Arc<(Mutex<State>, Condvar)>);

#[derive(Debug, Default)]
struct State {
    /// Files and directories, which are empty files here.
    inodes: Vec<Inode>,
    names: BTreeMap<PathBuf, usize>,
    synced_names: BTreeMap<PathBuf, usize>,
    calls: Vec<Call>,
    /// The fault and the number of its call.
    fault: Option<(Fault, usize)>,
    /// Calls of this kind block if their path contains the string.
    stalled: Option<(Call, &'static str)>,
    waiting: usize,
    /// The disk's space, or `None` for unlimited.
    space: Option<Space>,
}

#[derive(Debug, Clone, Default)]
struct Inode {
    bytes: Vec<u8>,
    synced: Vec<u8>,
}

#[derive(Debug)]
struct SimulatedFile {
    disk: SimulatedDisk,
    path: PathBuf,
    inode: usize,
}

impl SimulatedDisk {
    pub(crate) fn shared(&self) -> DiskRef {
        Arc::new(self.clone())
    }

    /// Injects a fault after `after_calls` more calls.
    pub(crate) fn inject(&self, fault: Fault, after_calls: usize) {
        let mut state = self.state();
        state.fault = Some((fault, state.calls.len() + after_calls));
    }

    /// Removes the fault, and returns whether it has occurred.
    pub(crate) fn heal(&self) -> bool {
        let mut state = self.state();
        state.fault.take().is_some_and(|(_, at)| at < state.calls.len())
    }

    /// Returns the disk after a power loss. Seed 0 loses everything unsynced. With other seeds,
    /// each unsynced name and a prefix of the unsynced bytes may survive.
    pub(crate) fn after_crash(&self, seed: u64) -> Self {
        let (before, mut after) = (self.state(), State::default());
        let mut random = StdRng::seed_from_u64(seed);
        for Inode { bytes, synced } in &before.inodes {
            let has_grown = seed > 0 && bytes.starts_with(synced);
            let kept = if has_grown {
                &bytes[..random.random_range(synced.len()..=bytes.len())]
            } else {
                synced
            };
            after.inodes.push(Inode { bytes: kept.to_vec(), synced: kept.to_vec() });
        }
        // Directories come before what is in them.
        for path in before.names.keys().chain(before.synced_names.keys()).collect::<BTreeSet<_>>() {
            let names =
                if seed > 0 && random.random() { &before.names } else { &before.synced_names };
            if let Some(inode) = names.get(path).filter(|_| after.has(directory_of(path))) {
                after.names.insert(path.clone(), *inode);
            }
        }
        after.synced_names = after.names.clone();
        Self(Arc::new((Mutex::new(after), Condvar::new())))
    }

    /// Returns how many calls of a kind have begun.
    pub(crate) fn count(&self, call: Call) -> usize {
        self.state().calls.iter().filter(|it| **it == call).count()
    }

    pub(crate) fn set_space(&self, space: Space) {
        self.state().space = Some(space);
    }

    /// Stalls calls of a kind whose path contains `text`, until [`resume`](Self::resume).
    pub(crate) fn stall(&self, call: Call, text: &'static str) {
        self.state().stalled = Some((call, text));
    }

    /// Blocks until a call is stalled.
    pub(crate) fn wait_for_stall(&self) {
        drop(self.0.1.wait_while(self.state(), |state| state.waiting == 0).unwrap());
    }

    pub(crate) fn resume(&self) {
        self.state().stalled = None;
        self.0.1.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.0.lock().unwrap()
    }

    fn begin(&self, call: Call, path: &Path) -> io::Result<MutexGuard<'_, State>> {
        let is_meant = |(kind, text)| kind == call && path.to_string_lossy().contains(text);
        let mut state = self.state();
        let number = state.calls.len();
        state.calls.push(call);
        state.waiting += 1;
        self.0.1.notify_all();
        state = self.0.1.wait_while(state, |state| state.stalled.is_some_and(is_meant)).unwrap();
        state.waiting -= 1;
        match state.fault {
            Some((fault, at)) if number == at || (number > at && fault == Fault::Halt) => {
                Err(io::Error::other("the disk fails"))
            }
            _ => Ok(state),
        }
    }
}

impl State {
    fn has(&self, path: &Path) -> bool {
        path == Path::new("/") || self.names.contains_key(path)
    }

    fn inode(&self, path: &Path) -> io::Result<usize> {
        self.names.get(path).copied().ok_or(ErrorKind::NotFound.into())
    }

    fn link(&mut self, path: &Path, inode: usize) -> io::Result<()> {
        if !self.has(directory_of(path)) {
            return Err(ErrorKind::NotFound.into());
        }
        self.names.insert(path.to_owned(), inode);
        Ok(())
    }

    fn create(&mut self, path: &Path) -> io::Result<()> {
        self.inodes.push(Inode::default());
        self.link(path, self.inodes.len() - 1)
    }
}

impl Disk for SimulatedDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.begin(Call::Write, path)?.create(path)?;
        self.open(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let inode = self.begin(Call::Write, path)?.inode(path)?;
        Ok(Box::new(SimulatedFile { disk: self.clone(), path: path.to_owned(), inode }))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let state = self.begin(Call::Read, path)?;
        Ok(state.inodes[state.inode(path)?].bytes.clone())
    }

    fn length(&self, path: &Path) -> io::Result<u64> {
        if path == Path::new("/") {
            return Ok(0);
        }
        let state = self.state();
        Ok(state.inodes[state.inode(path)?].bytes.len() as u64)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.begin(Call::Write, to)?;
        let inode = state.inode(from)?;
        state.link(to, inode)?;
        state.names.remove(from);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.begin(Call::Remove, path)?;
        let freed = state.inodes[state.inode(path)?].bytes.len();
        state.names.remove(path);
        if let Some(space) = &mut state.space {
            space.available_bytes += freed as u64;
        }
        Ok(())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let state = self.state();
        let inside = state.names.keys().filter(|path| directory_of(path) == directory);
        Ok(inside.map(|path| path.file_name().unwrap().display().to_string()).collect())
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        let mut state = self.begin(Call::Write, path)?;
        if state.has(path) { Err(ErrorKind::AlreadyExists.into()) } else { state.create(path) }
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let State { names, synced_names, .. } = &mut *self.begin(Call::Sync, directory)?;
        synced_names.retain(|path, _| directory_of(path) != directory);
        let inside = names.iter().filter(|(path, _)| directory_of(path) == directory);
        synced_names.extend(inside.map(|(path, inode)| (path.clone(), *inode)));
        Ok(())
    }

    fn space(&self, _: &Path) -> io::Result<Space> {
        Ok(self.state().space.unwrap_or(Space { available_bytes: u64::MAX, total_bytes: u64::MAX }))
    }
}

impl Write for SimulatedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut state = self.disk.begin(Call::Write, &self.path)?;
        let mut length = bytes.len();
        if let Some(Space { available_bytes, .. }) = &mut state.space {
            if *available_bytes == 0 {
                return Err(ErrorKind::StorageFull.into());
            }
            length = length.min(*available_bytes as usize);
            *available_bytes -= length as u64;
        }
        state.inodes[self.inode].bytes.extend_from_slice(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for SimulatedFile {
    fn truncate(&mut self, length: u64) -> io::Result<()> {
        let mut state = self.disk.begin(Call::Write, &self.path)?;
        state.inodes[self.inode].bytes.truncate(length as usize);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut state = self.disk.begin(Call::Sync, &self.path)?;
        let Inode { bytes, synced } = &mut state.inodes[self.inode];
        synced.clone_from(bytes);
        Ok(())
    }

    fn uncache(&mut self, _bytes: u64) {}
}

#[test]
fn a_file_survives_once_its_bytes_its_name_and_its_directory_are_synced() {
    let (directory, path) = (Path::new("/directory"), Path::new("/directory/file"));
    for left_out in 0..=3 {
        let disk = SimulatedDisk::default();
        disk.create_directory(directory).unwrap();
        let mut file = disk.create(path).unwrap();
        file.write_all(b"rain").unwrap();
        disk.inject(Fault::Error, left_out);
        let syncs =
            [file.sync(), disk.sync_directory(directory), disk.sync_directory(Path::new("/"))];
        let survives = disk.after_crash(0).read(path).is_ok_and(|bytes| bytes == b"rain");
        assert_eq!(survives, syncs.iter().all(Result::is_ok), "without sync {left_out}");
    }
}
