//! Kafka requests of the node's own threads, through its gateway.

use super::router::Router;
use admin::Gateway;
use broker::{Caller, GatewayMail, View};
use std::sync::{Arc, Mutex};

/// A transport that sends requests as `caller`.
pub(crate) fn transport(router: Router, view: Arc<Mutex<Arc<View>>>, caller: Arc<Caller>) -> Gateway {
    Gateway::new(caller, view, move |call| router.send(GatewayMail::Call(call)))
}
