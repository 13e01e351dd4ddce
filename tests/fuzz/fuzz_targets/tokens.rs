#![no_main]

use ottla_fuzz_bodies::tokens as body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::tokens(data));
