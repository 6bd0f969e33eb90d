//! Starts and stops jobs that copy a relation, with its changes, into the external database.

use super::{Client, Result};
use crate::connector::NAME;
use crate::model::columns_of;

/// Begins the name of a job. The model keeps it among the sinks.
pub(super) const PREFIX: &str = "job";

pub(super) async fn start(client: &mut Client, job: &str, relation: &str) -> Result<()> {
    let columns = columns_of(relation);
    let declared: Vec<_> = columns.split(", ").map(|column| format!("{column} BIGINT")).collect();
    for sql in [
        format!(
            "CREATE TABLE {job} ({}) WITH ('connector' = '{NAME}', 'target' = '{job}')",
            declared.join(", ")
        ),
        format!("SET 'pipeline.name' = '{job}'"),
        "SET 'execution.checkpointing.interval' = '1 s'".to_owned(),
        format!(
            "INSERT INTO {job} SELECT {columns} FROM {relation} \
             /*+ OPTIONS('source.monitor-interval' = '300 ms') */"
        ),
    ] {
        client.execute(&sql).await?;
    }
    Ok(())
}

/// Stops a job and removes its checkpoints, if it exists.
pub(super) async fn remove(client: &mut Client, job: &str) {
    client.reconnect(&[]);
    loop {
        // The job may have ended or never started. DROP JOB is refused if it still runs.
        let _ = client.execute(&format!("STOP JOB '{job}'")).await;
        let Err(error) = client.execute(&format!("DROP JOB IF EXISTS '{job}'")).await else {
            return;
        };
        client.tolerate(&error);
        client.world.pause(200..1000).await;
    }
}
