//! The CAs that a connection to another system trusts.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

const FILE_BYTES_MAX: u64 = 1 << 20;

/// The CAs that the operating system trusts.
pub fn of_system() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// The certificates in a PEM file that a job names. The error does not show the job's owner what else is at that path.
pub fn in_file(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let read = || {
        std::fs::metadata(path).ok().filter(|file| file.is_file() && file.len() <= FILE_BYTES_MAX)?;
        CertificateDer::pem_file_iter(path).ok()?.collect::<Result<Vec<_>, _>>().ok()
    };
    read().filter(|found| !found.is_empty()).ok_or_else(|| {
        format!(
            "{path} is not a readable file with certificates in PEM: copy the CA to this path on every broker"
        )
    })
}
