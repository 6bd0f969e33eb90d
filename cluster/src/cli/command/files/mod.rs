//! `rainstorm fs`: file operations on SDFS, and transfers to and from cloud storage.

mod append;
mod export;
mod fsck;
mod get;
mod guard;
mod http_store;
mod identical;
mod partial;
mod paths;
mod put;
mod relocate;
mod remove;
mod results;
mod sizes;
mod stale;
mod tail;
mod transfer;
mod tree;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path as LocalPath;
use std::slice::from_ref;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::TryStreamExt;
use object_store::path::Path;
use object_store::{GetOptions, GetResult, ObjectMeta, ObjectStore, ObjectStoreExt};
use rainstorm_base::data_directory::DataDirectory;
use rainstorm_base::time::SystemClock;
use rainstorm_core::escape;
use rainstorm_core::storage::Storage;
use rainstorm_core::storage::s3::{path_of, shown};
use rainstorm_sdfs::{Config, RemoteStore, Sdfs, SdfsStore, StoredLog};

use self::fsck::check;
use self::get::get;
use self::http_store::HttpStore;
use self::paths::{Entry, entry, expand, file, parse};
use self::put::put;
use self::relocate::relocate;
use self::remove::remove_all;
use self::results::Results;
use self::sizes::sizes;
use super::ring::{CACHES, DISKS, locate, statistics};
use crate::cli::args::{Fs, FsCommand, FsTarget};
use crate::cli::connect::{not_running, owner, route};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::login::{is_url, log_in};
use crate::cli::output::{Stdout, write_text};

/// Runs an `fs` subcommand.
pub(crate) async fn files(fs: Fs, context: &Context) -> Result<()> {
    let creates = matches!(fs.command, FsCommand::Put { .. } | FsCommand::Append { .. });
    let mut operation = context.interrupt.begin();
    let work = async {
        if let Some(result) = Box::pin(run_in_cloud(&fs.command)).await {
            return result;
        }
        if let FsCommand::Export { source, file } = &fs.command {
            return Box::pin(export::export(source, file, &fs.target, context)).await;
        }
        let files = match fs.target.master.as_deref().filter(|_| only_reads(&fs.command)) {
            Some(address) => readable(address, context).await?,
            None => open(&fs.target, creates, context).await?,
        };
        Box::pin(run(&files, fs, context)).await
    };
    operation.or_interrupted(work).await
}

/// Returns whether a command needs no more than a login allows.
fn only_reads(command: &FsCommand) -> bool {
    use FsCommand::{Cat, Du, Get, Ls, Stat, Tail, Tree};
    matches!(
        command,
        Cat { .. } | Du { .. } | Get { .. } | Ls { .. } | Stat { .. } | Tail { .. } | Tree { .. }
    )
}

/// A handle to a cluster's files.
pub(crate) enum Files {
    /// The files of a running cluster.
    Online(RemoteStore),
    /// The files in a data directory, which this process has locked.
    Offline(SdfsStore, DataDirectory),
    /// The files of a running cluster, as an admin reads them through a login.
    LoggedIn(HttpStore),
}

impl Files {
    pub(crate) fn store(&self) -> Arc<dyn ObjectStore> {
        match self {
            Self::Online(store) => Arc::new(store.clone()),
            Self::Offline(store, _) => Arc::new(store.clone()),
            Self::LoggedIn(store) => Arc::new(store.clone()),
        }
    }

    /// Returns the store for an operation that needs a running cluster.
    pub(crate) fn online(&self) -> Result<&RemoteStore> {
        match self {
            Self::Online(store) => Ok(store),
            Self::Offline(_, directory) => Err(not_running(directory.path())),
            Self::LoggedIn(_) => Err(CliError::new("this command needs the cluster key")),
        }
    }

    async fn append(&self, path: &Path, data: Bytes) -> Result<()> {
        match self {
            Self::Offline(store, _) => Ok(store.append(path, data).await?),
            _ => Ok(self.online()?.append(path, data).await?),
        }
    }
}

