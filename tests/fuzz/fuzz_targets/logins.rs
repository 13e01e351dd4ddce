#![no_main]

use ottla_fuzz_bodies::logins as body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::logins(data));
