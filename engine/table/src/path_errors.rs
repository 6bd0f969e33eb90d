//! Explains why the path of a table has no files.

use rainstorm_core::Error;

use super::table_root::TableRoot;

impl TableRoot {
    /// Returns the error for a path without files.
    pub fn nothing(&self) -> Error {
        let url = self.url();
        let is_file = !self.is_remote();
        let no_choice = if url.contains('{') {
            "; '{' and '}' match literally and do not list alternatives"
        } else {
            ""
        };
        let message = match &self.announcement {
            _ if self.is_pattern() => format!("no file matches '{url}', {}", self.wildcard()),
            Some(_) => format!(
                "'{url}' has no committed rows yet: a job is writing it; wait for its first \
                 checkpoint with rows, or for its end if it overwrites the path"
            ),
            None if self.is_system_directory() => {
                format!("'{url}' has no files other than system data, which no table can read")
            }
            None if is_file && url.contains('%') => format!(
                "'{url}' is neither a file nor a directory with files: it stands for '{}', and a \
                    '%' that is part of a name is written %25",
                self.display(&self.path)
            ),
            None => format!("'{url}' is neither a file nor a directory with files"),
        };
        Error::Invalid(message + no_choice)
    }

    /// Describes the wildcard that makes the path a pattern, and how to escape it.
    pub fn wildcard(&self) -> String {
        let kinds = [
            ('[', "begins a set of characters", "%5B"),
            ('?', "stands for any character", "%3F"),
            ('*', "stands for any characters", "%2A"),
        ];
        let found = kinds.iter().find(|(wildcard, ..)| self.url().contains(*wildcard));
        let (wildcard, means, code) = found.unwrap_or(&kinds[2]);
        let literal = if self.is_remote() { format!("[{wildcard}]") } else { (*code).to_owned() };
        format!(
            "a pattern in which '{wildcard}' {means}; a '{wildcard}' that is part of a name is \
                written {literal}"
        )
    }
}
