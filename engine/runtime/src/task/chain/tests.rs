//! Tests of the order in which events travel down an operator chain.

use std::sync::{Mutex, PoisonError};

use rainstorm_core::graph::{LimitSpec, OperatorSpec};

use super::*;
use crate::operator::testing::{batch, schema};

/// The calls that the operators of a chain received, in order.
#[derive(Debug, Clone, Default)]
struct Told(Arc<Mutex<Vec<String>>>);

impl Told {
    fn note(&self, what: String) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(what);
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Buffers rows until it must emit them, and holds the watermark back.
struct Gathers {
    name: &'static str,
    told: Told,
    rows: Vec<Batch>,
    late_by: i64,
    /// When it emits a processing-time watermark.
    timer: Option<TimestampMs>,
}

impl Gathers {
    fn emit(&mut self, out: &mut Output) -> Result<()> {
        if self.rows.len() > 1 {
            out.pause();
        }
        self.rows.pop().map_or(Ok(()), |rows| out.push(rows))
    }
}

impl Operator for Gathers {
    fn accepts(&self, port: usize) -> bool {
        port == 0
    }

    fn process(&mut self, _: usize, batch: Batch, _: TimestampMs, _: &mut Output) -> Result<()> {
        self.told.note(format!("{} rows {}", self.name, batch.num_rows()));
        self.rows.push(batch);
        Ok(())
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        self.told.note(format!("{} watermark {}", self.name, watermark.0));
        self.emit(out)?;
        Ok(Watermark(watermark.0 - self.late_by))
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        self.told.note(format!("{} time {now}", self.name));
        self.timer = None;
        self.emit(out)?;
        Ok(Some(Watermark(now)))
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.timer
    }

