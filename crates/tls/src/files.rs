//! Stores as settings name them: in a file, or as text in the setting itself (KIP-651).

use crate::{Certificates, Identity, Source, TlsError};
use std::io;

/// The largest store. The certificates of all public authorities take a tenth of it.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Where a key store or a trust store is.
#[derive(Clone, Copy)]
pub enum Store<'a> {
    /// A file in any of the formats.
    File {
        /// Its path.
        location: &'a str,
        /// The password of the store.
        password: Option<&'a str>,
    },
    /// PEM text, whose line ends may be `\n`, spaces or missing, as in properties files.
    Text {
        /// `ssl.keystore.key`; empty for a trust store.
        key: &'a str,
        /// `ssl.keystore.certificate.chain`, `ssl.truststore.certificates`.
        certificates: &'a str,
    },
}

impl Store<'_> {
    /// Reads a private key and its certificates.
    ///
    /// # Errors
    /// Says what is wrong with the store, and what to do.
    pub fn identity(&self, key_password: Option<&str>) -> Result<Identity, TlsError> {
        self.read("ssl.keystore.key", |source| Identity::read(&Source { key_password, ..source }))
    }

    /// Reads trusted certificates.
    ///
    /// # Errors
    /// Says what is wrong with the store, and what to do.
    pub fn certificates(&self) -> Result<Certificates, TlsError> {
        self.read("ssl.truststore.certificates", |source| Certificates::read(&source))
    }

    fn read<T>(
        &self,
        setting: &str,
        parse: impl FnOnce(Source<'_>) -> Result<T, TlsError>,
    ) -> Result<T, TlsError> {
        match *self {
            Self::File { location, password } => {
                let bytes = read_file(location);
                let bytes = bytes.map_err(|error| TlsError(format!("{location} cannot be read: {error}")))?;
                parse(Source { name: location, bytes: &bytes, password, key_password: None })
            }
            Self::Text { key, certificates } => {
                let text = with_lines(&format!("{key}\n{certificates}").replace("\\n", "\n"));
                parse(Source { name: setting, bytes: text.as_bytes(), password: None, key_password: None })
            }
        }
    }
}

/// The sections of PEM text with the usual lines.
fn with_lines(text: &str) -> String {
    const LINE_LENGTH: usize = 64;
    let section = |text: &str| {
        let (label, rest) = text.split_once("-----")?;
        let body: Vec<char> =
            rest.split_once("-----END")?.0.chars().filter(|char| !char.is_whitespace()).collect();
        let lines: String = body.chunks(LINE_LENGTH).flat_map(|line| line.iter().chain(&['\n'])).collect();
        Some(format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n"))
    };
    let sections: Option<String> = text.split("-----BEGIN ").skip(1).map(section).collect();
    // The parser says what is wrong with other text.
    sections.filter(|all| !all.is_empty()).unwrap_or_else(|| text.to_owned())
}

/// A request can name the file, so it may be a device, a pipe or a log segment.
fn read_file(location: &str) -> io::Result<Vec<u8>> {
    let metadata = std::fs::metadata(location)?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("expected a regular file of at most {FILE_BYTES_MAX} bytes")));
    }
    std::fs::read(location)
}
