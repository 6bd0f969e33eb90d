//! Tab completion of keywords, names, settings, connector options and paths.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rainstorm_core::escape;
use rainstorm_planner::settings::Settings;
use reedline::{Completer, CompletionResult, Span, Suggestion};

use super::table_options;
use crate::cli::session::{KnownNames, NameCache};

const KEYWORDS: &str = "ALTER AND ARRAY AS ASC BETWEEN BIGINT BOOLEAN BY CASE CAST CONFLICT COUNT \
    CREATE CUMULATE DATE DECIMAL DEFAULT DELETE DESC DESCRIBE DESCRIPTOR DISTINCT DO DOUBLE DROP \
    ELSE END ENFORCED EXECUTE EXISTS EXPLAIN FALSE FILTER FLOAT FLUSH FOR FROM FULL FUNCTION \
    FUNCTIONS GROUP HAVING HOP HOUR IF IN INDEX INNER INSERT INT INTERVAL INTO IS JOBS JOIN KEY \
    LEFT LIKE LIMIT MAP METADATA MINUTE NOT NOTHING NULL OF OFFSET ON OR ORDER OVER OVERWRITE \
    PARTITIONED PRIMARY PURGE RESET RETURNING RIGHT ROW SECOND SELECT SESSION SET SHOW STATEMENT \
    STRING SYSTEM_TIME TABLE TABLES TEMPORARY THEN TIMESTAMP TRUE TUMBLE UNDROP UNION UPDATE USING VALUES \
    VARCHAR VIEW VIEWS VIRTUAL WATERMARK WHEN WHERE WITH";

/// Keywords that are followed by a parenthesis.
const CALLED: [&str; 6] = ["CAST", "COUNT", "CUMULATE", "DESCRIPTOR", "HOP", "TUMBLE"];

/// The backslash commands.
const COMMANDS: &str = "\\? \\d \\d+ \\df \\dt \\dv \\e \\h \\i \\ls \\o \\q \\timing \\x";

/// Completes the word before the cursor.
pub(super) struct SqlCompleter {
    names: NameCache,
    /// Whether the last Tab was part of pasted text.
    is_pasted: Arc<AtomicBool>,
}

impl SqlCompleter {
    pub(super) fn new(names: NameCache, is_pasted: Arc<AtomicBool>) -> Self {
        Self { names, is_pasted }
    }
}

/// The candidates for the text before the cursor.
#[derive(Debug, Default, PartialEq, Eq)]
struct Candidates {
    /// The byte offset at which a candidate replaces the text.
    start: usize,
    values: Vec<String>,
}

impl Candidates {
    /// Drops values with control characters. The editor would print them as they are, and an
    /// escaped name would be another name.
    fn printable(mut self) -> Self {
        self.values.retain(|value| !value.contains(escape::is_control));
        self
    }
}

impl Completer for SqlCompleter {
    fn complete(&mut self, line: &str, position: usize) -> CompletionResult {
        let mut candidates = if self.is_pasted.load(Ordering::Relaxed) {
            Candidates { start: position, values: vec!["\t".to_owned()] }
        } else if let Some(found) = sdfs_paths(&line[..position], |path| self.names.entries(path)) {
            found.printable()
        } else {
            candidates(line, position, &self.names.known()).printable()
        };
        let completes = !candidates.values.is_empty() && candidates.values != ["\t"];
        if candidates.values.is_empty() {
            // A menu without values would stay open, and take the next key for a choice.
            candidates.values.push(line[candidates.start..position].to_owned());
        }
        let suggestion = |value: String| Suggestion {
            append_whitespace: completes && !value.ends_with(['(', '/', '.']),
            value,
            span: Span::new(candidates.start, position),
            ..Suggestion::default()
        };
        CompletionResult::fresh(candidates.values.into_iter().map(suggestion).collect::<Vec<_>>())
    }
}

fn candidates(text: &str, position: usize, known: &KnownNames) -> Candidates {
    let before = &text[..position];
    let line = before.rsplit('\n').next().unwrap_or(before);
    if let Some(quote) = open_quote(before) {
        let start = quote + 1;
        let values = quoted(text, &before[..quote], &before[start..], known);
        return Candidates { start, values };
    }
    if let Some(argument) = argument(line.trim_start()) {
        let start = position - argument.1.len();
        return Candidates { start, values: complete_argument(argument, known) };
    }
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '\\';
    let start = before.rfind(|c| !is_word(c));
    let start = start.map_or(0, |at| at + before[at..].chars().next().map_or(1, char::len_utf8));
    let (before, word) = before.split_at(start);
    Candidates { start, values: complete_word(text, before, word, known) }
}

