//! Kafka requests of the node's own threads, through its gateway.

use crate::router::Router;
use base::{BrokerId, Span};
use broker::{Caller, GatewayCall, GatewayError, GatewayMail, Target};
use std::future::Future;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Sends a request as `caller`, and waits for at most `timeout`.
pub(crate) fn call<R: wire::Request + Send + 'static>(
    router: &Router,
    own: BrokerId,
    caller: &Arc<Caller>,
    (target, request, timeout): (Target, R, Span),
) -> impl Future<Output = Result<R::Response, GatewayError>> + Send + use<R> {
    let (sender, receiver) = oneshot::channel();
    let to = match &target {
        Target::Broker(id) => *id,
        Target::Own | Target::Group(_) => own,
    };
    // Sending fails only if nobody waits any more.
    let callback = move |response| drop(sender.send(response));
    let call = GatewayCall::new(target, caller.clone(), request, timeout, callback);
    router.send(GatewayMail::Call(call));
    async move {
        let response = receiver.await.map_err(|_| GatewayError::Unavailable(to))??;
        response.decode::<R>().ok_or(GatewayError::Malformed(to))
    }
}
