//! Runs the tests of a project. Each has an empty cluster, in which ordinary tables stand in for external ones.
//!
//! - `run`: performs the steps of one test
//! - `rows`: compares rows
//! - `model`: the objects of the project as tests create them
//! - `syntax`: reads a file of tests
//! - `clock`: the clock that only a test moves

mod clock;
mod model;
mod rows;
mod run;
mod syntax;

use std::sync::Arc;

use rainstorm_base::time::{Clock as _, ClockRef, SystemClock};
use rainstorm_macros::boxed;
use rainstorm_planner::Planner;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::current::projects::{Problem, ProjectRequest};
use rainstorm_sql_service::Master;
use tokio::sync::mpsc;

pub use self::clock::TestClock;
use self::model::Model;
use self::run::TestRun;
pub use self::syntax::TestCase;
use crate::TEST_SUFFIX;
use crate::declaration::Project;
use crate::problem::{Problems, Result};

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// A project with its tests.
pub struct TestSuite {
    model: Model,
    pub cases: Vec<TestCase>,
}

impl TestSuite {
    /// Reads a project. It needs a thread with the planner's stack.
    ///
    /// # Errors
    /// If a file has a syntax error.
    pub fn read(request: ProjectRequest) -> std::result::Result<Self, Vec<Problem>> {
        Self::try_read(request).map_err(|problems| problems.0)
    }

    fn try_read(request: ProjectRequest) -> Result<Self> {
        let files = request.files.iter().filter(|file| file.name.ends_with(TEST_SUFFIX));
        let read: Vec<_> = files.map(|file| syntax::cases_of(&request, file)).collect();
        Problems::check(read.iter().filter_map(|cases| cases.as_ref().err().cloned()))?;
        let project = Project::read(request, |file| !file.name.ends_with(TEST_SUFFIX))?;
        let clock: ClockRef = Arc::new(SystemClock);
        let model = Model::new(project, Planner::new(&clock))?;
        Ok(Self { model, cases: read.into_iter().flatten().flatten().collect() })
    }

    /// Returns the clock for the cluster of a test. Unless the test sets it, it shows the start of this day in UTC.
    pub fn clock_of(case: &TestCase) -> Arc<TestClock> {
        let today = || SystemClock.now_ms().div_euclid(DAY_MS) * DAY_MS;
        Arc::new(TestClock::new(case.start_ms.unwrap_or_else(today)))
    }

    /// Runs a test on a new cluster that has its clock. Returns why it has failed, and then the cluster's warnings.
    #[boxed]
    pub async fn run(
        &self,
        case: &TestCase,
        master: &Master,
        clock: &TestClock,
    ) -> (Vec<Problem>, Vec<String>) {
        let (events, mut received) = mpsc::channel(16);
        let host = master.project_host(events);
        let run = async move {
            Box::pin(TestRun { host: &host, model: &self.model, case, clock }.perform()).await
        };
        let collect = async {
            let mut warnings = Vec::new();
            while let Some(Ok(event)) = received.recv().await {
                if let Some(Event::Warning(text)) = event.event.filter(
                    |event| !matches!(event, Event::Warning(text) if warnings.contains(text)),
                ) {
                    warnings.push(text);
                }
            }
            warnings
        };
        let (outcome, warnings) = tokio::join!(run, collect);
        (outcome.err().map_or_default(|problems| problems.0), warnings)
    }
}
