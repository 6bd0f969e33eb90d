//! Default values of flags, from environment variables and the configuration file.
//!
//! ```toml
//! master = "127.0.0.1:4600"       # as --master of all commands
//!
//! [worker]                        # as --slots of `rainstorm worker` alone
//! slots = 8
//!
//! [logs]                          # as --log-files and the like of masters and workers
//! files = ["/var/log/*.log"]
//! ```

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use arrow::error::ArrowError;
use clap::builder::BoolishValueParser;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, Command};
use toml::{Table, Value};

use super::error::{CliError, Result};
use super::output::{Format, format_batch, write_results};

/// The default configuration file.
const FILE: &str = "rainstorm.toml";
/// The environment variable that names another file.
const FILE_VARIABLE: &str = "RAINSTORM_CONFIG";
/// The environment variable of `--memory-limit`, which also applies to an embedded cluster.
pub(crate) const MEMORY_LIMIT_VARIABLE: &str = "RAINSTORM_MEMORY_LIMIT";
/// The same for `--spill-dir`.
pub(crate) const SPILL_DIR_VARIABLE: &str = "RAINSTORM_SPILL_DIR";
/// The same for `--spill-limit`.
pub(crate) const SPILL_LIMIT_VARIABLE: &str = "RAINSTORM_SPILL_LIMIT";
/// The environment variables of a master's `--join` and `--bootstrap-expect`.
pub(crate) const JOIN_VARIABLE: &str = "RAINSTORM_JOIN";
pub(crate) const BOOTSTRAP_VARIABLE: &str = "RAINSTORM_BOOTSTRAP_EXPECT";

/// A flag that can also be set in the environment or the configuration file.
struct Setting {
    name: &'static str,
    variable: &'static str,
    /// The commands that it applies to. Other commands may have an unrelated flag of the same name.
    commands: &'static [&'static str],
}

