//! Connects the crate `jsonwebtoken` to the signatures of AWS-LC, which TLS uses as well.

use aws_lc_rs::signature::{
    self as methods, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{ErrorKind, Result};
use jsonwebtoken::signature::{Error, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::UnsupportedAlgorithm.into()),
    verifier_factory: verifier,
    key_utils: KeyUtils::new_unimplemented(),
};

/// Makes `jsonwebtoken` use AWS-LC in this process.
pub(crate) fn install() {
    // An error says that there is a provider already: this one, since nothing else in the process installs any.
    let _installed = PROVIDER.install_default();
}

/// Which of AWS-LC's algorithms checks a signature.
enum Method {
    Rsa(&'static RsaParameters),
    Other(&'static dyn VerificationAlgorithm),
}

struct KeyVerifier {
    algorithm: Algorithm,
    method: Method,
    key: DecodingKey,
}

fn verifier(algorithm: &Algorithm, key: &DecodingKey) -> Result<Box<dyn JwtVerifier>> {
    let method = match algorithm {
        Algorithm::RS256 => Method::Rsa(&methods::RSA_PKCS1_2048_8192_SHA256),
        Algorithm::RS384 => Method::Rsa(&methods::RSA_PKCS1_2048_8192_SHA384),
        Algorithm::RS512 => Method::Rsa(&methods::RSA_PKCS1_2048_8192_SHA512),
        Algorithm::PS256 => Method::Rsa(&methods::RSA_PSS_2048_8192_SHA256),
        Algorithm::PS384 => Method::Rsa(&methods::RSA_PSS_2048_8192_SHA384),
        Algorithm::PS512 => Method::Rsa(&methods::RSA_PSS_2048_8192_SHA512),
        Algorithm::ES256 => Method::Other(&methods::ECDSA_P256_SHA256_FIXED),
        Algorithm::ES384 => Method::Other(&methods::ECDSA_P384_SHA384_FIXED),
        Algorithm::EdDSA => Method::Other(&methods::ED25519),
        // HMAC signatures are checked with the key that also signs, so that every broker could forge tokens.
        Algorithm::HS256 | Algorithm::HS384 | Algorithm::HS512 | _ => {
            return Err(ErrorKind::UnsupportedAlgorithm.into());
        }
    };
    if key.family() != algorithm.family() {
        return Err(ErrorKind::InvalidKeyFormat.into());
    }
    Ok(Box::new(KeyVerifier { algorithm: *algorithm, method, key: key.clone() }))
}

impl JwtVerifier for KeyVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl Verifier<Vec<u8>> for KeyVerifier {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> std::result::Result<(), Error> {
        let is_valid = match (&self.method, self.key.kind()) {
            (Method::Rsa(method), DecodingKeyKind::RsaModulusExponent { n, e }) => {
                let key = RsaPublicKeyComponents { n: without_zeros(n), e: without_zeros(e) };
                key.verify(method, message, signature)
            }
            (Method::Other(method), DecodingKeyKind::SecretOrDer(key)) => {
                UnparsedPublicKey::new(*method, key).verify(message, signature)
            }
            (Method::Rsa(_) | Method::Other(_), _) => return Err(Error::new()),
        };
        is_valid.map_err(|_| Error::new())
    }
}

/// Some issuers write numbers with leading zeros, which AWS-LC does not accept.
fn without_zeros(number: &[u8]) -> &[u8] {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    &number[zeros..]
}
