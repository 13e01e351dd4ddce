//! Keys and certificates in JKS, the format that keytool wrote by default until Java 9. Stores are only read.
//!
//! The format hides a key by a chain of SHA-1 hashes, and ends with a hash of the password and the content. The crate `jks` is not
//! used because it allocates whatever length a damaged store states, and misreads passwords that are not ASCII.

use crate::{Identity, Source, TlsError};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{Context, Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use pkcs8::der::{AnyRef, Decode as _};
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

pub(crate) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
/// What stands between the password and the content in the final hash.
const WHITENER: &[u8] = b"Mighty Aphrodite";
const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;

struct Entry<'a> {
    alias: &'a [u8],
    /// An `EncryptedPrivateKeyInfo`; `None` for a trusted certificate.
    key: Option<&'a [u8]>,
    certificates: Vec<&'a [u8]>,
}

/// The first private key, in the order of the aliases, that the password opens and that TLS can use.
pub(crate) fn identity(source: &Source<'_>) -> Result<Identity, TlsError> {
    let entries = entries(source)?;
    let mut why = "there is no private key in the store";
    for entry in &entries {
        let Some(protected) = entry.key else { continue };
        match key(source, protected) {
            Ok(key) => return Ok(Identity { key, chain: entry.certificates.iter().map(owned).collect() }),
            Err(error) => why = error,
        }
    }
    Err(source.wrong(why))
}

/// The trusted certificates and, as in Java, the first certificate of each private key.
pub(crate) fn certificates(source: &Source<'_>) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let entries = entries(source)?;
    let found: Vec<_> = entries.iter().filter_map(|entry| entry.certificates.first()).map(owned).collect();
    if found.is_empty() { Err(source.wrong("there is no certificate in the store")) } else { Ok(found) }
}

fn owned(certificate: &&[u8]) -> CertificateDer<'static> {
    certificate.to_vec().into()
}

/// As in Java, the final hash is checked only if there is a password.
fn entries<'a>(source: &Source<'a>) -> Result<Vec<Entry<'a>>, TlsError> {
    let mut reader = Reader(source.bytes);
    let entries = reader.entries();
    let content = &source.bytes[..source.bytes.len() - reader.0.len()];
    let (Some(mut entries), Some(hash)) = (entries, reader.take(SHA1_OUTPUT_LEN)) else {
        return Err(source.wrong("this JKS store is damaged or incomplete: copy it again, as a binary file"));
    };
    if let Some(password) = source.password.filter(|password| !password.is_empty())
        && verify_slices_are_equal(sha1(&[&utf16(password), WHITENER, content]).as_ref(), hash).is_err()
    {
        return Err(source.wrong("the password of the store is wrong, or the store is damaged"));
    }
    entries.sort_by_key(|entry| entry.alias);
    Ok(entries)
}

fn key(source: &Source<'_>, protected: &[u8]) -> Result<PrivateKeyDer<'static>, &'static str> {
    let (password, wrong) =
        match (source.key_password.filter(|password| !password.is_empty()), source.password) {
            (Some(password), _) => (password, "ssl.key.password does not fit the private key"),
            (None, Some(password)) => {
                (password, "the private key has a password of its own: set ssl.key.password")
            }
            (None, None) => return Err("the store needs a password"),
        };
    let fields = Vec::<AnyRef<'_>>::from_der(protected).unwrap_or_default();
    let [_algorithm, hidden] = fields.as_slice() else { return Err("the private key is damaged") };
    let key = PrivatePkcs8KeyDer::from(reveal(hidden.value(), &utf16(password)).ok_or(wrong)?).into();
    any_supported_type(&key).map_err(|_| {
        "the private key cannot be used for TLS: create one with `keytool -genkeypair -keyalg RSA` (2048 bits or more) or `-keyalg EC`"
    })?;
    Ok(key)
}

/// `hidden` has a salt, the masked key, and a hash of the password and the key.
fn reveal(hidden: &[u8], password: &[u8]) -> Option<Vec<u8>> {
    let (salt, rest) = hidden.split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (masked, hash) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    let (mut key, mut mask) = (Vec::with_capacity(masked.len()), sha1(&[password, salt]));
    for block in masked.chunks(SHA1_OUTPUT_LEN) {
        key.extend(block.iter().zip(mask.as_ref()).map(|(byte, mask)| byte ^ mask));
        mask = sha1(&[password, mask.as_ref()]);
    }
    verify_slices_are_equal(sha1(&[password, &key]).as_ref(), hash).is_ok().then_some(key)
}

fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> Digest {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    for part in parts {
        context.update(part);
    }
    context.finish()
}

/// The bytes that are left. No count in them decides how much is allocated.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn entries(&mut self) -> Option<Vec<Entry<'a>>> {
        self.take(MAGIC.len())?;
        let version = self.number().filter(|version| matches!(version, 1 | 2))?;
        (0..self.number()?).map(|_| self.entry(version)).collect()
    }

    fn entry(&mut self, version: u32) -> Option<Entry<'a>> {
        let (kind, alias, _created) = (self.number()?, self.text()?, self.take(size_of::<u64>())?);
        let (key, count) = match kind {
            PRIVATE_KEY => (Some(self.bytes()?), self.number()?),
            TRUSTED_CERTIFICATE => (None, 1),
            _ => return None,
        };
        let certificates = (0..count).map(|_| self.certificate(version)).collect::<Option<_>>()?;
        Some(Entry { alias, key, certificates })
    }

    fn certificate(&mut self, version: u32) -> Option<&'a [u8]> {
        if version == 2 {
            let _type = self.text()?;
        }
        self.bytes()
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(length.into())
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        self.take(length.try_into().ok()?)
    }

    fn number(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }
}