pub(super) async fn open(target: &FsTarget, creates: bool, context: &Context) -> Result<Files> {
    if let Some(node) = &target.master {
        return remote(node, context).await;
    }
    if target.data.is_file() {
        let data = target.data.display();
        return Err(CliError::new(format!("{data} is a file, not a data directory")));
    }
    if let Some(owner) = owner(&target.data)? {
        let address = owner.address.ok_or_else(|| {
            let data = target.data.display();
            CliError::new(format!("the process that holds {data} cannot be reached yet"))
        })?;
        return remote(&address, context).await;
    }
    if !creates && !target.data.exists() {
        return Err(CliError::new(format!(
            "data directory {} does not exist: specify --data DIR or --master HOST:PORT",
            target.data.display()
        )));
    }
    open_offline(&target.data).await?.ok_or_else(|| {
        CliError::new(format!(
            "{} belongs to a cluster of several nodes and cannot be read offline: start the \
             masters and use --master HOST:PORT; if a quorum is lost, see \
             `rainstorm masters recover`",
            target.data.display()
        ))
    })
}

/// Opens the files in a data directory that no process holds. Returns `None` unless it belongs to a
/// cluster's only master.
pub(crate) async fn open_offline(data: &LocalPath) -> Result<Option<Files>> {
    let directory = DataDirectory::open_files(data)?;
    let config = Config::of(&directory, Arc::new(SystemClock));
    if directory.identity().cluster_id.is_some() && !StoredLog::exists(&config) {
        return Ok(None);
    }
    let log = StoredLog::open_or_found(&config)?;
    if !log.is_only_of(config.node) {
        return Ok(None);
    }
    Ok(Some(Files::Offline(SdfsStore::new(Sdfs::start(config, log).await?), directory)))
}

/// Connects with a login if the address has one, and else with the cluster key.
async fn readable(address: &str, context: &Context) -> Result<Files> {
    if !is_url(address) {
        return remote(address, context).await;
    }
    let urls: Vec<_> = address.split(',').map(|url| url.trim().to_owned()).collect();
    Ok(Files::LoggedIn(HttpStore::new(log_in(&urls).await?.0)))
}

async fn remote(address: &str, context: &Context) -> Result<Files> {
    Ok(Files::Online(RemoteStore::new(route(address, context).await?)))
}

async fn run(files: &Files, Fs { command, target }: Fs, context: &Context) -> Result<()> {
    let store = &*files.store();
    let results = Results { files, target: &target, context };
    match command {
        FsCommand::Locate { path } => locate(parse(&path)?.as_ref(), &target, context).await,
        FsCommand::Fsck { path } => check(files.online()?, &parse(&path)?, &target, context).await,
        FsCommand::Append { local, path, force } => {
            append::append(files, &local, &parse(&path)?, force).await
        }
        FsCommand::Tail { path, lines, follow } => {
            let path = &parse(&path)?;
            match files {
                _ if results.tail(path, lines, follow).await? => Ok(()),
                _ if !follow => tail::tail(store, path, lines).await.map(drop),
                Files::LoggedIn(_) => tail::poll(store, path, lines).await,
                _ => tail::follow(files.online()?, path, lines).await,
            }
        }
        FsCommand::Ls { paths, recursive, .. } if paths.is_empty() => {
            list(store, "/", recursive).await
        }
        FsCommand::Ls { paths, recursive, .. } => {
            each(&paths, async |path| list(store, path, recursive).await).await
        }
        FsCommand::Put { locals, path, recursive, create, force } => {
            put(store, &locals, &path, put::Options { recursive, create, force }).await
        }
        FsCommand::Get { paths, recursive, delete } => {
            results.refuse_awaited(&parse(&paths[0])?).await?;
            download(files.store(), &paths, get::Options { recursive, delete }).await
        }
        FsCommand::Cat { paths } => {
            let show = async |path: &Path| {
                if results.cat(path).await? { Ok(()) } else { cat(store, path).await }
            };
            each(&expand_all(store, &paths).await?, show).await
        }
        FsCommand::Export { .. } => unreachable!("it opens the cluster itself"),
        FsCommand::Cp { paths, to, recursive, force } => {
            let paths = expand_all(store, &paths).await?;
            relocate(store, &paths, &to, relocate::Mode::Copy { recursive }, force).await
        }
        FsCommand::Mv { paths, to, force } => {
            relocate(store, &expand_all(store, &paths).await?, &to, relocate::Mode::Move, force)
                .await
        }
        FsCommand::Tree { path } => tree::tree(store, &parse(&path)?).await,
        FsCommand::Df { format } => statistics(DISKS, format, &target, context).await,
        FsCommand::Cache { format } => statistics(CACHES, format, &target, context).await,
        FsCommand::Du { path } => sizes(store, &parse(&path)?).await,
        FsCommand::Rm { paths, recursive, force } => {
            remove_all(store, &paths, recursive, force).await
        }
        FsCommand::Stat { paths } => {
            each(&expand_all(store, &paths).await?, async |path| stat(store, path).await).await
        }
    }
}

