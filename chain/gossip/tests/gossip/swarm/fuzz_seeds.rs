//! The fuzz targets are built rarely, so this keeps the one for membership working.

#[path = "../../../../../tests/fuzz/src/members.rs"]
mod target;

#[test]
fn the_fuzz_target_accepts_its_seeds_and_refuses_them_truncated() {
    let seeds = target::seeds();
    assert!(seeds.len() >= 5);
    for seed in seeds {
        assert!(target::members(&seed));
        assert!(!target::members(&seed[..seed.len() - 1]));
    }
}
