use super::*;

const MIB: usize = 1 << 20;

#[test]
fn a_refusal_that_is_ignored_still_fails_and_is_never_recorded() {
    let budget = Arc::new(MemoryBudget::new(16 * MIB));
    let ignored = charging_to(Some(&budget), || charge(usize::MAX).is_ok());
    assert!(matches!(ignored, Err(Error::Memory { .. })), "{ignored:?}");
    assert_eq!(budget.peak_bytes(), 0);
}
