//! Chooses how uploads to an S3 server are protected on their way.
//!
//! A CRC is enough once the server has rejected a wrong one. Some servers ignore it, and the signed SHA-256 too, so uploads to
//! the others are read back.

use crate::location::Location;
use crate::providers::{Settings, client, client_with};
use object_store::path::Path;
use object_store::{ClientOptions, HeaderMap, HeaderValue, ObjectStore, ObjectStoreExt as _, RetryConfig};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;

const PROBE_TIME: Duration = Duration::from_secs(5);
/// The error codes of S3 and of MinIO for a wrong CRC.
const REJECTIONS: [&str; 2] = ["<Code>BadDigest<", "ChecksumMismatch<"];
/// The statuses of a server that does not know the header.
const UNSUPPORTED: [&str; 2] = ["status code: 400", "status code: 501"];

/// The choice for one server.
pub(crate) struct Checksums {
    location: Location,
    settings: Settings,
    with_crc: OnceCell<Option<Arc<dyn ObjectStore>>>,
}

impl Checksums {
    /// `None` if the provider or the variables decide.
    pub(crate) fn new(location: &Location, settings: &Settings) -> Option<Self> {
        (location.is_s3() && settings.leaves_checksum_open()).then(|| Self {
            location: location.clone(),
            settings: settings.clone(),
            with_crc: OnceCell::new(),
        })
    }

    /// A client that sends a CRC, if the server checks it. Until that is known, each call probes beside the object to upload.
    pub(crate) async fn client(&self, beside: &Path) -> Option<&Arc<dyn ObjectStore>> {
        let choose = async || {
            let is_checked =
                tokio::time::timeout(PROBE_TIME, self.probe(beside)).await.ok().flatten().ok_or(())?;
            let settings = self.settings.with("AWS_CHECKSUM_ALGORITHM", "crc64nvme");
            Ok::<_, ()>(is_checked.then(|| client(&self.location, &settings).ok()).flatten())
        };
        self.with_crc.get_or_try_init(choose).await.ok()?.as_ref()
    }

    /// Whether the server rejects a wrong CRC. `None` if it has failed for another reason.
    async fn probe(&self, beside: &Path) -> Option<bool> {
        let mut headers = HeaderMap::new();
        headers.insert("x-amz-checksum-crc64nvme", HeaderValue::from_static("AAAAAAAAAAE="));
        let once = RetryConfig { max_retries: 0, ..RetryConfig::default() };
        let settings = self.settings.with("AWS_UNSIGNED_PAYLOAD", "true");
        let options = ClientOptions::new().with_default_headers(headers);
        let wrong = client_with(&self.location, &settings, options, once).ok()?;
        let path = Path::parse(format!("{beside}.probe")).ok()?;
        let Err(error) = wrong.put(&path, "probe".into()).await else {
            let _left_without_the_permission =
                client(&self.location, &self.settings).ok()?.delete(&path).await;
            return Some(false);
        };
        let has = |words: [&str; 2]| words.iter().any(|word| error.to_string().contains(word));
        (has(REJECTIONS) || has(UNSUPPORTED)).then(|| has(REJECTIONS))
    }
}
