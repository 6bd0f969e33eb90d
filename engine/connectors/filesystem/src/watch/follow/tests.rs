//! Tests of following logs as they grow and rotate.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;
use rainstorm_core::Result;
use rainstorm_core::connector::{Divisible, PieceSize, Read, Split, SplitState, Watch};
use rainstorm_core::storage::Storage;
use rainstorm_core::testing::rows_as_text;
use rainstorm_core::time::{Clock, SimulatedClock};
use rainstorm_formats::RECORD_BYTES_MAX;
use rainstorm_table::options::Options;
use rainstorm_table::table_root::TableRoot;

use super::LogFollower;
use crate::FilesystemSource;
use crate::source::position::Position;
use crate::source::testing::Files;
use crate::watch::monitor::{Poller, unknown};

/// The rows read from a log, each a single string.
struct Followed {
    files: Files,
    path: &'static str,
    clock: Arc<SimulatedClock>,
    watch: LogFollower,
    /// The format and further options of the table.
    options: Vec<(&'static str, &'static str)>,
    rows: Vec<String>,
}

impl Followed {
    fn new(path: &'static str) -> Self {
        let files = Files::new(&[]);
        std::fs::create_dir(files.directory.path().join("t")).unwrap();
        let clock = Arc::new(SimulatedClock::new(0));
        let watch = watch(&files, path, &clock, unknown(false));
        Self { files, path, clock, watch, options: vec![("format", "csv")], rows: Vec::new() }
    }

    fn source(&self) -> FilesystemSource {
        let options =
            [&[("path", self.path), ("source.follow", "true")][..], &*self.options].concat();
        self.files.source(&options, "s STRING", "s STRING")
    }

    fn log(&self, name: &str) -> PathBuf {
        self.files.directory.path().join("t").join(name)
    }

    fn append(&self, text: &str) {
        let file = OpenOptions::new().append(true).create(true).open(self.log("a.log"));
        file.unwrap().write_all(text.as_bytes()).unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        std::fs::rename(self.log(from), self.log(to)).unwrap();
    }

    /// Sets the modification time of a file: a test is faster than the file system's clock.
    fn modified(&self, name: &str, seconds: u64) {
        let time = std::time::UNIX_EPOCH + Duration::from_secs(seconds);
        File::open(self.log(name)).unwrap().set_modified(time).unwrap();
    }

    /// Reads the new data, in pieces of a few bytes.
    async fn read(&mut self) -> Result<()> {
        self.clock.advance_to(self.clock.now_ms() + 1000);
        let found = self.watch.look().await?;
        self.read_found(found).await
    }

    async fn read_found(&mut self, found: Vec<Split>) -> Result<()> {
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

fn watch(files: &Files, path: &str, clock: &Arc<SimulatedClock>, known: Vec<Split>) -> LogFollower {
    let root = TableRoot::resolve(path, &Storage::local(files.directory.path()).unwrap()).unwrap();
    let poller = Poller::new(Arc::clone(clock) as _, Duration::from_secs(1));
    let options = [("path", path), ("format", "csv"), ("source.follow", "true")];
    let options = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let mut known = known.into_iter().map(SplitState::unread).collect();
    LogFollower::new(root, poller, Options::parse(&options).unwrap(), &mut known).unwrap()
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
        assert_eq!(followed.rows, ["one", "two", "three"], "{path}");
        // A writer that has the old file open still appends to it.
        let mut old = OpenOptions::new().append(true).open(followed.log("a.log.1")).unwrap();
        old.write_all(b"late\n").unwrap();
        followed.read().await.unwrap();
        assert_eq!(followed.rows[3..], ["late"], "{path}");
    }
}

#[tokio::test]
async fn a_log_that_is_truncated_is_read_from_its_start() {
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
        followed.append("next\n");
        followed.read().await.unwrap();
        assert_eq!(followed.rows, ["one", "next"]);
    }
}

