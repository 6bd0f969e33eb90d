//! Receives the log in a task of its own, and decides when a batch of transactions ends.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use mysql_async::binlog::events::Event as LogEvent;
use mysql_async::{BinlogStream, BinlogStreamRequest};
use rainstorm_base::ids::unique_id;
use rainstorm_core::connector::upstream::{HasHistory, Revision};
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;

use super::interpreter::{Event, Interpreter, Stop, WRITTEN_BY_STATEMENT, incompatible};
use super::position::LogPosition;
use super::writes;
use crate::catalog;
use crate::connection::{Connection, Server, within};
use crate::error::{of_client, transient};
use crate::gtid::GtidSet;
use crate::settings::Settings;
use crate::table::Table;

/// How many events the task may be ahead.
const EVENTS_AHEAD: usize = 4;
/// How long a batch grows while further transactions have already arrived.
const BATCH_TIME: Duration = Duration::from_millis(5);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
/// How long the server may be silent before the user is told, and then before the connection ends.
const SILENCE: Duration = Duration::from_secs(5);
const SILENCE_MAX: Duration = Duration::from_mins(1);

/// Why the log is not being read, if there is a reason.
pub(crate) type Obstacle = Arc<watch::Sender<Option<String>>>;

/// The log from a position on.
pub(crate) struct Follower {
    events: mpsc::Receiver<Result<Event>>,
    _task: AbortOnDropHandle<()>,
}

impl Follower {
    pub(crate) async fn start(
        server: &Server,
        position: LogPosition,
        tables: Vec<Table>,
        has_history: HasHistory,
        obstacle: Obstacle,
    ) -> Result<Self> {
        let (mut connection, settings) = Settings::connect(server).await?;
        let known = position.check(&mut connection).await?;
        let (sender, events) = mpsc::channel(EVENTS_AHEAD);
        let all = (0..tables.len()).collect();
        let interpreter = Interpreter::new(settings.clone(), position, tables, has_history);
        let mut reader = Reader {
            server: server.clone(),
            settings,
            interpreter,
            deferred: BTreeMap::new(),
            sender,
            obstacle,
        };
        let task = rainstorm_base::spawn(async move {
            let Err(stop) = Box::pin(reader.read(connection, &known, &all)).await;
            reader.finish(stop).await;
        });
        Ok(Self { events, _task: AbortOnDropHandle::new(task) })
    }

    /// Waits for the next event. It is cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Event> {
        let ended = || Error::Internal("the reader of MySQL's log has ended".to_owned());
        self.events.recv().await.ok_or_else(ended)?
    }
}

struct Reader {
    server: Server,
    settings: Settings,
    interpreter: Interpreter,
    /// The revisions that become due once these transactions have been read, unless they alter the table.
    deferred: BTreeMap<usize, (GtidSet, Revision)>,
    sender: mpsc::Sender<Result<Event>>,
    obstacle: Obstacle,
}

impl Reader {
    async fn read(
        &mut self,
        mut connection: Connection,
        known: &GtidSet,
        tables: &BTreeSet<usize>,
    ) -> Result<Infallible, Stop> {
        self.compare(&mut connection, tables).await?;
        let mut stream = request(connection, known).await?;
        let mut batch_start: Option<Instant> = None;
        loop {
            let event = match stream.next().now_or_never() {
                Some(event) => received(event)?,
                None if batch_start.is_some() && !self.interpreter.is_in_transaction() => {
                    batch_start = None;
                    self.end().await?;
                    continue;
                }
                None => self.wait(&mut stream).await?,
            };
            self.interpreter.apply(&event)?;
            if self.interpreter.is_in_transaction() {
                self.send().await?;
                continue;
            }
            let now = self.server.context.clock.instant();
            let is_due = now.since(*batch_start.get_or_insert(now)) >= BATCH_TIME;
            if is_due || self.interpreter.needs_end() {
                batch_start = None;
                self.end().await?;
            }
        }
    }

