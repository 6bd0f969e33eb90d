//! Reads what options and environment variables say about a service, by the same rules for each.

use std::collections::BTreeMap;

use reqwest::Url;

/// Options by key. Those that start with `s3.`, `azure.` or `gcs.` say how to reach a service.
pub type Options = BTreeMap<String, String>;

/// Options without references, and the environment. An empty value counts as unset.
pub(super) struct Given<'a> {
    pub(super) options: &'a Options,
    pub(super) environment: &'a dyn Fn(&str) -> Option<String>,
}

/// Where the credentials come from. They are never mixed from two origins.
pub(super) enum Origin {
    Options,
    Environment,
    /// The node's identity. Only this origin may contact the instance metadata service.
    Instance,
    Anonymous,
}

impl Given<'_> {
    pub(super) fn option(&self, key: &str) -> Option<String> {
        present(self.options.get(key)?)
    }

    /// Returns the first of these variables that is set.
    pub(super) fn variable(&self, names: &[&str]) -> Option<String> {
        names.iter().find_map(|name| present(&(self.environment)(name)?))
    }

    pub(super) fn flag(&self, key: &str) -> Option<bool> {
        self.option(key).map(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Chooses the origin by the options that hold keys, and by two flags.
    pub(super) fn origin(
        &self,
        keys: &[&str],
        instance: &str,
        anonymous: &str,
    ) -> Result<Origin, String> {
        let has_keys = keys.iter().any(|key| self.option(key).is_some());
        let is_on = |key| self.flag(key) == Some(true);
        match (has_keys, is_on(instance), is_on(anonymous)) {
            (false, false, false) => Ok(Origin::Environment),
            (true, false, false) => Ok(Origin::Options),
            (false, true, false) => Ok(Origin::Instance),
            (false, false, true) => Ok(Origin::Anonymous),
            (true, true, false) => Err(format!("'{instance}' cannot be combined with keys")),
            _ => Err(format!("'{anonymous}' cannot be combined with keys or '{instance}'")),
        }
    }

    pub(super) fn endpoint(&self, key: &str, variables: &[&str]) -> Result<Option<Url>, String> {
        let text = self.option(key).or_else(|| self.variable(variables));
        text.as_deref().map(parse_endpoint).transpose()
    }
}

fn present(value: &str) -> Option<String> {
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Parses an endpoint. As in Flink, one without a scheme uses HTTPS.
pub(super) fn parse_endpoint(text: &str) -> Result<Url, String> {
    let url = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    let is_plain = |url: &Url| {
        let is_uri = |byte: u8| byte.is_ascii_alphanumeric() || b":/.-_[]".contains(&byte);
        ["http", "https"].contains(&url.scheme()) && url.as_str().bytes().all(is_uri)
    };
    // The text is not quoted, because it may contain a password.
    Url::parse(&url).ok().filter(is_plain).ok_or_else(|| {
        "the endpoint is invalid: expected a URL such as http://host:9000".to_owned()
    })
}

/// Calls `read` with these options and variables.
#[cfg(test)]
pub(super) fn with<T>(
    options: &[(&str, &str)],
    variables: &[(&str, &str)],
    read: impl Fn(&Given<'_>) -> T,
) -> T {
    let map = |pairs: &[(&str, &str)]| -> Options {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    };
    read(&Given { options: &map(options), environment: &|name| map(variables).remove(name) })
}
