//! Hashes, and conversions between text, bytes and digits.

use super::call::{Call, Typed};
use super::rows::{Bytes, Long, Overload, Text, each_row, overloads};
use super::{Rule, apply};
use crate::{Error, Result};
use arrow::array::AsArray as _;
use arrow::datatypes::DataType;
use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use sha2::Digest as _;
use std::sync::Arc;

pub(super) const OVERLOADS: &[Overload] = overloads! {
    "MD5" (text: Text) -> Text: Some(hex::encode(md5::Md5::digest(text)));
    "SHA1" (text: Text) -> Text: Some(hex::encode(sha1::Sha1::digest(text)));
    "SHA224" (text: Text) -> Text: Some(hex::encode(sha2::Sha224::digest(text)));
    "SHA256" (text: Text) -> Text: Some(hex::encode(sha2::Sha256::digest(text)));
    "SHA384" (text: Text) -> Text: Some(hex::encode(sha2::Sha384::digest(text)));
    "SHA512" (text: Text) -> Text: Some(hex::encode(sha2::Sha512::digest(text)));
    "HEX" (text: Text) -> Text: Some(hex::encode_upper(text));
    "HEX" (number: Long) -> Text: Some(format!("{number:X}"));
    "BIN" (number: Long) -> Text: Some(format!("{number:b}"));
    "UNHEX" (digits: Text) -> Bytes: unhex(digits);
};

pub(super) const RULES: &[(&str, Rule)] = &[
    ("SHA2", |_, arguments| {
        let Ok([text, bits]) = <[Typed; 2]>::try_from(arguments) else { return Ok(None) };
        match bits.literal_int("length of the hash")? {
            bits @ (224 | 256 | 384 | 512) => apply(&format!("SHA{bits}"), vec![text]).map(Some),
            _ => Err(Error::new("the length of the hash has to be 224, 256, 384 or 512")),
        }
    }),
    ("FROM_BASE64", from_base64),
    ("ENCODE,DECODE", transcode),
];

/// Flink reads the first of an odd number of digits as zero.
fn unhex(digits: &str) -> Option<Vec<u8>> {
    if digits.len().is_multiple_of(2) {
        return hex::decode(digits).ok();
    }
    hex::decode(format!("00{}", digits.strip_prefix(|c: char| c.is_ascii_hexdigit())?)).ok()
}

fn from_base64(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Some(texts) = super::string::texts(arguments)?.filter(|all| all.len() == 1) else { return Ok(None) };
    let as_in_java = GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true);
    let engine = GeneralPurpose::new(&base64::alphabet::STANDARD, as_in_java);
    let call = Call::new(name, DataType::Utf8, move |arrays| {
        let decode = |text: &str| match engine.decode(text) {
            Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            Err(_) => Err(Error::new(format!("'{text:.60}' is not valid base64"))),
        };
        let rows = arrays[0].as_string::<i32>().iter().map(|text| text.map(decode).transpose());
        Ok(Arc::new(rows.collect::<Result<Text>>()?))
    });
    call.apply(texts).map(Some)
}

fn transcode(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let Ok([value, charset]) = <[Typed; 2]>::try_from(arguments) else { return Ok(None) };
    let is_encode = name == "ENCODE";
    let (from, to) =
        if is_encode { (DataType::Utf8, DataType::Binary) } else { (DataType::Binary, DataType::Utf8) };
    if !value.is(&from) {
        return Ok(None);
    }
    let charset = charset.literal_text("character set")?.to_uppercase();
    let highest: u8 = match charset.as_str() {
        "UTF-8" | "UTF8" => return value.to(&to).map(Some),
        "ISO-8859-1" => 0xff,
        "US-ASCII" => 0x7f,
        _ => {
            return Err(Error::new(format!(
                "the character set {charset} is not supported: expected UTF-8, ISO-8859-1 or US-ASCII"
            )));
        }
    };
    let encode = move |c: char| u8::try_from(c).ok().filter(|byte| *byte <= highest).unwrap_or(b'?');
    let decode =
        move |byte: &u8| if *byte <= highest { char::from(*byte) } else { char::REPLACEMENT_CHARACTER };
    let call = Call::new(format!("{name} {charset}"), to, move |arrays| {
        Ok(if is_encode {
            each_row!(arrays, (text: Text) -> Bytes, Some(text.chars().map(encode).collect::<Vec<_>>()))
        } else {
            each_row!(arrays, (bytes: Bytes) -> Text, Some(bytes.iter().map(decode).collect::<String>()))
        })
    });
    call.infallible().apply([value.to(&from)?]).map(Some)
}
