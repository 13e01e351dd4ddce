#![no_main]

use ottla_fuzz_bodies::messages;

libfuzzer_sys::fuzz_target!(|data: &[u8]| messages::responses(data));
