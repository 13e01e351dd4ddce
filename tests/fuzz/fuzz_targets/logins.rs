#![no_main]

#[path = "../src/logins.rs"]
#[allow(dead_code, reason = "the file also makes the seeds")]
mod body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::logins(data));
