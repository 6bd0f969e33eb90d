//! A node's data directory: its identity file and its lock.
//!
//! One process at a time owns a data directory. It stores the cluster id, the node id and a boot
//! counter, all synced before they are used. The lock file names the owner, so that `rainstorm fs`
//! and `rainstorm jobs` can find that process.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::disk::{Disk, DiskRef, RealDisk, write_atomically};
use crate::format::Format;
use crate::ids::unique_id;

/// The subdirectory of a data directory that holds SDFS.
pub const FILES_DIRECTORY: &str = "sdfs";
const IDENTITY_FILE: &str = "identity";
/// Reserves space for the few small files written at startup, so that a node with a full disk can
/// still start, read and delete.
const RESERVE_FILE: &str = "reserve";
const RESERVE_BYTES: usize = 128 << 10;
const LOCK_FILE: &str = "lock";
const MASTERS_FILE: &str = "masters";
const MAGIC: &str = "rainstorm data directory";
const VERSION: u32 = 1;
const FORMAT: Format = Format::new("identity", VERSION);

/// An error in opening or updating a data directory.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// Another process owns the directory. The caller can connect to that process instead.
    #[error("data directory {} is in use by {owner}", path.display())]
    InUse {
        /// The directory.
        path: PathBuf,
        /// The process that owns it.
        owner: Owner,
    },
    /// The identity file is malformed, or a newer release wrote it.
    #[error("read identity of data directory {}: {reason}", path.display())]
    Damaged {
        /// The identity file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The directory cannot be read or written.
    #[error("{context}")]
    Io {
        /// The failed operation, as a verb phrase with the path.
        context: String,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
}

/// The process that owns a data directory.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Owner {
    /// The process id, once the process has written it.
    pub pid: Option<u32>,
    /// The `HOST:PORT` of its master, once that is listening.
    pub address: Option<String>,
}

impl std::fmt::Display for Owner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.pid, &self.address) {
            (Some(pid), Some(address)) => write!(f, "process {pid}, which listens on {address}"),
            (Some(pid), None) => write!(f, "process {pid}"),
            (None, _) => write!(f, "a process that is starting"),
        }
    }
}

/// The ids of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The cluster that the directory belongs to. `None` until the node has joined one.
    pub cluster_id: Option<Uuid>,
    /// The node id. Wiping the directory creates a new node.
    pub node_id: Uuid,
    /// The number of times the directory has been opened, from 1. It is the major part of the SWIM
    /// incarnation.
    pub boot: u64,
}

/// The fields that every version of the identity file has.
#[derive(Serialize, Deserialize)]
struct Header {
    magic: String,
    #[serde(default)]
    version: u32,
    #[serde(default)]
    features: Vec<String>,
}

/// The identity file's content.
#[derive(Serialize, Deserialize)]
struct IdentityFile {
    #[serde(flatten)]
    header: Header,
    cluster_id: Option<UuidString>,
    node_id: UuidString,
    boot: u64,
}

/// A UUID that serializes as a string, because `uuid` is built without serde.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[derive(Clone)]
struct UuidString(Uuid);

impl TryFrom<String> for UuidString {
    type Error = uuid::Error;

    fn try_from(text: String) -> Result<Self, uuid::Error> {
        Uuid::try_parse(&text).map(Self)
    }
}

impl From<UuidString> for String {
    fn from(id: UuidString) -> Self {
        id.0.to_string()
    }
}

/// Rewrites the reserve file, or frees its space if the disk has no room for a second copy.
fn renew_reserve(directory: &Path) {
    let reserve = directory.join(RESERVE_FILE);
    let new = reserve.with_extension("new");
    let has_room = fs::write(&new, vec![0; RESERVE_BYTES]).is_ok();
    // The next write reports any other problem with the directory.
    let _ = fs::remove_file(&reserve);
    let _ = if has_room { fs::rename(new, reserve) } else { fs::remove_file(new) };
}

/// Removes the permissions of other accounts from a directory, unless it is a shared one like /tmp.
fn make_private(directory: &Path) {
    const STICKY: u32 = 0o1000;
    const GROUP_AND_OTHERS: u32 = 0o077;
    let restrict = || match fs::metadata(directory)?.permissions().mode() {
        mode if mode & GROUP_AND_OTHERS == 0 => Ok(()),
        mode if mode & STICKY != 0 => Err(io::Error::other("it is a shared directory")),
        mode => {
            fs::set_permissions(directory, fs::Permissions::from_mode(mode & !GROUP_AND_OTHERS))
        }
    };
    if let Err(error) = restrict() {
        let path = directory.display();
        tracing::warn!(%path, %error, "cannot make the data directory private to its owner");
    }
}

