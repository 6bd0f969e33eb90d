//! The SQL service. The leading master plans scripts and runs their steps. On any master,
//! `rainstorm-pgwire` and `rainstorm-http` run their clients' statements in the sessions of
//! `service`.
//!
//! Each module depends only on those listed after it:
//!
//! - `backup`: what a backup lacks, and the jobs that a restored cluster does not start
//! - `unowned`: the directories of tables that nothing owns
//! - `worker_tasks`: runs the tasks of a leader on a worker
//! - `service`: sessions that return final answers, by calling the leader
//! - `replica`: serves small queries and subscriptions on a master that does not lead
//! - `grpc`: the services for clients and workers
//! - `master`: [`Master`], which connects the parts for one Raft term
//! - `ingest`: stores the rows that are posted to tables
//! - `script`: admits a script, runs its steps, and resumes it after a change of leader
//! - `batch`, [`show`], `rescale`: steps that need no new job
//! - `direct`: runs small queries, and the parts of queries that indexes answer
//! - `results`: bounds the memory of queries that begin, and of results that wait for their clients
//! - `small_views`: which views run with one task per operator
//! - `upgrade`: continues the views that release 0.2 has built
//! - `subscription`: sends the rows and the changes of a table or a view
//! - `key_order`: sorts small results by their key
//! - `planning`: plans a script in its session
//! - `session`: the shared catalog, and the temporary objects and settings of sessions
//! - `users`: users, their passwords, tokens and roles
//! - `planning_threads`, `own_thread`: the threads for the planner and for work on files
//! - `inference`: reads the files whose columns the planner infers
//! - `directory_records`: the records of dropped and temporary tables
//! - `view_estimate`: what a new view will store
//! - `table_paths`: flushes the tables and views that are read by their paths
//! - `statements`: lists and cancels planning and batch queries
//! - `limits`: how many statements may run, in all and for each user
//! - `dialects`: the dialects in which clients start
//! - `job_names`: the names and ids of jobs
//! - `answer`: consolidates the changes of a bounded result into its final rows
//! - `events`: what a client is sent while its script runs
//! - `statistics`: counts statements and their times
//! - `sql_state`: the SQLSTATE codes of errors

mod answer;
#[doc(hidden)]
pub mod backup;
mod batch;
mod compat;
#[doc(hidden)]
pub mod dialects;
mod direct;
mod directory_records;
mod events;
mod grpc;
mod inference;
mod ingest;
mod job_names;
mod key_order;
mod limits;
mod master;
mod own_thread;
mod planning;
#[doc(hidden)]
pub mod planning_threads;
mod quoting;
mod replica;
mod rescale;
mod results;
mod script;
mod secrets;
#[doc(hidden)]
pub mod service;
mod session;
pub mod show;
mod small_views;
#[doc(hidden)]
pub mod sql_state;
mod statements;
mod statistics;
mod subscription;
mod table_paths;
#[cfg(test)]
mod testing;
mod unowned;
mod upgrade;
#[doc(hidden)]
pub mod users;
mod view_estimate;
mod worker_tasks;

#[doc(hidden)]
pub use rainstorm_relation::SharedIndexes;

pub use self::answer::consolidate::Consolidator;
#[expect(deprecated, reason = "the names of earlier releases")]
pub use self::compat::Fold;
pub use self::grpc::{
    Current, alignment_service, client_service, current_worker_service, ingest_service,
    replica_service, session_service, statement_service, timeline_link, timeline_service,
    user_service, worker_service,
};
pub use self::inference::FileInference;
#[doc(hidden)]
pub use self::limits::{QueryLimits, Quota};
pub use self::master::Master;
#[doc(hidden)]
pub use self::replica::Replicas;
#[doc(hidden)]
pub use self::script::expiry::ListedDroppedTable;
#[doc(hidden)]
pub use self::script::pipelines::report::PipelineReport;
#[doc(hidden)]
pub use self::script::project::{
    Answer, JobFit, JobStanding, NewVersion, Preview, ProjectHost, ProjectRecord, SubmittedJob,
    is_migration, moved_tables,
};
#[doc(hidden)]
pub use self::script::sources::{health::SourceHealth, remote_log::BusyLogRows};
#[doc(hidden)]
pub use self::script::views::indexes::ViewIndex;
pub use self::script::views::status::ViewStatus;
#[doc(hidden)]
pub use self::script::write::loads::STAGED_DIRECTORY;
#[doc(hidden)]
pub use self::script::{admission::submission_refusal, detach::WAIT, results::NOTE};
pub use self::service::dropped_rows::dropped_row_notes;
pub use self::session::catalog::read_catalog;
#[doc(hidden)]
pub use self::statistics::StatementCounts;
#[doc(hidden)]
pub use self::unowned::unowned_directories;
#[doc(hidden)]
pub use self::worker_tasks::WORKER_TASKS;
#[doc(hidden)]
pub use rainstorm_pipelines::status::{Verdict, Verification};