/// Completes an `sdfs:///` URL in quotes, or the argument of `\ls`. `entries` lists a directory.
fn sdfs_paths(before: &str, entries: impl FnOnce(&str) -> Vec<String>) -> Option<Candidates> {
    let (typed, quote) = match open_quote(before) {
        Some(quote) => (Some(&before[quote + 1..]).filter(|url| url.starts_with("sdfs:///"))?, "'"),
        None => (argument(before.trim_start()).filter(|(command, _)| *command == "\\ls")?.1, ""),
    };
    let (directory, name) = typed.split_at(typed.rfind('/').map_or(0, |slash| slash + 1));
    let is_offered = |entry: &String| {
        entry.starts_with(name) && !(name.is_empty() && entry.starts_with(['_', '.']))
    };
    let complete = |entry: String| {
        format!("{directory}{entry}{}", if entry.ends_with('/') { "" } else { quote })
    };
    let values = entries(directory).into_iter().filter(is_offered).map(complete).collect();
    Some(Candidates { start: before.len() - typed.len(), values })
}

/// Returns the offset of the opening quote, if the cursor is in a string literal.
fn open_quote(before: &str) -> Option<usize> {
    let mut open = None;
    for (at, _) in before.match_indices('\'') {
        open = if open.is_some() { None } else { Some(at) };
    }
    open
}

/// Returns a command and what has been typed of its argument.
fn argument(line: &str) -> Option<(&str, &str)> {
    let (command, argument) = line.split_once(' ')?;
    command.starts_with('\\').then(|| (command, argument.trim_start()))
}

fn complete_argument((command, argument): (&str, &str), known: &KnownNames) -> Vec<String> {
    match command {
        "\\d" | "\\d+" => with_prefix(argument, known.tables.keys()),
        "\\i" | "\\o" => paths(argument),
        "\\x" => with_prefix(argument, ["auto", "off", "on"]),
        "\\timing" => with_prefix(argument, ["off", "on"]),
        _ => Vec::new(),
    }
}

/// Returns the candidates that start with `word`, ignoring case.
fn with_prefix<T: AsRef<str>>(word: &str, all: impl IntoIterator<Item = T>) -> Vec<String> {
    let begins = |candidate: &str| {
        candidate.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
    };
    let all = all.into_iter().filter(|candidate| begins(candidate.as_ref()));
    all.map(|candidate| candidate.as_ref().to_owned()).collect()
}

/// Returns whether a table name is expected next.
fn wants_table(before: &str) -> bool {
    let last = before.split_whitespace().next_back().unwrap_or_default();
    let words = ["FROM", "JOIN", "INTO", "OVERWRITE", "TABLE", "VIEW", "DESCRIBE", "UPDATE"];
    before.ends_with(char::is_whitespace) && words.iter().any(|it| last.eq_ignore_ascii_case(it))
}

/// Returns columns, tables, functions and keywords, the latter two in the case of the word.
fn complete_word(text: &str, before: &str, word: &str, known: &KnownNames) -> Vec<String> {
    if word.starts_with('\\') {
        return with_prefix(word, COMMANDS.split_whitespace());
    }
    if wants_table(before) {
        return with_prefix(word, known.tables.keys());
    }
    if let Some(qualified) = before.strip_suffix('.') {
        let is_name = |c: char| c.is_alphanumeric() || c == '_';
        let table = qualified.rsplit(|c| !is_name(c)).next().unwrap_or_default();
        let own = known.tables.get(table).cloned();
        return with_prefix(
            word,
            own.unwrap_or_else(|| columns(text, known).into_iter().collect()),
        );
    }
    let mut found = with_prefix(word, columns(text, known));
    if word.is_empty() {
        // Without a prefix, only the columns of tables in the statement are worth offering.
        return if names_tables(text, known) { found } else { Vec::new() };
    }
    found.extend(with_prefix(word, known.tables.keys()));
    let lower = word.chars().any(char::is_lowercase);
    let cased = |text: String| if lower { text.to_lowercase() } else { text };
    let functions = with_prefix(word, &known.functions).into_iter();
    let keywords = with_prefix(word, KEYWORDS.split_whitespace());
    let is_function = |name: &String| !keywords.contains(name);
    found.extend(functions.filter(is_function).map(|name| cased(name) + "("));
    let called = |word: String| if CALLED.contains(&&*word) { word + "(" } else { word };
    found.extend(keywords.into_iter().map(|word| cased(called(word))));
    found
}

/// Returns the columns of each table that `text` mentions.
fn tables_of<'a>(text: &str, known: &'a KnownNames) -> Vec<&'a Vec<String>> {
    let words: BTreeSet<_> = text.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
    let tables = known.tables.iter().filter(|(name, _)| words.contains(name.as_str()));
    tables.map(|(_, columns)| columns).collect()
}

