//! Merges the lines of all nodes by time.

use std::collections::VecDeque;

use uuid::Uuid;

use super::source::{Answer, Source};
use crate::search::Found;

/// Merges the existing lines of all sources in time order. It stops before lines that arrive live.
#[derive(Debug)]
pub struct Merge {
    sources: Vec<Merging>,
    /// The source of the last line.
    last: Option<usize>,
}

#[derive(Debug)]
struct Merging {
    source: Source,
    lines: VecDeque<Found>,
    /// The number that follows the last line received.
    next: u64,
    /// Whether the source has ended or has switched to live lines.
    has_ended: bool,
}

/// An item of the merged stream.
#[derive(Debug)]
pub enum Merged {
    /// The next line in time order.
    Line(Found),
    /// A partial count of matches.
    Count(u64),
    /// A node's name, and why some of its lines may be missing.
    Trouble(String, String),
    /// A node's name, why some of its lines are permanently unreadable, and a lower bound of their
    /// number.
    Damage(String, String, u64),
}

impl Merge {
    /// Starts merging `sources`.
    pub fn new(sources: Vec<Source>) -> Self {
        let merging =
            |source| Merging { source, lines: VecDeque::new(), next: 0, has_ended: false };
        Self { sources: sources.into_iter().map(merging).collect(), last: None }
    }

    /// Returns the next item, or `None` at the end.
    pub async fn next(&mut self) -> Option<Merged> {
        for merging in &mut self.sources {
            while merging.lines.is_empty() && !merging.has_ended {
                match merging.source.answers.recv().await {
                    Some(Answer::Lines(lines, next)) => {
                        merging.lines.extend(lines);
                        merging.next = merging.next.max(next);
                    }
                    Some(Answer::Count(count)) => return Some(Merged::Count(count)),
                    Some(Answer::Trouble(trouble)) => {
                        return Some(Merged::Trouble(merging.source.name.clone(), trouble));
                    }
                    Some(Answer::Damage(text, lines)) => {
                        return Some(Merged::Damage(merging.source.name.clone(), text, lines));
                    }
                    Some(Answer::Lost) => {
                        let trouble = "it has stopped answering".to_owned();
                        return Some(Merged::Trouble(merging.source.name.clone(), trouble));
                    }
                    Some(Answer::Live(next)) => {
                        merging.next = merging.next.max(next);
                        merging.has_ended = true;
                    }
                    None => merging.has_ended = true,
                }
            }
        }
        let first = |index: &usize| self.sources[*index].lines.front();
        // Context lines stay together with their match.
        let same = self.last.filter(|index| first(index).is_some_and(|line| !line.is_apart));
        let waiting = (0..self.sources.len()).filter(|index| first(index).is_some());
        let index = same
            .or_else(|| waiting.min_by_key(|index| first(index).map(|line| line.record.time_us)))?;
        self.last = Some(index);
        self.sources[index].lines.pop_front().map(Merged::Line)
    }

    /// Returns the node of the last line.
    pub fn last_node(&self) -> Uuid {
        self.last.map_or_default(|index| self.sources[index].source.uuid)
    }

    /// Returns the sources for following, each with the number of its next line.
    pub fn into_sources(self) -> impl Iterator<Item = (Source, u64)> {
        self.sources.into_iter().map(|merging| (merging.source, merging.next))
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;
    use crate::{Level, Record, Text};

    fn line(text: &str, time_us: i64, is_apart: bool) -> Found {
        let text = Text::new(format_args!("{text}"));
        let record = Record { time_us, level: Level::Info, target: "test".into(), text };
        Found { node: "node".into(), number: time_us as u64, record, is_match: true, is_apart }
    }

    #[tokio::test]
    async fn lines_merge_by_time_and_stay_with_their_context() {
        let mut sources = Vec::new();
        for lines in [
            vec![line("a", 1, true), line("d", 9, true)],
            vec![line("b", 2, true), line("b+", 8, false), line("c", 8, true)],
            vec![],
        ] {
            let (sender, answers) = mpsc::channel(9);
            for line in lines {
                let next = line.number + 1;
                sender.send(Answer::Lines(vec![line], next)).await.unwrap();
            }
            sender.send(Answer::Live(7)).await.unwrap();
            sources.push(Source { name: "node".into(), uuid: Uuid::nil(), answers });
        }
        let (mut merge, mut shown) = (Merge::new(sources), Vec::new());
        while let Some(Merged::Line(line)) = merge.next().await {
            shown.push(line.record.text.line().to_owned());
        }
        assert_eq!(shown.join(" "), "a b b+ c d");
        assert_eq!(merge.into_sources().map(|(_, next)| next).collect::<Vec<_>>(), [10, 9, 7]);
    }
}