/// Runs `fs get`. If there are several arguments, the last is the destination.
async fn download(
    shared: Arc<dyn ObjectStore>,
    arguments: &[String],
    options: get::Options,
) -> Result<()> {
    let store = &*shared;
    match arguments {
        [paths @ .., last] if !paths.is_empty() => {
            let local = (last != "-").then_some(LocalPath::new(last));
            let paths = expand_all(store, paths).await?;
            match local {
                Some(local) => get(&shared, &paths, Some(local), options).await,
                None => each(&paths, async |path| cat(store, path).await).await,
            }
        }
        paths => get(&shared, &expand_all(store, paths).await?, None, options).await,
    }
}

/// Runs a command whose paths are in a cloud, which needs no cluster. Returns `None` for any other.
async fn run_in_cloud(command: &FsCommand) -> Option<Result<()>> {
    let shared: Arc<dyn ObjectStore> =
        Arc::new(Storage::default().s3(&BTreeMap::new()).qualified());
    let store = &*shared;
    let are_in_cloud = |paths: &[String]| {
        !paths.is_empty() && paths.iter().all(|path| path_of(path).is_some_and(|it| !it.is_empty()))
    };
    Some(match command {
        FsCommand::Put { locals, path, recursive, create, .. } if are_in_cloud(from_ref(path)) => {
            // S3 has no system data.
            let options = put::Options { recursive: *recursive, create: *create, force: true };
            put(store, locals, path, options).await
        }
        &FsCommand::Get { ref paths, recursive, delete } => {
            let is_download = match paths.as_slice() {
                [sources @ .., last] if !sources.is_empty() => {
                    are_in_cloud(sources) && path_of(last).is_none()
                }
                only => are_in_cloud(only),
            };
            if !is_download {
                return refusal(command);
            }
            download(Arc::clone(&shared), paths, get::Options { recursive, delete }).await
        }
        FsCommand::Ls { paths, recursive, .. } if are_in_cloud(paths) => {
            each(paths, async |path| list(store, path, *recursive).await).await
        }
        _ => return refusal(command),
    })
}

/// Refuses a command that has an S3 URL where it needs a path of the cluster or a local one.
fn refusal(command: &FsCommand) -> Option<Result<()>> {
    let paths: Vec<&String> = match command {
        FsCommand::Ls { paths, .. }
        | FsCommand::Get { paths, .. }
        | FsCommand::Cat { paths }
        | FsCommand::Rm { paths, .. }
        | FsCommand::Stat { paths } => paths.iter().collect(),
        FsCommand::Cp { paths, to, .. } | FsCommand::Mv { paths, to, .. } => {
            paths.iter().chain([to]).collect()
        }
        FsCommand::Put { path, .. }
        | FsCommand::Append { path, .. }
        | FsCommand::Tail { path, .. }
        | FsCommand::Tree { path }
        | FsCommand::Du { path }
        | FsCommand::Locate { path }
        | FsCommand::Fsck { path } => vec![path],
        FsCommand::Df { .. } | FsCommand::Cache { .. } | FsCommand::Export { .. } => Vec::new(),
    };
    let text = "S3 URLs work only in `fs put LOCAL… s3://BUCKET/KEY`, `fs get s3://BUCKET/KEY… \
                [LOCAL]` and `fs ls s3://BUCKET/KEY…`, and so do those of Azure and Google";
    paths.iter().any(|path| path_of(path).is_some()).then(|| Err(CliError::new(text.to_owned())))
}

/// Runs `work` on each item. A failure is reported and does not stop the remaining items.
async fn each<T>(all: &[T], mut work: impl AsyncFnMut(&T) -> Result<()>) -> Result<()> {
    let mut result = Ok(());
    for one in all {
        match work(one).await {
            Ok(()) => {}
            Err(error @ (CliError::OutputClosed | CliError::Interrupted)) => return Err(error),
            // With a single item, the caller reports the error.
            Err(error) if all.len() == 1 => return Err(error),
            Err(error) => {
                let _ = error.report();
                result = Err(CliError::Reported);
            }
        }
    }
    result
}