const ALL: &[&str] = &[
    "sql",
    "run",
    "submit",
    "check",
    "test",
    "plan",
    "apply",
    "jobs",
    "cancel",
    "savepoint",
    "members",
    "masters",
    "ring",
    "decommission",
    "logs",
    "drain",
    "maintenance",
    "fs",
    "backup",
    "restore",
    "init",
    "master",
    "worker",
    "local",
];
/// The only setting that is a boolean.
const TRUST_LOCAL: &str = "trust-local";
const NODES: &[&str] = &["master", "worker"];
const SERVERS: &[&str] = &["master", "worker", "local"];
const MASTERS: &[&str] = &["master", "local"];
const SETTINGS: &[Setting] = &[
    Setting { name: "advertise", variable: "RAINSTORM_ADVERTISE", commands: NODES },
    Setting { name: "allowed-hosts", variable: "RAINSTORM_ALLOWED_HOSTS", commands: MASTERS },
    Setting { name: "bootstrap-expect", variable: BOOTSTRAP_VARIABLE, commands: &["master"] },
    Setting { name: "cluster-key-file", variable: "RAINSTORM_CLUSTER_KEY_FILE", commands: ALL },
    Setting { name: "data", variable: "RAINSTORM_DATA", commands: ALL },
    Setting {
        name: "dialect",
        variable: "RAINSTORM_DIALECT",
        commands: &["sql", "run", "submit", "check", "test", "plan", "apply", "master", "local"],
    },
    Setting {
        name: "http-allow-origin",
        variable: "RAINSTORM_HTTP_ALLOW_ORIGIN",
        commands: MASTERS,
    },
    Setting { name: "http-listen", variable: "RAINSTORM_HTTP_LISTEN", commands: MASTERS },
    Setting { name: "join", variable: JOIN_VARIABLE, commands: &["master"] },
    Setting { name: "listen", variable: "RAINSTORM_LISTEN", commands: SERVERS },
    Setting { name: "log-files", variable: "RAINSTORM_LOG_FILES", commands: NODES },
    Setting { name: "log-format", variable: "RAINSTORM_LOG_FORMAT", commands: NODES },
    Setting { name: "log-retention", variable: "RAINSTORM_LOG_RETENTION", commands: NODES },
    Setting { name: "log-size", variable: "RAINSTORM_LOG_SIZE", commands: NODES },
    Setting { name: "master", variable: "RAINSTORM_MASTER", commands: ALL },
    Setting { name: "masters", variable: "RAINSTORM_MASTERS", commands: &["local"] },
    Setting { name: "memory-limit", variable: MEMORY_LIMIT_VARIABLE, commands: SERVERS },
    Setting { name: "metrics-listen", variable: "RAINSTORM_METRICS_LISTEN", commands: NODES },
    Setting { name: "name", variable: "RAINSTORM_NAME", commands: NODES },
    Setting { name: "pg-dialect", variable: "RAINSTORM_PG_DIALECT", commands: MASTERS },
    Setting { name: "pg-listen", variable: "RAINSTORM_PG_LISTEN", commands: MASTERS },
    Setting { name: "pool", variable: "RAINSTORM_POOL", commands: &["worker"] },
    Setting { name: "python", variable: "RAINSTORM_PYTHON", commands: ALL },
    Setting { name: "python-functions", variable: "RAINSTORM_PYTHON_FUNCTIONS", commands: ALL },
    Setting { name: "query-limit", variable: "RAINSTORM_QUERY_LIMIT", commands: MASTERS },
    Setting { name: "secrets-key-file", variable: "RAINSTORM_SECRETS_KEY_FILE", commands: ALL },
    Setting { name: "slots", variable: "RAINSTORM_SLOTS", commands: &["worker", "local"] },
    Setting { name: "spill-dir", variable: SPILL_DIR_VARIABLE, commands: SERVERS },
    Setting { name: "spill-limit", variable: SPILL_LIMIT_VARIABLE, commands: SERVERS },
    Setting {
        name: "statement-timeout",
        variable: "RAINSTORM_STATEMENT_TIMEOUT",
        commands: &["sql", "run"],
    },
    Setting { name: "stderr-format", variable: "RAINSTORM_STDERR_FORMAT", commands: SERVERS },
    Setting {
        name: "subscription-limit",
        variable: "RAINSTORM_SUBSCRIPTION_LIMIT",
        commands: MASTERS,
    },
    Setting { name: "tls-cert-file", variable: "RAINSTORM_TLS_CERT_FILE", commands: MASTERS },
    Setting { name: "tls-key-file", variable: "RAINSTORM_TLS_KEY_FILE", commands: MASTERS },
    Setting { name: TRUST_LOCAL, variable: "RAINSTORM_TRUST_LOCAL", commands: ALL },
    Setting { name: "user-query-limit", variable: "RAINSTORM_USER_QUERY_LIMIT", commands: MASTERS },
    Setting {
        name: "user-subscription-limit",
        variable: "RAINSTORM_USER_SUBSCRIPTION_LIMIT",
        commands: MASTERS,
    },
    Setting { name: "webhook-hosts", variable: "RAINSTORM_WEBHOOK_HOSTS", commands: ALL },
    Setting { name: "workers", variable: "RAINSTORM_WORKERS", commands: &["local"] },
    Setting { name: "weight", variable: "RAINSTORM_WEIGHT", commands: NODES },
    Setting { name: "zone", variable: "RAINSTORM_ZONE", commands: NODES },
];

/// The contents of a configuration file.
#[derive(Debug, Default)]
pub(crate) struct ConfigFile {
    file: String,
    /// Values by section and flag name. The section is `None` for the top level.
    values: BTreeMap<(Option<String>, &'static str), String>,
}

impl ConfigFile {
    /// Removes `--config FILE` from the command line and reads that file. Without the flag, reads
    /// the file in `RAINSTORM_CONFIG`, or else `rainstorm.toml` if it exists.
    ///
    /// # Errors
    /// If the file cannot be read, or contains an unknown key.
    pub(crate) fn take(words: &mut Vec<OsString>) -> std::result::Result<Self, clap::Error> {
        let named =
            take_file(words)?.or_else(|| std::env::var_os(FILE_VARIABLE).map(PathBuf::from));
        let path = named.clone().unwrap_or_else(|| PathBuf::from(FILE));
        match std::fs::read_to_string(&path) {
            Ok(text) => Self::parse(&path, &text).map_err(usage_error),
            Err(error) if named.is_none() && error.kind() == std::io::ErrorKind::NotFound => {
                Ok(Self::default())
            }
            Err(error) => Err(usage_error(format!("cannot read {}: {error}", path.display()))),
        }
    }

