//! Logs that are read while they grow.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;

use super::FilesystemSource;
use super::log_watch::LogWatch;
use super::options::Options;
use super::place::Place;
use super::source_tests::Files;
use super::watch::{Pace, unknown};
use crate::Result;
use crate::connector::{Divisible, PieceSize, Read, Split, SplitState, Watch};
use crate::format::testing::rows_as_text;
use crate::storage::Storage;
use crate::time::{Clock, SimulatedClock};

/// What is read of a log, whose rows are a text each.
struct Followed {
    files: Files,
    path: &'static str,
    clock: Arc<SimulatedClock>,
    watch: LogWatch,
    rows: Vec<String>,
}

impl Followed {
    fn new(path: &'static str) -> Self {
        let files = Files::new(&[]);
        std::fs::create_dir(files.directory.path().join("t")).unwrap();
        let clock = Arc::new(SimulatedClock::new(0));
        let watch = watch(&files, path, &clock, unknown(false));
        Self { files, path, clock, watch, rows: Vec::new() }
    }

    fn source(&self) -> FilesystemSource {
        let options = [("path", self.path), ("format", "csv"), ("source.follow", "true")];
        self.files.source(&options, "s STRING", "s STRING")
    }

    fn log(&self, name: &str) -> PathBuf {
        self.files.directory.path().join("t").join(name)
    }

    fn append(&self, text: &str) {
        let file = OpenOptions::new().append(true).create(true).open(self.log("a.log"));
        file.unwrap().write_all(text.as_bytes()).unwrap();
    }

    /// Reads what has come, in pieces of a few bytes.
    async fn read(&mut self) -> Result<()> {
        self.clock.advance_to(self.clock.now_ms() + 1000);
        let found = self.watch.look().await?;
        self.watch.add(&found);
        let size = PieceSize { readers: 1, bytes: 1..=5 };
        for split in found {
            let mut pieces = self.source().pieces(&split, size.clone()).await?;
            while pieces.has_more() {
                let (_, mut reader) = pieces.next().await?;
                self.watch.cut(&split.id, &pieces.position(), pieces.has_more());
                while let Read::Rows(rows) = reader.read().await? {
                    self.rows.extend(rows_as_text(&rows));
                }
            }
        }
        Ok(())
    }

    fn restore(&mut self) {
        self.watch = watch(&self.files, self.path, &self.clock, self.watch.splits());
    }
}

fn watch(files: &Files, path: &str, clock: &Arc<SimulatedClock>, known: Vec<Split>) -> LogWatch {
    let place = Place::resolve(path, &Storage::local(files.directory.path()).unwrap()).unwrap();
    let pace = Pace::new(Arc::clone(clock) as _, Duration::from_secs(1));
    let options = [("path", path), ("format", "csv"), ("source.follow", "true")];
    let options = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let mut known = known.into_iter().map(SplitState::unread).collect();
    LogWatch::new(place, pace, Options::parse(&options).unwrap(), &mut known).unwrap()
}

#[tokio::test]
async fn whole_lines_are_read_as_they_come() {
    let mut followed = Followed::new("file:///t/a.log");
    followed.read().await.unwrap();
    followed.append("one\ntw");
    followed.read().await.unwrap();
    assert_eq!(followed.rows, ["one"]);
    followed.append("o\n\"thr\n");
    followed.read().await.unwrap();
    assert_eq!(followed.rows, ["one", "two"], "a line feed in quotes ends no record");
    followed.append("ee\"\n");
    followed.read().await.unwrap();
    assert_eq!(followed.rows, ["one", "two", "thr\nee"]);
}

#[tokio::test]
async fn a_log_that_is_rotated_is_read_to_its_end() {
    for path in ["file:///t/a.log", "file:///t/*.log", "file:///t"] {
        let mut followed = Followed::new(path);
        followed.append("one\n");
        followed.read().await.unwrap();
        followed.append("two\n");
        std::fs::rename(followed.log("a.log"), followed.log("a.log.1")).unwrap();
        followed.append("three\n");
        followed.restore();
        followed.read().await.unwrap();
        // Both were written within a millisecond.
        followed.rows[1..].sort_unstable_by_key(|row| row == "three");
        assert_eq!(followed.rows, ["one", "two", "three"], "{path}");
        // Who has the old one open still writes into it.
        let mut old = OpenOptions::new().append(true).open(followed.log("a.log.1")).unwrap();
        old.write_all(b"late\n").unwrap();
        followed.read().await.unwrap();
        assert_eq!(followed.rows[3..], ["late"], "{path}");
    }
}

#[tokio::test]
async fn a_log_that_is_truncated_begins_anew() {
    let mut followed = Followed::new("file:///t/a.log");
    followed.append("one\ntwo\n");
    followed.read().await.unwrap();
    File::create(followed.log("a.log")).unwrap();
    followed.append("3\n");
    followed.read().await.unwrap();
    assert_eq!(followed.rows, ["one", "two", "3"]);
}

