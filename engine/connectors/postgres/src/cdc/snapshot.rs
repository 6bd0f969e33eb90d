//! Creates the slot, and copies the rows that exist at its position.

use futures::TryStreamExt;
use postgres_protocol::escape::escape_literal;
use rainstorm_core::Result;
use rainstorm_core::connector::LOOKUPS_READY;

use super::changes::Changes;
use super::session::{Piece, Session};
use super::slot::{Slot, create_slot, new_name};
use crate::connection::Connection;
use crate::connection::replication::{Lsn, Replication};
use crate::copy::Splitter;
use crate::error::{of_client, transient};

impl Session {
    /// Sends the snapshot of `tables`, of which those for lookups come first. Returns its position.
    pub(super) async fn begin(
        &mut self,
        connection: &Connection,
        replication: &mut Replication,
        tables: &mut [Changes],
    ) -> Result<Lsn> {
        let slot = self.position.slot.clone();
        let mut second_session = None;
        let (lsn, snapshot) = match Slot::find(connection, &slot).await? {
            None => create_slot(replication, &slot, self.database.is_temporary).await?,
            Some(Slot { confirmed: Some(lsn), user: None, .. })
                if !tables.iter().any(|it| it.has_snapshot) =>
            {
                return Ok(lsn);
            }
            // Only a new slot has a snapshot. The job's slot is older, so it has the log after that.
            Some(Slot { confirmed: Some(_), user: None, .. }) => {
                let session =
                    second_session.insert(Replication::connect(&self.database.server).await?);
                create_slot(session, &new_name(), true).await?
            }
            Some(_) => return Err(transient(format!("replication slot '{slot}' is in use"))),
        };
        // Row security would hide rows whose changes are in the log. The locks keep TRUNCATE out.
        let names: Vec<_> = tables.iter().map(|it| it.table.remote.name.as_str()).collect();
        let begin = format!(
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT {}; \
             SET LOCAL row_security = off; {}",
            escape_literal(&snapshot),
            names
                .iter()
                .map(|name| ["SELECT FROM ", name, " LIMIT 0;"].concat())
                .collect::<String>()
        );
        connection.run(&begin).await?;
        drop(second_session);
        for table in tables.iter_mut().filter(|table| table.has_snapshot) {
            if !table.is_lookup {
                self.send(Piece { progress: Some(LOOKUPS_READY), ..Piece::default() }).await?;
            }
            self.copy(connection, table).await?;
        }
        connection.run("COMMIT").await?;
        Ok(lsn)
    }

    async fn copy(&mut self, connection: &Connection, table: &mut Changes) -> Result<()> {
        let lines = connection.copy_out(&table.begin_snapshot()?).await.map_err(of_client)?;
        let (mut lines, mut splitter) = (std::pin::pin!(lines), Splitter::default());
        while let Some(line) = lines.try_next().await.map_err(of_client)? {
            table.existing(&splitter.split(&line))?;
            if table.is_full() {
                self.send_rows(table).await?;
            }
        }
        self.send_rows(table).await
    }
}
