//! Assembles input lines into complete statements.

use rainstorm_planner::Planner;

use super::Input;

/// The lines since the last complete statement.
#[derive(Debug, Default)]
pub(crate) struct StatementBuffer {
    text: String,
    /// Whether the text is padded with a newline for each earlier line, so that errors report line
    /// numbers of the whole input.
    counts_lines: bool,
}

impl StatementBuffer {
    /// Creates a buffer that preserves the line numbers of its input.
    pub(crate) fn with_line_numbers() -> Self {
        Self { text: String::new(), counts_lines: true }
    }

    /// Returns whether no statement is in progress.
    pub(crate) fn is_empty(&self) -> bool {
        self.text.trim().is_empty()
    }

    /// Adds a line. Returns the buffered text if the line completes it.
    pub(crate) fn push(&mut self, line: &str) -> Option<String> {
        let command = self.is_empty() && Input::is_command(line);
        self.text.push_str(line);
        if command || (line.contains(';') && Planner::is_complete(&self.text)) {
            return self.take();
        }
        None
    }

    /// Removes and returns the buffered text, complete or not.
    pub(crate) fn take(&mut self) -> Option<String> {
        let lines = if self.counts_lines { self.text.matches('\n').count() } else { 0 };
        let text = std::mem::replace(&mut self.text, "\n".repeat(lines));
        (!text.trim().is_empty()).then_some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_are_taken_once_they_are_complete() {
        let mut pending = StatementBuffer::with_line_numbers();
        assert_eq!(pending.push("SELECT 1,\n"), None);
        assert_eq!(pending.push("';';\n").as_deref(), Some("SELECT 1,\n';';\n"));
        assert_eq!(pending.push("\\d t\n").as_deref(), Some("\n\n\\d t\n"));
        assert_eq!(pending.push("SELECT 2"), None);
        assert_eq!(pending.take().as_deref(), Some("\n\n\nSELECT 2"));
        assert_eq!(pending.take(), None);
    }

    #[test]
    fn statements_of_the_prompt_count_their_own_lines() {
        let mut pending = StatementBuffer::default();
        assert_eq!(pending.push("SELECT 1;\n").as_deref(), Some("SELECT 1;\n"));
        assert!(pending.is_empty());
        assert_eq!(pending.push("SELECT 2;\n").as_deref(), Some("SELECT 2;\n"));
    }
}
