//! Parses backslash commands and their aliases.

use std::path::PathBuf;

use crate::cli::output::Expanded;

/// The text of `\?`.
pub(super) const HELP: &str = "\
\\d            list tables and views
\\dt           same as \\d
\\dv           list views
\\d NAME       show the columns of a table or view
\\d+ NAME      show its columns and its CREATE statement
\\df           list functions
\\e            edit the last statement in $EDITOR, then run it
\\h STATEMENT  explain a statement, such as CREATE TABLE
\\i FILE       run a SQL script; its paths are relative to its directory
\\ls [PATH]    list a directory of SDFS
\\o [FILE]     write results to FILE, or to standard output again
\\x            toggle expanded display (also \\x on, \\x off and \\x auto)
\\timing       toggle timing of statements (also \\timing on and \\timing off)
\\?            show this help (also help)
\\q            quit (also quit, exit and Ctrl-D)

Statements end with ; and may span lines. Tab completes names and paths.
Ctrl-C cancels the running query, or clears the line.
Long results are paged with $PAGER or less. An empty PAGER turns paging off.
Try: SHOW TABLES; SHOW JOBS; SHOW FUNCTIONS; EXPLAIN SELECT …; SET;
";

/// A parsed input: SQL or a backslash command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Input<'a> {
    Sql(&'a str),
    /// A command that stands for a fixed statement.
    List(&'static str),
    Describe {
        name: &'a str,
        with_definition: bool,
    },
    /// Lists a path of SDFS.
    Files(&'a str),
    /// Shows the manual's section about a statement.
    Explain(&'a str),
    Edit,
    Include(PathBuf),
    /// Redirects results to a file, or back to standard output.
    Output(Option<PathBuf>),
    /// Sets the expanded display mode; `None` toggles it.
    Expanded(Option<Expanded>),
    /// Turns timing on or off; `None` toggles it.
    Timing(Option<bool>),
    Help,
    Quit,
    Unknown(String),
}

/// Commands that need no backslash.
const WORDS: [&str; 3] = ["help", "quit", "exit"];

impl<'a> Input<'a> {
    pub(crate) fn parse(text: &'a str) -> Self {
        let text = text.trim();
        if !Self::is_command(text) {
            return Self::Sql(text);
        }
        let text = text.trim_end_matches(';').trim_end();
        let (command, argument) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let argument = Some(argument.trim()).filter(|argument| !argument.is_empty());
        match (command.to_lowercase().as_str(), argument) {
            ("\\d" | "\\d+" | "\\dt" | ".tables", None) => Self::List("SHOW TABLES;"),
            ("\\dv", None) => Self::List("SHOW VIEWS;"),
            ("\\df", None) => Self::List("SHOW FUNCTIONS;"),
            ("\\d", Some(name)) => Self::Describe { name, with_definition: false },
            ("\\d+" | ".schema", Some(name)) => Self::Describe { name, with_definition: true },
            ("\\ls", path) => Self::Files(path.unwrap_or("/").trim_matches('\'')),
            ("\\h", Some(statement)) => Self::Explain(statement),
            ("\\e", None) => Self::Edit,
            ("\\i", Some(file)) => Self::Include(path(file)),
            ("\\i", None) => Self::Unknown("\\i requires a file name".into()),
            ("\\o", file) => Self::Output(file.map(path)),
            ("\\x", None) => Self::Expanded(None),
            ("\\x", Some("on")) => Self::Expanded(Some(Expanded::On)),
            ("\\x", Some("off")) => Self::Expanded(Some(Expanded::Off)),
            ("\\x", Some("auto")) => Self::Expanded(Some(Expanded::Auto)),
            ("\\x", Some(_)) => Self::Unknown("\\x expects on, off or auto".into()),
            ("\\timing", None) => Self::Timing(None),
            ("\\timing", Some("on")) => Self::Timing(Some(true)),
            ("\\timing", Some("off")) => Self::Timing(Some(false)),
            ("\\timing", Some(_)) => Self::Unknown("\\timing expects on or off".into()),
            ("\\?" | "\\h" | "help" | ".help" | "?", _) => Self::Help,
            ("\\q" | "quit" | "exit" | ".quit" | ".exit", None) => Self::Quit,
            _ => Self::Unknown(format!("invalid command '{text}'")),
        }
    }

    /// Returns whether a line is a command, which needs no semicolon. No SQL statement begins with
    /// a backslash, a dot, a question mark or one of [`WORDS`].
    pub(crate) fn is_command(text: &str) -> bool {
        let text = text.trim();
        let word = text.trim_end_matches(';').trim_end();
        text.starts_with(['\\', '.', '?']) || WORDS.iter().any(|it| word.eq_ignore_ascii_case(it))
    }

    /// Returns the text before a `\q` on the last of several lines. `\q` quits even in the middle
    /// of a statement.
    pub(crate) fn before_quit(text: &str) -> Option<&str> {
        let (before, last) = text.trim_end().rsplit_once('\n')?;
        (last.trim() == "\\q").then_some(before)
    }
}

fn path(text: &str) -> PathBuf {
    text.trim_matches('\'').into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_distinguished_from_sql() {
        let describe = |with_definition| Input::Describe { name: "flights", with_definition };
        assert_eq!(Input::parse(" SELECT 1; "), Input::Sql("SELECT 1;"));
        for tables in ["\\d", "\\dt", ".tables", "\\d;"] {
            assert_eq!(Input::parse(tables), Input::List("SHOW TABLES;"));
        }
        assert_eq!(Input::parse("\\df"), Input::List("SHOW FUNCTIONS;"));
        assert_eq!(Input::parse("\\d flights;"), describe(false));
        assert_eq!(Input::parse("\\d+ flights"), describe(true));
        assert_eq!(Input::parse("\\i 'a b.sql'"), Input::Include("a b.sql".into()));
        assert_eq!(Input::parse("\\o r.txt"), Input::Output(Some("r.txt".into())));
        assert_eq!(Input::parse("\\o"), Input::Output(None));
        assert_eq!(Input::parse("\\x"), Input::Expanded(None));
        assert_eq!(Input::parse("\\x auto"), Input::Expanded(Some(Expanded::Auto)));
        assert_eq!(Input::parse("\\timing"), Input::Timing(None));
        assert_eq!(Input::parse("\\timing off;"), Input::Timing(Some(false)));
        for help in ["\\?", "help", "HELP;", "?"] {
            assert_eq!(Input::parse(help), Input::Help);
        }
        for quit in ["\\q", "quit", "EXIT;", ".exit"] {
            assert_eq!(Input::parse(quit), Input::Quit);
        }
        for unknown in ["\\timing maybe", "\\x maybe", "\\i", "\\nothing", ".nothing"] {
            assert!(matches!(Input::parse(unknown), Input::Unknown(_)), "{unknown}");
        }
    }

    #[test]
    fn all_commands_are_in_the_help() {
        for command in ["\\d", "\\dt", "\\df", "\\d+", "\\e", "\\i", "\\o", "\\x", "\\timing"] {
            assert!(HELP.split_whitespace().any(|word| word == command), "{command}");
        }
        assert!(HELP.lines().all(|line| line.chars().count() < 80));
    }

    #[test]
    fn an_unfinished_statement_can_be_left() {
        assert_eq!(Input::before_quit("SELECT 1\n  + 2\n \\q\n"), Some("SELECT 1\n  + 2"));
        assert_eq!(Input::before_quit("SELECT 1\n\\quit"), None);
        assert_eq!(Input::before_quit("\\q"), None);
    }

    #[test]
    fn only_sql_needs_a_semicolon() {
        assert!(
            Input::is_command("\\d t") && Input::is_command("quit") && Input::is_command("help")
        );
        assert!(!Input::is_command("SELECT") && !Input::is_command("help me"));
    }
}
