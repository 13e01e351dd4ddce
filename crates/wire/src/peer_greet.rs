//! Deprecated aliases for [`crate::peer_hello`].

use crate::ApiKey;
use crate::peer_hello::{self, PeerHelloRequest, PeerHelloResponse};

/// The same as [`PeerHelloRequest`].
#[deprecated(note = "use `peer_hello::PeerHelloRequest`")]
pub type PeerGreetRequest = PeerHelloRequest;

/// The same as [`PeerHelloResponse`].
#[deprecated(note = "use `peer_hello::PeerHelloResponse`")]
pub type PeerGreetResponse = PeerHelloResponse;

/// The same as [`peer_hello::PeerApi`].
#[deprecated(note = "use `peer_hello::PeerApi`")]
pub type PeerApi = peer_hello::PeerApi;

impl ApiKey {
    /// The same as [`Self::PeerHello`].
    #[deprecated(note = "use `ApiKey::PeerHello`")]
    #[expect(non_upper_case_globals, reason = "it stands for a variant")]
    pub const PeerGreet: Self = Self::PeerHello;
}