#[tokio::test]
async fn a_log_that_is_rewritten_with_the_same_beginning_is_continued() {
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
    // Simulates inode reuse: the same identity with another name and content.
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
        // Whether the current file has been listed.
        let mut is_seen = false;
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
                // Loggers rotate between lines.
                Event::Rotate if line.is_empty() && is_seen => {
                    rotated += 1;
                    is_seen = false;
                    let name = format!("a.log.{rotated}");
                    std::fs::rename(followed.log("a.log"), followed.log(&name)).unwrap();
                }
                Event::Rotate => {}
                Event::Read => {
                    runtime.block_on(followed.read()).unwrap();
                    is_seen = followed.log("a.log").exists();
                }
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
            assert_eq!(followed.rows, ["one", "two", first], "{path}");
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

#[tokio::test]
async fn a_log_without_a_line_is_followed_through_its_rotation() {
    for path in ["file:///t/a.log", "file:///t/*.log", "file:///t"] {
        for (before, after, is_copied) in
            [("", "one\n", false), ("o", "ne\n", false), ("", "one\n", true)]
        {
            let mut followed = Followed::new(path);
            followed.append(before);
            followed.modified("a.log", 100);
            followed.read().await.unwrap();
            followed.restore();
            followed.append(after);
            if is_copied {
                std::fs::copy(followed.log("a.log"), followed.log("a.log.1")).unwrap();
            } else {
                followed.rename("a.log", "a.log.1");
            }
            std::fs::write(followed.log("a.log"), "two\n").unwrap();
            followed.read().await.unwrap();
            followed.read().await.unwrap();
            assert_eq!(followed.rows, ["one", "two"], "{path} {before} {is_copied}");
        }
    }
}

#[tokio::test]
async fn a_copy_of_a_log_that_is_not_truncated_is_not_read() {
    let mut followed = Followed::new("file:///t/a.log");
    followed.append("");
    followed.modified("a.log", 100);
    followed.read().await.unwrap();
    followed.append("one\n");
    std::fs::copy(followed.log("a.log"), followed.log("a.log.1")).unwrap();
    std::fs::write(followed.log("a.log.8080"), "of another program\n").unwrap();
    followed.append("two\n");
    followed.read().await.unwrap();
    assert_eq!(followed.rows, ["one", "two"]);
}

#[tokio::test]
async fn a_log_that_is_rotated_twice_between_looks_is_read_in_order() {
    let mut followed = Followed::new("file:///t/a.log");
    std::fs::write(followed.log("a.log.3"), "before the job\n").unwrap();
    followed.modified("a.log.3", 50);
    followed.append("one\n");
    followed.modified("a.log", 100);
    followed.read().await.unwrap();
    for (line, name) in [("two\n", "a.log.2"), ("three\n", "a.log.1")] {
        followed.append(line);
        followed.modified("a.log", 200);
        followed.rename("a.log", name);
    }
    followed.append("four\n");
    followed.modified("a.log", 200);
    followed.restore();
    followed.read().await.unwrap();
    assert_eq!(followed.rows, ["one", "two", "three", "four"]);
}

#[tokio::test]
async fn logs_are_not_missed_after_a_look_between_a_rotation_and_the_next_log() {
    for is_restored in [false, true] {
        let mut followed = Followed::new("file:///t/a.log");
        followed.append("one\n");
        followed.modified("a.log", 100);
        followed.read().await.unwrap();
        followed.rename("a.log", "a.log-20240101");
        followed.read().await.unwrap();
        for (line, day) in [("two\n", 2), ("three\n", 3)] {
            followed.append(line);
            followed.modified("a.log", 100 * day);
            followed.rename("a.log", &format!("a.log-2024010{day}"));
        }
        followed.append("four\n");
        if is_restored {
            followed.restore();
        }
        followed.read().await.unwrap();
        assert_eq!(followed.rows, ["one", "two", "three", "four"]);
    }
}

#[tokio::test]
async fn a_rotation_may_replace_the_file_of_the_one_before() {
    for path in ["file:///t/a.log", "file:///t"] {
        let mut followed = Followed::new(path);
        for line in ["one\n", "two\n", "three\n", "four\n"] {
            followed.append(line);
            followed.read().await.unwrap();
            followed.rename("a.log", "a.log.1");
        }
        assert_eq!(followed.rows, ["one", "two", "three", "four"], "{path}");
    }
}

#[tokio::test]
async fn a_file_outside_the_table_with_the_identity_of_a_removed_log_is_not_read() {
    for content in ["", "one\n"] {
        let mut followed = Followed::new("file:///t/a.log");
        followed.append(content);
        followed.read().await.unwrap();
        followed.rename("a.log", "other.txt");
        std::fs::write(followed.log("other.txt"), "foreign\n").unwrap();
        followed.read().await.unwrap();
        assert_eq!(followed.rows.concat(), content.trim());
    }
}

#[tokio::test]
async fn a_new_log_waits_for_the_rest_of_the_rotated_one() {
    let mut followed = Followed::new("file:///t/a.log");
    followed.append("one\n");
    let first = followed.watch.look().await.unwrap();
    followed.watch.add(&first);
    followed.append("two\n");
    followed.rename("a.log", "a.old");
    followed.append("three\n");
    followed.read().await.unwrap();
    assert!(followed.rows.is_empty(), "the first line is still being cut");
    let position = Position { byte: 4, lines: 1, ..Position::parse(&first[0].position).unwrap() };
    followed.watch.cut(&first[0].id, &position.print(), false);
    followed.clock.advance_to(10_000);
    let found = followed.watch.look().await.unwrap();
    assert_eq!(found.iter().map(|it| &it.id).collect::<Vec<_>>(), ["t/a.old", "t/a.log"]);
    assert!(found.iter().all(|split| followed.watch.sequence(split) == "t/a.log"));
    let rank = |split: &Split| Position::parse(&split.position).unwrap().rank;
    assert!(rank(&first[0]) < rank(&found[0]) && rank(&found[0]) < rank(&found[1]));
}

#[tokio::test]
async fn the_hole_that_truncation_leaves_is_skipped() {
    for format in ["csv", "json"] {
        for (is_copied, looks_between) in
            [(true, true), (true, false), (false, true), (false, false)]
        {
            let mut followed = Followed::new("file:///t/a.log");
            followed.options = vec![("format", format)];
            let mut writer = File::create(followed.log("a.log")).unwrap();
            let mut expected = Vec::new();
            for round in 1..=3 {
                for number in 0..2 {
                    let text = format!("{round}.{number}{}", "x".repeat(50));
                    let line =
                        if format == "csv" { text.clone() } else { format!(r#"{{"s":"{text}"}}"#) };
                    writeln!(writer, "{line}").unwrap();
                    expected.push(text);
                    followed.read().await.unwrap();
                    followed.restore();
                }
                if is_copied {
                    let copy = followed.log(&format!("a.log.{round}"));
                    std::fs::copy(followed.log("a.log"), copy).unwrap();
                }
                writer.set_len(0).unwrap();
                if looks_between {
                    followed.read().await.unwrap();
                }
            }
            assert_eq!(followed.rows, expected, "{format} {is_copied} {looks_between}");
        }
    }
}

#[tokio::test]
async fn lines_that_are_truncated_after_they_were_found_come_from_the_copy() {
    for (before, after) in [("", "3\n"), ("", "longer line\n"), ("zero\n", "a much longer line\n")]
    {
        let mut followed = Followed::new("file:///t/a.log");
        followed.append(before);
        followed.modified("a.log", 100);
        followed.read().await.unwrap();
        followed.append("one\ntwo\n");
        followed.modified("a.log", 200);
        followed.clock.advance_to(10_000);
        let found = followed.watch.look().await.unwrap();
        std::fs::copy(followed.log("a.log"), followed.log("a.log.1")).unwrap();
        std::fs::write(followed.log("a.log"), after).unwrap();
        followed.read_found(found).await.unwrap();
        followed.read().await.unwrap();
        let expected = format!("{before}one\ntwo\n{after}");
        assert_eq!(followed.rows, expected.lines().collect::<Vec<_>>());
    }
}

#[tokio::test]
async fn a_record_past_the_limit_is_refused_or_skipped_once() {
    let long = format!("one\n\"{}", "x".repeat(RECORD_BYTES_MAX + (2 << 20)));
    let mut followed = Followed::new("file:///t/a.log");
    followed.append(&long);
    let error = followed.read().await.unwrap_err().to_string();
    assert!(error.starts_with("/t/a.log:2: it is longer than 16 MiB"), "{error}");

    let mut followed = Followed::new("file:///t/a.log");
    followed.options.push(("on-error", "skip"));
    for text in [long.as_str(), "\"\ntwo\n", "three\n"] {
        followed.append(text);
        followed.read().await.unwrap();
        followed.restore();
    }
    assert_eq!(followed.rows, ["one", "two", "three"]);
}

#[test]
fn positions_of_a_newer_version_are_refused() {
    let files = Files::new(&[]);
    let root = TableRoot::resolve("file:///t", &Storage::local(files.directory.path()).unwrap());
    let poller = Poller::new(Arc::new(SimulatedClock::new(0)), Duration::from_secs(1));
    let options = [("path", "file:///t"), ("format", "csv")];
    let options = options.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let split = Split { position: r#"{"version":2}"#.to_owned(), ..unknown(true).remove(0) };
    let (options, mut splits) =
        (Options::parse(&options).unwrap(), vec![SplitState::unread(split)]);
    let error =
        LogFollower::new(root.unwrap(), poller, options, &mut splits).unwrap_err().to_string();
    assert!(error.contains("the positions of followed logs: it has version 2"), "{error}");
}
