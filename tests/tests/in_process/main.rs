//! Tests that plan and run queries inside this process. They share one executable, because each
//! executable links DataFusion.

mod expressions;
mod jobs;
mod nexmark;
mod plans;
mod processing_time;
