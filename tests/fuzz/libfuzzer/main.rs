//! Runs libFuzzer on the target that `FUZZ_TARGET` names. One program saves a link for each target.

#![no_main]

use std::sync::LazyLock;

static TARGET: LazyLock<fn(&[u8])> = LazyLock::new(|| {
    let name = std::env::var("FUZZ_TARGET").unwrap_or_default();
    meridian_fuzz::find_target(&name).expect("FUZZ_TARGET names a folder of tests/fuzz/corpus")
});

libfuzzer_sys::fuzz_target!(|data: &[u8]| TARGET(data));
