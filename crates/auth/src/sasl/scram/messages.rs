//! The messages of SCRAM: attributes in a fixed order, separated by commas.

use alloc::borrow::ToOwned;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// `n,a=AUTHORIZATION_ID,n=USER,r=NONCE,EXTENSIONS`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClientFirst {
    /// What precedes the user. The last message repeats it.
    pub(super) header: String,
    pub(super) authorization_id: Option<String>,
    /// The message without its header.
    pub(super) bare: String,
    pub(super) user: String,
    pub(super) nonce: String,
    /// The user is the id of a delegation token (KIP-48).
    pub(super) is_token: bool,
}

/// `r=NONCE,s=SALT,i=ITERATIONS`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ServerFirst<'a> {
    pub(super) nonce: &'a str,
    pub(super) salt: Vec<u8>,
    pub(super) iterations: u32,
}

/// `c=HEADER,r=NONCE,EXTENSIONS,p=PROOF`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClientFinal<'a> {
    pub(super) header: Vec<u8>,
    pub(super) nonce: &'a str,
    pub(super) without_proof: &'a str,
    pub(super) proof: Vec<u8>,
}

impl ClientFirst {
    pub(super) fn parse(message: &[u8]) -> Option<Self> {
        let text = text(message)?;
        let mut parts = text.splitn(3, ',');
        let (binding, authorization_id, bare) = (parts.next()?, parts.next()?, parts.next()?);
        // `y`: the client would bind to the channel, but has seen that the server does not offer it.
        if !matches!(binding, "n" | "y") {
            return None;
        }
        let authorization_id = match authorization_id {
            "" => None,
            named => Some(name(attribute(named, "a")?)?),
        };
        // An `m` in front is an extension that has to be understood, and there is none.
        let mut attributes = bare.split(',');
        let user = name(attribute(attributes.next()?, "n")?)?;
        let nonce = nonce(attribute(attributes.next()?, "r")?)?;
        let extensions: Option<Vec<_>> = attributes.map(extension).collect();
        Some(Self {
            header: text[..text.len() - bare.len()].to_owned(),
            authorization_id,
            bare: bare.to_owned(),
            user,
            nonce: nonce.to_owned(),
            is_token: extensions?.contains(&("tokenauth", "true")),
        })
    }
}

impl<'a> ServerFirst<'a> {
    pub(super) fn parse(message: &'a [u8]) -> Option<Self> {
        let mut attributes = text(message)?.split(',');
        let nonce = nonce(attribute(attributes.next()?, "r")?)?;
        let salt = decode(attribute(attributes.next()?, "s")?)?;
        let iterations = attribute(attributes.next()?, "i")?.parse().ok()?;
        attributes.all(|part| extension(part).is_some()).then_some(Self { nonce, salt, iterations })
    }
}

impl<'a> ClientFinal<'a> {
    pub(super) fn parse(message: &'a [u8]) -> Option<Self> {
        let (without_proof, proof) = text(message)?.rsplit_once(",p=")?;
        let mut attributes = without_proof.split(',');
        let header = decode(attribute(attributes.next()?, "c")?)?;
        let nonce = nonce(attribute(attributes.next()?, "r")?)?;
        let proof = decode(proof)?;
        attributes.all(|part| extension(part).is_some()).then_some(Self {
            header,
            nonce,
            without_proof,
            proof,
        })
    }
}

/// The signature in `v=SIGNATURE`.
pub(super) fn server_signature(message: &[u8]) -> Option<Vec<u8>> {
    let mut attributes = text(message)?.split(',');
    let signature = decode(attribute(attributes.next()?, "v")?)?;
    attributes.all(|part| extension(part).is_some()).then_some(signature)
}

pub(super) fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// A name as messages have it.
pub(in crate::sasl) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

fn text(message: &[u8]) -> Option<&str> {
    core::str::from_utf8(message).ok().filter(|text| !text.contains('\0'))
}

fn attribute<'a>(part: &'a str, key: &str) -> Option<&'a str> {
    part.strip_prefix(key)?.strip_prefix('=').filter(|value| !value.is_empty())
}

