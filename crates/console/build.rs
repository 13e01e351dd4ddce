//! Compresses the files of the pages and lists them, so that the server serves them from memory.

use flate2::{Compression, write::GzEncoder};
use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// What the pages write in place of the version of the files.
const VERSION: &str = "/ui/a/VERSION/";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=assets");
    // No absolute path is compiled in, here or in the list: a copied `target` would serve the files of the other checkout.
    let assets = Path::new("assets");
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    let mut files = Vec::new();
    find(assets, assets, &mut files)?;
    files.sort();
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for (name, content) in &files {
        for byte in name.bytes().chain(content.iter().copied()) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        }
    }
    let version = format!("{hash:016x}");
    let mut list =
        format!("pub(crate) const VERSION: &str = \"{version}\";\npub(crate) const FILES: &[File] = &[\n");
    for (number, (name, content)) in files.iter().enumerate() {
        let content = match std::str::from_utf8(content) {
            Ok(text) if name == "index.html" => {
                text.replace(VERSION, &format!("/ui/a/{version}/")).into_bytes()
            }
            Ok(_) | Err(_) => content.clone(),
        };
        let mut compressed = GzEncoder::new(Vec::new(), Compression::best());
        compressed.write_all(&content)?;
        let plain = include(&out, &format!("{number}"), &content)?;
        let gzip = include(&out, &format!("{number}.gz"), &compressed.finish()?)?;
        writeln!(list, "File {{ name: {name:?}, plain: {plain}, gzip: {gzip} }},")?;
    }
    list.push_str("];\n");
    fs::write(out.join("assets.rs"), list)?;
    Ok(())
}

/// Writes a file, and returns the expression that includes it.
fn include(out: &Path, name: &str, content: &[u8]) -> std::io::Result<String> {
    fs::write(out.join(name), content)?;
    Ok(format!(r#"include_bytes!(concat!(env!("OUT_DIR"), "/{name}"))"#))
}

/// Adds all files below a directory, with their names below `root`.
fn find(root: &Path, directory: &Path, files: &mut Vec<(String, Vec<u8>)>) -> Result<(), Box<dyn Error>> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            find(root, &path, files)?;
        } else {
            let name = path.strip_prefix(root)?.to_str().ok_or("a file's name is not UTF-8")?.to_owned();
            files.push((name, fs::read(&path)?));
        }
    }
    Ok(())
}
