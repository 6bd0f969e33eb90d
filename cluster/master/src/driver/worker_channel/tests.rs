//! Tests of the commands and rows that pass through a worker channel.

use rainstorm_core::{Epoch, JobId};
use rainstorm_net::deadline::with_deadlines;
use tonic::transport::Channel;

use super::*;
use crate::testing::{Answer, FakeWorker};

/// A channel, the fake worker at its other end, and the messages that the job receives.
struct Test {
    worker: FakeWorker,
    commands: mpsc::UnboundedSender<Command>,
    heard: mpsc::UnboundedReceiver<Message>,
    rows: mpsc::Receiver<Bytes>,
    lost: CancellationToken,
    ended: tokio::task::JoinHandle<Result<(), Failure>>,
}

impl Test {
    async fn start() -> Self {
        let worker = FakeWorker::default();
        let address = worker.serve().await;
        Self::at(worker, &address)
    }

    fn at(worker: FakeWorker, address: &str) -> Self {
        let (job, heard) = Job::new(JobId::new("job"), 1, 1, "job", true, 0);
        let endpoint = Channel::from_shared(format!("http://{address}")).unwrap();
        let ((results, rows), lost) = (mpsc::channel(10), CancellationToken::new());
        let channel = WorkerChannel {
            job: Arc::new(job),
            worker: WorkerId::new("w"),
            generation: Generation(1),
            attempt: Attempt(2),
            client: Ok(WorkerClient::new(with_deadlines(endpoint.connect_lazy()))),
            notices: Ok(NoticesClient::new(with_deadlines(endpoint.connect_lazy()))),
            results: Some(results),
            lost: lost.clone(),
            clock: Arc::new(rainstorm_base::time::SystemClock),
        };
        let (commands, receiver) = mpsc::unbounded_channel();
        let ended = rainstorm_base::spawn(channel.run(receiver));
        Self { worker, commands, heard, rows, lost, ended }
    }

    fn tell(&self, commands: impl IntoIterator<Item = Command>) {
        commands.into_iter().for_each(|command| assert!(self.commands.send(command).is_ok()));
    }

    /// Returns the next message from the worker that reaches the job.
    async fn said(&mut self) -> WorkerMessage {
        match self.heard.recv().await {
            Some(Message::Worker(worker, Generation(1), Attempt(2), said)) => {
                assert_eq!(worker, WorkerId::new("w"));
                said
            }
            other => panic!("{other:?}"),
        }
    }
}

fn deploy(has_results: bool) -> Command {
    let attempt = wire::Attempt { attempt: 2, ..wire::Attempt::default() };
    let request = DeployRequest { attempt: Some(attempt), ..DeployRequest::default() };
    Command::Deploy(Box::new(request), has_results)
}

#[tokio::test]
async fn commands_reach_the_worker_in_their_order() {
    let mut test = Test::start().await;
    let ends = Command::EndSources(BTreeSet::from([StageId(3), StageId(1)]));
    test.tell([
        deploy(false),
        Command::Start,
        Command::Trigger(Trigger { epoch: Epoch(7), committed: Epoch(6), is_full: false }, None),
        ends,
        Command::Stop,
    ]);
    let asked = test.worker.asked("cancel").await;
    assert_eq!(asked, ["deploy 2", "start", "trigger 7", "end [1, 3]", "cancel"]);
    assert_eq!(test.said().await, WorkerMessage::Deployed);
    assert_eq!(test.said().await, WorkerMessage::Stopped);
}

#[tokio::test]
async fn what_a_worker_refuses_fails_the_attempt_with_its_reason() {
    let mut test = Test::start().await;
    let status = Status::invalid_argument("there is no such connector");
    test.worker.answer("deploy", Answer::Refuse(status));
    test.tell([deploy(false)]);
    let WorkerMessage::Failed(failure) = test.said().await else { panic!("it has failed") };
    assert_eq!(failure.kind, ErrorKind::Invalid);
    assert_eq!(failure.text(), "there is no such connector: on worker w");
}

#[tokio::test]
async fn a_deployment_that_is_too_large_is_not_tried_again() {
    let mut test = Test::start().await;
    let status = Status::out_of_range("the message is too large");
    test.worker.answer("deploy", Answer::Refuse(status));
    test.tell([deploy(false)]);
    let WorkerMessage::Failed(failure) = test.said().await else { panic!("it has failed") };
    assert_eq!(failure.kind, ErrorKind::Invalid, "{failure:?}");
}

#[tokio::test]
async fn a_worker_that_cannot_be_reached_is_named() {
    // Nothing listens on port 1.
    let mut test = Test::at(FakeWorker::default(), "127.0.0.1:1");
    test.tell([Command::Start, Command::Stop]);
    let WorkerMessage::Failed(failure) = test.said().await else { panic!("it has failed") };
    assert_eq!(failure.kind, ErrorKind::Unavailable);
    assert_eq!(failure.message, "worker w is gone or cannot be reached");
    assert_eq!(test.said().await, WorkerMessage::Stopped, "nothing of the job runs there");
}

#[tokio::test]
async fn nothing_is_awaited_of_a_worker_that_is_lost() {
    let mut test = Test::start().await;
    test.worker.answer("start", Answer::Hang);
    test.tell([deploy(false), Command::Start, Command::Stop]);
    assert_eq!(test.said().await, WorkerMessage::Deployed);
    test.worker.asked("start").await;
    test.lost.cancel();
    drop(test.commands);
    assert_eq!(test.ended.await.unwrap(), Ok(()));
    assert!(test.heard.recv().await.is_none(), "the job knows of the loss");
}

#[tokio::test]
async fn the_channel_ends_once_all_rows_have_arrived() {
    let mut test = Test::start().await;
    *test.worker.rows.lock().unwrap() = (vec!["one", "two"], true);
    test.tell([deploy(true), Command::Release]);
    assert_eq!(test.ended.await.unwrap(), Ok(()));
    let rows = [test.rows.recv().await, test.rows.recv().await, test.rows.recv().await];
    assert_eq!(rows, [Some("one".into()), Some("two".into()), None]);
    assert_eq!(test.worker.asked("cancel").await, ["deploy 2", "results", "cancel"]);
}

#[tokio::test]
async fn rows_that_are_missing_fail_the_job() {
    let test = Test::start().await;
    *test.worker.rows.lock().unwrap() = (vec!["one"], false);
    test.tell([deploy(true), Command::Release]);
    let failure = test.ended.await.unwrap().expect_err("there were more");
    assert!(failure.text().contains("rows of the result are missing"));
}

#[tokio::test]
async fn a_client_that_is_gone_ends_the_job() {
    let mut test = Test::start().await;
    *test.worker.rows.lock().unwrap() = (vec!["one"], true);
    test.rows.close();
    test.tell([deploy(true)]);
    let heard = [test.heard.recv().await, test.heard.recv().await];
    assert!(heard.contains(&Some(Message::Cancel)), "{heard:?}");
}

#[tokio::test]
async fn a_worker_is_probed_while_a_checkpoint_is_under_way() {
    let test = Test::start().await;
    let trigger = Trigger { epoch: Epoch(7), committed: Epoch(6), is_full: false };
    test.tell([Command::Trigger(trigger, None)]);
    assert_eq!(test.worker.asked("start").await, ["trigger 7", "start"]);
}
