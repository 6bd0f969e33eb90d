//! Parses `jdbc:postgresql://host:port/database?name=value&…`.

mod parameters;

use percent_encoding::percent_decode_str;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::{OptionResult, Options};

use self::parameters::Parameters;
use super::database::Database;
use super::options::{OWNER, URL};
use crate::Values;
use crate::connection::{APPLICATION, CONNECT_TIMEOUT, PASSWORD, Server, Tls, USERNAME};

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Returns the warnings about the parameters of a valid URL.
pub(super) fn warnings(values: &Values) -> Vec<String> {
    let text = values.get(URL.key).and_then(|url| url.split_once('?')).unwrap_or_default().1;
    Parameters::parse(text).map_or_default(|parameters| parameters.warnings)
}

/// Returns the database of a table, and its default schema. An option overrides a parameter.
pub(super) fn parse(
    values: &Values,
    context: &ConnectorContext,
) -> OptionResult<(Database, Option<String>)> {
    let options = Options::new(values);
    // Messages leave the URL out, because it may have a password.
    let malformed = || {
        options.error(
            &URL,
            "must have the form jdbc:postgresql://host:port/database; only PostgreSQL is supported",
        )
    };
    let url =
        options.required(&URL, OWNER)?.strip_prefix("jdbc:postgresql://").ok_or_else(malformed)?;
    let (url, parameters) = url.split_once('?').unwrap_or((url, ""));
    let (address, database) =
        url.split_once('/').filter(|it| !it.1.is_empty()).ok_or_else(malformed)?;
    let (host, port) = address
        .rsplit_once(':')
        .filter(|it| !it.1.ends_with([']', '}']))
        .unwrap_or((address, "5432"));
    if host.is_empty() || host.contains([',', '@']) {
        return Err(malformed());
    }
    let parameters =
        Parameters::parse(parameters).map_err(|problem| options.error(&URL, problem))?;
    let mut given = parameters.options;
    let client = match (given.remove("sslcert"), given.remove("sslkey")) {
        (Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None) => None,
        _ => return Err(options.error(&URL, "must have both 'sslcert' and 'sslkey', or neither")),
    };
    given.extend(values.clone());
    let given = Options::new(&given);
    let server = Server {
        host: host.to_owned(),
        port: port.parse().map_err(|_| malformed())?,
        database: decoded(database),
        user: given.required(&USERNAME, OWNER)?.to_owned(),
        password: given.string(&PASSWORD).unwrap_or_default().to_owned(),
        tls: Tls::parse(&given)?.with_client(client),
        context: context.clone(),
    };
    let database = Database {
        server,
        application: parameters.application.unwrap_or_else(|| APPLICATION.to_owned()),
        connect_timeout: parameters.connect_timeout.unwrap_or(CONNECT_TIMEOUT),
        settings: parameters.settings,
        is_read_only: parameters.is_read_only,
    };
    Ok((database, parameters.schema))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(url: &str) -> OptionResult<String> {
        let values = Values::from([("url".to_owned(), url.to_owned())]);
        let (Database { server, .. }, schema) = parse(&values, &ConnectorContext::for_planning())?;
        Ok(format!("{} {server} {schema:?}", server.user))
    }

    #[test]
    fn a_url_has_a_default_port_and_encoded_parts() {
        assert_eq!(
            parsed("jdbc:postgresql://[::1]/a%20b?user=u").unwrap(),
            "u [::1]:5432/a b None"
        );
        assert_eq!(
            parsed("jdbc:postgresql://h:1/d?user=u&currentSchema=s").unwrap(),
            "u h:1/d Some(\"s\")"
        );
    }

    #[test]
    fn an_error_does_not_show_a_password() {
        for url in [
            "jdbc:mysql://h/d?password=hunter2",
            "jdbc:postgresql://h/d?password=hunter2",
            "jdbc:postgresql://u:hunter2@h/d",
        ] {
            assert!(!parsed(url).unwrap_err().to_string().contains("hunter2"));
        }
    }
}
