#![no_main]

#[path = "../src/schemas.rs"]
mod body;

libfuzzer_sys::fuzz_target!(|data: &[u8]| body::schemas(data));
