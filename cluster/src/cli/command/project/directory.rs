//! Reads the files of a project, and shows errors at their places in them.

use std::io;
use std::path::{Path, PathBuf};

use rainstorm_proto::client::SqlError;
use rainstorm_proto::current::projects::{Problem, ProjectFile, ProjectRequest};

use crate::cli::args::ProjectOptions;
use crate::cli::error::{CliError, Result};
use crate::cli::request::script_request;
use crate::cli::sql_errors;

/// Returns the sorted paths of all files in a directory and below it, except hidden ones.
pub(super) fn files_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with('.') {
            continue;
        }
        let path = entry.path();
        if path.is_dir() {
            files.extend(files_in(&path)?);
        } else {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

pub(super) fn request_of(options: &ProjectOptions) -> Result<ProjectRequest> {
    let unreadable =
        |path: &Path, error| CliError::io(format!("cannot read {}", path.display()), error);
    let directory =
        options.directory.canonicalize().map_err(|error| unreadable(&options.directory, error))?;
    let mut files = Vec::new();
    for path in files_in(&directory).map_err(|error| unreadable(&options.directory, error))? {
        if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("sql")) {
            let text = std::fs::read_to_string(&path).map_err(|error| unreadable(&path, error))?;
            let name = path.strip_prefix(&directory).unwrap_or(&path).display().to_string();
            files.push(ProjectFile { name, text });
        }
    }
    if files.is_empty() {
        return Err(CliError::new(format!("{} has no .sql files", options.directory.display())));
    }
    let script = script_request(&options.script, &directory);
    let own_name = || directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
    Ok(ProjectRequest {
        name: options.name.clone().unwrap_or_else(own_name),
        directory: script.base_directory,
        files,
        variables: script.variables,
        settings: script.settings,
        ..ProjectRequest::default()
    })
}

/// Returns the path of a project's file, from the current directory if it is below that.
pub(super) fn shown_path(request: &ProjectRequest, file: &str) -> String {
    let path = Path::new(&request.directory).join(file);
    let current = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(current).unwrap_or(&path).display().to_string()
}

/// Renders errors with the lines that they are about.
pub(super) fn drawn(request: &ProjectRequest, problems: &[Problem]) -> String {
    let draw = |problem: &Problem| {
        let Problem { code, message, help, file, line, column, length } = problem.clone();
        let text = request.files.iter().find(|own| own.name == file).map_or("", |own| &own.text);
        let error = SqlError { code, message, line, column, length, help };
        let drawn = sql_errors::draw(&error, &shown_path(request, &file), text, None);
        drawn.replacen("error[]", "error", 1)
    };
    problems.iter().map(draw).collect()
}