async fn expand_all(store: &dyn ObjectStore, texts: &[String]) -> Result<Vec<Path>> {
    let mut paths = Vec::new();
    for text in texts {
        paths.extend(expand(store, text).await?);
    }
    Ok(paths)
}

/// Lists a directory, a file or the matches of a pattern.
async fn list(store: &dyn ObjectStore, text: &str, recursive: bool) -> Result<()> {
    let paths = expand(store, text).await?;
    let mut lines = Vec::new();
    for path in &paths {
        match entry(store, path).await? {
            None => {
                return Err(CliError::new(format!("no such file or directory: {}", shown(path))));
            }
            Some(Entry::File(meta)) => lines.push(file_line(&meta)),
            Some(Entry::Directory) if recursive => {
                let files = store.list(Some(path)).try_collect::<Vec<_>>().await?;
                lines.extend(files.iter().map(file_line));
            }
            Some(Entry::Directory) if paths.len() > 1 => lines.push(directory_line(path)),
            Some(Entry::Directory) => {
                let listing = store.list_with_delimiter(Some(path)).await?;
                lines.extend(listing.common_prefixes.iter().map(directory_line));
                lines.extend(listing.objects.iter().map(file_line));
            }
        }
    }
    lines.sort();
    lines.dedup();
    write_text(&lines.into_iter().map(|(_, line)| line).collect::<String>())
}

fn directory_line(path: &Path) -> (String, String) {
    (path.to_string(), format!("{:>38}  {}/\n", "", shown(path)))
}

fn file_line(meta: &ObjectMeta) -> (String, String) {
    let time = meta.last_modified.format("%Y-%m-%d %H:%M:%S%.3f");
    (meta.location.to_string(), format!("{:>13}  {time}  {}\n", meta.size, shown(&meta.location)))
}

async fn cat(store: &dyn ObjectStore, path: &Path) -> Result<()> {
    let path = file(store, path).await?.location;
    show_content(store.get(&path).await?).await
}

/// Writes the content of a file to standard output.
async fn show_content(content: GetResult) -> Result<()> {
    let (mut pieces, mut stdout) = (content.into_stream(), Stdout::new());
    while let Some(piece) = pieces.try_next().await? {
        stdout.write_piece(&piece)?;
    }
    stdout.finish()
}