    fn parse(path: &Path, text: &str) -> std::result::Result<Self, String> {
        let file = path.display().to_string();
        let table: Table = text.parse().map_err(|error| format!("{file}: {error}"))?;
        let mut settings = Self { file, values: BTreeMap::new() };
        for (key, value) in table {
            match value {
                Value::Table(own) if ALL.contains(&key.as_str()) => {
                    for (name, value) in own {
                        settings.set(Some(&key), &name, &value)?;
                    }
                }
                value => settings.set(None, &key, &value)?,
            }
        }
        Ok(settings)
    }

    fn set(
        &mut self,
        command: Option<&str>,
        key: &str,
        value: &Value,
    ) -> std::result::Result<(), String> {
        let of_logs = format!("log-{key}");
        if command == Some("logs") && SETTINGS.iter().any(|setting| setting.name == of_logs) {
            return self.set(None, &of_logs, value);
        }
        let for_command =
            |setting: &&Setting| command.is_none_or(|command| setting.commands.contains(&command));
        let known = SETTINGS.iter().filter(for_command);
        let Some(setting) = known.clone().find(|setting| setting.name == key) else {
            let close = |setting: &&Setting| strsim::osa_distance(setting.name, key) <= 2;
            let like = known.clone().find(close);
            let like =
                like.map_or_else(String::new, |like| format!("; did you mean '{}'?", like.name));
            let place = command.map_or_else(String::new, |command| format!("[{command}] "));
            return Err(format!("{}: {place}unknown setting '{key}'{like}", self.file));
        };
        let value = match value {
            Value::String(text) => text.clone(),
            Value::Boolean(is_on) if key == TRUST_LOCAL => is_on.to_string(),
            Value::Integer(number) => number.to_string(),
            Value::Array(texts) if texts.iter().all(Value::is_str) => {
                texts.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",")
            }
            other => {
                let kind = other.type_str();
                return Err(format!(
                    "{}: '{key}' must be a string or an integer; found {kind}",
                    self.file
                ));
            }
        };
        self.values.insert((command.map(str::to_owned), setting.name), value);
        Ok(())
    }

    fn get(&self, command: &str, name: &'static str) -> Option<&String> {
        let own = self.values.get(&(Some(command.to_owned()), name));
        own.or_else(|| self.values.get(&(None, name)))
    }

    /// Gives the flags of `command` their environment variables, and the file's values as defaults.
    pub(crate) fn apply(&self, command: Command) -> Command {
        // Each command gets its own copy, or it would inherit the value of the section `[sql]`.
        let trust =
            command.get_arguments().find(|arg| arg.get_long() == Some(TRUST_LOCAL)).cloned();
        let of_prompt = command.mut_args(|arg| self.for_arg(arg, "sql", "sql"));
        of_prompt.mut_subcommands(|command| {
            let name = command.get_name().to_owned();
            self.for_command(command.args(&trust), &name, &name)
        })
    }

    /// Applies the settings to a command and its subcommands, such as `jobs remove`.
    fn for_command(&self, command: Command, name: &str, path: &str) -> Command {
        let command = command.mut_args(|arg| self.for_arg(arg, name, path));
        command.mut_subcommands(|inner| {
            let path = format!("{path}-{}", inner.get_name());
            self.for_command(inner, name, &path)
        })
    }

    fn for_arg(&self, arg: Arg, command: &str, path: &str) -> Arg {
        let Some(setting) = setting_of(&arg, command) else { return with_own_variable(arg, path) };
        let arg = arg.env(setting.variable);
        match self.get(command, setting.name) {
            Some(value) => arg.default_value(value.clone()).required(false),
            None => arg,
        }
    }

    /// Prints the effective value of each setting, and its source.
    ///
    /// # Errors
    /// If standard output is closed.
    pub(crate) fn show(&self, program: &Command, format: Format) -> Result<()> {
        let mut found: Vec<[String; 4]> = Vec::new();
        let mut program = program.clone();
        // Building propagates the global flags to the subcommands.
        program.build();
        for command in program.get_subcommands() {
            let name = command.get_name();
            for arg in command.get_arguments() {
                let Some(setting) = setting_of(arg, name) else { continue };
                let (value, from) = if let Ok(value) = std::env::var(setting.variable) {
                    (value, setting.variable.to_owned())
                } else if let Some(value) = self.get(name, setting.name) {
                    (value.clone(), self.file.clone())
                } else {
                    let default = arg.get_default_values().first();
                    let value = default.map(|value| value.to_string_lossy().into_owned());
                    (value.unwrap_or_default(), "default".to_owned())
                };
                found.push([setting.name.to_owned(), value, from, name.to_owned()]);
            }
        }
        // Commands with the same value and source share a row.
        let mut rows: Vec<[String; 4]> = Vec::new();
        for new in found {
            match rows.iter_mut().find(|row| row[..3] == new[..3]) {
                Some(row) => row[3] = format!("{}, {}", row[3], new[3]),
                None => rows.push(new),
            }
        }
        rows.sort_by(|one, other| one[0].cmp(&other[0]));
        let table =
            table(&rows).map_err(|error| CliError::failed("cannot show settings", &error))?;
        write_results(&format_batch(&table, format)?)
    }
}

