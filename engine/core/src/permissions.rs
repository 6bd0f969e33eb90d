//! What the operator of this process allows beyond SQL.

use std::ffi::OsString;
use std::sync::{LazyLock, Mutex};

use rainstorm_base::sync::lock;
use reqwest::Url;

use crate::{Error, Result};

/// The interpreter of Python functions, unless the operator names another.
pub const DEFAULT_PYTHON: &str = "python3";

static CURRENT: LazyLock<Mutex<Permissions>> = LazyLock::new(Mutex::default);

/// The permissions that the flags of a node set.
#[derive(Debug, Clone, Default)]
pub struct Permissions {
    /// Whether Python functions may be created and run.
    pub python_functions: bool,
    /// Their interpreter.
    pub python: Option<OsString>,
    /// The hosts that every user may name in a webhook: `name`, `name:port` or `*.domain`.
    pub webhook_hosts: Vec<String>,
}

impl Permissions {
    /// Changes the permissions of this process.
    pub fn change(change: impl FnOnce(&mut Self)) {
        change(&mut lock(&CURRENT));
    }

    /// Returns the permissions of this process.
    #[must_use]
    pub fn current() -> Self {
        lock(&CURRENT).clone()
    }

    /// Returns the interpreter of Python functions.
    ///
    /// # Errors
    /// `Invalid` if they are not allowed.
    pub fn interpreter(self) -> Result<OsString> {
        let off = "Python functions are off on this node; start every node with --python-functions";
        let interpreter = self.python.unwrap_or_else(|| DEFAULT_PYTHON.into());
        self.python_functions.then_some(interpreter).ok_or_else(|| Error::Invalid(off.to_owned()))
    }

    /// Returns whether every user may send webhooks to a URL. A host without a port allows only the
    /// default port of the scheme.
    #[must_use]
    pub fn allows_webhook(&self, url: &str) -> bool {
        let url = Url::parse(url).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let Some((url, host)) = url.as_ref().and_then(|url| Some((url, url.host_str()?))) else {
            return false;
        };
        let with_port = format!("{host}:{}", url.port_or_known_default().unwrap_or_default());
        let names = url.port().is_none().then_some(host).into_iter().chain([with_port.as_str()]);
        names.into_iter().any(|name| {
            self.webhook_hosts.iter().map(|it| it.to_ascii_lowercase()).any(|allowed| {
                let domain = allowed.strip_prefix('*').filter(|it| it.starts_with('.'));
                domain.map_or(name == allowed, |domain| name.ends_with(domain))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_webhook_is_allowed_by_its_host_and_port() {
        let hosts = ["Hooks.example.com", "*.apps.example.com", "localhost:8080"];
        let permissions = Permissions {
            webhook_hosts: hosts.map(str::to_owned).into(),
            ..Permissions::default()
        };
        for url in
            ["https://hooks.example.com/a", "http://a.apps.example.com", "http://localhost:8080/"]
        {
            assert!(permissions.allows_webhook(url), "{url}");
        }
        for url in [
            "https://hooks.example.com:22/",
            "https://hooks.example.com@other.test/",
            "https://hooks.example.com.other.test/",
            "https://myapps.example.com/",
            "http://localhost/",
            "ftp://hooks.example.com/",
        ] {
            assert!(!permissions.allows_webhook(url), "{url}");
        }
    }
}
