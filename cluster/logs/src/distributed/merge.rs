//! Puts the lines of all nodes in the order of their times.

use std::collections::VecDeque;

use uuid::Uuid;

use super::source::{Answer, Source};
use crate::search::Found;

/// What all sources have said before they were asked, in order.
#[derive(Debug)]
pub struct Merge {
    sources: Vec<Merging>,
    /// Whose line came last.
    last: Option<usize>,
}

#[derive(Debug)]
struct Merging {
    source: Source,
    lines: VecDeque<Found>,
    /// The number of the line behind those that came.
    next: u64,
    /// Whether only new lines follow, or none.
    has_ended: bool,
}

/// What comes next.
#[derive(Debug)]
pub enum Merged {
    Line(Found),
    /// Matches, to be added up.
    Count(u64),
    /// Why lines of a node may be missing.
    Trouble(String, String),
    /// Why lines of a node cannot be read, now or later, and how many at least.
    Damage(String, String, u64),
}

impl Merge {
    pub fn new(sources: Vec<Source>) -> Self {
        let merging =
            |source| Merging { source, lines: VecDeque::new(), next: 0, has_ended: false };
        Self { sources: sources.into_iter().map(merging).collect(), last: None }
    }

    /// Returns what comes next; `None` once all has been said.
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
        // What is around a match stays with it.
        let same = self.last.filter(|index| first(index).is_some_and(|line| !line.is_apart));
        let waiting = (0..self.sources.len()).filter(|index| first(index).is_some());
        let index = same
            .or_else(|| waiting.min_by_key(|index| first(index).map(|line| line.record.time_us)))?;
        self.last = Some(index);
        self.sources[index].lines.pop_front().map(Merged::Line)
    }

    /// Returns whose line came last.
    pub fn last_node(&self) -> Uuid {
        self.last.map(|index| self.sources[index].source.uuid).unwrap_or_default()
    }

    /// Returns the sources, which may go on, with the numbers of the lines behind those that came.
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
    async fn lines_come_by_their_times_and_stay_with_those_around_them() {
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
