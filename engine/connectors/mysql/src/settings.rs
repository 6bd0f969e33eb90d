//! Checks that the server logs every change, and that the user may read the log.

use std::collections::BTreeMap;

use mysql_async::Row;
use rainstorm_core::Result;
use rainstorm_core::connector::upstream::RemoteName;

use crate::connection::{Connection, Server};
use crate::error::{code, permanent};

/// Each variable, its required value, and the remedy.
const REQUIRED: [(&str, &str, &str); 6] = [
    ("log_bin", "ON", "restart it with --log-bin"),
    ("binlog_format", "ROW", "run SET PERSIST binlog_format = ROW, and reconnect its clients"),
    (
        "binlog_row_image",
        "FULL",
        "run SET PERSIST binlog_row_image = FULL, and reconnect its clients",
    ),
    ("binlog_row_metadata", "FULL", "run SET PERSIST binlog_row_metadata = FULL"),
    (
        "binlog_row_value_options",
        "",
        "run SET PERSIST binlog_row_value_options = '', and reconnect its clients",
    ),
    ("gtid_mode", "ON", "restart it with --gtid-mode=ON --enforce-gtid-consistency=ON"),
];

const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('log_bin', 'binlog_format', \
    'binlog_row_image', 'binlog_row_metadata', 'binlog_row_value_options', 'gtid_mode', \
    'log_replica_updates', 'log_slave_updates', 'lower_case_table_names', \
    'innodb_native_foreign_keys')";

/// What differs between the servers that can be read.
#[derive(Debug, Clone, Default)]
pub(crate) struct Settings {
    /// Whether the names of databases and tables ignore case.
    ignores_case: bool,
    /// Whether the log has the changes that foreign keys make, as from MySQL 9.6 on.
    pub(crate) logs_cascades: bool,
    /// The value of `binlog-ignore-db`, separated by commas.
    unlogged: String,
}

impl Settings {
    /// Opens a session, and checks the server.
    pub(crate) async fn connect(server: &Server) -> Result<(Connection, Self)> {
        let mut connection = server.connect().await?;
        let variables = connection.rows(VARIABLES).await?.into_iter().collect();
        let refused = |problem| permanent(format!("MySQL at {server} cannot be read: {problem}"));
        check_variables(&variables).map_err(refused)?;
        let is = |name: &str, value| variables.get(name).is_some_and(|it| it == value);

        let version = connection.client.server_version();
        let (replicas, replica) =
            if version < (8, 0, 22) { ("SLAVE HOSTS", "SLAVE") } else { ("REPLICAS", "REPLICA") };
        let status = format!("SHOW {replica} STATUS");
        for probe in [&format!("SHOW {replicas}"), &status] {
            if connection.attempt(probe, &[code::PRIVILEGE_MISSING]).await?.is_some() {
                let user: String = connection.row("SELECT CURRENT_USER()").await?;
                let (name, host) = user.rsplit_once('@').unwrap_or((&user, "%"));
                return Err(refused(format!(
                    "the user may not read the binary log; run GRANT REPLICATION SLAVE, \
                     REPLICATION CLIENT ON *.* TO '{name}'@'{host}'"
                )));
            }
        }
        let is_replica = !connection.rows::<Row>(&status).await?.is_empty();
        if is_replica && !is("log_replica_updates", "ON") && !is("log_slave_updates", "ON") {
            return Err(refused(
                "it is a replica that does not log its source's changes; restart it with \
                 --log-replica-updates=ON"
                    .to_owned(),
            ));
        }

        let log = if version < (8, 2, 0) { "SHOW MASTER STATUS" } else { "SHOW BINARY LOG STATUS" };
        let (_, _, only, unlogged, _): (String, u64, String, String, String) =
            connection.row(log).await?;
        if !only.is_empty() {
            return Err(refused(format!(
                "binlog-do-db is '{only}', so the log can omit a TRUNCATE or an ALTER TABLE; \
                 restart it without that option"
            )));
        }
        let ignores_case = !is("lower_case_table_names", "0");
        let logs_cascades = !is_replica && is("innodb_native_foreign_keys", "OFF");
        Ok((connection, Self { ignores_case, logs_cascades, unlogged }))
    }

    /// Returns a name in the form in which the server compares it.
    pub(crate) fn folded(&self, name: &str) -> String {
        if self.ignores_case { name.to_lowercase() } else { name.to_owned() }
    }

    pub(crate) fn folded_name(&self, name: &RemoteName) -> RemoteName {
        RemoteName { schema: self.folded(&name.schema), table: self.folded(&name.table) }
    }

    pub(crate) fn is_logged(&self, database: &str) -> bool {
        self.unlogged.split(',').all(|unlogged| self.folded(unlogged) != self.folded(database))
    }
}

/// Names every variable that has the wrong value, so that one restart corrects all.
fn check_variables(variables: &BTreeMap<String, String>) -> Result<(), String> {
    let problems = REQUIRED.iter().filter_map(|(name, required, remedy)| {
        let value = variables.get(*name).filter(|value| value != required)?;
        Some(format!("{name} is {value}; {remedy}"))
    });
    let problems: Vec<_> = problems.collect();
    if problems.is_empty() { Ok(()) } else { Err(problems.join(". Also, ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_wrong_variable_is_named_with_its_remedy() {
        let defaults =
            [("log_bin", "ON"), ("binlog_row_metadata", "MINIMAL"), ("gtid_mode", "OFF")];
        let variables = defaults.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        assert_eq!(
            check_variables(&variables).unwrap_err(),
            "binlog_row_metadata is MINIMAL; run SET PERSIST binlog_row_metadata = FULL. Also, \
             gtid_mode is OFF; restart it with --gtid-mode=ON --enforce-gtid-consistency=ON"
        );
    }
}
