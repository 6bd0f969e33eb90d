//! Checks a query's output while its sources stay open after their last row.

use std::collections::BTreeMap;
use std::time::Duration;

use libtest_mimic::Failed;

use super::client::Client;

/// How long a query may take to emit what is due, and how long nothing else may come after it.
const DUE: Duration = Duration::from_mins(1);
const SILENCE: Duration = Duration::from_millis(300);

/// Reads the changes that a command prints until they add up to the sorted `due` rows and no others
/// follow. Other rows may appear for a while, because a join can retract them later.
pub(crate) async fn expect_shown(client: &mut Client<'_>, due: &[&str]) -> Result<(), Failed> {
    // The header comes first.
    let mut shown = Shown::default();
    let header = tokio::time::timeout(DUE, client.next_line()).await;
    let header = header.map_err(|_| shown.missing(due))??;
    loop {
        let is_all = shown.are(due);
        let patience = if is_all { SILENCE } else { DUE };
        match tokio::time::timeout(patience, client.next_line()).await {
            Err(_) if is_all => return Ok(()),
            Err(_) => return Err(shown.missing(due)),
            // LIMIT has what it wants and ends.
            Ok(Ok(None)) if is_all => return Ok(()),
            Ok(Ok(None)) => return Err(format!("it ended after {header:?}: {shown:?}").into()),
            Ok(line) => shown.take(&line?.unwrap_or_default())?,
        }
    }
}

/// Rows with their multiplicities.
#[derive(Debug, Default)]
struct Shown {
    rows: BTreeMap<String, i64>,
    count: i64,
}

impl Shown {
    fn take(&mut self, line: &str) -> Result<(), Failed> {
        let (kind, row) = line.split_once(',').ok_or_else(|| Failed::from(line))?;
        let count = self.rows.entry(row.to_owned()).or_default();
        let change = if kind.starts_with('+') { 1 } else { -1 };
        (*count, self.count) = (*count + change, self.count + change);
        if *count == 0 {
            self.rows.remove(row);
        }
        Ok(())
    }

    /// Tells whether the rows are these, which are sorted.
    fn are(&self, due: &[&str]) -> bool {
        let copies = |(row, count): (&String, &i64)| {
            let count = usize::try_from(*count).unwrap_or(0);
            std::iter::repeat_n(row.clone(), count)
        };
        self.count == due.len() as i64 && self.rows.iter().flat_map(copies).eq(due.iter().copied())
    }

    fn missing(&self, due: &[&str]) -> Failed {
        let first = due.iter().find(|row| !self.rows.contains_key(**row));
        let (came, due) = (self.count, due.len());
        format!("{came} of {due} rows came before the end; one that did not: {first:?}").into()
    }
}
