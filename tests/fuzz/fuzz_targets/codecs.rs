#![no_main]

use ottla_fuzz_bodies::codecs as body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::codecs(data));
