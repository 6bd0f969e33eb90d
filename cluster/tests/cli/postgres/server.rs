//! Connections to a cluster that serves PostgreSQL clients.

use rainstorm_testing::{Cluster, pause};
use tokio_postgres::{Client, NoTls};

use super::raw::Raw;
use crate::program;

/// Starts a cluster with one worker, whose port has the default dialect and sends no notices.
pub(super) async fn start(flags: &[&str]) -> Cluster {
    start_with(&[&["--pg-dialect", "default"], flags].concat()).await
}

/// Starts a cluster with one worker, whose port has PostgreSQL's dialect.
pub(super) async fn start_postgres() -> Cluster {
    start_with(&["--pg-dialect", "postgres"]).await
}

pub(super) async fn start_with(flags: &[&str]) -> Cluster {
    let fixed = ["--workers", "1", "--slots", "8", "--pg-listen", "127.0.0.1:0"];
    Cluster::local(program, &[&fixed, flags].concat()).await
}

/// Connects to a cluster from [`start`].
pub(super) trait Server {
    fn port(&self) -> u16;

    async fn raw(&self) -> Raw {
        Raw::connect(self.port(), &[]).await
    }

    async fn driver(&self) -> Client {
        let target = format!("host=127.0.0.1 port={} user=test", self.port());
        let (client, connection) = tokio_postgres::connect(&target, NoTls).await.unwrap();
        rainstorm_base::spawn(connection);
        client
    }

    /// Waits until this many jobs are running.
    async fn running_jobs(&self, count: usize) {
        let mut raw = self.raw().await;
        let is_running = |row: &&String| row.contains("|running|");
        while raw.rows("SHOW JOBS").await.iter().filter(is_running).count() != count {
            pause(20).await;
        }
    }
}

impl Server for Cluster {
    fn port(&self) -> u16 {
        self.postgres_ports("local")[0]
    }
}
