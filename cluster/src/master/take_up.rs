//! Goes on with the scripts that were submitted to the last master.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use rainstorm_engine::{Error, ErrorKind, Result};
use tokio::sync::mpsc;

use super::script::Scripts;
use super::submitted::{names, read};

/// How long a master waits for the nodes that hold what a script goes on from. One that has just started knows none.
const FILES_TIMEOUT: Duration = Duration::from_mins(10);
/// Time between two tries meanwhile.
const FILES_INTERVAL: Duration = Duration::from_millis(500);

/// Starts the scripts again that ran without a client when the last master ended.
pub(super) async fn take_up(scripts: Arc<Scripts>) {
    let names = match names(&scripts.node.files).await {
        Ok(names) => names,
        Err(error) => return tracing::error!(%error, "submitted scripts are not started again"),
    };
    let scripts = &scripts;
    let of_script = |name: String| async move {
        match go_on(scripts, &name).await {
            Ok(()) => tracing::info!(job_id = name, "a submitted script goes on"),
            Err(error) => {
                tracing::error!(job_id = name, %error, "a submitted script does not go on");
                scripts.jobs.set_aside(&name, &error.to_string());
            }
        }
    };
    join_all(names.into_iter().map(of_script)).await;
}

async fn go_on(scripts: &Arc<Scripts>, name: &str) -> Result<()> {
    let clock = &scripts.node.clock;
    let deadline = clock.instant() + FILES_TIMEOUT;
    let found = loop {
        match read(&scripts.node, name).await {
            Err(error) if error.kind() == ErrorKind::Retry && clock.instant() < deadline => {
                tracing::info!(job_id = name, %error, "a submitted script waits for its files");
                clock.sleep(FILES_INTERVAL).await;
            }
            found => break found?,
        }
    };
    let Some((id, request)) = found else { return Ok(()) };
    // Whoever looks after the script reads what becomes of it in the list of jobs.
    let (events, mut unread) = mpsc::channel(1);
    tokio::spawn(Arc::clone(scripts).execute(request, Some(id), events));
    while let Some(event) = unread.recv().await {
        if let Ok(event) = event
            && let Some(rainstorm_proto::client::execute_event::Event::Failed(failed)) = event.event
        {
            return Err(Error::Invalid(failed.message));
        }
    }
    Ok(())
}
