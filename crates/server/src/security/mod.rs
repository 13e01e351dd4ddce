//! Certificates, keys and keytabs, loaded from the files and the identity providers that the settings name.

pub(crate) mod issuers;
pub(crate) mod key_file;
pub(crate) mod keytabs;
pub(crate) mod peers;
pub(crate) mod tls_files;
