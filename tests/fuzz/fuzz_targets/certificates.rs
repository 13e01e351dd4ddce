#![no_main]

use ottla_fuzz_bodies::certificates as body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::certificates(data));
