//! Translates the security protocol, the SASL mechanism and the login.

use rainstorm_core::option::{OptionError, OptionResult};

use super::jaas::Login;
use super::translation::{Translation, error};

pub(super) const JAAS_CONFIG: &str = "sasl.jaas.config";
const PROTOCOL: &str = "security.protocol";
const MECHANISM: &str = "sasl.mechanism";
const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"];

pub(super) fn translate(translation: &mut Translation) -> OptionResult<()> {
    let protocol = translation.take(PROTOCOL).unwrap_or_else(|| PROTOCOLS[0].to_owned());
    let mechanism = translation.take(MECHANISM).or_else(|| translation.take("sasl.mechanisms"));
    let config = translation.take(JAAS_CONFIG);
    let mut user = translation.take("sasl.username");
    let mut password = translation.take("sasl.password");
    let mut mechanism = mechanism.filter(|name| !name.is_empty());
    let mut is_pending = translation.is_pending(&protocol);
    match &mechanism {
        Some(name) if translation.is_pending(name) => is_pending = true,
        Some(name) if !MECHANISMS.contains(&name.to_ascii_uppercase().as_str()) => {
            return Err(unsupported(MECHANISM, name));
        }
        _ => {}
    }
    match config.as_deref().map(|config| (Login::parse(config), config)) {
        Some((Ok(mut login), _)) => {
            mechanism = mechanism.or(mechanism_of(&login)?.map(str::to_owned));
            user = login.options.remove("username").or(user);
            password = login.options.remove("password").or(password);
        }
        Some((Err(_), config)) if translation.is_pending(config) => is_pending = true,
        Some((Err(expected), _)) => {
            return Err(error(JAAS_CONFIG, format_args!("is invalid: expected {expected}")));
        }
        None => {}
    }
    if is_pending {
        return Ok(());
    }
    let protocol =
        PROTOCOLS.iter().find(|it| it.eq_ignore_ascii_case(&protocol)).ok_or_else(|| {
            error(
                PROTOCOL,
                format_args!("= '{protocol}': expected one of {}", PROTOCOLS.join(", ")),
            )
        })?;
    translation.set(PROTOCOL, *protocol);
    if !protocol.starts_with("SASL") {
        if password.is_some() {
            let name = if config.is_some() { JAAS_CONFIG } else { "sasl.password" };
            translation.ignore(name, &format!("'properties.{PROTOCOL}' is {protocol}"));
        }
        return Ok(());
    }
    let mechanism = mechanism.ok_or_else(|| {
        let problem = format!(
            "must be set, because its default GSSAPI (Kerberos) is not supported: use one of {}",
            MECHANISMS.join(", ")
        );
        error(MECHANISM, problem)
    })?;
    let (Some(user), Some(password)) = (user, password) else {
        let problem = format!(
            "= '{protocol}' needs a username and a password in 'properties.{JAAS_CONFIG}', or in \
             'properties.sasl.username' and 'properties.sasl.password'"
        );
        return Err(error(PROTOCOL, problem));
    };
    translation.set(MECHANISM, mechanism.to_ascii_uppercase());
    translation.set("sasl.username", user);
    translation.set("sasl.password", password);
    Ok(())
}

/// Returns the mechanism that a login module implies, if it implies one. Only the name of the class
/// counts, because Flink's connector moves Kafka's classes to another package.
fn mechanism_of(login: &Login) -> OptionResult<Option<&'static str>> {
    if login.options.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(unsupported(JAAS_CONFIG, "a delegation token"));
    }
    match login.module.rsplit('.').next().unwrap_or_default() {
        "PlainLoginModule" => Ok(Some("PLAIN")),
        "ScramLoginModule" => Ok(None),
        "OAuthBearerLoginModule" => Err(unsupported(JAAS_CONFIG, "OAUTHBEARER")),
        "Krb5LoginModule" => Err(unsupported(JAAS_CONFIG, "GSSAPI (Kerberos)")),
        "IAMLoginModule" => Err(unsupported(JAAS_CONFIG, "AWS_MSK_IAM")),
        _ => Err(error(JAAS_CONFIG, "is invalid: expected PlainLoginModule or ScramLoginModule")),
    }
}

fn unsupported(name: &str, mechanism: &str) -> OptionError {
    let known = MECHANISMS.join(", ");
    error(
        name,
        format_args!("asks for {mechanism}, which is not supported: use {known} or mutual TLS"),
    )
}