    fn end(&mut self, port: usize, out: &mut Output) -> Result<()> {
        self.told.note(format!("{} end {port}", self.name));
        self.emit(out)
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        self.told.note(format!("{} flush", self.name));
        self.emit(out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        self.told.note(format!("{} resume", self.name));
        self.emit(out)
    }

    fn snapshot(&mut self, _: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        0
    }

    fn counts(&self) -> Counts {
        Counts { late_rows: 1, untimed_rows: 2, ..Counts::default() }
    }
}

/// Creates a chain of two operators, `a` and `b`. The first delays the watermark by 10.
fn two(told: &Told, timers: [Option<TimestampMs>; 2]) -> Chain {
    let link = |name, late_by, timer| Link {
        restored_late: crate::state::EventTimeStatus::default(),
        origin: OperatorId(0),
        id: OperatorId(0),
        name,
        operator: Box::new(Gathers { name, told: told.clone(), rows: Vec::new(), late_by, timer }),
        output: Output::default(),
        watermark: Watermark::MIN,
        meter: Arc::default(),
        spills: false,
        is_one_group: false,
        is_expression: false,
        follows_ticks: false,
        awaits_barriers: false,
        requests: [].into(),
    };
    let links = vec![link("a", 10, timers[0]), link("b", 0, timers[1])];
    Chain { links, ..Chain::default() }
}

/// Runs a step, and returns the watermark that follows its rows.
fn step(
    chain: &mut Chain,
    step: Step,
    now: TimestampMs,
    rows: &mut Vec<Batch>,
) -> Option<Watermark> {
    chain.begin(step, now);
    loop {
        match chain.pull().unwrap()? {
            Emitted::Rows(batch) => rows.push(batch),
            Emitted::Watermark(watermark) => return Some(watermark),
            Emitted::Request(..) | Emitted::Await(_) => panic!("these chains look nothing up"),
            Emitted::Pause => {}
        }
    }
}

fn rows() -> Batch {
    batch(&schema("n:int"), "+ 1\n + 2")
}

#[test]
fn what_an_operator_emits_at_a_watermark_comes_before_it() {
    let (told, mut emitted) = (Told::default(), Vec::new());
    let mut chain = two(&told, [None; 2]);
    step(&mut chain, Step::Rows(0, rows()), 0, &mut emitted);
    assert_eq!((told.take(), emitted.len()), (vec!["a rows 2".to_owned()], 0));
    let risen = step(&mut chain, Step::Watermark(Watermark(100)), 0, &mut emitted);
    assert_eq!(told.take(), ["a watermark 100", "b rows 2", "b watermark 90"]);
    assert_eq!((risen, emitted.len()), (Some(Watermark(90)), 1));
}

#[test]
fn a_watermark_that_has_not_risen_is_not_passed_on() {
    let (told, mut emitted) = (Told::default(), Vec::new());
    let mut chain = two(&told, [None; 2]);
    step(&mut chain, Step::Watermark(Watermark(100)), 0, &mut emitted);
    told.take();
    assert_eq!(step(&mut chain, Step::Watermark(Watermark(100)), 0, &mut emitted), None);
    assert_eq!(told.take(), ["a watermark 100"]);
}

#[test]
fn only_timers_that_are_due_fire_and_their_watermark_is_forwarded() {
    let (told, mut emitted) = (Told::default(), Vec::new());
    let mut chain = two(&told, [Some(50), Some(70)]);
    assert_eq!(chain.next_timer(), Some(50));
    assert_eq!(step(&mut chain, Step::Timers, 49, &mut emitted), None);
    assert!(told.take().is_empty());
    step(&mut chain, Step::Rows(0, rows()), 50, &mut emitted);
    assert_eq!(step(&mut chain, Step::Timers, 60, &mut emitted), Some(Watermark(60)));
    assert_eq!(told.take(), ["a rows 2", "a time 60", "b rows 2", "b watermark 60"]);
    assert_eq!((chain.next_timer(), emitted.len()), (Some(70), 1));
}

#[test]
fn a_flush_takes_everything_out_of_the_chain() {
    let (told, mut emitted) = (Told::default(), Vec::new());
    let mut chain = two(&told, [None; 2]);
    step(&mut chain, Step::Rows(0, rows()), 0, &mut emitted);
    step(&mut chain, Step::Flush, 0, &mut emitted);
    assert_eq!(told.take(), ["a rows 2", "a flush", "b rows 2", "b flush"]);
    assert_eq!(emitted.len(), 1);
}

#[test]
fn operators_see_the_end_once_the_one_before_has_said_its_last_word() {
    let (told, mut emitted) = (Told::default(), Vec::new());
    let mut chain = two(&told, [None; 2]);
    step(&mut chain, Step::Rows(0, rows()), 0, &mut emitted);
    step(&mut chain, Step::PortEnded(1), 0, &mut emitted);
    assert_eq!(told.take(), ["a rows 2", "a end 1", "b rows 2"]);
    step(&mut chain, Step::Ended, 0, &mut emitted);
    assert_eq!((told.take(), emitted.len()), (vec!["b end 0".to_owned()], 1));
    assert_eq!((chain.counts().late_rows, chain.counts().untimed_rows), (2, 4));
}

#[test]
fn the_first_operator_says_which_ports_are_read() {
    let ports = |chain: &Chain| [0, 1].map(|port| chain.accepted_ports().contains(port));
    assert_eq!(ports(&two(&Told::default(), [None; 2])), [true, false]);
    let mut none = Chain::default();
    assert_eq!(ports(&none), [true, true]);
    let mut emitted = Vec::new();
    step(&mut none, Step::Rows(1, rows()), 0, &mut emitted);
    assert_eq!(emitted.len(), 1, "a task without operators hands rows on");
}

#[test]
fn each_operator_gets_its_own_state_back() {
    let limit = |id, count| OperatorNode {
        id: OperatorId(id),
        spec: OperatorSpec::Limit(LimitSpec { offset: 0, count }),
        inputs: vec![schema("n:int")],
        output: schema("n:int"),
    };
    // The second operator sees a lower watermark than the first.
    let nodes = [limit(7, 5), limit(8, 3)];
    let context = OperatorContext {
        subtask: 0,
        parallelism: 1,
        key_groups: 0..1,
        key_group_count: 1,
        state_ttl: None,
    };
    let memory = Arc::new(MemoryBudget::new(1 << 20));
    let mut emitted = Vec::new();
    let mut chain = Chain::build(&nodes, &context, &mut BTreeMap::new(), &memory).unwrap();
    step(&mut chain, Step::Rows(0, rows()), 0, &mut emitted);
    let mut state = chain.snapshot(&memory).unwrap().operators;
    assert_eq!(state.keys().map(|id| id.0).collect::<Vec<_>>(), [7, 8]);
    let other = state[&OperatorId(7)].clone();
    state.insert(OperatorId(9), other);
    let mut chain = Chain::build(&nodes, &context, &mut state, &memory).unwrap();
    assert_eq!(state.len(), 1, "what is of no operator here is left");
    emitted.clear();
    step(&mut chain, Step::Rows(0, rows()), 0, &mut emitted);
    assert_eq!(emitted.iter().map(Batch::num_rows).sum::<usize>(), 1, "2 of 3 had passed before");
    assert!(chain.is_satisfied());
}

#[test]
fn an_operator_is_resumed_once_its_rows_are_forwarded_and_before_its_watermark_is() {
    let told = Told::default();
    let mut chain = two(&told, [None; 2]);
    for _ in 0..2 {
        chain.run(Step::Rows(0, rows()), 0).unwrap();
    }
    told.take();
    assert_eq!(chain.run(Step::Watermark(Watermark(100)), 0).unwrap().len(), 2);
    assert_eq!(
        told.take(),
        ["a watermark 100", "b rows 2", "a resume", "b rows 2", "b watermark 90", "b resume"]
    );
}
