//! Configures the line editor: key bindings, completion menu, history and prompt.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crossterm::event::{Event, KeyEvent};
use rainstorm_planner::Planner;
use reedline::{
    ColumnarMenu, EditMode, Emacs, FileBackedHistory, KeyCode, KeyModifiers, MenuBuilder,
    PromptEditMode, Reedline, ReedlineEvent, ReedlineMenu, ReedlineRawEvent, ValidationResult,
    Validator, default_emacs_keybindings,
};

use super::complete::SqlCompleter;
use super::history::MaskingHistory;
use crate::cli::session::{Input, NameCache};
use crate::cli::stderr::write_stderr;

const HISTORY_LINES: usize = 10_000;
const MENU: &str = "completion_menu";
/// Characters other than letters and digits that occur in names, settings and paths.
const WORD: &str = "_.-/\\";

pub(super) fn editor(names: NameCache) -> Reedline {
    let mut keys = default_emacs_keybindings();
    let complete = ReedlineEvent::UntilFound(vec![
        ReedlineEvent::Menu(MENU.to_owned()),
        ReedlineEvent::MenuNext,
    ]);
    keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, complete);
    // The prompt decides whether Ctrl-D quits or deletes, because that depends on the buffer.
    let leave = ReedlineEvent::ExecuteHostCommand(String::new());
    keys.add_binding(KeyModifiers::CONTROL, KeyCode::Char('d'), leave);
    keys.add_binding(KeyModifiers::CONTROL, KeyCode::Char('j'), ReedlineEvent::Enter);
    let menu = ReedlineMenu::EngineCompleter(Box::new(
        ColumnarMenu::default().with_name(MENU).with_word_chars(WORD),
    ));
    let is_pasted = Arc::new(AtomicBool::new(false));
    let mut editor = Reedline::create()
        .with_edit_mode(Box::new(Keys {
            emacs: Emacs::new(keys),
            tab: None,
            is_pasted: Arc::clone(&is_pasted),
        }))
        .with_completer(Box::new(SqlCompleter::new(names, is_pasted)))
        .with_partial_completions(true)
        .with_quick_completions(true)
        .with_menu(menu)
        .with_validator(Box::new(StatementValidator));
    if let Some(home) = std::env::home_dir() {
        let path = home.join(".rainstorm_history");
        match FileBackedHistory::with_file(HISTORY_LINES, path) {
            Ok(history) => editor = editor.with_history(Box::new(MaskingHistory(history))),
            Err(error) => write_stderr(&format!("warning: cannot save the history: {error}\n")),
        }
    }
    editor
}

/// Emacs key bindings that detect a pasted Tab. Reedline parses all pending keys before it acts on
/// any, so a Tab that is followed at once by another key is known to be pasted.
struct Keys {
    emacs: Emacs,
    /// When Tab arrived, if it was the last key.
    tab: Option<Instant>,
    is_pasted: Arc<AtomicBool>,
}

/// Keys that arrive closer together than this were pasted.
const PASTE_INTERVAL: Duration = Duration::from_millis(5);

impl EditMode for Keys {
    fn parse_event(&mut self, event: ReedlineRawEvent) -> ReedlineEvent {
        let event = Event::from(event);
        if matches!(event, Event::Key(KeyEvent { code: KeyCode::Tab, .. })) {
            self.tab = Some(Instant::now());
            self.is_pasted.store(false, Ordering::Relaxed);
        } else if let Some(tab) = self.tab.take() {
            self.is_pasted.store(tab.elapsed() < PASTE_INTERVAL, Ordering::Relaxed);
        }
        match ReedlineRawEvent::try_from(event) {
            Ok(event) => self.emacs.parse_event(event),
            Err(()) => ReedlineEvent::None,
        }
    }

    fn edit_mode(&self) -> PromptEditMode {
        self.emacs.edit_mode()
    }
}

/// Continues a statement over several lines until its semicolon.
struct StatementValidator;

impl Validator for StatementValidator {
    fn validate(&self, text: &str) -> ValidationResult {
        let ends = Input::is_command(text) || Input::before_quit(text).is_some();
        if ends || Planner::is_complete(text) {
            ValidationResult::Complete
        } else {
            ValidationResult::Incomplete
        }
    }
}

/// Prints a buffered line as if it had been typed at the prompt.
pub(super) fn echo(line: &str, is_continuation: bool) {
    let prompt =
        if is_continuation { CONTINUATION.to_owned() } else { format!("{NAME}{INDICATOR}") };
    write_stderr(&format!("{prompt}{}\n", line.trim_end()));
}

const NAME: &str = "rainstorm";
const INDICATOR: &str = "> ";
const CONTINUATION: &str = "      ...> ";

pub(super) struct Prompt;

impl reedline::Prompt for Prompt {
    fn render_prompt_left(&self) -> std::borrow::Cow<'_, str> {
        NAME.into()
    }

    fn render_prompt_right(&self) -> std::borrow::Cow<'_, str> {
        "".into()
    }

    fn render_prompt_indicator(&self, _: reedline::PromptEditMode) -> std::borrow::Cow<'_, str> {
        INDICATOR.into()
    }

    fn render_prompt_multiline_indicator(&self) -> std::borrow::Cow<'_, str> {
        CONTINUATION.into()
    }

    fn render_prompt_history_search_indicator(
        &self,
        search: reedline::PromptHistorySearch,
    ) -> std::borrow::Cow<'_, str> {
        format!("search '{}': ", search.term).into()
    }
}
