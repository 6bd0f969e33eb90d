//! Tests of files that are added to a table while it is read.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rainstorm_core::connector::{Split, SplitState, Watch};
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::storage::Storage;
use rainstorm_core::time::{Clock, Instant, SimulatedClock, TimestampMs};
use rainstorm_table::table_root::TableRoot;

use super::{DirectoryMonitor, Poller, unknown, version_of};
use crate::source::testing::{Files, read_split, write};

const SECOND: Duration = Duration::from_secs(1);
/// Long after every file was written.
const LATER: TimestampMs = 1 << 42;

struct Watched {
    files: Files,
    clock: Arc<SimulatedClock>,
    watch: DirectoryMonitor,
}

impl Watched {
    fn new(files: Files, now: TimestampMs, splits: Vec<Split>) -> Self {
        let root =
            TableRoot::resolve("file:///t", &Storage::local(files.directory.path()).unwrap());
        let clock = Arc::new(SimulatedClock::new(now));
        let mut splits = splits.into_iter().map(SplitState::unread).collect();
        let watch = DirectoryMonitor::new(
            root.unwrap(),
            Poller::new(Arc::clone(&clock) as _, SECOND),
            &mut splits,
        );
        assert!(splits.is_empty(), "{splits:?}");
        Self { files, clock, watch: watch.unwrap() }
    }

    /// Polls as soon as the interval allows, and records the discovered files as known.
    async fn look(&self) -> Vec<String> {
        self.clock.advance_to(self.clock.now_ms() + 1000);
        let found = self.watch.look().await.unwrap();
        self.watch.add(&found);
        found.into_iter().map(|split| split.id.replace("t/", "")).collect()
    }

    fn write(&self, name: &str, content: &str) {
        write(self.files.directory.path(), &format!("t/{name}"), content.as_bytes());
    }

    fn path(&self, name: &str) -> std::path::PathBuf {
        self.files.directory.path().join("t").join(name)
    }
}

fn modify(path: &Path, seconds: u64) {
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
    std::fs::File::options().write(true).open(path).unwrap().set_modified(time).unwrap();
}

#[tokio::test]
async fn new_files_come_once_and_in_the_order_of_their_times() {
    let watched = Watched::new(Files::new(&[]), LATER, unknown(false));
    assert!(watched.look().await.is_empty(), "the directory is not there yet");
    for (name, seconds) in [("c", 2), ("b", 1), ("a", 2), ("sub/d", 3), (".hidden", 1), ("_x", 1)] {
        watched.write(name, "1\n");
        modify(&watched.path(name), seconds);
    }
    assert_eq!(watched.look().await, ["b", "a", "c", "sub/d"]);
    assert!(watched.look().await.is_empty());
    watched.write("e", "1\n");
    let known = watched.watch.splits();
    let restored = Watched::new(watched.files, LATER, known);
    assert_eq!(restored.look().await, ["e"]);
    // A file that is removed and reappears counts as a new file.
    std::fs::remove_file(restored.path("a")).unwrap();
    assert!(restored.look().await.is_empty() && restored.look().await.is_empty());
    restored.write("a", "1\n");
    assert_eq!(restored.look().await, ["a"]);
}

#[tokio::test]
async fn a_file_is_taken_when_nobody_writes_it_and_stays_as_it_is() {
    let watched = Watched::new(Files::new(&[("t/a", b"1\n")]), 0, unknown(false));
    assert!(watched.look().await.is_empty(), "somebody may be copying it");
    watched.write("a", "1\n2\n");
    assert!(watched.look().await.is_empty(), "somebody was");
    watched.write("empty", "");
    assert_eq!(watched.look().await, ["a"]);
    assert!(watched.look().await.is_empty(), "nothing is in it yet");
    watched.write("a", "1\n2\n3\n");
    watched.clock.advance_to(LATER);
    let error = watched.watch.look().await.unwrap_err().to_string();
    assert!(error.starts_with("file '/t/a' has changed after it was discovered"), "{error}");
    // Also if the file changed while the job was stopped.
    let known = watched.watch.splits();
    let restored = Watched::new(watched.files, LATER, known);
    assert_eq!(restored.watch.look().await.unwrap_err().to_string(), error);
}

