//! The arguments of `test`, `plan` and `apply`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

use super::{ScriptOptions, Target};

const TEST_EXAMPLES: &str = "\
Examples:
  rainstorm test shop
  rainstorm test shop --watch --only overdue
  rainstorm test shop --junit report.xml
  rainstorm test shop --declare --master 127.0.0.1:4600

Each test runs on a new embedded cluster, and contacts no other system. Only --declare uses --master and --data.";

pub(super) const PLAN_EXAMPLES: &str = "\
Examples:
  rainstorm plan shop --master 127.0.0.1:4600
  rainstorm plan shop -D brokers=kafka:9092 --format json

The exit status is 0 if nothing would change, 3 if something would, and 1 after an error.";

pub(super) const APPLY_EXAMPLES: &str = "\
Examples:
  rainstorm apply shop --master 127.0.0.1:4600
  rainstorm apply shop --allow-loss old_orders

If it is interrupted, run it again.";

/// A project, and the cluster that it is compared with.
#[derive(Debug, Clone, Args)]
pub(crate) struct ProjectOptions {
    /// Directory whose .sql files declare the objects
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Project name, under which the cluster records the objects (default: the directory's name)
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) script: ScriptOptions,
    #[command(flatten)]
    pub(crate) target: Target,
}

#[derive(Debug, Clone, Args)]
#[command(after_help = TEST_EXAMPLES)]
pub(crate) struct Test {
    #[command(flatten)]
    pub(crate) project: ProjectOptions,
    /// Run only the tests whose name or file contains this text
    #[arg(long, value_name = "TEXT")]
    pub(crate) only: Option<String>,
    /// Also write the results to this file as JUnit XML
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Run the tests again whenever a file in the directory changes
    #[arg(long)]
    pub(crate) watch: bool,
    /// Run no tests, but write the columns of each source's tables to SOURCE.mirror.sql
    #[arg(long, conflicts_with_all = ["only", "junit", "watch"])]
    pub(crate) declare: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum PlanFormat {
    Text,
    Json,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct Plan {
    #[command(flatten)]
    pub(crate) project: ProjectOptions,
    /// Let this object lose rows or state; may be repeated
    #[arg(long, value_name = "OBJECT")]
    pub(crate) allow_loss: Vec<String>,
    /// Replace this materialized view with KEEP STATE, so that its change applies only to later rows; may be repeated
    #[arg(long, value_name = "VIEW")]
    pub(crate) keep_state: Vec<String>,
    /// Take over the declared objects that exist and belong to no project
    #[arg(long)]
    pub(crate) adopt: bool,
    /// Output format
    #[arg(long, value_enum, default_value = "text")]
    pub(crate) format: PlanFormat,
}
