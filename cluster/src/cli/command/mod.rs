//! The implementation of each command.

mod backup;
mod bootstrap;
mod check;
mod demo;
pub(crate) mod files;
mod generate;
mod jobs;
mod local;
mod logs;
mod masters;
mod members;
mod nexmark;
mod project;
mod ring;
mod run;
mod serve;
mod sql;

pub(super) use backup::{backup, restore};
pub(super) use bootstrap::init;
pub(super) use check::check;
pub(super) use files::files;
pub(super) use generate::{completions, man};
pub(super) use jobs::{cancel, jobs, savepoint};
pub(super) use local::local;
pub(super) use logs::logs;
pub(super) use masters::masters;
pub(super) use members::{drain, maintenance, members};
pub(super) use nexmark::nexmark;
pub(super) use project::{plan, test};
pub(super) use ring::{decommission, ring};
pub(super) use run::{run, submit};
pub(super) use serve::{key, master, worker};
pub(super) use sql::sql;