#[tokio::test]
async fn a_hundred_thousand_known_files_are_twelve_bytes_each() {
    let watched = Watched::new(Files::new(&[]), LATER, unknown(false));
    let name = |n| Split { id: format!("t/part-{n}.csv"), position: String::new() };
    let splits: Vec<_> = (0..100_000).map(name).collect();
    watched.watch.add(&splits);
    let bytes: usize = watched.watch.splits().iter().map(|split| split.position.len()).sum();
    assert!(bytes < 100_000 * 12 * 4 / 3 + 100, "{bytes}");
}

/// A clock whose wall-clock time can be adjusted.
#[derive(Debug)]
struct ClockThatIsSet {
    clock: SimulatedClock,
    ahead_ms: AtomicI64,
}

#[async_trait::async_trait]
impl Clock for ClockThatIsSet {
    fn now_ms(&self) -> TimestampMs {
        self.clock.now_ms() + self.ahead_ms.load(Ordering::Relaxed)
    }

    fn instant(&self) -> Instant {
        self.clock.instant()
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        self.clock.instant_at(time - self.ahead_ms.load(Ordering::Relaxed))
    }

    async fn sleep_until(&self, deadline: Instant) {
        self.clock.sleep_until(deadline).await;
    }
}

#[tokio::test]
async fn a_clock_that_is_set_makes_no_file_complete() {
    let files = Files::new(&[]);
    let root = TableRoot::resolve("file:///t", &Storage::local(files.directory.path()).unwrap());
    let (clock, ahead_ms) = (SimulatedClock::new(LATER), AtomicI64::new(0));
    let clock = Arc::new(ClockThatIsSet { clock, ahead_ms });
    let mut splits = unknown(false).into_iter().map(SplitState::unread).collect();
    let poller = Poller::new(Arc::clone(&clock) as _, SECOND);
    let watch = DirectoryMonitor::new(root.unwrap(), poller, &mut splits).unwrap();
    let look = async || {
        clock.clock.advance_to(clock.clock.now_ms() + 1000);
        watch.look().await.unwrap().len()
    };
    assert_eq!(look().await, 0);
    write(files.directory.path(), "t/a", b"1\n");
    modify(&files.directory.path().join("t/a"), clock.now_ms() as u64 / 1000);
    clock.ahead_ms.store(6 * 3_600_000, Ordering::Relaxed);
    assert_eq!(look().await, 0, "it may still be written");
    assert_eq!(look().await, 1);
}

#[tokio::test]
async fn a_directory_that_was_away_is_not_read_again() {
    let watched =
        Watched::new(Files::new(&[("t/a", b"1\n"), ("t/b", b"1\n")]), LATER, unknown(false));
    assert_eq!(watched.look().await, ["a", "b"]);
    let away = watched.files.directory.path().join("away");
    std::fs::rename(watched.path(""), &away).unwrap();
    assert!(watched.look().await.is_empty() && watched.look().await.is_empty());
    std::fs::rename(away, watched.path("")).unwrap();
    watched.write("b", "22\n");
    assert_eq!(watched.look().await, ["b"]);
}

#[tokio::test]
async fn a_file_that_is_renamed_is_not_read_again() {
    for begin in [unknown(false), DirectoryMonitor::unknown(false)] {
        let watched = Watched::new(Files::new(&[("t/a.new", b"1\n")]), LATER, begin);
        assert_eq!(watched.look().await, ["a.new"]);
        std::fs::rename(watched.path("a.new"), watched.path("a.csv")).unwrap();
        watched.write("b.csv", "1\n");
        assert_eq!(watched.look().await, ["b.csv"]);
        let known = watched.watch.splits();
        std::fs::rename(watched.path("a.csv"), watched.path("done.csv")).unwrap();
        let restored = Watched::new(watched.files, LATER, known);
        for _ in 0..3 {
            assert!(restored.look().await.is_empty());
        }
    }
}