async fn stat(store: &dyn ObjectStore, path: &Path) -> Result<()> {
    let path = file(store, path).await?.location;
    let options = GetOptions::new().with_head(true);
    let GetResult { meta, attributes, .. } = store.get_opts(&path, options).await?;
    let time = meta.last_modified.format("%Y-%m-%d %H:%M:%S%.3f");
    let mut lines = format!(
        "path      {}\nsize      {}\nmodified  {time}\netag      {}\n",
        shown(&meta.location),
        meta.size,
        meta.e_tag.unwrap_or_default()
    );
    for (name, value) in &attributes {
        // Writing into a string does not fail.
        let _ = writeln!(lines, "attribute {name:?} = {}", escape::line(value.as_ref()));
    }
    write_text(&lines)
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::paths::parse;
    use super::put::Options;
    use super::*;

    const PART_BYTES: usize = 4 << 20;
    const RECURSIVE: get::Options = get::Options { recursive: true, delete: false };

    fn path(text: &str) -> Vec<Path> {
        vec![parse(text).unwrap()]
    }

    #[tokio::test]
    async fn files_go_in_and_come_out_whole() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let directory = tempfile::tempdir().unwrap();
        for size in [0, 5, PART_BYTES - 1, PART_BYTES, PART_BYTES + 1, 2 * PART_BYTES] {
            let local = directory.path().join("local");
            let bytes: Vec<u8> = (0..size).map(|at| (at / 7) as u8).collect();
            std::fs::write(&local, &bytes).unwrap();
            for create in [false, true] {
                let how = Options { create, ..Options::default() };
                put(&store, from_ref(&local), &format!("/to/{create}/{size}/"), how).await.unwrap();
                let to = format!("to/{create}/{size}/local");
                let back = directory.path().join("back");
                get(&store, &path(&to), Some(&back), get::Options::default()).await.unwrap();
                assert_eq!(std::fs::read(&back).unwrap(), bytes, "{size} bytes");
                assert!(
                    put(&store, from_ref(&local), &to, Options { create: true, ..how })
                        .await
                        .is_err()
                );
            }
        }
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 2);
    }

    #[tokio::test]
    async fn a_file_that_is_not_there_cannot_be_removed_or_fetched() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let directory = tempfile::tempdir().unwrap();
        assert!(remove_all(&store, &["/nothing".into()], false, false).await.is_err());
        assert!(remove_all(&store, &["/nothing".into()], true, false).await.is_err());
        assert!(get(&store, &path("/nothing"), Some(directory.path()), RECURSIVE).await.is_err());
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn a_directory_is_removed_only_when_asked_for() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        for path in ["d/1", "d/e/2", "d2/3"] {
            store.put(&Path::from(path), "x".into()).await.unwrap();
        }
        assert!(remove_all(&store, &["/d".into()], false, false).await.is_err());
        remove_all(&store, &["/d".into()], true, false).await.unwrap();
        let left = store.list(None).map_ok(|meta| meta.location.to_string());
        assert_eq!(left.try_collect::<Vec<_>>().await.unwrap(), ["d2/3"]);
    }

    #[tokio::test]
    async fn files_and_directories_are_copied_and_moved() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        for path in ["d/1", "d/e/2", "f"] {
            store.put(&Path::from(path), path.to_owned().into()).await.unwrap();
        }
        let copy = |recursive| relocate::Mode::Copy { recursive };
        relocate(&store, &path("/f"), "/g", copy(false), false).await.unwrap();
        assert!(relocate(&store, &path("/d"), "/new", copy(false), false).await.is_err());
        relocate(&store, &path("/d"), "/new", copy(true), false).await.unwrap();
        let both = [path("/f"), path("/new")].concat();
        relocate(&store, &both, "/d", relocate::Mode::Move, false).await.unwrap();
        assert!(relocate(&store, &path("/d"), "/d/d", relocate::Mode::Move, false).await.is_err());
        let listed = store.list(None).map_ok(|meta| meta.location.to_string());
        let mut listed = listed.try_collect::<Vec<_>>().await.unwrap();
        listed.sort();
        assert_eq!(listed, ["d/1", "d/e/2", "d/f", "d/new/1", "d/new/e/2", "g"]);
    }

    #[tokio::test]
    async fn directories_are_copied_whole_both_ways() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let directory = tempfile::tempdir().unwrap();
        let here = directory.path();
        std::fs::create_dir_all(here.join("d/e/f")).unwrap();
        for name in ["d/1", "d/e/2", "d/e/f/3", "g"] {
            std::fs::write(here.join(name), name).unwrap();
        }
        let locals = [here.join("d"), here.join("g")];
        assert!(put(&store, &locals, "/to", Options::default()).await.is_err());
        let how = Options { recursive: true, ..Options::default() };
        put(&store, &locals, "/to", how).await.unwrap();
        put(&store, &locals[..1], "/as", how).await.unwrap();
        let listed = store.list(None).map_ok(|meta| meta.location.to_string());
        let mut listed = listed.try_collect::<Vec<_>>().await.unwrap();
        listed.sort();
        let expected = ["as/1", "as/e/2", "as/e/f/3", "to/d/1", "to/d/e/2", "to/d/e/f/3", "to/g"];
        assert_eq!(listed, expected);
        std::fs::create_dir(here.join("back")).unwrap();
        let back = here.join("back");
        let both = [path("/to/d"), path("/to/g")].concat();
        assert!(get(&store, &both, Some(&back), get::Options::default()).await.is_err());
        get(&store, &both, Some(&back), RECURSIVE).await.unwrap();
        get(&store, &path("/as"), Some(&here.join("new")), RECURSIVE).await.unwrap();
        for name in ["d/1", "d/e/2", "d/e/f/3", "g"] {
            assert_eq!(std::fs::read_to_string(back.join(name)).unwrap(), name);
        }
        assert_eq!(std::fs::read_to_string(here.join("new/e/f/3")).unwrap(), "d/e/f/3");
        assert!(get(&store, &both, Some(LocalPath::new("g")), RECURSIVE).await.is_err());
    }
}
