#![no_main]

use ottla_fuzz_bodies::schemas as body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::schemas(data));
