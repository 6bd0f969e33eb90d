use std::collections::BTreeSet;
use std::panic::catch_unwind;

use rainstorm_base::test_size;

use super::{Planted, Simulation};

/// Returns the situations that have occurred in a run, or the message of its failure.
fn run(seed: u64, planted: Option<Planted>) -> Result<Vec<&'static str>, String> {
    let ran = catch_unwind(|| Simulation::new(seed, planted).run().into_keys().collect());
    ran.map_err(|panic| panic.downcast::<String>().map_or_default(|text| *text))
}

#[test]
fn views_are_exact_and_keep_up_whatever_fails() {
    let count = test_size::count("RAINSTORM_TIMELINE_SEEDS", 30, 100);
    let seeds =
        test_size::variable("RAINSTORM_TIMELINE_SEED").map_or(0..count, |seed| seed..seed + 1);
    let (mut seen, mut failures) = (BTreeSet::new(), Vec::new());
    for seed in seeds.clone() {
        match run(seed, None) {
            Ok(situations) => seen.extend(situations),
            Err(message) => failures.push(format!("RAINSTORM_TIMELINE_SEED={seed}: {message}")),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(seeds.count() < 30 || seen.len() == 11, "only these have occurred: {seen:#?}");
}

#[test]
fn the_checks_notice_planted_faults() {
    for (planted, complaint) in [
        (Planted::ReadsBeyondTheTick, "wrong rows"),
        (Planted::IgnoresFloors, "went backwards"),
        (Planted::ForgetsFlushAttempts, "wrong rows"),
        (Planted::LosesTheLastRecord, "wrong rows"),
        (Planted::NeverTrims, "grows"),
        (Planted::Oversleeps, "lags"),
        (Planted::TicksIdleViews, "busy"),
    ] {
        let is_noticed = |seed| run(seed, Some(planted)).is_err_and(|it| it.contains(complaint));
        assert!((0..50).any(is_noticed), "{planted:?} goes unnoticed");
    }
}
