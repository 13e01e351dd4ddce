//! The tokens by which a client logs in (OAUTHBEARER).

use super::clock::Clock;
use auth::Secret;
use base::{Instant, Span};
use oauth::{Https, TokenSource};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

/// Where a client gets its tokens. All of its connections log in by the latest one, until most of its lifetime is over.
#[derive(Debug)]
pub(super) struct Tokens {
    source: TokenSource,
    https: Https,
    clock: Clock,
    latest: Mutex<Option<(Secret, Instant)>>,
}

impl Tokens {
    pub(super) fn new(source: TokenSource, https: Https) -> Self {
        Self { source, https, clock: Clock::new(), latest: Mutex::default() }
    }

    /// A valid token. Connections that begin at the same time wait for one request.
    pub(super) async fn token(&self) -> Result<Secret, String> {
        let mut latest = self.latest.lock().await;
        if let Some((token, until)) = &*latest
            && self.clock.now().mono < *until
        {
            return Ok(token.clone());
        }
        let (source, https) = (self.source.clone(), self.https.clone());
        let fetched =
            spawn_blocking(move || source.fetch_with(&https)).await.map_err(|error| error.to_string())??;
        // Without a lifetime, as for a file, the next connection looks again.
        let usable = fetched.lifetime.unwrap_or(Span::from_nanos(0)).as_nanos() / 5 * 4;
        *latest = Some((fetched.token.clone(), self.clock.now().mono + Span::from_nanos(usable)));
        Ok(fetched.token)
    }
}