/// An optional attribute that follows the known ones.
fn extension(part: &str) -> Option<(&str, &str)> {
    let (key, value) = part.split_once('=')?;
    let is_key = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic());
    (is_key && !value.is_empty()).then_some((key, value))
}

/// Undoes [`escape`]. Any other `=` is an error.
fn name(escaped: &str) -> Option<String> {
    let mut pieces = escaped.split('=');
    let mut name = pieces.next()?.to_string();
    for piece in pieces {
        let (character, rest) = match piece.split_at_checked(2)? {
            ("2C", rest) => (',', rest),
            ("3D", rest) => ('=', rest),
            _ => return None,
        };
        name.push(character);
        name.push_str(rest);
    }
    Some(name)
}

fn nonce(text: &str) -> Option<&str> {
    text.bytes().all(|byte| byte.is_ascii_graphic()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_may_have_commas_and_equals_signs() {
        for plain in ["alice", "a,b=c", "=2C", "jürgen", "=,"] {
            assert_eq!(name(&escape(plain)).as_deref(), Some(plain));
        }
        for wrong in ["a=b", "a=", "a=2", "a=2c", "=ü"] {
            assert_eq!(name(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_first_message_has_each_attribute_in_its_place() {
        let first = ClientFirst::parse(b"n,a=bob,n=alice,r=xyz,tokenauth=true").unwrap();
        assert_eq!(
            (first.header.as_str(), first.bare.as_str()),
            ("n,a=bob,", "n=alice,r=xyz,tokenauth=true")
        );
        assert_eq!((first.authorization_id.as_deref(), first.user.as_str()), (Some("bob"), "alice"));
        assert_eq!((first.nonce.as_str(), first.is_token), ("xyz", true));
        assert!(ClientFirst::parse(b"y,,n=alice,r=xyz").is_some());
        let wrong: [&[u8]; 16] = [
            b"",
            b"n",
            b"n,",
            b"n,,",
            b"n,,n=alice",
            b"n,,r=xyz,n=alice",
            b"n,,n=,r=xyz",
            b"n,,n=alice,r=",
            b"n,,n=alice,r=x yz",
            b"n,,m=x,n=alice,r=xyz",
            b"n,,n=alice,r=xyz,",
            b"n,,n=alice,r=xyz,1=2",
            b"n,bob,n=alice,r=xyz",
            b"p=tls-unique,,n=alice,r=xyz",
            b"n,,n=al\0ice,r=xyz",
            b"n,,n=al\xffice,r=xyz",
        ];
        for message in wrong {
            assert_eq!(ClientFirst::parse(message), None, "{}", message.escape_ascii());
        }
    }

    #[test]
    fn the_other_messages_have_each_attribute_in_its_place() {
        let last = ClientFinal::parse(b"c=biws,r=xyz,x=1,p=AAAA").unwrap();
        assert_eq!(
            (&last.header[..], last.nonce, last.without_proof),
            (&b"n,,"[..], "xyz", "c=biws,r=xyz,x=1")
        );
        for wrong in
            ["c=biws,r=xyz", "c=biws,p=AAAA", "r=xyz,c=biws,p=AAAA", "c=b,r=xyz,p=AAAA", "c=biws,r=xyz,p=A"]
        {
            assert_eq!(ClientFinal::parse(wrong.as_bytes()), None, "{wrong}");
        }
        assert!(ServerFirst::parse(b"r=xyz,s=AAAA,i=4096").is_some());
        for wrong in ["r=xyz,s=AAAA", "r=xyz,s=AAAA,i=-1", "r=xyz,s=A,i=4096", "s=AAAA,r=xyz,i=4096", "e=no"]
        {
            assert_eq!(ServerFirst::parse(wrong.as_bytes()), None, "{wrong}");
        }
        assert_eq!(server_signature(b"v=AAAA"), Some(alloc::vec![0; 3]));
        assert_eq!(server_signature(b"e=other-error"), None);
    }
}