    async fn wait(&self, stream: &mut BinlogStream) -> Result<LogEvent> {
        let clock = &self.server.context.clock;
        tokio::select! {
            biased;
            event = stream.next() => return received(event),
            () = clock.sleep(SILENCE) => {}
        }
        let (server, seconds) = (&self.server, SILENCE.as_secs());
        let silence = format!("MySQL at {server} has not answered for more than {seconds} s");
        self.obstacle.send_replace(Some(silence));
        let event = within(clock, SILENCE_MAX, async { received(stream.next().await) }).await?;
        self.obstacle.send_replace(None);
        Ok(event)
    }

    async fn end(&mut self) -> Result<(), Stop> {
        for (target, other) in std::mem::take(&mut self.interpreter.written) {
            if !writes::is_isolated(&mut self.server.connect().await?, &target).await? {
                return Err(incompatible(other)(format!(
                    "{WRITTEN_BY_STATEMENT} through {target}, which may have triggers; the TRIGGER privilege \
                     on its database lets the user see that"
                )));
            }
        }
        if !self.interpreter.altered.is_empty() {
            self.send().await?;
            let mut connection = self.server.connect().await?;
            // A statement is in the log before the catalog shows its result.
            connection.settled().await?;
            self.compare(&mut connection, &self.interpreter.altered.clone()).await?;
        }
        let mut due = self.deferred.iter().filter(|(_, (end, _))| self.interpreter.has_read(end));
        if let Some((index, (_, revision))) = due.next() {
            return Err(Stop::Revised(*index, Box::new(revision.clone())));
        }
        self.interpreter.end()?;
        Ok(self.send().await?)
    }

    /// Stops if the catalog shows that one of these tables needs a revision.
    async fn compare(
        &mut self,
        connection: &mut Connection,
        tables: &BTreeSet<usize>,
    ) -> Result<(), Stop> {
        let names: Vec<_> =
            tables.iter().map(|it| self.interpreter.table(*it).name.clone()).collect();
        let present = catalog::describe(connection, &self.settings, &names).await?;
        for (index, name) in tables.iter().zip(&names) {
            self.deferred.remove(index);
            let table = self.interpreter.table(*index);
            let Some(revision) = table.revision(present.get(name)) else { continue };
            if !present.get(name).is_some_and(|present| table.may_be_behind(present)) {
                return Err(Stop::Revised(*index, Box::new(revision)));
            }
            self.deferred.insert(*index, (connection.settled().await?, revision));
        }
        Ok(())
    }

    async fn send(&mut self) -> Result<()> {
        for event in std::mem::take(&mut self.interpreter.output) {
            self.sender.send(Ok(event)).await.map_err(|_| Error::Cancelled)?;
        }
        Ok(())
    }

    async fn finish(&mut self, stop: Stop) {
        let last = match stop {
            Stop::Failed(error) => Err(error),
            Stop::Revised(table, revision) => Ok(Event::Revised(table, *revision)),
        };
        if self.send().await.is_ok() {
            drop(self.sender.send(last).await);
        }
    }
}

/// Asks for all transactions but the `known` ones.
async fn request(mut connection: Connection, known: &GtidSet) -> Result<BinlogStream> {
    // The server ends an earlier reader that has the same UUID. Without one, it compares server ids.
    let (id, period) = (unique_id(), HEARTBEAT_INTERVAL.as_nanos());
    let variables = format!(
        "SET @replica_uuid = '{id}', @slave_uuid = '{id}', \
         @source_heartbeat_period = {period}, @master_heartbeat_period = {period}"
    );
    connection.run(&variables).await?;
    let request = BinlogStreamRequest::new(id.as_u128() as u32 | 1 << 31);
    let stream =
        connection.client.get_binlog_stream(request.with_gtid().with_gtid_set(known.sids()?));
    within(&connection.clock, SILENCE_MAX, async { stream.await.map_err(of_client) }).await
}

fn received(event: Option<mysql_async::Result<LogEvent>>) -> Result<LogEvent> {
    event.ok_or_else(|| transient("the server has closed the connection"))?.map_err(of_client)
}