/// An open data directory. It stays locked until it is dropped or the process exits.
#[derive(Debug)]
pub struct DataDirectory {
    path: PathBuf,
    identity: Identity,
    lock: File,
    disk: RealDisk,
}

impl DataDirectory {
    /// Opens a directory, creating it if necessary, makes it private to its owner, and increments
    /// the boot counter.
    ///
    /// # Errors
    /// `InUse` if another process owns it, `Damaged`, `Io`.
    pub fn open(path: &Path) -> Result<Self, IdentityError> {
        let disk = RealDisk::default();
        if !path.is_dir() {
            <dyn Disk>::create_directories(&disk, path)
                .map_err(failed("create data directory", path))?;
        }
        let mut lock = Self::lock(path)?;
        make_private(path);
        renew_reserve(path);
        write_owner(&mut lock, None).map_err(failed("write lock file in", path))?;
        let mut identity = match read_identity(&path.join(IDENTITY_FILE))? {
            Some(identity) => identity,
            None => Identity { cluster_id: None, node_id: unique_id(), boot: 0 },
        };
        identity.boot += 1;
        write_identity(path, &identity).map_err(failed("write identity in", path))?;
        Ok(Self { path: path.to_owned(), identity, lock, disk })
    }

    /// Opens a directory only to access its files. For an existing directory this does not count as
    /// a boot, and works on a full disk.
    ///
    /// # Errors
    /// `InUse` if another process owns it, `Damaged`, `Io`.
    pub fn open_files(path: &Path) -> Result<Self, IdentityError> {
        if !path.join(IDENTITY_FILE).exists() {
            return Self::open(path);
        }
        let mut lock = Self::lock(path)?;
        make_private(path);
        // This only improves the error message of other processes.
        let _ = write_owner(&mut lock, None);
        let identity = read_identity(&path.join(IDENTITY_FILE))?;
        let missing = || failed("read identity in", path)(io::ErrorKind::NotFound.into());
        let identity = identity.ok_or_else(missing)?;
        Ok(Self { path: path.to_owned(), identity, lock, disk: RealDisk::default() })
    }

    /// Returns the process that owns a directory, if any.
    ///
    /// # Errors
    /// `Io` if its lock file cannot be read.
    pub fn owner(path: &Path) -> Result<Option<Owner>, IdentityError> {
        if !path.join(LOCK_FILE).exists() {
            return Ok(None);
        }
        match Self::lock(path) {
            Ok(_) => Ok(None),
            Err(IdentityError::InUse { owner, .. }) => Ok(Some(owner)),
            Err(error) => Err(error),
        }
    }

    /// Writes this process's address to the lock file.
    ///
    /// # Errors
    /// `Io` if the lock file cannot be written.
    pub fn publish_address(&mut self, address: &str) -> Result<(), IdentityError> {
        write_owner(&mut self.lock, Some(address)).map_err(failed("write lock file in", &self.path))
    }

    /// Creates a new cluster id, unless the directory already belongs to a cluster.
    ///
    /// # Errors
    /// `Io` if the identity cannot be written.
    pub fn found_cluster(&mut self) -> Result<(), IdentityError> {
        let cluster_id = self.identity.cluster_id.unwrap_or_else(unique_id);
        self.join_cluster(cluster_id)
    }

    /// Records that the directory belongs to `cluster_id`.
    ///
    /// # Errors
    /// `Io` if the identity cannot be written.
    pub fn join_cluster(&mut self, cluster_id: Uuid) -> Result<(), IdentityError> {
        if self.identity.cluster_id == Some(cluster_id) {
            return Ok(());
        }
        let identity = Identity { cluster_id: Some(cluster_id), ..self.identity };
        write_identity(&self.path, &identity).map_err(failed("write identity in", &self.path))?;
        self.identity = identity;
        Ok(())
    }

    /// Assigns a new node id and keeps the cluster id.
    ///
    /// # Errors
    /// `Io` if the identity cannot be written.
    pub fn renew_node(&mut self) -> Result<(), IdentityError> {
        let identity = Identity { node_id: unique_id(), ..self.identity };
        write_identity(&self.path, &identity).map_err(failed("write identity in", &self.path))?;
        self.identity = identity;
        Ok(())
    }

    /// Returns the directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path of the SDFS subdirectory.
    #[must_use]
    pub fn files_path(&self) -> PathBuf {
        self.path.join(FILES_DIRECTORY)
    }