/// Gives a flag that is not a shared setting the variable of its command, as in
/// `RAINSTORM_FS_RM_FORCE`. So no variable changes a flag of the same name in another command.
fn with_own_variable(arg: Arg, path: &str) -> Arg {
    if arg.is_positional() || arg.is_hide_set() {
        return arg;
    }
    let flag = arg.get_long().unwrap_or(arg.get_id().as_str());
    let variable = format!("RAINSTORM_{path}_{flag}").replace('-', "_").to_ascii_uppercase();
    let is_switch = matches!(arg.get_action(), ArgAction::SetTrue);
    let arg = if is_switch { arg.value_parser(BoolishValueParser::new()) } else { arg };
    arg.env(variable).hide_env(true)
}

fn setting_of(arg: &Arg, command: &str) -> Option<&'static Setting> {
    let is_it = |setting: &&Setting| {
        Some(setting.name) == arg.get_long() && setting.commands.contains(&command)
    };
    SETTINGS.iter().find(is_it)
}

fn table(rows: &[[String; 4]]) -> std::result::Result<RecordBatch, ArrowError> {
    let names = ["setting", "value", "from", "commands"];
    RecordBatch::try_from_iter(names.into_iter().enumerate().map(|(index, name)| {
        let column = StringArray::from_iter_values(rows.iter().map(|row| &row[index]));
        (name, std::sync::Arc::new(column) as ArrayRef)
    }))
}

/// Removes `--config FILE` from a command line and returns FILE.
fn take_file(words: &mut Vec<OsString>) -> std::result::Result<Option<PathBuf>, clap::Error> {
    let text = |word: &OsString| word.to_str().map_or_default(str::to_owned);
    let Some(place) = words.iter().position(|word| {
        let word = text(word);
        word == "--config" || word.starts_with("--config=")
    }) else {
        return Ok(None);
    };
    let word = text(&words.remove(place));
    if let Some(file) = word.strip_prefix("--config=") {
        return Ok(Some(file.into()));
    }
    if place < words.len() {
        return Ok(Some(words.remove(place).into()));
    }
    Err(usage_error("--config requires a file name"))
}

fn usage_error(message: impl std::fmt::Display) -> clap::Error {
    clap::Error::raw(ErrorKind::InvalidValue, format!("{message}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> std::result::Result<ConfigFile, String> {
        ConfigFile::parse(Path::new("a.toml"), text)
    }

    #[test]
    fn a_commands_own_value_comes_first() {
        let settings = parse("data = 'all'\n[worker]\nslots = 3\ndata = 'own'").unwrap();
        let get = |command, name| settings.get(command, name).map(String::as_str);
        assert_eq!(get("worker", "data"), Some("own"));
        assert_eq!((get("run", "data"), get("worker", "slots")), (Some("all"), Some("3")));
        assert_eq!(get("local", "slots"), None);
    }

    #[test]
    fn invalid_keys_and_values_are_reported_by_name() {
        for (text, message) in [
            ("slot = 3", "a.toml: unknown setting 'slot'; did you mean 'slots'?"),
            ("[worker]\nworkers = 3", "a.toml: [worker] unknown setting 'workers'"),
            ("[works]\nslots = 3", "a.toml: unknown setting 'works'"),
            ("slots = true", "a.toml: 'slots' must be a string or an integer; found boolean"),
        ] {
            let usage_error = parse(text).unwrap_err();
            assert!(usage_error.starts_with(message), "{usage_error}");
        }
    }

    #[test]
    fn the_file_is_taken_out_of_the_command_line() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        for line in ["r --config a.toml jobs", "r jobs --config=a.toml"] {
            let mut line = words(line);
            assert_eq!(take_file(&mut line).unwrap(), Some("a.toml".into()));
            assert_eq!(line, words("r jobs"));
        }
        assert!(take_file(&mut words("r --config")).is_err());
    }
}
