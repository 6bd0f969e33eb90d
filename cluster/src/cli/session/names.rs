//! A cache of the table, column, function and setting names that tab completion offers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::session::statements_client::StatementsClient;
use tokio::runtime::Handle;

use crate::cli::login::ClientConnection;
use crate::cli::query::{first_column, literal};

/// How long a Tab waits for the listing of a directory.
const LISTING_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of tables whose columns are fetched.
const TABLES_MAX: usize = 200;

/// A shared handle to the cached names. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct NameCache {
    known: Arc<Mutex<KnownNames>>,
    /// Where the names were last fetched.
    master: Arc<Mutex<Option<Master>>>,
}

/// The names that the leader last reported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct KnownNames {
    /// Tables and views, each with its columns.
    pub(crate) tables: BTreeMap<String, Vec<String>>,
    pub(crate) functions: Vec<String>,
    pub(crate) settings: Vec<String>,
    /// Whether a statement may have changed the names since they were fetched.
    stale: bool,
}

impl NameCache {
    pub(crate) fn known(&self) -> MutexGuard<'_, KnownNames> {
        lock(&self.known)
    }

    /// Lists a directory of SDFS. It blocks, so it must not be called on a runtime thread.
    pub(crate) fn entries(&self, directory: &str) -> Vec<String> {
        let Some(mut master) = lock(&self.master).clone() else { return Vec::new() };
        let sql = listing_sql(directory);
        let runtime = master.runtime.clone();
        let listed =
            async { tokio::time::timeout(LISTING_TIMEOUT, master.first_column(&sql)).await };
        runtime.block_on(listed).ok().flatten().unwrap_or_default()
    }

    /// Marks the cache stale if `statement` may define or drop names.
    pub(crate) fn may_change(&self, statement: &str) {
        let defines = ["create", "drop", "alter", "\\i"];
        let text = statement.to_lowercase();
        self.known().stale |= defines.iter().any(|word| text.contains(word));
    }

    /// Fetches the names from the leader. The old names stay if it does not respond.
    pub(crate) async fn refresh(
        &self,
        statements: StatementsClient<ClientConnection>,
        request: ExecuteRequest,
    ) {
        let mut master = Master { statements, request, runtime: Handle::current() };
        *lock(&self.master) = Some(master.clone());
        let Some(mut tables) = master.first_column("SHOW TABLES;").await else { return };
        tables.sort_unstable();
        let before = self.known().clone();
        let is_first = before.functions.is_empty();
        if !is_first && !before.stale && before.tables.keys().eq(&tables) {
            return;
        }
        let mut known = KnownNames::default();
        for (index, table) in tables.into_iter().enumerate() {
            let describe = format!("DESCRIBE `{}`;", table.replace('`', "``"));
            let columns =
                if index < TABLES_MAX { master.first_column(&describe).await } else { None };
            known.tables.insert(table, columns.unwrap_or_default());
        }
        let functions = master.first_column("SHOW FUNCTIONS;").await;
        known.functions = functions.unwrap_or(before.functions);
        known.settings = master.first_column("SET;").await.unwrap_or(before.settings);
        *self.known() = known;
    }

    /// Makes names for tests.
    #[cfg(test)]
    pub(crate) fn of(tables: &[(&str, &[&str])], functions: &[&str], settings: &[&str]) -> Self {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        let tables = tables.iter().map(|(name, columns)| ((*name).to_owned(), owned(columns)));
        let (functions, settings) = (owned(functions), owned(settings));
        let known = KnownNames { tables: tables.collect(), functions, settings, stale: false };
        Self { known: Arc::new(Mutex::new(known)), ..Self::default() }
    }
}

/// The session in which names are fetched.
#[derive(Debug, Clone)]
struct Master {
    statements: StatementsClient<ClientConnection>,
    request: ExecuteRequest,
    runtime: Handle,
}

impl Master {
    /// Runs a statement and returns its first column as strings.
    async fn first_column(&mut self, text: &str) -> Option<Vec<String>> {
        let request = ExecuteRequest { text: text.to_owned(), ..self.request.clone() };
        first_column(&mut self.statements, request).await.ok()
    }
}

/// Returns the query that lists the entries of a directory of SDFS, or one file. The names of
/// directories end with a slash.
pub(super) fn listing_sql(path: &str) -> String {
    let path = path.strip_prefix("sdfs:").unwrap_or(path).trim_matches('/');
    let directory = if path.is_empty() { "/".to_owned() } else { format!("/{path}/") };
    format!(
        "SELECT name, SUM(size) AS size, COUNT(*) AS files, MAX(modified) AS modified FROM (\
         SELECT CASE WHEN path = {file} THEN path ELSE REGEXP_REPLACE(SUBSTRING(path FROM {start}), '/.*', '/') END AS name, \
         size, modified FROM rainstorm.files WHERE path = {file} OR STARTS_WITH(path, {prefix})\
         ) AS entries GROUP BY name ORDER BY name;",
        file = literal(&format!("/{path}")),
        start = directory.chars().count() + 1,
        prefix = literal(&directory),
    )
}