    /// Returns the disk for SDFS. It rejects changes once the directory is released.
    pub fn disk(&self) -> DiskRef {
        Arc::new(self.disk.clone())
    }

    /// Returns the saved list of other masters.
    #[must_use]
    pub fn contacts(&self) -> Contacts {
        Contacts(self.path.clone())
    }

    /// Returns the ids stored in the directory.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.identity
    }

    fn lock(path: &Path) -> Result<File, IdentityError> {
        let file = path.join(LOCK_FILE);
        let mut lock = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&file)
            .map_err(failed("open", &file))?;
        match lock.try_lock() {
            Ok(()) => Ok(lock),
            Err(TryLockError::WouldBlock) => {
                let owner = read_owner(&mut lock).map_err(failed("read", &file))?;
                Err(IdentityError::InUse { path: path.to_owned(), owner })
            }
            Err(TryLockError::Error(error)) => Err(failed("lock", &file)(error)),
        }
    }
}

/// The last known addresses of the other masters, which a master contacts after a restart.
#[derive(Debug, Clone)]
pub struct Contacts(PathBuf);

impl Contacts {
    /// Returns the saved addresses, or none if the file cannot be read.
    #[must_use]
    pub fn read(&self) -> Vec<String> {
        let text = fs::read_to_string(self.0.join(MASTERS_FILE)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Saves the addresses. A failure is only logged, since `--join` can supply them later.
    pub fn write(&self, addresses: &[String]) {
        let text = addresses.join("\n");
        if let Err(error) = write_atomically(&self.0, MASTERS_FILE, text.as_bytes()) {
            tracing::warn!(error = %error, "cannot save the addresses of the other masters");
        }
    }
}

impl Drop for DataDirectory {
    fn drop(&mut self) {
        self.disk.close();
        // Cosmetic: closing the file handle releases the lock.
        let _ = self.lock.set_len(0);
    }
}

fn failed(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> IdentityError {
    let context = format!("{verb} {}", path.display());
    move |source| IdentityError::Io { context, source }
}

/// The lock file has two lines, pid and address. They go in one write, so that a reader sees both
/// or neither.
fn write_owner(lock: &mut File, address: Option<&str>) -> io::Result<()> {
    let text = format!("{}\n{}\n", std::process::id(), address.unwrap_or_default());
    lock.seek(SeekFrom::Start(0))?;
    lock.write_all(text.as_bytes())?;
    lock.set_len(text.len() as u64)?;
    lock.sync_all()
}

fn read_owner(lock: &mut File) -> io::Result<Owner> {
    let mut text = String::new();
    lock.read_to_string(&mut text)?;
    let mut lines = text.lines();
    let pid = lines.next().and_then(|line| line.parse().ok());
    let address = lines.next().filter(|line| !line.is_empty()).map(str::to_owned);
    Ok(Owner { pid, address })
}

fn read_identity(path: &Path) -> Result<Option<Identity>, IdentityError> {
    let damaged = |reason: String| IdentityError::Damaged { path: path.to_owned(), reason };
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed("read", path)(error)),
    };
    let malformed = |error: serde_json::Error| damaged(error.to_string());
    let Header { magic, version, features } = serde_json::from_slice(&bytes).map_err(malformed)?;
    if magic != MAGIC {
        return Err(damaged(format!("magic is '{magic}'")));
    }
    FORMAT.check(version).map_err(|newer| damaged(newer.to_string()))?;
    if let Some(feature) = features.first() {
        return Err(damaged(format!("it requires the feature '{feature}'; use a newer release")));
    }
    let file: IdentityFile = serde_json::from_slice(&bytes).map_err(malformed)?;
    let cluster_id = file.cluster_id.map(|UuidString(id)| id);
    let UuidString(node_id) = file.node_id;
    Ok(Some(Identity { cluster_id, node_id, boot: file.boot }))
}

fn write_identity(directory: &Path, identity: &Identity) -> io::Result<()> {
    let file = IdentityFile {
        header: Header { magic: MAGIC.to_owned(), version: VERSION, features: Vec::new() },
        cluster_id: identity.cluster_id.map(UuidString),
        node_id: UuidString(identity.node_id),
        boot: identity.boot,
    };
    let text = serde_json::to_vec_pretty(&file)?;
    write_atomically(directory, IDENTITY_FILE, &text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_stay_and_the_boot_counter_grows() {
        let directory = tempfile::tempdir().unwrap();
        let first = DataDirectory::open(directory.path()).unwrap().identity();
        let second = DataDirectory::open(directory.path()).unwrap().identity();
        assert_eq!((first.boot, second.boot), (1, 2));
        assert_eq!(second, Identity { boot: 2, ..first });
    }

    #[test]
    fn a_directory_becomes_private_unless_it_is_shared() {
        for (before, after) in [(0o755, 0o700), (0o2770, 0o2700), (0o1777, 0o1777)] {
            let directory = tempfile::tempdir().unwrap();
            fs::set_permissions(directory.path(), fs::Permissions::from_mode(before)).unwrap();
            DataDirectory::open(directory.path()).unwrap();
            let mode = fs::metadata(directory.path()).unwrap().permissions().mode();
            assert_eq!(mode & 0o7777, after);
        }
    }

    #[test]
    fn a_directory_belongs_to_the_cluster_that_it_joined() {
        let directory = tempfile::tempdir().unwrap();
        let mut data = DataDirectory::open(directory.path()).unwrap();
        assert_eq!(data.identity().cluster_id, None);
        let cluster_id = unique_id();
        data.join_cluster(cluster_id).unwrap();
        data.found_cluster().unwrap();
        drop(data);
        let again = DataDirectory::open(directory.path()).unwrap();
        assert_eq!(again.identity().cluster_id, Some(cluster_id));
    }

    #[test]
    fn opening_only_the_files_is_not_a_boot() {
        let directory = tempfile::tempdir().unwrap();
        let first = DataDirectory::open_files(directory.path()).unwrap().identity();
        let held = DataDirectory::open_files(directory.path()).unwrap();
        assert_eq!((held.identity(), first.boot), (first, 1));
        assert!(matches!(DataDirectory::open(directory.path()), Err(IdentityError::InUse { .. })));
        drop(held);
        // Simulate a disk on which the boot counter cannot be written.
        fs::create_dir(directory.path().join(format!("{IDENTITY_FILE}.new"))).unwrap();
        assert!(DataDirectory::open(directory.path()).is_err());
        DataDirectory::open_files(directory.path()).unwrap();
    }

    #[test]
    fn a_second_engine_is_refused_and_told_who_holds_the_directory() {
        let directory = tempfile::tempdir().unwrap();
        let mut held = DataDirectory::open(directory.path()).unwrap();
        held.publish_address("127.0.0.1:4711").unwrap();
        let refused = DataDirectory::open(directory.path()).unwrap_err().to_string();
        let pid = std::process::id();
        assert!(refused.contains(&format!("in use by process {pid}, which listens")), "{refused}");
        assert!(refused.contains("127.0.0.1:4711"), "{refused}");
        let owner = DataDirectory::owner(directory.path()).unwrap().unwrap();
        assert_eq!(owner.address.as_deref(), Some("127.0.0.1:4711"));
        drop(held);
        assert_eq!(DataDirectory::owner(directory.path()).unwrap(), None);
        DataDirectory::open(directory.path()).unwrap();
    }

    #[test]
    fn nobody_writes_into_a_directory_that_was_released() {
        let directory = tempfile::tempdir().unwrap();
        let data = DataDirectory::open(directory.path()).unwrap();
        let (disk, path) = (data.disk(), directory.path().join("file"));
        let mut file = disk.create(&path).unwrap();
        file.write_all(b"held").unwrap();
        drop(data);
        assert!(file.write_all(b"released").is_err() && disk.remove(&path).is_err());
        assert_eq!(fs::read(path).unwrap(), b"held");
    }

    #[test]
    fn a_damaged_identity_is_named_and_kept() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(IDENTITY_FILE), "{").unwrap();
        let error = DataDirectory::open(directory.path()).unwrap_err();
        assert!(matches!(error, IdentityError::Damaged { .. }), "{error}");
        assert_eq!(fs::read(directory.path().join(IDENTITY_FILE)).unwrap(), b"{");
    }

    #[test]
    fn the_version_is_read_first_and_may_be_missing() {
        let directory = tempfile::tempdir().unwrap();
        let open = |fields: &str| {
            let text = format!(r#"{{"magic": "{MAGIC}", {fields}}}"#);
            fs::write(directory.path().join(IDENTITY_FILE), text).unwrap();
            DataDirectory::open(directory.path()).map(|data| data.identity().boot)
        };
        assert_eq!(open(&format!(r#""node_id": "{}", "boot": 4"#, Uuid::nil())).unwrap(), 5);
        let error = open(r#""version": 2, "boot": "another layout""#).unwrap_err().to_string();
        assert!(error.contains("version 2 of the format 'identity'"), "{error}");
    }
}
