//! Translates Java's trust stores and key stores.

use std::path::Path;
use std::sync::LazyLock;

use rainstorm_core::option::OptionResult;
use regex::Regex;

use super::translation::{Translation, error};

/// The length of a line in PEM text.
const PEM_LINE: usize = 64;

static PEM_BLOCK: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s\\]*)-----END [A-Z0-9 ]+-----")
        .expect("a valid pattern")
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StoreType {
    Pem,
    Pkcs12,
    /// A reference hides the type until the client connects.
    Pending,
}

pub(super) fn translate(translation: &mut Translation) -> OptionResult<()> {
    match store(translation, "truststore")? {
        Some((StoreType::Pkcs12, _)) => {
            let problem = "names a PKCS12 trust store, which is not supported: export its \
                           certificates as PEM, and set 'properties.ssl.truststore.type' = 'PEM'";
            return Err(error("ssl.truststore.location", problem));
        }
        Some((_, path)) => translation.set("ssl.ca.location", path),
        None => {}
    }
    match store(translation, "keystore")? {
        Some((StoreType::Pem, path)) => {
            translation.set("ssl.certificate.location", path.as_str());
            translation.set("ssl.key.location", path);
        }
        Some((_, path)) => translation.set("ssl.keystore.location", path),
        None => {}
    }
    for (java, own) in [
        ("ssl.truststore.certificates", "ssl.ca.pem"),
        ("ssl.keystore.certificate.chain", "ssl.certificate.pem"),
        ("ssl.keystore.key", "ssl.key.pem"),
    ] {
        if let Some(text) = translation.take(java) {
            if !translation.is_pending(&text) && !text.contains("-----BEGIN ") {
                return Err(error(java, "is invalid: expected PEM text"));
            }
            translation.set(own, rewrapped(&text));
        }
    }
    let name = "ssl.endpoint.identification.algorithm";
    match translation.take(name).map(|value| value.to_ascii_lowercase()).as_deref() {
        Some("" | "none") => translation.set(name, "none"),
        Some(value) if value != "https" && !translation.is_pending(value) => {
            return Err(error(name, format_args!("= '{value}': expected https, or '' for none")));
        }
        _ => {}
    }
    if let Some(suites) = translation.take("ssl.cipher.suites") {
        // Java separates the standard names with commas, and OpenSSL its own with colons.
        if suites.starts_with("TLS_") {
            translation.ignore("ssl.cipher.suites", "it needs OpenSSL's names of the suites");
        } else {
            translation.set("ssl.cipher.suites", suites);
        }
    }
    Ok(())
}

/// Returns the type and the path of the `truststore` or the `keystore`. Without a declared type,
/// the file's extension decides, and then Java's default, JKS.
fn store(translation: &mut Translation, store: &str) -> OptionResult<Option<(StoreType, String)>> {
    let (type_name, path_name) = (format!("ssl.{store}.type"), format!("ssl.{store}.location"));
    let (declared, path) = (translation.take(&type_name), translation.take(&path_name));
    let (name, word) = match (&declared, &path) {
        (Some(declared), _) => (&type_name, declared.as_str()),
        (None, Some(path)) if translation.is_pending(path) => (&path_name, path.as_str()),
        (None, Some(path)) => {
            (&path_name, Path::new(path).extension().and_then(|it| it.to_str()).unwrap_or_default())
        }
        (None, None) => return Ok(None),
    };
    let store_type = match word.to_ascii_lowercase().as_str() {
        _ if translation.is_pending(word) => StoreType::Pending,
        "pem" | "crt" | "cer" => StoreType::Pem,
        "pkcs12" | "p12" | "pfx" => StoreType::Pkcs12,
        other if other == "jks" || declared.is_none() => {
            let problem = format!(
                "names a JKS store, which is not supported: convert it to PEM with keytool and \
                 openssl, and set 'properties.{type_name}' = 'PEM'"
            );
            return Err(error(name, problem));
        }
        _ => return Err(error(name, format_args!("= '{word}': expected PEM or PKCS12"))),
    };
    Ok(path.map(|path| (store_type, path)))
}

/// Breaks PEM text into lines. Java accepts it on one line, and OpenSSL does not.
fn rewrapped(text: &str) -> String {
    let mut lines = Vec::new();
    for block in PEM_BLOCK.captures_iter(text) {
        let (_, [label, body]) = block.extract();
        let body: Vec<u8> = (body.replace("\\n", "").bytes())
            .filter(|byte| !byte.is_ascii_whitespace() && *byte != b'\\')
            .collect();
        lines.push(format!("-----BEGIN {label}-----"));
        lines.extend(body.chunks(PEM_LINE).map(|line| String::from_utf8_lossy(line).into_owned()));
        lines.push(format!("-----END {label}-----"));
    }
    if lines.is_empty() { text.to_owned() } else { lines.join("\n") + "\n" }
}
