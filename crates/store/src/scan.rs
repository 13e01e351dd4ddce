//! Streams the body of a response through a scan, in pieces that stay in the CPU's cache.

use futures_util::TryStreamExt as _;
use object_store::{GetResult, GetResultPayload};
use std::fs::File;
use std::io::Read as _;
use tier::Scan;

const READ_BYTES: usize = 256 << 10;

/// An object of another size is not downloaded, so its scan stays incomplete.
pub(crate) async fn feed(found: GetResult, mut scan: Scan) -> object_store::Result<Scan> {
    if found.meta.size != scan.size() {
        return Ok(scan);
    }
    match found.payload {
        GetResultPayload::Stream(mut pieces) => {
            while let Some(piece) = pieces.try_next().await? {
                scan.update(&piece);
            }
            Ok(scan)
        }
        // The library's stream of a file changes threads every 8 KiB.
        GetResultPayload::File(file, _) => tokio::task::spawn_blocking(move || feed_file(file, scan))
            .await?
            .map_err(|error| object_store::Error::Generic { store: "LocalFileSystem", source: error.into() }),
    }
}

fn feed_file(mut file: File, mut scan: Scan) -> std::io::Result<Scan> {
    let mut buffer = vec![0; READ_BYTES];
    while let count @ 1.. = file.read(&mut buffer)? {
        scan.update(&buffer[..count]);
    }
    Ok(scan)
}
