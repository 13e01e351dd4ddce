//! Makes AWS-LC seed its random generator from the kernel.
//!
//! Its default seed is CPU jitter, which costs every process 60 ms before its first TLS handshake or login. The documented
//! switch is a variable of the build, `AWS_LC_SYS_NO_JITTER_ENTROPY`, and a package cannot set that for `cargo install`. AWS-LC
//! selects the same source as with that switch if `CRYPTO_get_vm_ube_supported` returns 1, and calls this function for nothing
//! else (`crypto/fipsmodule/rand/entropy/entropy_sources.c`). So `build.rs` has the linker send that call here.
//!
//! The symbol contains the version of `aws-lc-sys`. Any other version keeps its default, which is slow and safe, and the test
//! below fails. Check that the above still holds, then change the version here and in `build.rs`.

use std::ffi::c_int;

#[expect(unsafe_code, reason = "the linker's --wrap needs a function of exactly this name")]
#[unsafe(export_name = "__wrap_aws_lc_0_48_0_CRYPTO_get_vm_ube_supported")]
const extern "C" fn seeds_from_the_kernel() -> c_int {
    1
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_random_generator_is_not_seeded_by_cpu_jitter() {
        assert!(aws_lc_rs::try_fips_cpu_jitter_entropy().is_err());
    }
}
