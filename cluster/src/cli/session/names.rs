//! A cache of the table, column, function and setting names that tab completion offers.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::{Arc, Mutex, MutexGuard};

use arrow::ipc::reader::StreamReader;
use arrow::util::display::array_value_to_string;
use rainstorm_base::sync::lock;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::client::execute_event::Event;

use crate::cli::login::ClientConnection;

/// The maximum number of tables whose columns are fetched.
const TABLES_MAX: usize = 200;

/// A shared handle to the cached names. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct NameCache(Arc<Mutex<KnownNames>>);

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
        lock(&self.0)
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
        client: &mut ClientClient<ClientConnection>,
        request: ExecuteRequest,
    ) {
        let mut master = Master { client, request };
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
        Self(Arc::new(Mutex::new(known)))
    }
}

struct Master<'a> {
    client: &'a mut ClientClient<ClientConnection>,
    request: ExecuteRequest,
}

impl Master<'_> {
    /// Runs a statement and returns its first column as strings.
    async fn first_column(&mut self, text: &str) -> Option<Vec<String>> {
        let request = ExecuteRequest { text: text.to_owned(), ..self.request.clone() };
        let mut events = self.client.execute(request).await.ok()?.into_inner();
        let mut texts = Vec::new();
        while let Ok(Some(event)) = events.message().await {
            match event.event {
                Some(Event::Rows(rows)) => texts.extend(first_column(&rows.batches)),
                Some(Event::Finished(_)) => return Some(texts),
                Some(Event::Failed(_)) => return None,
                _ => {}
            }
        }
        None
    }
}

fn first_column(batches: &[u8]) -> Vec<String> {
    let Ok(reader) = StreamReader::try_new(Cursor::new(batches), None) else { return Vec::new() };
    let batches = reader.flatten().filter(|batch| batch.num_columns() > 0);
    let texts = batches.flat_map(|batch| {
        let texts = (0..batch.num_rows()).map(|row| array_value_to_string(batch.column(0), row));
        texts.flatten().collect::<Vec<_>>()
    });
    texts.collect()
}