fn names_tables(text: &str, known: &KnownNames) -> bool {
    !tables_of(text, known).is_empty()
}

/// Returns the columns of the tables that `text` mentions, or of all tables if it mentions none.
fn columns(text: &str, known: &KnownNames) -> BTreeSet<String> {
    let mut tables = tables_of(text, known);
    if tables.is_empty() {
        tables = known.tables.values().collect();
    }
    tables.into_iter().flatten().cloned().collect()
}

/// Completes a string literal: a setting after SET, a key in WITH, or a value of either.
fn quoted(text: &str, before: &str, word: &str, known: &KnownNames) -> Vec<String> {
    let before = before.trim_end();
    let closed = |values: Vec<String>| {
        let close = |value: String| if value.ends_with(['/', '.']) { value } else { value + "'" };
        values.into_iter().map(close).collect::<Vec<_>>()
    };
    let last = before.split_whitespace().next_back().unwrap_or_default();
    if last.eq_ignore_ascii_case("SET") || last.eq_ignore_ascii_case("RESET") {
        return closed(with_prefix(word, &known.settings));
    }
    if let Some(before) = before.strip_suffix('=') {
        let key = before.trim_end().trim_end_matches('\'').rsplit('\'').next();
        let key = key.unwrap_or_default();
        if table_options::is_path(text, key) {
            return closed(paths(word));
        }
        let mut values = with_prefix(word, table_options::values(text, key));
        values.extend(with_prefix(word, Settings::choices(key)));
        return closed(values);
    }
    let upper = before.to_uppercase();
    if upper.strip_suffix("FROM").is_some_and(|rest| rest.trim_end().ends_with("METADATA")) {
        return closed(with_prefix(word, table_options::metadata_keys(text)));
    }
    if ["FROM", "JOIN", "DESCRIBE"].iter().any(|keyword| last.eq_ignore_ascii_case(keyword)) {
        return closed(paths(word));
    }
    if !before.ends_with(['(', ',']) || !(upper.contains("WITH") || upper.contains("OPTIONS")) {
        return Vec::new();
    }
    closed(with_prefix(word, table_options::keys(text)))
}