#[tokio::test]
async fn a_log_that_is_replaced_otherwise_is_an_error() {
    for other in ["other\nthings\n", "two\n"] {
        let mut followed = Followed::new("file:///t/a.log");
        followed.append("one\n");
        followed.read().await.unwrap();
        std::fs::write(followed.log("a.log"), other).unwrap();
        let error = followed.read().await.unwrap_err().to_string();
        assert!(error.starts_with("file '/t/a.log' was replaced"), "{error}");
        std::fs::remove_file(followed.log("a.log")).unwrap();
        followed.read().await.unwrap();
        followed.append("anew\n");
        followed.read().await.unwrap();
        assert_eq!(followed.rows, ["one", "anew"]);
    }
}

#[tokio::test]
async fn a_log_that_is_written_anew_with_its_beginning_goes_on() {
    let mut followed = Followed::new("file:///t/a.log");
    followed.append("one\n");
    followed.read().await.unwrap();
    std::fs::write(followed.log("new"), "one\ntwo\n").unwrap();
    std::fs::rename(followed.log("new"), followed.log("a.log")).unwrap();
    followed.read().await.unwrap();
    assert_eq!(followed.rows, ["one", "two"]);
}

#[tokio::test]
async fn a_new_log_may_get_the_identity_of_one_that_was_removed() {
    let mut followed = Followed::new("file:///t");
    followed.append("one\n");
    followed.read().await.unwrap();
    // As if: the file is the same, its name and its content are others.
    std::fs::rename(followed.log("a.log"), followed.log("b.log")).unwrap();
    std::fs::write(followed.log("b.log"), "two\n").unwrap();
    followed.read().await.unwrap();
    assert_eq!(followed.rows, ["one", "two"]);
}

/// What happens to a log.
#[derive(Debug, Clone)]
enum Event {
    Append(String),
    Rotate,
    Read,
    Restore,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => "(abcd|é){1,2}(\n(abcd|é){1,2}){0,2}\n?".prop_map(Event::Append),
        1 => Just(Event::Rotate),
        2 => Just(Event::Read),
        1 => Just(Event::Restore),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn every_line_comes_once(events in prop::collection::vec(event(), 1..40)) {
        let mut followed = Followed::new("file:///t/a.log");
        let (mut lines, mut line, mut rotated) = (Vec::new(), String::new(), 0);
        // How many lines there were before this file.
        let mut before = 0;
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let end = [Event::Append("end\n".to_owned()), Event::Read];
        for event in events.into_iter().chain(end) {
            match event {
                Event::Append(text) => {
                    followed.append(&text);
                    for part in text.split_inclusive('\n') {
                        line += part.trim_end_matches('\n');
                        if part.ends_with('\n') {
                            lines.push(std::mem::take(&mut line));
                        }
                    }
                }
                // Loggers rotate between lines. A log that nobody has seen under its name is lost.
                Event::Rotate if line.is_empty() && followed.rows.len() > before => {
                    rotated += 1;
                    before = lines.len();
                    let name = format!("a.log.{rotated}");
                    std::fs::rename(followed.log("a.log"), followed.log(&name)).unwrap();
                    runtime.block_on(followed.read()).unwrap();
                }
                Event::Rotate => {}
                Event::Read => runtime.block_on(followed.read()).unwrap(),
                Event::Restore => followed.restore(),
            }
        }
        prop_assert_eq!(followed.rows, lines);
    }
}

#[tokio::test]
async fn the_last_line_of_a_rotated_log_needs_no_end() {
    let mut log = Followed::new("file:///t/a.log");
    log.append("one\nlast");
    log.read().await.unwrap();
    std::fs::rename(log.log("a.log"), log.log("a.log.1")).unwrap();
    log.append("two\nhalf");
    for _ in 0..20 {
        log.read().await.unwrap();
    }
    assert_eq!(log.rows, ["one", "two", "last"]);
}

#[tokio::test]
async fn a_log_that_is_copied_and_emptied_has_each_line_once() {
    for path in ["file:///t/a.log", "file:///t"] {
        for first in ["3", "longer than what was read"] {
            let mut followed = Followed::new(path);
            followed.append("one\n");
            followed.read().await.unwrap();
            followed.append("two\n");
            std::fs::copy(followed.log("a.log"), followed.log("a.log.1")).unwrap();
            std::fs::write(followed.log("a.log"), format!("{first}\n")).unwrap();
            for _ in 0..2 {
                followed.restore();
                followed.read().await.unwrap();
            }
            followed.rows.sort();
            assert_eq!(followed.rows, [first, "one", "two"], "{path}");
        }
    }
}

#[tokio::test]
async fn a_copy_waits_for_its_log_to_be_emptied() {
    let mut followed = Followed::new("file:///t");
    followed.append("one\n");
    followed.read().await.unwrap();
    std::fs::copy(followed.log("a.log"), followed.log("a.log-2024-01-31")).unwrap();
    File::open(followed.log("a.log-2024-01-31"))
        .unwrap()
        .set_modified(std::time::UNIX_EPOCH)
        .unwrap();
    followed.read().await.unwrap();
    std::fs::write(followed.log("a.log"), "2\n").unwrap();
    for _ in 0..8 {
        followed.read().await.unwrap();
    }
    assert_eq!(followed.rows, ["one", "2"]);
}
