//! The simulated job, which copies numbered rows from splits into a sink.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::Schema;
use rainstorm_core::connector::{Split, SplitState};
use rainstorm_core::graph::{
    ChangelogMode, JobGraph, JobSettings, SinkSpec, SinkTarget, SourceSpec, Stage,
};
use rainstorm_core::{OperatorId, StageId};

pub(super) const SOURCE: OperatorId = OperatorId(1);
pub(super) const SINK: OperatorId = OperatorId(2);
pub(super) const SPLITS: u64 = 5;

pub(crate) fn graph(parallelism: usize) -> Arc<JobGraph> {
    let schema = Arc::new(Schema::empty());
    let source = SourceSpec {
        id: SOURCE,
        table: "numbers".into(),
        connector: "numbers".into(),
        options: BTreeMap::new(),
        table_schema: Arc::clone(&schema),
        schema: Arc::clone(&schema),
        filters: vec![],
        limit: None,
        prepare: vec![],
        watermark: None,
        query: None,
    };
    let sink = SinkSpec {
        id: SINK,
        table: "out".into(),
        target: SinkTarget::Client,
        schema,
        changelog: ChangelogMode::AppendOnly,
        upsert_key: None,
    };
    let id = StageId(0);
    let stage = Stage { id, parallelism, source: Some(source), chain: vec![], sink: Some(sink) };
    let interval = Some(Duration::from_millis(40));
    let settings = JobSettings { checkpoint_interval: interval, ..JobSettings::default() };
    Arc::new(JobGraph { stages: vec![stage], edges: vec![], settings })
}

pub(super) fn split(number: u64) -> SplitState {
    let split = Split { id: format!("s{number}"), position: "0".into() };
    SplitState { split, watermark: i64::MIN, finished: false }
}

pub(super) fn rows_of(split: &str) -> u64 {
    split[1..].parse::<u64>().expect("split") * 7
}