/// Completes a local path. Directories end with a slash.
fn paths(typed: &str) -> Vec<String> {
    let typed = typed.trim_start_matches('\'');
    let local = typed.strip_prefix("file://").unwrap_or(typed);
    if local.contains("://") {
        return Vec::new();
    }
    let name = local.rfind('/').map_or(0, |slash| slash + 1);
    let directory = if name == 0 { "." } else { &local[..name] };
    let before = &typed[..typed.len() - (local.len() - name)];
    let Ok(items) = std::fs::read_dir(directory) else { return Vec::new() };
    let mut found = Vec::new();
    for item in items.flatten() {
        let Ok(file) = item.file_name().into_string() else { continue };
        let hidden = file.starts_with('.') && !local[name..].starts_with('.');
        if file.starts_with(&local[name..]) && !hidden {
            let slash = if item.path().is_dir() { "/" } else { "" };
            found.push(format!("{before}{file}{slash}"));
        }
    }
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> NameCache {
        let flights: &[&str] = &["flight", "airport", "dep_delay"];
        let fleet: &[&str] = &["tail", "model"];
        let tables = [("flights", flights), ("Fleet", fleet)];
        NameCache::of(&tables, &["FLOOR", "FIRST_VALUE"], &["parallelism.default", "state.ttl"])
    }

    #[test]
    fn paths_of_sdfs_are_completed_from_their_directory() {
        let complete = |before| {
            let entries = |directory: &str| {
                assert!(directory.ends_with("/out/"), "{directory}");
                ["_commits/", "sales/", "sales.csv"].map(str::to_owned).to_vec()
            };
            sdfs_paths(before, entries).map(|found| (found.start, found.values.join(" ")))
        };
        let quoted = "sdfs:///out/sales/ sdfs:///out/sales.csv'";
        assert_eq!(complete("FROM 'sdfs:///out/"), Some((6, quoted.to_owned())));
        assert_eq!(complete("\\ls /out/sales."), Some((4, "/out/sales.csv".to_owned())));
        assert_eq!(complete("FROM 'out/"), None);
    }

    #[test]
    fn a_name_with_control_characters_is_not_offered() {
        let names = NameCache::of(&[("ta\x1b[2J", &[]), ("tb", &[])], &[], &[]);
        let candidates = candidates("SELECT * FROM t", 15, &names.known());
        assert_eq!(candidates.printable().values, ["tb"]);
    }

    /// Completes at the `|` of a text.
    fn check(text: &str) -> String {
        let position = text.find('|').expect("a cursor");
        let text = text.replace('|', "");
        let names = names();
        let candidates = candidates(&text, position, &names.known());
        candidates.values.join(" ")
    }

    #[test]
    fn keywords_and_names_are_completed_in_the_case_of_the_word() {
        assert_eq!(check("fl|"), "flight Fleet flights floor( float flush");
        assert_eq!(check("SEL|"), "SELECT");
        assert_eq!(check("sel|"), "select");
        assert_eq!(check("SELECT FIRS|"), "FIRST_VALUE(");
        assert_eq!(check("SELECT cou|"), "count(");
        assert_eq!(check("SELECT |"), "");
    }

    #[test]
    fn after_from_tables_are_offered_and_elsewhere_columns_of_those_that_are_named() {
        assert_eq!(check("SELECT * from |"), "Fleet flights");
        assert_eq!(check("SELECT * from flights JOIN fle|"), "Fleet");
        assert_eq!(check("SELECT | FROM flights"), "airport dep_delay flight");
        assert_eq!(check("SELECT m| FROM flights"), "map metadata minute");
        assert_eq!(check("SELECT Fleet.|, 1 FROM flights"), "tail model");
        assert_eq!(check("SELECT f.d| FROM flights f"), "dep_delay");
        assert_eq!(check("\\d F|"), "Fleet flights");
    }

    #[test]
    fn options_and_settings_are_completed_in_quotes() {
        assert_eq!(check("SET '|"), "parallelism.default' state.ttl'");
        assert_eq!(check("SET 'par|"), "parallelism.default'");
        let with = "CREATE TABLE t (a INT) WITH (";
        assert_eq!(check(&format!("{with}'conn|")), "connector'");
        assert_eq!(check(&format!("{with}'connector' = 'file|")), "filesystem'");
        let datagen = format!("{with}'connector' = 'datagen', ");
        assert_eq!(check(&format!("{datagen}'r|")), "rows-per-second'");
        assert_eq!(check(&format!("{datagen}'f|")), "fields.");
        assert_eq!(check(&format!("{datagen}'fields.a.kind' = '|")), "random' sequence'");
        assert_eq!(check(&format!("{datagen}'scan.p|")), "scan.parallelism'");
        let files = format!("{with}'connector' = 'filesystem', ");
        assert_eq!(
            check(&format!("{files}'format'='p|")),
            "parquet' protobuf' protobuf-confluent'"
        );
        assert_eq!(
            check(&format!("{files}'format'='json', 'json.f|")),
            "json.fail-on-missing-field'"
        );
        assert_eq!(check("CREATE TABLE t (a STRING METADATA FROM 'file.n|"), "file.name'");
        assert_eq!(check("SET 'execution.runtime-mode' = '|"), "streaming' batch' automatic'");
        assert_eq!(check("SET 'parallelism.default' = '|"), "");
        assert_eq!(check("SELECT 'fl|"), "");
    }

    #[test]
    fn commands_and_their_arguments_are_completed() {
        assert_eq!(check("\\t|"), "\\timing");
        assert_eq!(check("\\timing o|"), "off on");
        assert_eq!(check("\\x a|"), "auto");
    }

    #[test]
    fn paths_are_completed_from_the_disk() {
        let directory = tempfile::tempdir().unwrap();
        let here = directory.path().display();
        std::fs::create_dir(directory.path().join("data")).unwrap();
        for name in ["dates.sql", ".hidden", "other"] {
            std::fs::write(directory.path().join(name), "").unwrap();
        }
        assert_eq!(check(&format!("\\i {here}/da|")), format!("{here}/data/ {here}/dates.sql"));
        assert_eq!(check(&format!("\\o {here}/.|")), format!("{here}/.hidden"));
        let path = format!("WITH ('path' = 'file://{here}/o|");
        assert_eq!(check(&path), format!("file://{here}/other'"));
        assert_eq!(check("WITH ('path' = 'sdfs:///|"), "");
    }

    #[test]
    fn the_word_before_the_cursor_is_replaced() {
        let is_pasted = Arc::new(AtomicBool::new(false));
        let mut completer = SqlCompleter::new(NameCache::default(), Arc::clone(&is_pasted));
        let result = completer.complete("SELECT ä, hav", 14);
        let spans: Vec<_> = result.suggestions().iter().map(|it| it.span).collect();
        assert_eq!(spans, [Span::new(11, 14)]);
        let result = completer.complete("(selec", 6);
        assert_eq!(result.suggestions()[0].value, "select");
        // What leaves the line as it is.
        let result = completer.complete("nothing", 7);
        let (span, value) = (result.suggestions()[0].span, result.suggestions()[0].value.clone());
        assert_eq!((span, &*value), (Span::new(0, 7), "nothing"));
        is_pasted.store(true, Ordering::Relaxed);
        let result = completer.complete("SEL", 3);
        assert_eq!(result.suggestions()[0].value, "\t");
    }
}
