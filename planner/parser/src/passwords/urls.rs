//! Finds the parts of URLs that grant access.

use std::ops::Range;
use std::sync::LazyLock;

use rainstorm_core::secret::MASK;
use regex::Regex;

use super::pattern;

static PASSWORD: LazyLock<Regex> = LazyLock::new(|| pattern(r"://[^/:@\s]*:(\S+)@"));
/// The value of a parameter whose name suggests a credential.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
    let words = "token|secret|passw|credential|signature|api[_-]?key";
    pattern(&format!(r"(?i)[?&](?:[\w.-]*(?:{words})[\w.-]*|sig|key|code|auth)=([^&#\s']+)"))
});
/// The option `url` of a printed definition, up to the end of its host, and then the rest of its value.
static HTTP_PATH: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"('url' = '(?i:https?)://[^/?#']*[/?#])(?:[^']|'')+"));

/// Returns whether the value of an option with this key is a URL.
#[doc(hidden)]
pub fn is_url_key(key: &str) -> bool {
    ["url", "uri", "endpoint", "hosts"].iter().any(|ending| key.ends_with(ending))
}

/// Returns the passwords and tokens in the URLs of a text.
pub(super) fn credentials(urls: &str) -> impl Iterator<Item = Range<usize>> {
    let found = PASSWORD.captures_iter(urls).chain(TOKEN.captures_iter(urls));
    found.filter_map(|found| Some(found.get(1)?.range()))
}

/// Masks all but the host of the HTTP URL in a definition. Many services put a token into the path.
#[doc(hidden)]
pub fn without_url_path(definition: &str) -> String {
    HTTP_PATH.replace_all(definition, format!("${{1}}{MASK}")).into_owned()
}