#[tokio::test]
async fn a_renamed_file_stays_with_the_worker_that_took_it() {
    let mut files = Files::new(&[]);
    let names = || (0..20).map(|number| format!("t/{number}.new"));
    names().for_each(|name| write(files.directory.path(), &name, b"1\n"));
    let mut workers: Vec<_> =
        DirectoryMonitor::unknown(false).chunks(8).map(<[_]>::to_vec).collect();
    let mut found = 0;
    for round in 0..2 {
        for splits in &mut workers {
            let watched = Watched::new(files, LATER, splits.clone());
            found += watched.look().await.len();
            (*splits, files) = (watched.watch.splits(), watched.files);
        }
        assert_eq!(found, 20, "round {round}");
        for path in names().map(|name| files.directory.path().join(name)).filter(|_| round == 0) {
            std::fs::rename(&path, path.with_extension("csv")).unwrap();
        }
    }
}

#[tokio::test]
async fn an_upload_that_pauses_under_a_temporary_name_is_read_when_it_is_complete() {
    let files = Files::new(&[("t/a.csv.part", b"1\n"), ("t/old.TMP", b"1\n")]);
    let watched = Watched::new(files, 1_000_000, DirectoryMonitor::unknown(false));
    modify(&watched.path("a.csv.part"), 990);
    modify(&watched.path("old.TMP"), 402);
    assert!(watched.look().await.is_empty());
    assert_eq!(watched.look().await, ["old.TMP"], "ten minutes have passed");
    watched.write("a.csv.part", "1\n2\n");
    modify(&watched.path("a.csv.part"), 1001);
    std::fs::rename(watched.path("a.csv.part"), watched.path("a.csv")).unwrap();
    assert_eq!(watched.look().await, ["a.csv"]);
}

#[tokio::test]
async fn a_file_that_is_renamed_before_it_is_opened_is_read() {
    let watched = Watched::new(Files::new(&[("t/a.new", b"1\n")]), LATER, unknown(true));
    let found = watched.watch.look().await.unwrap();
    std::fs::rename(watched.path("a.new"), watched.path("a.csv")).unwrap();
    let options = [("path", "file:///t"), ("format", "csv"), ("source.monitor-interval", "1 s")];
    let source = watched.files.source(&options, "n INT", "n INT");
    assert_eq!(read_split(&source, &found[0]).await.unwrap(), ["1"]);
}

#[tokio::test]
async fn a_list_of_version_1_is_resumed_and_a_newer_one_is_refused() {
    let files = Files::new(&[("t/a", b"1\n"), ("t/b", b"1\n")]);
    let root = TableRoot::resolve("file:///t", &Storage::local(files.directory.path()).unwrap());
    let root = root.unwrap();
    // The version of a file has its inode, so these bytes cannot be a constant.
    let (name, version) = (hash_bytes(b"t/a"), version_of(&root.files().await.unwrap()[0]));
    let known = BASE64_STANDARD.encode([&name.to_le_bytes()[..], &version.to_le_bytes()].concat());
    let shard = |number: u64| Split {
        id: format!("/new files/{number} of 16"),
        position: if name % 16 == number { known.clone() } else { String::new() },
    };
    let old: Vec<_> = (0..16).map(shard).collect();
    let watched = Watched::new(files, LATER, old.clone());
    assert_eq!(watched.watch.splits(), old);
    assert_eq!(watched.look().await, ["b"]);

    let newer = Split { position: r#"{"version":4}"#.to_owned(), ..shard(0) };
    let poller = Poller::new(watched.clock, SECOND);
    let error =
        DirectoryMonitor::new(root, poller, &mut vec![SplitState::unread(newer)]).unwrap_err();
    assert!(error.to_string().contains("the list of monitored files: it has version 4"), "{error}");
}
