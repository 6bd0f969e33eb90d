//! Declares the connector.

use std::sync::Arc;

use arrow::datatypes::{DataType, TimeUnit};
use rainstorm_core::connector::capability::{Extensions, Mirroring, OptionRoles};
use rainstorm_core::connector::upstream::{TYPES, Upstream};
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, SourceMode, SourceRef, TableLayout, TableOptions,
    enumerated,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{
    MetadataColumn, OptionError, OptionResult, OptionSpec, OptionSubject, Options,
};
use rainstorm_core::time::instant_type;
use rainstorm_core::wording::type_sql;

use crate::connection::Server;
use crate::mirror::Mirror;
use crate::source::{COMMIT_TIME, DATABASE_NAME, LogEnumerator, TABLE_NAME};
use crate::types::is_supported;
use crate::{Values, options};

/// Reads the rows of a MySQL table and then its changes, or mirrors a database.
#[derive(Debug)]
pub struct MysqlCdc;

fn check_options(values: &Values) -> OptionResult<()> {
    let values = Options::new(values);
    options::ALL.iter().try_for_each(|option| values.check(option))
}

impl Connector for MysqlCdc {
    fn name(&self) -> &'static str {
        "mysql-cdc"
    }

    fn options(&self) -> &'static [OptionSpec] {
        options::ALL
    }

    fn metadata(&self, _options: &Values) -> Vec<MetadataColumn> {
        let name =
            |key, description| MetadataColumn::new(key, DataType::Utf8View, description).constant();
        let time =
            "When the change was committed. Rows of the snapshot have 1970-01-01 00:00:00 UTC.";
        vec![
            MetadataColumn::new(COMMIT_TIME, instant_type(TimeUnit::Millisecond), time),
            name(DATABASE_NAME, "The name of the database."),
            name(TABLE_NAME, "The name of the table."),
        ]
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        check_options(&table.options)?;
        Server::parse(&table.options, &ConnectorContext::for_planning())?;
        Options::new(&table.options).required(&options::TABLE, options::OWNER)?;
        let values = Options::new(&table.options);
        if values.is_set(&TYPES) {
            return Err(values.error(&TYPES, "is only for a source; a table declares its types"));
        }
        let columns = TableLayout::of(&table.table_schema).physical;
        if let Some(field) = columns.fields().iter().find(|it| !is_supported(it.data_type())) {
            let message = format!(
                "column '{}' has type {}, which {} does not support; declare it as STRING",
                field.name(),
                type_sql(field.data_type()),
                options::OWNER
            );
            return Err(OptionError::new(OptionSubject::Column(field.name().clone()), message));
        }
        Ok(Capabilities { source: Some(SourceMode::Changelog), sink: None, bounded: false })
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        Ok(enumerated(Arc::new(LogEnumerator::parse(spec, context)?)))
    }

    fn shared_log(&self, options: &Values) -> Option<String> {
        Server::parse(options, &ConnectorContext::for_planning()).ok().map(|it| it.to_string())
    }

    fn progress_metadata(&self) -> Option<&'static str> {
        Some(COMMIT_TIME)
    }

    fn identifies_data(&self, key: &str) -> bool {
        [options::DATABASE.key, options::TABLE.key].contains(&key)
    }

    fn warnings(&self, options: &Values) -> Vec<String> {
        let ignored = options.keys().filter(|key| options::is_ignored(key));
        ignored.map(|key| format!("option '{key}' has no effect")).collect()
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { option_roles: self, mirroring: Some(self), ..Extensions::default() }
    }
}

impl OptionRoles for MysqlCdc {
    fn is_for_connection(&self, key: &str) -> bool {
        use options::{
            DEBEZIUM_SSL_MODE, HOST, PASSWORD, PORT, SSL_CA, SSL_MODE, USE_SSL, USERNAME,
        };
        let own = [HOST, PORT, USERNAME, PASSWORD, SSL_MODE, DEBEZIUM_SSL_MODE, USE_SSL, SSL_CA];
        own.iter().any(|option| option.key == key) || options::is_ignored(key)
    }
}

impl Mirroring for MysqlCdc {
    fn upstream(
        &self,
        options: &Values,
        _id: &str,
        context: &ConnectorContext,
    ) -> OptionResult<Arc<dyn Upstream>> {
        check_options(options)?;
        Ok(Arc::new(Mirror::parse(options, context)?))
    }

    fn reads_without_slot(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(more: &[(&str, &str)]) -> Values {
        let login =
            [("hostname", "h"), ("username", "u"), ("password", "hunter2"), ("database-name", "d")];
        login
            .iter()
            .chain(more)
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    fn upstream(more: &[(&str, &str)]) -> OptionResult<Arc<dyn Upstream>> {
        MysqlCdc.upstream(&values(more), "", &ConnectorContext::for_planning())
    }

    #[test]
    fn debug_output_has_no_password() {
        assert!(!format!("{:?}", upstream(&[]).unwrap()).contains("hunter2"));
    }

    #[test]
    fn a_source_refuses_the_options_of_a_table_and_tls_options_that_it_would_ignore() {
        for option in [
            ("table-name", "t"),
            ("scan.startup.mode", "latest-offset"),
            ("jdbc.properties.verifyServerCertificate", "true"),
            ("ssl-ca", "ca.pem"),
        ] {
            assert!(upstream(&[option]).unwrap_err().message.contains(option.0));
        }
    }

    #[test]
    fn only_ignored_options_get_a_warning() {
        let options = values(&[("server-id", "5400"), ("jdbc.properties.useSSL", "false")]);
        assert_eq!(MysqlCdc.warnings(&options), ["option 'server-id' has no effect"]);
    }
}
