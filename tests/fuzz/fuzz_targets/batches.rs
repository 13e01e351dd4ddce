#![no_main]

use ottla_fuzz_bodies::batches as body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::batches(data));
